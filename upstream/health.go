// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
)

const (
	// servingFor is how long a broker counts as serving after it has responded. Sessions report that once a second.
	servingFor = 2 * time.Second
	// retryLast is how long a route is tried last after it has failed, or after another one has connected faster.
	retryLast = 30 * time.Second
	// forgetAfter is how long a failure appears in error messages.
	forgetAfter = time.Minute
	// maxRoutes bounds each table that has an entry for a broker's address.
	maxRoutes = 1 << 14
)

// route is a way to a broker. Both fields matter: a name can lead to several brokers, and an SNI router has several
// brokers at one IP address. Without at, a route stands for all the routes of its address.
type route struct {
	// address is host:port, as configured or as the broker advertises it.
	address string
	// at is where that address led at the time of the dial.
	at netip.AddrPort
}

// health is all that tiergate knows of a route.
//
// A broker has responded only if a Kafka frame has arrived on the route. A TCP connection or a TLS handshake proves
// nothing, because a forwarder completes both without a broker.
type health struct {
	mu        sync.Mutex
	responded time.Time
	// err is the last failure since then, and failed its time.
	err    error
	failed time.Time
	// accepted is when a dial last got a TCP connection.
	accepted time.Time
	// lastUntil is how long other routes are tried first.
	lastUntil time.Time
	// waiting counts the bootstrap sessions whose first response is overdue.
	waiting atomic.Int32

	// pause is how long dials are refused after failed, and redial is the one dial that follows: see guard.
	pause  time.Duration
	redial chan struct{}
	// silent is set if a request of tiergate's own has timed out, and probing while it tries another: see silence.
	silent, probing bool
}

// healthTable has the health of each route of a cluster. It is safe for concurrent use.
type healthTable struct {
	now    func() time.Time
	routes *lru.Cache[route, *health]
	// reachedAt is when any broker last responded.
	reachedAt atomic.Pointer[time.Time]
}

func newHealthTable(now func() time.Time) *healthTable {
	routes, _ := lru.New[route, *health](maxRoutes) // It fails only for a size below 1.
	return &healthTable{now: now, routes: routes}
}

func (t *healthTable) of(way route) *health {
	if known, found := t.routes.Get(way); found {
		return known
	}
	fresh := new(health)
	if known, found, _ := t.routes.PeekOrAdd(way, fresh); found {
		return known
	}
	return fresh
}

// update changes the health of a route, and that of its address as a whole.
func (t *healthTable) update(way route, change func(h *health, now time.Time)) {
	now := t.now()
	for _, key := range slices.Compact([]route{way, {address: way.address}}) {
		h := t.of(key)
		h.mu.Lock()
		change(h, now)
		h.mu.Unlock()
	}
}

// responded notes a Kafka frame on a connection. It does not end silence, because the network threads of a hung broker
// still respond to the requests of a login.
func (t *healthTable) responded(conn *brokerConn) {
	way := conn.route
	if !conn.begun.Swap(true) { // Only the first frame shows that new connections work.
		t.update(way, func(h *health, _ time.Time) { h.lastUntil = time.Time{} })
	}

	if t.respondedWithin(way, recheckEvery) { // Thousands of sessions call at the same tick.
		return
	}
	t.reachedAt.Store(new(t.now()))
	t.update(way, func(h *health, now time.Time) {
		h.responded = now
		if h.pause == 0 { // An open connection says nothing about new ones.
			h.err = nil
		}
	})
}

func (t *healthTable) respondedWithin(way route, d time.Duration) bool {
	h := t.of(way)
	h.mu.Lock()
	defer h.mu.Unlock()
	return t.now().Sub(h.responded) < d
}

// serving tells a busy broker from one that is frozen or gone.
func (t *healthTable) serving(way route) bool { return t.respondedWithin(way, servingFor) }

// accepting tells a slow dial from one whose packets are dropped. In a burst of clients, dials are slow because this
// machine is busy, and more of them would only cost CPU time.
func (t *healthTable) accepting(way route) bool {
	return t.acceptedSince(way, t.now().Add(-fallbackDelay))
}

func (t *healthTable) acceptedSince(way route, since time.Time) bool {
	h := t.of(way)
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.accepted.After(since)
}

// unanswered notes a connection that has ended before its first frame. A client can cause that with an invalid
// request, so it only changes the order of later dials, and refuses none.
func (t *healthTable) unanswered(way route, err error) {
	t.update(way, func(h *health, now time.Time) {
		h.err = err
		h.failed = now
		h.lastUntil = now.Add(retryLast)
	})
}

// failure returns why a route has failed within d, unless its broker has responded since.
func (t *healthTable) failure(way route, d time.Duration) error {
	h := t.of(way)
	h.mu.Lock()
	defer h.mu.Unlock()
	if t.now().Sub(h.failed) >= d {
		return nil
	}
	return h.err
}

// recentFailures returns at most limit failures, sorted by address.
func (t *healthTable) recentFailures(limit int) []error {
	addresses := slices.DeleteFunc(t.routes.Keys(), func(way route) bool { return way.at.IsValid() })
	slices.SortFunc(addresses, func(a, b route) int { return strings.Compare(a.address, b.address) })
	var errs []error
	for _, way := range addresses {
		if err := t.failure(way, forgetAfter); err != nil && len(errs) < limit {
			errs = append(errs, err)
		}
	}
	return errs
}

// tryLast notes routes that were slower than another one, so that not every dial loses time to them.
func (t *healthTable) tryLast(ways ...route) {
	for _, way := range ways {
		h := t.of(way)
		h.mu.Lock()
		h.lastUntil = t.now().Add(retryLast)
		h.mu.Unlock()
	}
}

// order returns alternative routes, with those at the end that are to be tried last. If the first route has served
// its time there, only this dial tries it first, until its broker responds on a new connection.
func (t *healthTable) order(ways []route) []route {
	if len(ways) < 2 {
		return ways
	}
	now := t.now()
	var first, last []route
	for _, way := range ways {
		h := t.of(way)
		h.mu.Lock()
		if now.Before(h.lastUntil) {
			last = append(last, way)
		} else {
			if len(first) == 0 && !h.lastUntil.IsZero() {
				h.lastUntil = now.Add(retryLast)
			}
			first = append(first, way)
		}
		h.mu.Unlock()
	}
	return append(first, last...)
}
