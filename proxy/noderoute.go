// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"time"

	"tiergate/internal/replica"
)

// verifiableConn is a dialed connection for one node, which may have reached another broker. The client cannot find
// that out, since the address that tiergate advertises for a node never changes. Package upstream has the rules.
type verifiableConn interface {
	// Doubted reports whether the broker should be asked who it is.
	Doubted(now time.Time) bool
	// Verify does so, off the loop. It returns why the session must end, or "".
	Verify(ctx context.Context, send func(context.Context, []byte) ([]byte, error)) (cause string)
	// Elsewhere returns nil, or the function that replaces Verify for a broker that does not respond.
	Elsewhere() func(context.Context) (cause string)
	// Node returns the node id and the dialed address.
	Node() (int32, string)
}

// verifyNode stalls the requests while the broker is asked who it is. It is called only in front of a request that
// needs a login, because the broker is sure to accept other requests there too.
func (s *session) verifyNode() {
	var cause string
	s.converse(0, func(ctx context.Context, send replica.RoundTrip) error {
		cause = s.node.Verify(ctx, send)
		return nil
	}, func() ([]byte, error) {
		s.endIfMoved(cause)
		return nil, nil
	})
}

// seekNode is called at a tick if the broker has sent nothing since the last one.
func (s *session) seekNode() {
	if s.node == nil || s.seeking || !s.awaitsResponse() || s.responses.blocked() {
		return
	}
	ask := s.node.Elsewhere()
	if ask == nil {
		return
	}

	var cause string
	received := s.responses.input.bytes
	s.seeking = true
	s.offLoop(0, func(ctx context.Context) error {
		cause = ask(ctx)
		return nil
	}, func(error) {
		s.seeking = false
		if s.responses.input.bytes == received {
			s.endIfMoved(cause)
		}
	})
}

// endIfMoved ends the session unless cause is empty.
func (s *session) endIfMoved(cause string) {
	if cause == "" || s.state != stateOpen {
		return
	}
	if suppressed, ok := s.endpoint.warnings.allow(); ok {
		node, address := s.node.Node()
		s.loop.server.log.Info("a node is no longer at the address of its sessions; they are closed, and their clients connect again",
			"node", node, "address", address, "cause", cause, "sessions", 1, "suppressed", suppressed)
	}

	if s.seen.served {
		s.close(reasonMoved)
		return
	}
	s.end(reasonMoved, nil) // with a reset: see milestones.served
}
