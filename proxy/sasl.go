// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"encoding/binary"

	"tiergate/codec"
)

// After SaslHandshake version 0 the client and the broker exchange SASL tokens that
// are framed by a size and nothing else, until authentication is over; nothing on the
// wire says when that is. (From version 1 on, tokens travel in SaslAuthenticate
// requests, which are like any other.) Sources: KIP-43, KIP-152,
// SaslServerAuthenticator.handleSaslToken.

// The API keys of SaslHandshake and SaslAuthenticate.
const (
	saslHandshakeKey    = 17
	saslAuthenticateKey = 36
)

// saslAuthenticateFlexible is the first version of SaslAuthenticate with tagged fields.
const saslAuthenticateFlexible = 2

// authenticated reports whether a response to this exchange proves that the broker has authenticated the client, or
// requires no authentication. Before authentication, a broker refuses everything except ApiVersions and the SASL
// exchanges (SaslServerAuthenticator).
func (e *exchange) authenticated() bool {
	return e.handling != handleToken && e.key != codec.KeyApiVersions && e.key != saslHandshakeKey && e.key != saslAuthenticateKey
}

// tokens says whether frames are raw SASL tokens now.
type tokens uint8

const (
	// tokensNone means that frames are Kafka messages.
	tokensNone tokens = iota
	// tokensOne means that the client's next frame is its only token, as with PLAIN.
	tokensOne
	// tokensMany means that the client's frames are tokens until a frame arrives that cannot be a token.
	tokensMany
	// tokensPaired is tokensMany where the broker responds to each token: SCRAM, OAUTHBEARER.
	tokensPaired
)

// saslState says how the frames around a SaslHandshake of version 0 are read.
type saslState struct {
	// tokens says what the client's frames are now. next says what they will be if the current handshake succeeds.
	tokens, next tokens
	// brokerTokens is true if the broker may send tokens that have no exchange.
	brokerTokens bool
	// isLast is set during a login whose last response must wait: see verifyBeforeLogin.
	isLast func(token []byte) bool
}

// begin takes a SaslHandshake request. It may return errNeedMore.
func (a *saslState) begin(s *session, e *exchange, head []byte) error {
	doubted := !s.seen.authenticated && s.nodeRoute.doubted(s.loop.now)
	if e.version != 0 && !doubted {
		return nil
	}
	mechanism, err := saslMechanism(head)
	if err != nil {
		return err
	}
	if doubted {
		a.isLast = lastTokenOf(mechanism)
	}
	if e.version == 0 {
		// What follows the response has other frames than this request: wait for it.
		a.next = tokensOf(mechanism)
		s.requests.stall = stallHandshake
		e.handling = handleHandshake
	}
	return nil
}

// lastTokenOf returns a function that recognises the broker's token which completes a login. It returns nil for an
// unknown mechanism, because a request in the middle of a login would make the broker close the connection.
// Sources: RFC 4616, RFC 5802 (server-final-message), RFC 7628 (3.2.2), RFC 4752 (3.2), franz-go's sasl/aws.
func lastTokenOf(mechanism string) func(token []byte) bool {
	switch mechanism {
	case "PLAIN", "OAUTHBEARER", "GSSAPI":
		return func(token []byte) bool { return len(token) == 0 }
	case "SCRAM-SHA-256", "SCRAM-SHA-512":
		return func(token []byte) bool { return bytes.HasPrefix(token, []byte("v=")) }
	case "AWS_MSK_IAM":
		return func(token []byte) bool { return len(token) > 0 }
	}
	return nil
}

// completes reports whether a whole response tells the client that it is logged in.
func (a *saslState) completes(e exchange, frame []byte) bool {
	if e.handling == handleToken {
		return a.isLast(frame[codec.SizeLen:])
	}
	c := codec.NewCursor(frame, codec.EncodingOf(e.version, saslAuthenticateFlexible))
	c.Skip(codec.ResponseFixedLen)
	c.Tags()
	errorCode := c.Int16()
	_ = c.String() // the error message
	token := c.Bytes()
	return c.Err() == nil && errorCode == 0 && a.isLast(token)
}

// saslMechanism returns the mechanism of a SaslHandshake request of version 0 or 1.
func saslMechanism(head []byte) (string, error) {
	if len(head) < codec.SizeLen+int(codec.Size(head)) && len(head) < codec.MaxRequestHead {
		return "", errNeedMore
	}
	_, off, err := codec.RequestBody(head, codec.Classic)
	if err != nil {
		return "", err
	}
	c := codec.NewCursor(head[off:], codec.Classic)
	mechanism := string(c.String())
	return mechanism, c.Err()
}

// tokensOf returns what follows a successful handshake of version 0.
func tokensOf(mechanism string) tokens {
	switch mechanism {
	case "PLAIN":
		return tokensOne
	case "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER":
		return tokensPaired
	}
	return tokensMany
}

// responded takes the response to a handshake of version 0: only success is followed
// by tokens.
func (a *saslState) responded(s *session, frame []byte) {
	if len(frame) < codec.ResponseFixedLen+2 || binary.BigEndian.Uint16(frame[codec.ResponseFixedLen:]) != 0 {
		a.next = tokensNone
		return
	}
	a.tokens = a.next
	a.next = tokensNone
	// A token may be empty.
	s.requests.limits.Min = 0
	s.responses.limits.Min = 0
}

// isToken reports whether a client's frame, while tokens are exchanged, is one of them.
// The first byte of a Kafka request is the high byte of its key: zero for every key
// below 256. SCRAM and OAUTHBEARER tokens begin with a letter or 0x01, those of GSSAPI
// with 0x60 or 0x05; a PLAIN token does begin with zero, but there is exactly one.
func (a *saslState) isToken(head []byte) (bool, error) {
	switch {
	case a.tokens == tokensOne || codec.Size(head) == 0:
		return true, nil
	case len(head) <= codec.SizeLen:
		return false, errNeedMore
	}
	return head[codec.SizeLen] != 0, nil
}

// token passes a client's token, or ends the exchange of tokens at the first request.
// A token that is known to get a response is entered in the exchanges. The last one of GSSAPI
// gets none, so there the broker's tokens are recognised by no exchange being open.
func (a *saslState) token(q *exchanges, head []byte) (is bool, err error) {
	is, err = a.isToken(head)
	if err != nil {
		return false, err
	}
	switch {
	case !is:
		a.tokens, a.brokerTokens = tokensNone, false
	case a.tokens == tokensOne:
		a.tokens = tokensNone
		q.push(exchange{handling: handleToken})
	case a.tokens == tokensPaired:
		q.push(exchange{handling: handleToken})
	default:
		a.brokerTokens = true
	}
	return is, nil
}
