// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"tiergate/proxy/identity"
)

// These errors say why a connection without a session was closed, or was not taken in.
var (
	errManyPending = errors.New("max_pending_connections is reached, " +
		"and this was the oldest incomplete handshake of the address with the most")
	errManySilent = errors.New("too many connections have sent no request yet (see max_pending_connections and ulimit -n), " +
		"and no other address has more")
	errLargePending = errors.New("incomplete handshakes take too much memory, and this client had sent the most")
	errStopping     = errors.New("the proxy is stopping, or no longer listens on this address")
	errNoRequest    = errors.New("no request")
	errIdle         = errors.New("idle")
	errRevoked      = errors.New("revoked")
)

// errSpared says that a limit is reached, and that the connections which could make room are too young or busy.
var errSpared = errors.New("no connection may be displaced yet")

// maxPendingBytes bounds what the clients of all pending connections have sent: crypto/tls keeps up to 64 KiB of an
// incomplete message, and 256 KiB of certificates. Usual are 2 KiB, and some more with client certificates.
const maxPendingBytes = 32 << 20

// pending tracks the connections that have no session yet. A connection is pending from its accept until the first byte
// of its first request, which may follow a PROXY protocol header and a TLS handshake. Until then it has no broker
// connection, because all clients share the proxy's address at the broker, and so the broker's limit for that address.
//
// Anybody can open such connections and then stop. But some clients need a long wait: Sarama connects long before its
// first request, and never replaces that connection. So the timeouts are long, and these limits apply:
//
//   - Each connection costs a goroutine and a descriptor, so their number is limited: see pendingLimits.
//   - With MaxSessionsPerClient, so is the number of those of one address: see surplus.
//   - A TLS handshake costs 15 to 40 KiB more, so fewer connections may be in one. Further handshakes wait for a place.
//   - The total of bytes that the clients have sent is limited. Above that limit, the connection that sent the most is
//     reset.
//   - Only the computation of a handshake takes a slot (see handshakeSlots). Waiting for a client does not.
//
// At the first two limits, a newcomer displaces other connections: see victims.
type pending struct {
	// sessions share the descriptors with the pending connections. Its lock is taken after mu.
	sessions *admission
	// door has one slot, for the handshake that gets the next place.
	door, slots handshakeSlots
	// left and finished signal that a connection or a handshake may have made room.
	left, finished chan struct{}

	mu     sync.Mutex
	limits pendingLimits
	closed bool
	all    map[*arrival]*wait
	// connections counts all of them, and handshakes those that have a place for a TLS handshake.
	connections, handshakes tally
	// searched is when a handshake last found nobody to displace.
	searched time.Time
	// bytes is the total that all pending clients have sent. maxBytes is its limit.
	bytes, maxBytes int
}

// pendingLimits are the limits of pending.
type pendingLimits struct {
	// connections bounds all pending connections, and handshakes those in a TLS handshake.
	connections, handshakes int
	// descriptors bounds pending connections and sessions together. 0 means no limit.
	descriptors int
	// slots bounds the handshakes that are computed at once.
	slots int
}

// tally counts connections, in all and for each share.
type tally struct {
	total  int
	shares census[netip.Addr]
}

func (t *tally) add(share netip.Addr, n int) {
	t.total += n
	t.shares.add(share, n)
}

// wait is what pending knows of a connection.
type wait struct {
	client netip.Addr
	// socket has accepted the connection.
	socket *socket
	// since is when the current wait began. It is zero while the proxy works for the connection.
	since time.Time
	// queued is set if that wait is for other handshakes, and not for the client.
	queued bool
	// handshake is set while the connection has a place for its handshake. waited is how long the client has kept that
	// handshake waiting before the current wait.
	handshake bool
	waited    time.Duration
	// ready is when the wait for the first request began, or zero. address is the client's from then on.
	ready   time.Time
	address netip.Addr
	// verifier is the endpoint for which a complete TLS handshake holds, or nil. subject is the client's.
	verifier *endpoint
	subject  identity.Subject
	bytes    int
}

func newPending(sessions *admission) *pending {
	p := &pending{
		sessions: sessions, left: make(chan struct{}, 1), finished: make(chan struct{}, 1), all: map[*arrival]*wait{}, maxBytes: maxPendingBytes,
		connections: tally{shares: census[netip.Addr]{}}, handshakes: tally{shares: census[netip.Addr]{}},
	}
	p.door.bound(1)
	return p
}

// bound changes the limits. Connections above them stay.
func (p *pending) bound(limits pendingLimits) {
	p.mu.Lock()
	p.limits = limits
	p.mu.Unlock()
	p.slots.bound(limits.slots)
}

// enter registers an arrival. At the limit, it blocks until a connection may be displaced, and later clients wait in the
// kernel's queue. It returns errManySilent if the arrival's address has no claim to a place.
func (p *pending) enter(ctx context.Context, a *arrival) error {
	return untilRoom(ctx, p.left, errManySilent, func() (victims []*arrival, err error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.closed {
			return nil, errStopping
		}
		client := shareOf(a.peer)
		if len(p.all) >= p.limits.connections || p.spareDescriptors() < 1 {
			if victims, err = p.victims(p.amongAll(client, p.held(client))); err != nil {
				return nil, err
			}
		}
		p.all[a] = &wait{client: client, socket: a.endpoint.socket}
		p.connections.add(client, 1)
		return victims, nil
	})
}

// beginHandshake blocks until an arrival has a place for its TLS handshake.
func (p *pending) beginHandshake(ctx context.Context, a *arrival) error {
	if err := p.door.take(ctx, &p.door.beginning, shareOf(a.peer)); err != nil {
		return err
	}
	defer p.door.give()
	return untilRoom(ctx, p.finished, errManyPending, func() (victims []*arrival, err error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		w, known := p.all[a]
		if !known {
			return nil, errSpared // It was displaced, so ctx is about to end.
		}
		if p.handshakes.total >= p.limits.handshakes {
			// In a long burst, a search after every event would cost as much as the handshakes.
			if time.Since(p.searched) < minSilence {
				return nil, errSpared
			}
			if victims, err = p.victims(p.amongHandshakes(w.client)); err != nil {
				p.searched = time.Now()
				return nil, errSpared
			}
		}
		w.handshake = true
		p.handshakes.add(w.client, 1)
		return victims, nil
	})
}

// untilRoom repeats try while it returns errSpared, and then resets the victims that try has displaced.
func untilRoom(ctx context.Context, changed <-chan struct{}, why error, try func() (victims []*arrival, err error)) error {
	for {
		victims, err := try()
		if !errors.Is(err, errSpared) {
			dismiss(why, victims...)
			return err
		}
		select {
		case <-changed:
		case <-time.After(minSilence):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// endHandshake gives the place of a complete handshake back.
func (p *pending) endHandshake(a *arrival) {
	p.update(a, func(w *wait) {
		w.handshake = false
		w.waited = 0
		p.handshakes.add(w.client, -1)
		p.bytes -= w.bytes
		w.bytes = 0
	})
	notify(p.finished)
}

// yieldDescriptor is called when a client has been counted as a session, which needs one descriptor more than a pending
// connection. It reports whether that descriptor is free, if necessary after it has displaced pending connections. If the
// proxy is working for those, it waits until they have left or are silent.
func (p *pending) yieldDescriptor(ctx context.Context, client netip.Addr) bool {
	err := untilRoom(ctx, p.left, errManySilent, func() ([]*arrival, error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.spareDescriptors() >= 0 {
			return nil, nil
		}
		c := p.amongAll(client, p.held(client)-1)
		c.urgent = true
		return p.victims(c)
	})
	return err == nil
}

// spareDescriptors returns how many descriptors neither sessions nor pending connections use.
func (p *pending) spareDescriptors() int {
	if p.limits.descriptors == 0 {
		return 1
	}
	return p.limits.descriptors - len(p.all) - 2*p.sessions.sessions()
}

// held returns how many connections a share has, with or without a session.
func (p *pending) held(share netip.Addr) int {
	return p.connections.shares[share] + p.sessions.sessionsOf(share)
}

// leave is called when an arrival is pending no more.
func (p *pending) leave(a *arrival) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remove(a)
	notify(p.left)
}

func (p *pending) remove(a *arrival) {
	w, known := p.all[a]
	if !known {
		return // another one has its place
	}
	delete(p.all, a)
	p.bytes -= w.bytes
	p.connections.add(w.client, -1)
	if w.handshake {
		p.handshakes.add(w.client, -1)
		notify(p.finished)
	}
}

// update changes what is known of an arrival, unless it was displaced.
func (p *pending) update(a *arrival, change func(*wait)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w, known := p.all[a]; known {
		change(w)
	}
}

// identify is called when a PROXY protocol header has named the client.
func (p *pending) identify(a *arrival) {
	p.update(a, func(w *wait) {
		p.connections.add(w.client, -1)
		w.client = shareOf(a.peer)
		p.connections.add(w.client, 1)
	})
}

// expectRequest is called when only the first request of an arrival is missing.
func (p *pending) expectRequest(a *arrival) {
	p.update(a, func(w *wait) {
		w.ready, w.address = a.ready, addrOf(a.peer)
		if a.secured != nil {
			w.verifier, w.subject = a.endpoint, a.subject
		}
	})
}

// queueing runs take, which waits for other handshakes.
func (p *pending) queueing(a *arrival, take func() error) error {
	p.update(a, func(w *wait) { w.since, w.queued = time.Now(), true })
	defer p.update(a, func(w *wait) { w.since, w.queued = time.Time{}, false })
	return take()
}

// awaiting runs read, which waits for the client of an arrival. Above maxBytes, it displaces the connection that has sent
// the most.
func (p *pending) awaiting(a *arrival, read func(b []byte) (int, error), b []byte) (int, error) {
	p.update(a, func(w *wait) { w.since = time.Now() })
	n, err := read(b)
	var largest *arrival
	p.update(a, func(w *wait) {
		if w.handshake {
			w.waited += time.Since(w.since)
		}
		w.since = time.Time{}
		w.bytes += n
		p.bytes += n
		if p.bytes > p.maxBytes {
			largest = p.largest()
			p.remove(largest)
		}
	})
	if largest != nil {
		dismiss(errLargePending, largest)
	}
	return n, err
}

// largest returns the connection that has sent the most.
func (p *pending) largest() (largest *arrival) {
	most := -1
	for a, w := range p.all {
		if w.bytes > most {
			largest, most = a, w.bytes
		}
	}
	return largest
}

// tick ends the connections whose time is over, those that one client has too many of, and those whose clients have left
// a queue of handshakes.
func (p *pending) tick(now time.Time, opts *Options) {
	over := map[error][]*arrival{}
	var queued []*arrival
	p.mu.Lock()
	for a, w := range p.all {
		if why := cmp.Or(w.recheck(now), w.deadline(now, opts)); why != nil {
			over[why] = append(over[why], a)
		} else if w.queued {
			queued = append(queued, a)
		}
	}
	over[errSilentOfClient] = p.surplus(now, opts.MaxSessionsPerClient)
	p.mu.Unlock()

	for why, arrivals := range over {
		dismiss(why, arrivals...)
	}
	for _, a := range queued {
		if _, left := pollClient(a.conn); !left {
			continue
		}
		// If the connection has moved on meanwhile, its client may have sent a request before it closed.
		p.update(a, func(w *wait) {
			if w.queued {
				a.cancel(errLeft)
			}
		})
	}
}

// recheck returns an error if a reload would have ended the session of a client whose TLS handshake is complete. Such a
// client cannot follow that reload: see verifiedFor.
func (w *wait) recheck(now time.Time) error {
	next := w.socket.endpoint.Load()
	switch {
	case w.verifier == nil:
	case w.verifier.route.expired(now):
		return errStopping
	case w.verifier.revoked(w.subject):
		return errRevoked
	case next.route == w.verifier.route:
		w.verifier = next // So the subject is matched once for each reload, and not at every tick.
	}
	return nil
}

// deadline returns an error if a connection may wait no longer.
func (w *wait) deadline(now time.Time, opts *Options) error {
	switch silent := now.Sub(w.ready); {
	case w.socket.endpoint.Load().route.expired(now):
		return errStopping
	case w.ready.IsZero():
	case silent >= opts.FirstRequestTimeout:
		return errNoRequest
	case opts.IdleTimeout > 0 && silent >= opts.IdleTimeout:
		return errIdle
	}
	return nil
}

// close resets all pending connections, and takes no new ones in.
func (p *pending) close() {
	p.mu.Lock()
	p.closed = true
	all := slices.Collect(maps.Keys(p.all))
	p.mu.Unlock()
	dismiss(errStopping, all...)
}

// count returns the number of pending connections.
func (p *pending) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.all)
}
