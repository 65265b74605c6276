// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"context"
	"time"

	"tiergate/proxy/replica"
	"tiergate/upstream/dialed"
)

// nodeRoute keeps a session that is for one node from staying with another broker.
type nodeRoute struct {
	// node is nil if any broker will do. seeking is set while seek works off the loop.
	node    dialed.Node
	seeking bool
	// reroute is set if the broker was doubted from the start. It is for one more dial: see mayReroute.
	reroute *dialing
}

// doubted reports whether the broker must be asked who it is.
func (r *nodeRoute) doubted(now time.Time) bool { return r.node != nil && r.node.Doubted(now) }

// verify stalls the requests while the broker is asked who it is. It is called only in front of a request that
// needs a login, or at the end of a login, because the broker is sure to accept other requests there. The client gets
// held only if the session continues.
func (r *nodeRoute) verify(s *session, held []byte) {
	var cause string
	version := s.conversation.MetadataVersion()
	startDialogue(s, len(held), func(ctx context.Context, send replica.RoundTrip) error {
		cause = r.node.Verify(ctx, send, version)
		return nil
	}, func() ([]byte, error) {
		if cause != "" && r.mayReroute(s) {
			r.reroute.replaceBroker(s, s.dialer())
			return nil, nil
		}
		if cause != "" && held != nil {
			// The client would mistake an ordinary close for wrong credentials.
			s.seen.served = false
			s.client.ResetOnClose()
		}
		r.endIfMoved(s, cause)
		return held, nil
	})
}

// mayReroute reports whether the wrong broker has got nothing but ApiVersions, as with a login by certificate. The
// session can then continue at the node's address, which Verify has learned, and the waiting requests are not lost.
func (r *nodeRoute) mayReroute(s *session) bool {
	return r.reroute != nil && !s.seen.served && !s.seen.oneWay && s.exchanges.len() == 0 && !s.responses.done && !s.leaving()
}

// verifyBeforeLogin takes a response of a login at a doubted broker, and returns what the client gets now. The last
// response waits until the broker has said who it is. A client sends no record before that response, so it loses none
// if it must connect again. A client that has not waited is left to the check in front of its next request.
func (r *nodeRoute) verifyBeforeLogin(s *session, e exchange, frame []byte) []byte {
	if s.sasl.isLast == nil || !s.sasl.completes(e, frame) {
		return frame
	}
	s.sasl.isLast = nil
	waits := s.exchanges.len() == 0 && s.requests.flowing() && s.requests.frame.left == 0
	if !waits || s.state != stateOpen || !r.doubted(s.loop.now) {
		return frame
	}
	r.verify(s, bytes.Clone(frame))
	return nil
}

// seek is called at a tick if the broker has sent nothing since the last one.
func (r *nodeRoute) seek(s *session) {
	if r.node == nil || r.seeking || !s.awaitsResponse() || s.responses.blocked() {
		return
	}
	ask := r.node.Moved()
	if ask == nil {
		return
	}

	var cause string
	received := s.responses.input.bytes
	r.seeking = true
	s.offLoop(0, func(ctx context.Context) error {
		cause = ask(ctx)
		return nil
	}, func(error) {
		r.seeking = false
		if s.responses.input.bytes == received {
			r.endIfMoved(s, cause)
		}
	})
}

// endIfMoved ends the session unless cause is empty.
func (r *nodeRoute) endIfMoved(s *session, cause string) {
	if cause == "" || s.state != stateOpen {
		return
	}
	if suppressed, ok := s.endpoint.warnings.allow(); ok {
		node, address := r.node.Node()
		s.loop.server.log.Info("a node is no longer at the address of its sessions; they are closed, and their clients connect again",
			"node", node, "address", address, "cause", cause, "sessions", 1, "suppressed", suppressed)
	}

	if s.seen.served {
		s.close(reasonMoved)
		return
	}
	s.end(reasonMoved, nil) // with a reset: see milestones.served
}
