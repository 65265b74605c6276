// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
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

// saslResponded takes the response to a handshake of version 0: only success is followed
// by tokens.
func (s *session) saslResponded(frame []byte) {
	if len(frame) < codec.ResponseFixedLen+2 || binary.BigEndian.Uint16(frame[codec.ResponseFixedLen:]) != 0 {
		s.sasl.next = tokensNone
		return
	}
	s.sasl.tokens = s.sasl.next
	s.sasl.next = tokensNone
	// A token may be empty.
	s.requests.limits.Min = 0
	s.responses.limits.Min = 0
}

// isToken reports whether a client's frame, while tokens are exchanged, is one of them.
// The first byte of a Kafka request is the high byte of its key: zero for every key
// below 256. SCRAM and OAUTHBEARER tokens begin with a letter or 0x01, those of GSSAPI
// with 0x60 or 0x05; a PLAIN token does begin with zero, but there is exactly one.
func (s *session) isToken(head []byte) (bool, error) {
	switch {
	case s.sasl.tokens == tokensOne || codec.Size(head) == 0:
		return true, nil
	case len(head) <= codec.SizeLen:
		return false, errNeedMore
	}
	return head[codec.SizeLen] != 0, nil
}

// token passes a client's token, or ends the exchange of tokens at the first request.
// A token that is known to get a response is entered in the exchanges. The last one of GSSAPI
// gets none, so there the broker's tokens are recognised by no exchange being open.
func (s *session) token(head []byte) (is bool, err error) {
	is, err = s.isToken(head)
	if err != nil {
		return false, err
	}
	switch {
	case !is:
		s.sasl.tokens, s.sasl.brokerTokens = tokensNone, false
	case s.sasl.tokens == tokensOne:
		s.sasl.tokens = tokensNone
		s.exchanges.push(exchange{handling: handleToken})
	case s.sasl.tokens == tokensPaired:
		s.exchanges.push(exchange{handling: handleToken})
	default:
		s.sasl.brokerTokens = true
	}
	return is, nil
}
