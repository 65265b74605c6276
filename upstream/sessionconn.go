// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// servingFor is how long a broker counts as serving after it has sent bytes to any session. Sessions report that
	// once a second.
	servingFor = 2 * time.Second
	// maxAlternatives is how many other brokers are probed for a session whose broker is silent.
	maxAlternatives = 3
)

// activity tells a busy broker from a frozen one.
type activity struct {
	// heard is when a session last got bytes from the broker.
	heard atomic.Pointer[time.Time]
	// waiting counts the sessions whose first response is overdue.
	waiting atomic.Int32
}

func (a *activity) heardWithin(d time.Duration) bool {
	heard := a.heard.Load()
	return heard != nil && time.Since(*heard) < d
}

func (a *activity) serving() bool { return a.heardWithin(servingFor) }

// sessionConn is a connection that was dialed for a session. Package proxy finds its methods at run time.
type sessionConn struct {
	*brokerConn
	routes   *routes
	activity *activity
}

func (c *Cluster) forSession(conn net.Conn) *sessionConn {
	broker := conn.(*brokerConn)
	return &sessionConn{brokerConn: broker, routes: c.routes, activity: c.routes.activityAt(broker.at)}
}

// Heard notes that the broker has sent bytes. It never blocks.
func (s *sessionConn) Heard() {
	if !s.activity.heardWithin(recheckEvery) { // Thousands of sessions call at the same tick.
		s.activity.heard.Store(new(time.Now()))
		s.routes.cluster.Load().dialer.reached()
	}
}

// ClosedAtOnce notes that the connection has ended without a response. It never blocks. A client can cause that with
// an invalid request, so it only changes the order of later dials, and refuses none.
func (s *sessionConn) ClosedAtOnce() {
	c := s.routes.cluster.Load()
	c.dialer.prefer.avoid(s.route)
	if s.refused != nil && !s.activity.serving() {
		s.refused()
		c.wantRefresh()
	}
}

// dialFunc opens a session's broker connection.
type dialFunc = func(context.Context) (net.Conn, error)

// bootstrapConn is a session's connection for which any broker will do.
type bootstrapConn struct{ *sessionConn }

// Redial opens another connection after ClosedAtOnce.
func (b bootstrapConn) Redial(ctx context.Context) (net.Conn, error) {
	if err := extraConnections.Wait(ctx); err != nil {
		return nil, err
	}
	return b.routes.cluster.Load().DialBootstrap(ctx)
}

// AwaitFrozen blocks until the broker serves nobody while another broker responds, and returns the way to that
// other broker. It returns nil when ctx ends. So a client waits for a busy broker, as it would without tiergate.
func (b bootstrapConn) AwaitFrozen(ctx context.Context) dialFunc {
	b.activity.waiting.Add(1)
	defer b.activity.waiting.Add(-1)

	for pause := recheckEvery; ; pause = min(2*pause, time.Second) {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
		if b.activity.serving() {
			continue
		}

		c := b.routes.cluster.Load()
		other, found := c.respondingOtherThan(ctx, b.route)
		if !found || extraConnections.Wait(ctx) != nil || b.activity.serving() {
			continue
		}
		c.dialer.prefer.avoid(b.route)
		return func(ctx context.Context) (net.Conn, error) {
			conn, err := c.dialer.dialRoute(ctx, other)
			if err != nil {
				return c.DialBootstrap(ctx)
			}
			return bootstrapConn{c.forSession(conn)}, nil
		}
	}
}

var errNoResponse = errors.New("no response")

// respondingOtherThan returns a route to another broker that has just responded on a new connection.
func (c *Cluster) respondingOtherThan(ctx context.Context, silent route) (route, bool) {
	others := c.alternatives(ctx, silent)
	if len(others) == 0 {
		return route{}, false
	}

	_, winner, _ := race(ctx, len(others), func(ctx context.Context, i int) (net.Conn, error) {
		if !get(ctx, c.evidence.responding, others[i]) {
			return nil, errNoResponse
		}
		return nil, nil // The probe has closed its connection.
	})
	if winner < 0 {
		return route{}, false
	}
	return others[winner], true
}

// alternatives leaves out the brokers that let clients wait too, since a probe would only add to their load.
func (c *Cluster) alternatives(ctx context.Context, silent route) []route {
	var others []route
	for _, address := range c.firstBrokers() {
		for _, at := range get(ctx, c.evidence.names, nameQuery{address: address, ttl: minLookInterval}) {
			seen := at == silent.at || slices.ContainsFunc(others, func(r route) bool { return r.at == at })
			if seen || c.routes.activityAt(at).waiting.Load() > 0 {
				continue
			}
			others = append(others, route{address: address, at: at})
			if len(others) == maxAlternatives {
				return others
			}
		}
	}
	return others
}
