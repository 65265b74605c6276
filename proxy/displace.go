// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

const (
	// minWait is how long a client in its TLS handshake may keep the proxy waiting, in total, before a newcomer may take
	// its place. It allows for several round trips. Without it, no handshake would finish while more clients arrive than
	// there are places.
	minWait = time.Second
	// minSilence is the same outside a handshake, where the next bytes need no round trip.
	minSilence = 100 * time.Millisecond
	// floodPart is the fraction of a limit, 1/floodPart, from which on an address counts as a flood.
	floodPart = 8
)

// census has a count for each key, such as an address or a share. All rules that choose whom to close read such counts.
//
// pending and admission keep their own counts, each under its own lock. With one lock for both, an event loop that ends a
// session would wait while a newcomer scans all pending connections.
type census[K comparable] map[K]int

// add changes a count, and returns it. A key whose count is 0 is deleted, so clients that have left take no memory.
func (c census[K]) add(key K, n int) int {
	n += c[key]
	if n == 0 {
		delete(c, key)
	} else {
		c[key] = n
	}
	return n
}

// mayDisplace is the rule at every limit: a newcomer displaces connections of its own share, or of a share that has
// more connections. own and theirs count what the limit counts, without the newcomer.
func mayDisplace(newcomer netip.Addr, own int, share netip.Addr, theirs int) bool {
	return share == newcomer || theirs > own
}

// contest describes a limit that is reached, and the newcomer that needs room.
type contest struct {
	newcomer netip.Addr
	// own is how many connections the newcomer's share had before. held returns that number for any share.
	own  int
	held func(netip.Addr) int
	// among counts the connections that could make room. ownAmong is how many of them the newcomer's share had before.
	among    *tally
	ownAmong int
	// handshakes is set at the limit of handshakes, and urgent if the newcomer has a request already.
	handshakes, urgent bool
}

func (p *pending) amongAll(newcomer netip.Addr, own int) contest {
	return contest{newcomer: newcomer, own: own, held: p.held, among: &p.connections, ownAmong: p.connections.shares[newcomer]}
}

// amongHandshakes leaves sessions out of the count. Otherwise a few stalled handshakes from each of several addresses
// would lock out every host that has many sessions.
func (p *pending) amongHandshakes(newcomer netip.Addr) contest {
	held := func(share netip.Addr) int { return p.handshakes.shares[share] }
	own := held(newcomer)
	return contest{newcomer: newcomer, own: own, held: held, among: &p.handshakes, ownAmong: own, handshakes: true}
}

// mayDisplace applies the rule twice: to the pending connections alone, and to all connections. Without the first, a host
// with many sessions would be locked out by silent connections of smaller hosts. Without the second, a host that opens a
// few connections at once would displace itself, and not a larger host that has one silent connection.
func (c *contest) mayDisplace(share netip.Addr) bool {
	return mayDisplace(c.newcomer, c.ownAmong, share, c.among.shares[share]) || mayDisplace(c.newcomer, c.own, share, c.held(share))
}

// spares reports whether a connection keeps its place for now.
func (c *contest) spares(w *wait, waiting time.Duration) bool {
	switch {
	case w.since.IsZero():
		return true
	case c.urgent:
		return false
	case w.queued:
		return c.handshakes || waiting < minWait
	case w.handshake:
		return w.waited+waiting < minWait
	}
	return waiting < minSilence
}

// weight ranks a connection for displacement, by the number of pending connections of its address. If the places are
// full of old silent connections, a client that opens a few at once must not displace its own. So a new connection has
// no weight, except in a flood.
func (c *contest) weight(w *wait, waiting time.Duration) int {
	count := c.among.shares[w.client]
	if w.waited+waiting < minWait && count < c.among.total/floodPart {
		return 0
	}
	return count
}

// victims removes the connections that make room for a newcomer, and returns them. They are those that have waited
// longest, of the address with the most. So a flood from one address displaces only itself. Finding one victim requires
// a scan of all connections, so each scan makes room for several newcomers.
//
// If there is no victim, the error is errSpared if waiting would help, and errManySilent otherwise.
func (p *pending) victims(c contest) (victims []*arrival, err error) {
	type ranked struct {
		arrival *arrival
		client  netip.Addr
		weight  int
		waiting time.Duration
	}
	var all []ranked
	now := time.Now()
	err = errManySilent
	heaviestSpared := 0
	for a, w := range p.all {
		var waiting time.Duration
		if !w.since.IsZero() {
			waiting = now.Sub(w.since)
		}
		switch {
		case c.handshakes && !w.handshake, !c.mayDisplace(w.client):
		case c.spares(w, waiting):
			err = errSpared
			heaviestSpared = max(heaviestSpared, c.weight(w, waiting))
		default:
			all = append(all, ranked{a, w.client, c.weight(w, waiting), waiting})
		}
	}
	// A flood's connections are spared only for a moment, so others need not go in their place. In a queue of handshakes,
	// that could take long.
	if !c.handshakes {
		all = slices.DeleteFunc(all, func(r ranked) bool { return r.weight < heaviestSpared })
	}
	if len(all) == 0 {
		return nil, err
	}
	slices.SortFunc(all, func(a, b ranked) int {
		return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(b.waiting, a.waiting))
	})

	for _, r := range all[:min(len(all), max(1, c.among.total/batch))] {
		// Each victim makes its address smaller. The first one is always taken, although sessions may have ended meanwhile.
		if len(victims) == 0 || c.mayDisplace(r.client) {
			victims = append(victims, r.arrival)
			p.remove(r.arrival)
		}
	}
	return victims, nil
}
