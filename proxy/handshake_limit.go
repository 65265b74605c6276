// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// These errors say why a connection without a session was closed to make room for others.
var (
	errManyPending = errors.New("max_pending_connections is reached, " +
		"and this was the oldest incomplete handshake of the address with the most")
	errLargePending = errors.New("incomplete handshakes take too much memory, and this client had sent the most")
)

// maxPendingBytes bounds what the clients of all pending connections have sent: crypto/tls keeps
// up to 64 KiB of an incomplete message, and 256 KiB of certificates. Usual are 2 KiB, and some
// more with client certificates.
const maxPendingBytes = 32 << 20

// minWait is how long a client that has begun to send may keep the proxy waiting, in total, before a newcomer may
// take its place. It allows for several round trips. Without it, no handshake would finish while more clients
// arrive than there are places.
const minWait = time.Second

// pending tracks the connections that have no session yet, because their PROXY protocol header or TLS handshake is
// incomplete. Anybody can open such connections and then stop, so these rules apply:
//
//   - Each connection costs a goroutine and 15 to 40 KiB, so their number is limited. At the limit, a newcomer
//     displaces a connection that is waiting for its client. That connection is the longest-waiting one of the
//     client address with the most pending connections. So an attacker with one address displaces only itself. An
//     attacker with many addresses must open max connections within minWait to displace an honest client. A
//     new connection goes last, unless its address has a large part of all places: see weight.
//   - If no connection is waiting for its client, the newcomer waits in the kernel's queue.
//   - The total of bytes that the clients have sent is limited too. Above that limit, the connection that sent the
//     most is reset.
//   - Only the computation of a handshake takes a slot (see handshakeSlots). Waiting for a client does not.
type pending struct {
	slots handshakeSlots
	// changed signals to a waiting newcomer that there may be room now.
	changed chan struct{}

	mu      sync.Mutex
	max     int
	all     map[*arrival]*wait
	clients map[netip.Addr]int
	// bytes is the total that all pending clients have sent. maxBytes is its limit.
	bytes, maxBytes int
}

// wait is what pending knows of a connection.
type wait struct {
	client netip.Addr
	// since is when the current wait for the client's bytes began. It is zero if the proxy is not waiting for the
	// client.
	since time.Time
	// waited is how long earlier waits took, from the client's first bytes on.
	waited time.Duration
	bytes  int
	cancel context.CancelCauseFunc
}

func newPending() *pending {
	return &pending{
		changed: make(chan struct{}, 1), all: map[*arrival]*wait{}, clients: map[netip.Addr]int{}, maxBytes: maxPendingBytes,
	}
}

// bound changes the limits. Connections above them stay.
func (p *pending) bound(most, handshakes int) {
	p.mu.Lock()
	p.max = most
	p.mu.Unlock()
	notify(p.changed)
	p.slots.bound(handshakes)
}

// enter registers an arrival, and blocks until there is room for it. cancel is called if the arrival is later
// displaced. enter returns false if ctx ends first.
func (p *pending) enter(ctx context.Context, a *arrival, cancel context.CancelCauseFunc) bool {
	waited := false
	for !p.tryEnter(a, cancel) {
		select {
		case <-p.changed:
			waited = true
		case <-time.After(minWait): // for one that was spared until now
		case <-ctx.Done():
			return false
		}
	}
	if waited {
		notify(p.changed) // there may be room for another endpoint's newcomer too
	}
	return true
}

func (p *pending) tryEnter(a *arrival, cancel context.CancelCauseFunc) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.all) >= p.max {
		victims := p.victims()
		if len(victims) == 0 {
			return false
		}
		for _, victim := range victims {
			p.displace(victim, errManyPending)
		}
	}
	p.all[a] = &wait{client: shareOf(a.peer), cancel: cancel}
	p.clients[shareOf(a.peer)]++
	return true
}

// victims returns the connections to displace next, in that order, or none if none may be displaced. Finding one
// requires a scan of all, so each scan makes room for several newcomers.
func (p *pending) victims() []*arrival {
	type ranked struct {
		arrival *arrival
		weight  int
		waiting time.Duration
	}
	now := time.Now()
	all := make([]ranked, 0, len(p.all))
	for a, w := range p.all {
		waiting := now.Sub(w.since)
		if w.since.IsZero() || w.bytes > 0 && w.waited+waiting < minWait {
			continue
		}
		all = append(all, ranked{a, p.weight(w.client, w.waited+waiting), waiting})
	}
	slices.SortFunc(all, func(a, b ranked) int {
		return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(b.waiting, a.waiting))
	})

	victims := make([]*arrival, min(len(all), max(1, p.max/batch)))
	for i := range victims {
		victims[i] = all[i].arrival
	}
	return victims
}

// floodPart is the fraction of all places, 1/floodPart, from which on an address counts as a flood.
const floodPart = 8

// weight ranks a connection for displacement, by the number of pending connections of its address. If the places are
// full of old silent connections, a client that opens a few at once must not displace its own. So a new connection has
// no weight, except in a flood.
func (p *pending) weight(client netip.Addr, waited time.Duration) int {
	count := p.clients[client]
	if waited < minWait && count < p.max/floodPart {
		return 0
	}
	return count
}

// displace resets a connection.
func (p *pending) displace(victim *arrival, why error) {
	resetOn(victim.conn)
	p.all[victim].cancel(why)
	p.remove(victim)
}

// leave is called when an arrival is pending no more.
func (p *pending) leave(a *arrival) {
	p.mu.Lock()
	p.remove(a)
	p.mu.Unlock()
	notify(p.changed)
}

func (p *pending) remove(a *arrival) {
	w, known := p.all[a]
	if !known {
		return // another one has its place
	}
	delete(p.all, a)
	p.bytes -= w.bytes
	p.clients[w.client]--
	if p.clients[w.client] == 0 {
		delete(p.clients, w.client)
	}
}

// identify is called when a header has named the client.
func (p *pending) identify(a *arrival) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w, known := p.all[a]
	if !known {
		return
	}
	p.remove(a)
	w.client = shareOf(a.peer)
	p.all[a] = w
	p.bytes += w.bytes
	p.clients[w.client]++
}

// awaiting runs read, which waits for the client of an arrival.
func (p *pending) awaiting(a *arrival, read func(b []byte) (int, error), b []byte) (int, error) {
	p.waits(a, time.Now(), 0)
	notify(p.changed)
	n, err := read(b)
	p.waits(a, time.Time{}, n)
	return n, err
}

// waits records when the wait for an arrival's client began, and adds the bytes that the client has sent. Above
// maxBytes, it displaces the connection that has sent the most.
func (p *pending) waits(a *arrival, since time.Time, sent int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w, known := p.all[a]
	if !known {
		return
	}
	if w.bytes > 0 && !w.since.IsZero() {
		w.waited += time.Since(w.since)
	}
	w.since = since
	w.bytes += sent
	p.bytes += sent
	if p.bytes > p.maxBytes {
		for other, o := range p.all {
			if o.bytes > w.bytes {
				a, w = other, o
			}
		}
		p.displace(a, errLargePending)
	}
}

// count is how many there are.
func (p *pending) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.all)
}

// handshakeSlots bounds the handshakes that are worked on at once, and gives slots to client
// addresses in rotation: one address with a thousand handshakes delays another by a few.
type handshakeSlots struct {
	mu  sync.Mutex
	max int
	// free is negative if bound has lowered the limit below the number of slots in use.
	free int
	// beginning queues the handshakes that still need a signature, and signed those that have one. Signed
	// handshakes go first, so that new ones cannot delay them until they time out.
	beginning, signed queue
	given             int
}

// bound changes the number of slots.
func (t *handshakeSlots) bound(most int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	more := most - t.max
	t.max = most
	for ; more > 0; more-- {
		t.pass()
	}
	t.free += more
}

// take waits in one of the queues for a slot of a client address.
func (t *handshakeSlots) take(ctx context.Context, in *queue, client netip.Addr) error {
	mine := t.join(in, client)
	if mine == nil {
		return nil
	}
	select {
	case <-mine:
		return nil
	case <-ctx.Done():
		t.abandon(in, client, mine)
		return fmt.Errorf("waiting for other handshakes: %w", ctx.Err())
	}
}

// join takes a free slot and returns nil. If no slot is free, it returns a channel that is closed when the caller
// is given one.
func (t *handshakeSlots) join(in *queue, client netip.Addr) chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.free > 0 {
		t.free--
		return nil
	}
	return in.join(client)
}

// abandon undoes join.
func (t *handshakeSlots) abandon(in *queue, client netip.Addr, mine chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !in.leave(client, mine) {
		t.pass() // it was given meanwhile
	}
}

// give frees a slot.
func (t *handshakeSlots) give() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pass()
}

// pass passes a slot on. Every fourth goes to a handshake that begins, if there is one. t.mu is
// locked.
func (t *handshakeSlots) pass() {
	if t.free >= 0 {
		t.given++
		if t.given%4 == 0 && t.beginning.pass() || t.signed.pass() || t.beginning.pass() {
			return
		}
	}
	t.free++
}

// queue has handshakes that wait for a slot.
type queue struct {
	// waiting holds the handshakes of each address in order of arrival. next holds the addresses in the order of
	// their turns.
	waiting map[netip.Addr][]chan struct{}
	next    []netip.Addr
}

func (q *queue) join(client netip.Addr) chan struct{} {
	if q.waiting == nil {
		q.waiting = map[netip.Addr][]chan struct{}{}
	}
	if len(q.waiting[client]) == 0 {
		q.next = append(q.next, client)
	}
	mine := make(chan struct{})
	q.waiting[client] = append(q.waiting[client], mine)
	return mine
}

// leave undoes join, unless the slot was given.
func (q *queue) leave(client netip.Addr, mine chan struct{}) bool {
	i := slices.Index(q.waiting[client], mine)
	if i < 0 {
		return false
	}
	q.waiting[client] = slices.Delete(q.waiting[client], i, i+1)
	if len(q.waiting[client]) == 0 {
		delete(q.waiting, client)
		q.next = slices.DeleteFunc(q.next, func(c netip.Addr) bool { return c == client })
	}
	return true
}

// pass gives a slot to the next client address, if one waits.
func (q *queue) pass() bool {
	if len(q.next) == 0 {
		return false
	}
	client := q.next[0]
	q.next = q.next[1:]
	close(q.waiting[client][0])
	q.waiting[client] = q.waiting[client][1:]
	if len(q.waiting[client]) > 0 {
		q.next = append(q.next, client)
	} else {
		delete(q.waiting, client)
	}
	return true
}

// taken is how many handshakes are worked on.
func (t *handshakeSlots) taken() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.max - t.free
}
