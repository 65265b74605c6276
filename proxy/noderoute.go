// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"

	"tiergate/internal/replica"
)

// verifyNode stalls the requests while the broker is asked who it is. It is called only in front of a request that
// needs a login, because the broker is sure to accept other requests there too.
func (s *session) verifyNode() {
	var cause string
	version := s.conversation.MetadataVersion()
	s.converse(0, func(ctx context.Context, send replica.RoundTrip) error {
		cause = s.node.Verify(ctx, send, version)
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
	ask := s.node.Moved()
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
