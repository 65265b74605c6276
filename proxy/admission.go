// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"tiergate/proxy/reactor"
)

// These are the reasons why a connection gets no session. They are the values of a metric's label.
const (
	refusalSessions  = "sessions"
	refusalClient    = "sessions_per_client"
	refusalHandshake = "handshake"
	refusalPending   = "pending_connections"
	refusalShortage  = "local_shortage"
	refusalHost      = "host_acl"

	refusalIdentityDenied      = "identity_denied"
	refusalIdentityUnavailable = "identity_unavailable"
)

var (
	errTooManySessions = errors.New("the limit of sessions is reached (max_sessions, or what ulimit -n allows)")
	errTooManyOfClient = errors.New("max_sessions_per_client is reached")
	errDisplaced       = errors.New("all sessions are taken, and this client address has the most of them")
	errDormant         = errors.New("the session is stuck in a frame")
	errHost            = errors.New("this client would gain permissions that its own host lacks")
)

// refusals lists all these reasons.
var refusals = []string{
	refusalSessions, refusalClient, refusalHandshake, refusalPending, refusalShortage, refusalIdentityDenied, refusalIdentityUnavailable,
	refusalHost,
}

// Hosts decides which client addresses may reach the brokers. Its methods are called concurrently, and never on an event
// loop.
type Hosts interface {
	// Refusal returns why a client is refused. It returns nil for an admitted client, and while nothing is decided.
	Refusal(client netip.Addr) error
	// Await blocks until Refusal is decided, or until ctx ends.
	Await(ctx context.Context)
}

// checkHost returns an error if Hosts refuses a client.
func (e *endpoint) checkHost(peer net.Addr) error {
	if e.Hosts == nil {
		return nil
	}
	if err := e.Hosts.Refusal(addrOf(peer)); err != nil {
		return fmt.Errorf("%w: %w", errHost, err)
	}
	return nil
}

// guarded checks a client again after its dial. Hosts can decide only once a broker is up, and without this check the
// first clients would get through before that. A wait before the dial would delay clients while all brokers are down.
func (e *endpoint) guarded(dial Dial, peer net.Addr) Dial {
	if e.Hosts == nil {
		return dial
	}
	return func(ctx context.Context) (net.Conn, error) {
		conn, err := dial(ctx)
		if err != nil {
			return nil, err
		}
		deadline, _ := ctx.Deadline()
		ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)/2) // The rest is for the handshake.
		defer cancel()
		e.Hosts.Await(ctx)
		if err := e.checkHost(peer); err != nil {
			_ = conn.Close()
			return nil, err
		}
		return conn, nil
	}
}

// admission counts sessions against their limits. Its methods are safe for concurrent
// use: accept goroutines and loops call them.
//
// One client address may use all sessions while no other address wants one, because many clients can legitimately
// share one NAT or one Kubernetes node. When all sessions are taken, a client from an address with fewer sessions
// displaces a session of the address with the most, until both have the same number. So no address can lock the
// others out, and a health check, which has one connection, is always served. IPv6 addresses are grouped by their
// /64, because a client can choose any address in it. Such an address or group is called a share.
//
// Dormant sessions, which are stuck or lack their first request, make room before all others, also for a client of their
// own address: see mayDisplace.
type admission struct {
	mu sync.Mutex
	// max limits all sessions, and maxPerClient those of one address. 0 means no limit.
	max, maxPerClient int
	open              int
	// clients counts the sessions of each address, and shares those of each share (see shareOf).
	clients, shares census[netip.Addr]
	// dormant counts the dormant sessions of each share that has any.
	dormant census[netip.Addr]
	// sizes is how many shares there are of each size above 0, largest the largest size.
	sizes   census[int]
	largest int
}

func newAdmission() admission {
	return admission{clients: census[netip.Addr]{}, shares: census[netip.Addr]{}, dormant: census[netip.Addr]{}, sizes: census[int]{}}
}

// bound changes the limits. Existing sessions stay open, even above the new limits.
func (a *admission) bound(most, mostPerClient int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.max, a.maxPerClient = most, mostPerClient
}

// precheck returns an error if the client would not get a session, so that the caller can skip the TLS handshake.
func (a *admission) precheck(peer net.Addr) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	share := shareOf(peer)
	if !a.full() || a.claims(share) {
		return nil
	}
	if _, n := a.mostDormant(share); n > 0 {
		return nil
	}
	return a.tooMany()
}

func (a *admission) full() bool { return a.max > 0 && a.open >= a.max }

func (a *admission) tooMany() error { return fmt.Errorf("%w: %d", errTooManySessions, a.max) }

// claims reports whether a share has at least two sessions fewer than the largest has.
func (a *admission) claims(share netip.Addr) bool { return a.shares[share]+1 < a.largest }

// enter counts a session in.
func (a *admission) enter(peer net.Addr) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.maxPerClient > 0 && a.clients[addrOf(peer)] >= a.maxPerClient: // first: no other session is to end for it
		return fmt.Errorf("%w: %d", errTooManyOfClient, a.maxPerClient)
	case a.full():
		return a.tooMany()
	}
	a.count(peer, 1)
	return nil
}

// leave undoes enter.
func (a *admission) leave(peer net.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.count(peer, -1)
}

// count changes the number of sessions of a client by one.
func (a *admission) count(peer net.Addr, by int) {
	a.open += by
	a.clients.add(addrOf(peer), by)
	size := a.shares.add(shareOf(peer), by)
	a.sizes.add(size-by, -1)
	a.sizes.add(size, 1)
	a.largest = max(a.largest, size)
	if a.sizes[a.largest] == 0 {
		a.largest = size // it has just shrunk
	}
}

// batch sets the fraction of the limit, 1/batch, that is displaced at once. Finding even one session to close
// requires a scan of all sessions, so each scan closes several.
const batch = 128

// heaviest returns the share with the most sessions, and how many of them may be closed to make room for peer. n is
// 0 if there is room already, or if peer's share is not small enough to claim a place.
func (a *admission) heaviest(peer net.Addr) (share netip.Addr, n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	mine := shareOf(peer)
	if !a.full() || !a.claims(mine) {
		return share, 0
	}
	for share, size := range a.shares {
		if size == a.largest {
			return share, min(max(1, a.max/batch), (a.largest-a.shares[mine])/2)
		}
	}
	return share, 0
}

// sessions is how many there are, also those that are on their way to a loop.
func (a *admission) sessions() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.open
}

// sessionsOf returns how many sessions a share has.
func (a *admission) sessionsOf(share netip.Addr) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.shares[share]
}

// limit returns the largest number of sessions, or 0 if there is no limit.
func (a *admission) limit() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.max
}

// admit counts a session in. At the limit it may displace dormant sessions, or else sessions of another address.
func (s *Server) admit(peer net.Addr) error {
	// Newcomers enter one at a time. Otherwise each would close a batch of its own, and a flood would take the places that
	// another client has just freed.
	s.displacing.Lock()
	defer s.displacing.Unlock()
	err := s.admission.enter(peer)
	if !errors.Is(err, errTooManySessions) {
		return err
	}
	// The first attempt may only find that the chosen sessions have woken since the last tick.
	for range 2 {
		s.displaceDormant(shareOf(peer))
		if err = s.admission.enter(peer); !errors.Is(err, errTooManySessions) {
			return err
		}
	}
	if share, n := s.admission.heaviest(peer); n > 0 {
		s.displace(n, func(se *session) bool { return shareOf(se.peer) == share }, reasonDisplaced, errDisplaced)
		return s.admission.enter(peer)
	}
	return err
}

// displace ends n of the eligible sessions. It chooses idle sessions first, and among them those that have been inactive
// the longest.
func (s *Server) displace(n int, eligible func(*session) bool, why reason, cause error) {
	s.closeSessions(eligible, func(all []candidate) []candidate { return idlest(all, n) }, why, func(*session) error {
		return fmt.Errorf("%w: the limit is %d (max_sessions, or what ulimit -n allows)", cause, s.admission.limit())
	})
}

// idlest returns the n that are displaced first.
func idlest(all []candidate, n int) []candidate {
	slices.SortFunc(all, func(a, b candidate) int {
		switch {
		case a.idle == b.idle:
			return cmp.Or(a.active.Compare(b.active), cmp.Compare(a.event, b.event))
		case a.idle:
			return -1
		}
		return 1
	})
	return all[:min(n, len(all))]
}

// Descriptors that are not for sessions.
const (
	// ownDescriptors are for the admin port (64), the service client, files, and newcomerDescriptors.
	ownDescriptors = 150
	// newcomerDescriptors let clients wait for their first byte while sessions use all of their descriptors.
	newcomerDescriptors = 32
	// Pipes may use 1/pipePart of all descriptors, and handshakes 1/pendingPart.
	pipePart, pendingPart = 16, 8
)

// share divides the descriptors that the process may have. It bounds pipes and handshakes. It returns how many sessions
// there can be, and how many descriptors sessions and pending connections have together.
func (o *Options) share() (sessions, descriptors int) {
	all, reserved := o.MaxDescriptors, newcomerDescriptors
	if o.MaxPipes > 0 {
		o.MaxPipes = min(o.MaxPipes, max(1, all/pipePart/2))
		all -= 2 * o.MaxPipes
	}
	if slices.ContainsFunc(o.Endpoints, func(e Endpoint) bool { return e.TLS != nil || e.ProxyProtocol != ProxyProtocolOff }) {
		o.MaxPendingConnections = min(o.MaxPendingConnections, max(1, o.MaxDescriptors/pendingPart))
		all -= o.MaxPendingConnections
		reserved = max(reserved, o.MaxPendingConnections)
	}
	sessions = max(1, (all-ownDescriptors-o.Loops*reactor.PollerDescriptors-len(o.Endpoints))/2)
	return sessions, 2*sessions + reserved
}

// paced waits until AcceptRate allows one more connection. Later connections wait in the kernel's accept queue
// meanwhile. It returns false if the server closes first.
func (s *Server) paced() bool {
	if s.pace.Allow() {
		return true
	}
	s.metrics.delayed.Inc()
	return s.pace.Wait(s.ctx) == nil
}

// addrOf returns the IP address of a peer; an IPv4 address that came over IPv6 is the
// same client.
func addrOf(peer net.Addr) netip.Addr {
	tcp, ok := peer.(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	return tcp.AddrPort().Addr().Unmap()
}

// shareOf returns the share that a peer belongs to: its address for IPv4, and the first address of its /64 for
// IPv6.
func shareOf(peer net.Addr) netip.Addr {
	addr := addrOf(peer)
	if !addr.Is6() {
		return addr
	}
	net, err := addr.WithZone("").Prefix(64)
	if err != nil {
		return addr
	}
	return net.Addr()
}
