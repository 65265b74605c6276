// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// slotsPerProcessor bounds the handshakes that are computed at once, whatever MaxHandshakes allows. More would not
	// finish any sooner. They would wait in Go's scheduler, which serves clients that have left too, and the oldest first.
	slotsPerProcessor = 2
	// overloadFor is how long the newest handshakes go first after a client has given up. It exceeds the 30 s of Java's
	// socket.connection.setup.timeout.max.ms, so that it lasts from one wave of retries to the next.
	overloadFor = time.Minute
	// maxRound bounds the addresses of one round, which new addresses could otherwise prolong forever.
	maxRound = 4096
)

// handshakeSlots bounds the handshakes that are worked on at once, and decides which is next.
//
// Client addresses take turns: in each round, an address gets one slot. So an address with a thousand handshakes delays
// another by a few. Apart from that, handshakes begin in the order of their arrival, for as long as every client waits.
// Once clients give up, that order would serve each one just before it leaves, and their retries would keep the queue
// full forever. So the newest handshakes then go first, because their clients have the most time left.
type handshakeSlots struct {
	mu  sync.Mutex
	max int
	// free is negative if bound has lowered the limit below the number of slots in use.
	free int
	// beginning queues the handshakes that have had no slot yet, and continuing the others. Those go first, so that new
	// handshakes cannot delay them until they time out.
	beginning, continuing queue
	given                 int
	// overloadEnds is when handshakes begin in the order of their arrival again.
	overloadEnds time.Time
}

// gaveUp records that a client has left before its handshake began.
func (t *handshakeSlots) gaveUp() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.overloadEnds = time.Now().Add(overloadFor)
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
		next := oldestFirst
		if time.Now().Before(t.overloadEnds) {
			next = newestFirst
		}
		if t.given%4 == 0 && t.beginning.pass(next) || t.continuing.pass(oldestFirst) || t.beginning.pass(next) {
			return
		}
	}
	t.free++
}

// order says which of the waiting handshakes is next.
type order uint8

const (
	oldestFirst order = iota
	newestFirst
)

// queue has handshakes that wait for a slot.
type queue struct {
	// waiting holds the handshakes of each address in order of arrival.
	waiting map[netip.Addr][]chan struct{}
	// served has the addresses that have had their turn in this round.
	served map[netip.Addr]bool
	// due holds the waiting addresses that have not, and later those that have, both in order of arrival.
	due, later []netip.Addr
}

// round returns the list to which a waiting address belongs.
func (q *queue) round(client netip.Addr) *[]netip.Addr {
	if q.served[client] {
		return &q.later
	}
	return &q.due
}

func (q *queue) join(client netip.Addr) chan struct{} {
	if q.waiting == nil {
		q.waiting = map[netip.Addr][]chan struct{}{}
		q.served = map[netip.Addr]bool{}
	}
	if len(q.waiting[client]) == 0 {
		round := q.round(client)
		*round = append(*round, client)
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
		round := q.round(client)
		*round = slices.DeleteFunc(*round, func(c netip.Addr) bool { return c == client })
	}
	return true
}

// pass gives a slot to the oldest or the newest handshake whose address is due, and reports whether any was waiting.
func (q *queue) pass(by order) bool {
	if len(q.due) == 0 || len(q.served) >= maxRound {
		q.due = append(q.due, q.later...)
		q.later = nil
		clear(q.served)
	}
	if len(q.due) == 0 {
		return false
	}
	client, due := pop(q.due, by)
	q.due = due
	q.served[client] = true
	next, others := pop(q.waiting[client], by)
	close(next)
	if len(others) == 0 {
		delete(q.waiting, client)
		return true
	}
	q.waiting[client] = others
	q.later = append(q.later, client)
	return true
}

// pop splits the first or the last element off a list.
func pop[T any](list []T, by order) (element T, rest []T) {
	if by == newestFirst {
		return list[len(list)-1], list[:len(list)-1]
	}
	return list[0], list[1:]
}

// taken is how many handshakes are worked on.
func (t *handshakeSlots) taken() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.max - t.free
}
