// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

// handling says what a session does with the response of an exchange.
type handling uint8

const (
	// handlePass streams the response to the client.
	handlePass handling = iota
	// handleRewrite collects the whole response, changes it, and sends it to the client.
	handleRewrite
	// handleFront collects the response up to its last address, and streams the rest to the client.
	handleFront
	// handleWalk streams the response to the client, and may change its end.
	handleWalk
	// handleLookup is for the response to a lookup, which never goes to the client. The session collects the whole
	// response, or only the first bytes of a Fetch response.
	handleLookup
	// handleHandshake is for a SaslHandshake response of version 0. After a success, the next frames have no Kafka
	// header.
	handleHandshake
	// handleToken is for a SASL token without a Kafka header, which streams to the client.
	handleToken
	// handleAuthenticate collects a SaslAuthenticate response, which may have to wait: see verifyBeforeLogin.
	handleAuthenticate
)

// exchange is a request without a response so far.
type exchange struct {
	correlationID int32
	key, version  int16
	// sent is when the request went to the broker, in microseconds of the loop's stopwatch. It
	// wraps after more than an hour.
	sent     uint32
	handling handling
	// maybe is true if it is unknown whether a response will come. silent is true if probably none will.
	maybe, silent bool
	// patient is copied from pendingupload.Lookup.Patient.
	patient bool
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

// memory returns the size of the queue in bytes, or 0 if the queue is no larger than an idle session may keep.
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

// due returns the oldest exchange that will probably get a response, or nil.
func (q *exchanges) due() *exchange {
	for i := range q.n {
		if e := q.at(i); !e.silent {
			return e
		}
	}
	return nil
}

// mayBe reports whether this correlation id belongs to an exchange that may or may not get a response.
func (q *exchanges) mayBe(correlationID int32) bool {
	for i := range q.n {
		if e := q.at(i); e.maybe && e.correlationID == correlationID {
			return true
		}
	}
	return false
}

// skip is called when a response with this correlation id arrives. A broker responds in order, so older exchanges
// will get no response any more. skip drops them, provided that they are all marked maybe.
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

// idleExchanges is the largest ring that an empty queue keeps. So a session that once had a thousand requests in
// flight costs no more than others when it is idle.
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
