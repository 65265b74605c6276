// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"tiergate/internal/program"
	"tiergate/internal/tcp"
	"tiergate/upstream/dialed"
)

// maxAlternatives is how many other brokers are probed for a session whose broker is silent.
const maxAlternatives = 3

var (
	_ dialed.Watched     = (*sessionConn)(nil)
	_ dialed.Watched     = (*nodeConn)(nil)
	_ dialed.Replaceable = bootstrapConn{}
)

// sessionConn is a connection that was dialed for a session.
type sessionConn struct {
	*brokerConn
	routes *routes
}

func (r *router) forSession(conn net.Conn) *sessionConn {
	return &sessionConn{brokerConn: conn.(*brokerConn), routes: r.nodes.routes}
}

// Responded implements dialed.Watched.
func (s *sessionConn) Responded() { s.routes.current.Load().health.responded(s.brokerConn) }

// ClosedAtOnce implements dialed.Watched.
func (s *sessionConn) ClosedAtOnce(err error) error {
	health := s.routes.current.Load().health
	// Until a broker has responded, the error of a TLS handshake already names the most likely cause.
	if errors.Is(err, tcp.ErrClosedAtOnce) || health.reachedAt.Load() != nil {
		err = fmt.Errorf("%w; %s", err, closeCauses)
	}
	health.unanswered(s.route, fmt.Errorf("%s: %w", s.address, err))
	return err
}

// bootstrapConn is a session's connection for which any broker will do.
type bootstrapConn struct{ *sessionConn }

// forBootstrap returns a connection that may be replaced, unless its route has failed lately and serves nobody. Such a
// route is dialed only if there is no better one, so more dials would only add load to brokers that are in trouble.
func (r *router) forBootstrap(conn net.Conn) net.Conn {
	s := r.forSession(conn)
	if r.health.failure(s.route, retryLast) != nil && !r.health.serving(s.route) {
		return s
	}
	return bootstrapConn{s}
}

// Redial implements dialed.Replaceable.
func (b bootstrapConn) Redial(ctx context.Context) (net.Conn, error) {
	return b.routes.current.Load().dialBootstrap(ctx)
}

// AwaitFrozen implements dialed.Replaceable. A broker is frozen if it serves nobody while another broker responds.
// So a client waits for a busy broker, as it would without tiergate.
func (b bootstrapConn) AwaitFrozen(ctx context.Context) dialed.Func {
	h := b.routes.current.Load().health.of(b.route)
	h.waiting.Add(1)
	defer h.waiting.Add(-1)

	for pause := recheckEvery; ; pause = min(2*pause, time.Second) {
		if program.Sleep(ctx, pause) != nil {
			return nil
		}
		r := b.routes.current.Load()
		if r.health.serving(b.route) {
			continue
		}

		other, found := r.respondingOtherThan(ctx, b.route)
		if !found || r.health.serving(b.route) {
			continue
		}
		r.health.tryLast(b.route, route{address: b.address})
		return func(ctx context.Context) (net.Conn, error) {
			conn, err := r.dialer.dialResolved(ctx, other, r.opts.Own)
			if err != nil {
				return r.dialBootstrap(ctx)
			}
			return r.forBootstrap(conn), nil
		}
	}
}

var errNoResponse = errors.New("no response")

// respondingOtherThan returns a route to another broker that has just responded on a new connection.
func (r *router) respondingOtherThan(ctx context.Context, silent route) (route, bool) {
	others := r.alternatives(ctx, silent)
	if len(others) == 0 {
		return route{}, false
	}

	_, winner, _ := race(ctx, others, neverBusy, func(ctx context.Context, i int) (net.Conn, error) {
		if !get(ctx, r.evidence.probes, others[i]) {
			return nil, errNoResponse
		}
		return nil, nil // The probe has closed its connection.
	})
	if winner < 0 {
		return route{}, false
	}
	return others[winner], true
}

// neverBusy is for a race of probes. A frozen broker accepts connections too, and a shared probe costs little.
func neverBusy(route) bool { return false }

// alternatives leaves out the brokers that let clients wait too, since a probe would only add to their load.
func (r *router) alternatives(ctx context.Context, silent route) []route {
	var others []route
	for _, server := range r.firstBrokers() {
		for _, at := range get(ctx, r.evidence.names, server.address) {
			way := route{address: server.address, at: at}
			if way == silent || slices.Contains(others, way) || r.health.of(way).waiting.Load() > 0 {
				continue
			}
			others = append(others, way)
			if len(others) == maxAlternatives {
				return others
			}
		}
	}
	return others
}
