// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"errors"
	"sync/atomic"
	"time"

	"tiergate/codec"
	"tiergate/proxy/reactor"
)

// A client may write and leave before its session has a broker connection. A broker would have stored a record with
// acks=0, and the client will never send that record again, so the dial goes on. But the client repeats every other
// request on a new connection, and a late delivery would double a write.
//
// The client's last bytes can still be read after a reset. A close with an unread TLS 1.3 session ticket causes one.
const (
	// minPatience is the shortest silence after which a client's close means that it has given up.
	minPatience = 400 * time.Millisecond
	// slowDial is the duration of a dial during which another connection may have repeated a write. A wait for a turn
	// counts only from turnLifetime on, because every burst has shorter ones.
	slowDial = 200 * time.Millisecond
	// maxInspected limits the bytes that are searched for records with acks=0. One read returns at least this many if
	// the socket has them, also with TLS.
	maxInspected = 16 << 10
)

var errLeftTooLongAgo = errors.New("the client has left, and its requests could not be delivered within dial_timeout")

// presence says what is known of a client that had to wait for its broker connection.
type presence uint8

const (
	// clientPresent means that all requests are delivered.
	clientPresent presence = iota
	// clientHalfClosed means that the client closed its direction without waiting, so it may still read responses. If the
	// dial is slow, its Produce requests are delivered only with acks=0.
	clientHalfClosed
	// clientGone means that only records with acks=0 are delivered, with the login that they need.
	clientGone
)

// departure says whether a client has left during a dial.
type departure struct {
	presence presence
	// handshaking is set off the loop, during the TLS handshake with the broker.
	handshaking atomic.Bool
	// at is when the client left, or else when it last sent bytes.
	at time.Time
}

// event takes an event of the client during a dial. It ends the session if the client has left nothing to be delivered.
func (d *departure) event(s *session, e reactor.Edges) {
	now := s.loop.server.sys.now()
	was, silence := d.presence, now.Sub(d.at)
	if was == clientPresent {
		d.at = now
	}
	switch {
	case was == clientGone:
	case e.Failed, e.HungUp && was == clientPresent && silence >= minPatience:
		d.presence = clientGone
		// Only a handshake that times out shows a frozen broker, and clients may give up earlier.
		awaitsVerdict := !e.Failed && d.handshaking.Load()
		if !s.requests.mayHoldOneWay() && !awaitsVerdict {
			s.end(reasonClientClosed, nil)
		}
	case e.HungUp:
		d.presence = clientHalfClosed
	}
}

// endIfOverdue ends a dialing session whose client left DialTimeout ago, and reports whether it did.
func (d *departure) endIfOverdue(s *session, now time.Time) bool {
	if d.presence == clientPresent || now.Sub(d.at) < s.opts().DialTimeout {
		return false
	}
	s.end(reasonDial, errLeftTooLongAgo)
	return true
}

// mayHoldOneWay reports whether the bytes that wait for the dial may contain a Produce request with acks=0.
func (f *flow) mayHoldOneWay() bool {
	if len(f.carry) < maxInspected {
		f.readAhead()
	}
	rest := f.carry
	if len(rest) >= maxInspected {
		return true
	}
	for len(rest) >= codec.RequestFixedLen {
		n := frameLen(rest)
		if n < codec.SizeLen || n > len(rest) {
			return false
		}
		if n >= codec.RequestFixedLen && codec.RequestKey(rest) == codec.KeyProduce {
			if acks, err := codec.ProduceAcks(rest); err == nil && acks == 0 {
				return true
			}
		}
		rest = rest[n:]
	}
	return false
}

// drops reports whether a request must be dropped because its client has left. It may return errNeedMore.
func (d *departure) drops(key int16, head []byte) (bool, error) {
	switch {
	case key == saslHandshakeKey, key == saslAuthenticateKey:
		return false, nil
	case key == codec.KeyProduce:
		acks, err := codec.ProduceAcks(head)
		if errors.Is(err, codec.ErrShort) {
			return false, errNeedMore
		}
		if err == nil && acks == 0 {
			return false, nil
		}
	case d.presence == clientHalfClosed:
		return false, nil
	}
	d.presence = clientGone // Later responses would be out of order for the client.
	return true, nil
}
