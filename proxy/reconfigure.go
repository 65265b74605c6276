// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"time"
)

// socket is a listening socket. It outlives its endpoint, which Reconfigure replaces.
type socket struct {
	net.Listener
	// endpoint is what connections are accepted for from now on.
	endpoint atomic.Pointer[endpoint]
}

// key is bindKey of the socket's address. A lateListener may have none yet.
func (k *socket) key() string {
	if at := k.Addr(); at != nil {
		return bindKey(at.String())
	}
	return bindKey(k.endpoint.Load().Address)
}

// bindKey returns the same text for two addresses if they are those of one socket: Go listens
// on 0.0.0.0 as on [::].
func bindKey(address string) string {
	at, err := net.ResolveTCPAddr("tcp", address)
	switch {
	case err != nil:
		return address // listening fails with the same error
	case at.IP == nil || at.IP.IsUnspecified():
		return ":" + strconv.Itoa(at.Port)
	}
	return at.String()
}

// routeLifetime is the time in which an address leads to one broker. The endpoints of the address
// share it across reloads, and it tells their sessions when to end.
type routeLifetime struct {
	// ends is when the last session ends; nil while the route lasts. It is a time.Time for its
	// monotonic clock reading: the system's clock may be set meanwhile.
	ends atomic.Pointer[time.Time]
}

func (t *routeLifetime) end(last time.Time) { t.ends.CompareAndSwap(nil, &last) }

func (t *routeLifetime) over() bool { return t.ends.Load() != nil }

// expired reports whether no session may be left.
func (t *routeLifetime) expired(now time.Time) bool { return t.over() && !now.Before(*t.ends.Load()) }

// binding is a set of endpoints with their sockets, before it is in use.
type binding struct {
	endpoints []*endpoint
	// opened are the sockets that are new, unused those that no endpoint has any more.
	opened, unused []*socket
}

// abandon closes what was opened.
func (b *binding) abandon() {
	for _, k := range b.opened {
		_ = k.Close()
	}
	retire(b.endpoints)
}

// bind finds or opens a socket for each endpoint. If one cannot be opened, none is left open.
// s.changing is locked.
func (s *Server) bind(opts *Options) (*binding, error) {
	open := map[string]*socket{}
	for _, e := range s.endpoints {
		open[e.socket.key()] = e.socket
	}
	for _, ln := range opts.Inherited {
		k := &socket{Listener: ln}
		open[k.key()] = k
	}
	next := &binding{}
	for _, o := range opts.Endpoints {
		e := s.newEndpoint(o)
		next.endpoints = append(next.endpoints, e)
		key := bindKey(o.Address)
		if e.socket = open[key]; e.socket == nil {
			ln, err := s.listen(o)
			if err != nil {
				next.abandon()
				return nil, fmt.Errorf("listener %q: cannot listen for %s: %w", o.Listener, o.Broker, err)
			}
			e.socket = &socket{Listener: ln}
			next.opened = append(next.opened, e.socket)
		}
		delete(open, key)
	}
	withholdUnbound(next.endpoints)
	for _, k := range open {
		next.unused = append(next.unused, k)
	}
	return next, nil
}

// use accepts connections for new endpoints from now on. s.changing is locked.
func (s *Server) use(next *binding) {
	last := time.Now().Add(s.opts.Load().DrainTimeout)
	for _, e := range next.endpoints {
		switch old := e.socket.endpoint.Load(); {
		case old == nil: // nobody accepts yet
			e.socket.endpoint.Store(e)
			s.receiving(func() { e.socket.accept(s) })
			continue
		case old.leadsTo(e):
			e.route = old.route
		default:
			old.route.end(last)
		}
		e.socket.endpoint.Store(e)
	}
	for _, k := range next.unused {
		_ = k.Close()
		if old := k.endpoint.Load(); old != nil {
			old.route.end(last)
		}
	}
	retire(s.endpoints)
	s.endpoints = next.endpoints
}

// leadsTo reports whether the sessions of e may stay open when next replaces e at the same address.
func (e *endpoint) leadsTo(next *endpoint) bool {
	return e.Broker == next.Broker && e.RemoteStorage == next.RemoteStorage && (e.Uploads == nil || next.Uploads != nil) &&
		(e.Rules.Addresses == nil) == (next.Rules.Addresses == nil)
}

// Reconfigure replaces the endpoints and the limits of a running server, or returns an error
// and changes nothing. Loops, MaxPipes, Logger and Registerer stay
// as they are.
//
// If a new endpoint has the address of a previous one, the socket and its sessions stay open. From now on, their
// responses carry the new Addresses, and replicas get the new mode. The rest of their Rules stays.
//
// A session ends if its address is gone, if the address now leads to another Broker or to a cluster with another
// RemoteStorage, or if it needs Uploads that are gone. Each such session ends after a response, once it has no open
// exchange, and within DrainTimeout at the latest. A session that the new Identities do not allow ends at once.
func (s *Server) Reconfigure(opts Options) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	if s.unbinding {
		return errors.New("the proxy is stopping")
	}
	old := s.opts.Load()
	opts.Loops, opts.MaxPipes = old.Loops, old.MaxPipes
	opts.Logger = old.Logger
	opts.Registerer = old.Registerer
	opts.Inherited = nil
	if err := opts.complete(); err != nil {
		return err
	}
	next, err := s.bind(&opts)
	if err != nil {
		return err
	}
	s.limit(&opts, opts.capacity())
	s.use(next)
	s.settle()
	return nil
}

// settle ends the sessions whose route has ended or whose identity is revoked.
func (s *Server) settle() {
	for _, l := range s.loops {
		l.post(func() {
			for session := range l.sessions {
				l.guard(session, func() {
					if !session.endIfRevoked() {
						session.settle()
					}
				})
			}
		})
	}
}

// Listeners returns the sockets that are bound, for a process that takes them over. They stay
// the server's.
func (s *Server) Listeners() []net.Listener {
	s.changing.Lock()
	defer s.changing.Unlock()
	var all []net.Listener
	for _, e := range s.endpoints {
		ln := e.socket.Listener
		if late, ok := ln.(*lateListener); ok {
			ln, _ = late.listen()
		}
		if ln != nil {
			all = append(all, ln)
		}
	}
	return all
}

// HandOver is like Drain, for a server whose sockets another process now accepts from. No client is refused or
// reset, and connections that were just accepted are served too. A session ends only after a response or a request
// with acks=0, or at ctx's deadline if it is idle. HandOver returns nil once no session is left, or ctx's error if
// ctx ends first. In both cases the caller must call Close afterwards.
func (s *Server) HandOver(ctx context.Context) error {
	s.unbind()
	s.changing.Lock()
	// An exchange that is still open at ctx's deadline must be reported as an error. So sessions expire only later,
	// because expiring just then would hide that error.
	last := time.Now().Add(s.opts.Load().DrainTimeout + 2*idleEndTimeout)
	for _, e := range s.endpoints {
		e.route.end(last)
	}
	s.changing.Unlock()
	s.settle()
	err := s.awaitNone(ctx, func(ctx context.Context) (int, error) {
		arriving := s.arriving.Load() // first: what has arrived by then is among the sessions
		sessions, err := s.sessions(ctx)
		return int(arriving) + sessions, err
	})
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	// Clients that were idle all the time, e.g. since ApiVersions, have no request to lose.
	brief, cancel := context.WithTimeout(context.WithoutCancel(ctx), idleEndTimeout)
	defer cancel()
	return s.Drain(brief)
}

// idleEndTimeout bounds ending the idle sessions that are left when a handover has to end.
const idleEndTimeout = time.Second

// unbind closes every socket, for good.
func (s *Server) unbind() {
	s.changing.Lock()
	defer s.changing.Unlock()
	s.unbinding = true
	for _, e := range s.endpoints {
		_ = e.socket.Close()
	}
	for _, ln := range s.opts.Load().Inherited {
		_ = ln.Close() // Start may have failed, or may never have been called
	}
}

// Addr returns the address that endpoint i of Options.Endpoints is bound to, after
// Start: of interest where the configured port is 0.
func (s *Server) Addr(i int) net.Addr {
	s.changing.Lock()
	defer s.changing.Unlock()
	return s.endpoints[i].socket.Addr()
}
