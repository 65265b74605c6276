// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"context"

	"tiergate/proxy/replica"
)

// verifyNode stalls the requests while the broker is asked who it is. It is called only in front of a request that
// needs a login, or at the end of a login, because the broker is sure to accept other requests there. The client gets
// held only if the session continues.
func (s *session) verifyNode(held []byte) {
	var cause string
	version := s.conversation.MetadataVersion()
	startDialogue(s, len(held), func(ctx context.Context, send replica.RoundTrip) error {
		cause = s.node.Verify(ctx, send, version)
		return nil
	}, func() ([]byte, error) {
		if cause != "" && s.mayReroute() {
			s.replaceBroker(s.dialer(), *s.reroute)
			return nil, nil
		}
		if cause != "" && held != nil {
			// The client would mistake an ordinary close for wrong credentials.
			s.seen.served = false
			s.client.ResetOnClose()
		}
		s.endIfMoved(cause)
		return held, nil
	})
}

// mayReroute reports whether the wrong broker has got nothing but ApiVersions, as with a login by certificate. The
// session can then continue at the node's address, which Verify has learned, and the waiting requests are not lost.
func (s *session) mayReroute() bool {
	return s.reroute != nil && !s.seen.served && !s.seen.oneWay && s.exchanges.len() == 0 && !s.responses.done && !s.leaving()
}

// verifyBeforeLogin takes a response of a login at a doubted broker, and returns what the client gets now. The last
// response waits until the broker has said who it is. A client sends no record before that response, so it loses none
// if it must connect again. A client that has not waited is left to the check in front of its next request.
func (s *session) verifyBeforeLogin(e exchange, frame []byte) []byte {
	if s.sasl.isLast == nil || !s.completesLogin(e, frame) {
		return frame
	}
	s.sasl.isLast = nil
	waits := s.exchanges.len() == 0 && s.requests.flowing() && s.requests.frame.left == 0
	if !waits || s.state != stateOpen || !s.node.Doubted(s.loop.now) {
		return frame
	}
	s.verifyNode(bytes.Clone(frame))
	return nil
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
