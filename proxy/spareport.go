// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"errors"
	"time"

	"tiergate/internal/dialed"
)

// spareTimeout is how long a client at a spare port may take to send a request.
const spareTimeout = 3 * time.Second

// quietError is not logged.
type quietError struct{ error }

func (quietError) Reported() bool { return true }

// dialFailed ends a session that has no broker. At a spare port, it first waits to see whether the client is only a
// health check. A server name or a request shows that the client does want that broker.
func (s *session) dialFailed(err error) {
	spare, ok := errors.AsType[dialed.SparePortError](err)
	switch {
	case !ok:
	case s.endpoint.DialName != nil, s.requests.input.bytes > 0, len(s.requests.carry) > 0:
		spare.Requested()
	default:
		s.ending.spareErr = err
		s.endIfClientKnown()
		return
	}
	s.end(reasonDial, err)
}

// endIfClientKnown ends a session at a spare port once its client has sent bytes, or has closed. Otherwise a tick
// does, after spareTimeout.
func (s *session) endIfClientKnown() {
	if !s.client.CanRead() {
		return
	}
	sent, err := s.client.Read(s.loop.buf)
	switch {
	case sent > 0:
		s.requests.input.bytes += uint64(sent)
		s.dialFailed(s.ending.spareErr)
	case err != nil:
		s.end(reasonClientClosed, nil)
	}
}
