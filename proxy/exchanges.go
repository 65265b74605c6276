// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

// handling is what a session does with the response of an exchange.
type handling uint8

const (
	// handlePass: it streams to the client.
	handlePass handling = iota
	// handleRewrite: it is collected whole, changed, and sent to the client.
	handleRewrite
	// handleFront: it is collected as far as its addresses reach; the rest streams to the
	// client.
	handleFront
	// handleWalk: it streams to the client, and its end may be changed.
	handleWalk
	// handleLookup: it is the response to a lookup request. It is collected, whole unless it is
	// that to a Fetch, and never sent to the client.
	handleLookup
	// handleHandshake: it is a SaslHandshake response of version 0. What follows a success has
	// no Kafka header.
	handleHandshake
	// handleToken: it is a SASL token without a Kafka header, and streams to the client.
	handleToken
)

// exchange is a request without a response so far.
type exchange struct {
	correlationID int32
	key, version  int16
	// sent is when the request went to the broker, in microseconds of the loop's stopwatch. It
	// wraps after more than an hour.
	sent     uint32
	handling handling
	// maybe: it is not known whether a response will come. silent: probably none.
	maybe, silent bool
	// patient: see pendingupload.Lookup.
	patient bool
}

// authenticated reports whether a response to the exchange says that the broker has
// authenticated the client, where it demands that: all but ApiVersions and SASL's own
// exchanges are refused before (SaslServerAuthenticator).
func (e *exchange) authenticated() bool {
	return e.handling != handleToken && e.key != apiVersionsKey && e.key != saslHandshakeKey && e.key != saslAuthenticateKey
}

// exchanges is the FIFO of requests without a response on one broker connection. A broker
// works on one request of a connection at a time and responds in order. The zero value is
// empty.
type exchanges struct {
	ring []exchange
	head int
	n    int
	// silent is how many of them probably get no response.
	silent int
}

// exchangeSize is the size of an exchange, in bytes.
const exchangeSize = 16

// memory returns how many bytes the queue keeps besides what an idle one may.
func (q *exchanges) memory() int64 {
	if len(q.ring) <= idleExchanges {
		return 0
	}
	return int64(len(q.ring)) * exchangeSize
}

// len returns how many responses are still to come.
func (q *exchanges) len() int { return q.n - q.silent }

// push enters the request that was sent last.
func (q *exchanges) push(e exchange) {
	if q.n == len(q.ring) {
		grown := make([]exchange, max(4, 2*q.n))
		for i := range q.n {
			grown[i] = q.ring[(q.head+i)%len(q.ring)]
		}
		q.ring, q.head = grown, 0
	}
	q.ring[(q.head+q.n)%len(q.ring)] = e
	q.n++
	if e.silent {
		q.silent++
	}
}

// oldest returns the exchange whose response comes next, or nil. The pointer is valid
// until the next push or pop.
func (q *exchanges) oldest() *exchange {
	if q.n == 0 {
		return nil
	}
	return &q.ring[q.head]
}

// at returns the i-th oldest.
func (q *exchanges) at(i int) *exchange { return &q.ring[(q.head+i)%len(q.ring)] }

// due returns the oldest whose response probably comes, or nil.
func (q *exchanges) due() *exchange {
	for i := range q.n {
		if e := q.at(i); !e.silent {
			return e
		}
	}
	return nil
}

// mayBe reports whether a response with this correlation id could be that of a request that need not
// have one.
func (q *exchanges) mayBe(correlationID int32) bool {
	for i := range q.n {
		if e := q.at(i); e.maybe && e.correlationID == correlationID {
			return true
		}
	}
	return false
}

// skip drops the oldest exchanges that a response with this correlation id proves to have
// none: those that need not have one, in front of the exchange that it is for. A broker
// responds in order.
func (q *exchanges) skip(correlationID int32) {
	for i := range q.n {
		switch e := q.at(i); {
		case e.correlationID == correlationID:
			for range i {
				q.pop()
			}
			return
		case !e.maybe:
			return
		}
	}
}

// idleExchanges is the largest ring that an empty queue keeps: a session that once had
// a thousand requests under way is to be idle as cheaply as others.
const idleExchanges = 16

// pop drops the oldest. The queue must not be empty.
func (q *exchanges) pop() {
	if q.ring[q.head].silent {
		q.silent--
	}
	q.head = (q.head + 1) % len(q.ring)
	q.n--
	if q.n == 0 && len(q.ring) > idleExchanges {
		q.ring, q.head = nil, 0
	}
}
