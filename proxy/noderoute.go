// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"net"
)

// routedConn is a dialed connection to one node. Route returns a context that ends if the connection
// turns out to lead elsewhere, and the function to call when the session ends. Both may be nil.
type routedConn interface {
	Route() (ctx context.Context, leave func())
}

// nodeRoute tells a session that its broker is not, or no longer, the node that the client wants. The
// client cannot find that out, since the address that tiergate advertises for a node never changes.
type nodeRoute struct {
	ctx   context.Context
	leave func()
	// stop keeps the end of ctx from waking the loops.
	stop func() bool
}

// joinNode makes the session end when its connection no longer leads to its node.
func (s *session) joinNode(c net.Conn) {
	routed, ok := c.(routedConn)
	if !ok {
		return
	}
	ctx, leave := routed.Route()
	if ctx == nil {
		return
	}
	l := s.loop
	end := func() {
		if l.has(s) { // a session that is on another loop by now ends at its next tick
			l.guard(s, s.endIfMoved)
		}
	}
	stop := context.AfterFunc(ctx, func() {
		l.server.background(func() { l.post(end) }) // nothing may be posted after the loop's stop
	})
	s.node = &nodeRoute{ctx: ctx, leave: leave, stop: stop}
}

// leaveNode is called when the session ends.
func (s *session) leaveNode() {
	if s.node != nil {
		s.node.stop()
		s.node.leave()
	}
}

// endIfMoved ends the session if its node is elsewhere.
func (s *session) endIfMoved() {
	switch {
	case s.node == nil || s.state != stateOpen || s.node.ctx.Err() == nil:
	case s.seen.served:
		s.close(reasonMoved)
	default:
		s.end(reasonMoved, nil) // with a reset: see milestones.served
	}
}
