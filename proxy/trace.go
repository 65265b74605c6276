// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"net"
	"strconv"

	"tiergate/codec"
)

// Trace writes one line for each frame of a client. Payloads are never in it:
//
//	2026-01-02T03:04:05.000006Z client=10.0.0.7:50312 broker="node 3" request api=Fetch key=1 version=17 correlation_id=9 bytes=260 client_id="c"
//
// What follows the broker is codec.AppendRequestTrace's or AppendResponseTrace's. The fields and
// their order are stable. Lookup requests of tiergate and raw SASL tokens are not traced.
type Trace struct {
	// Client is a client id, or a client's address with or without its port.
	Client string
	// Write gets each line, with its end. Loops call it concurrently: it must not block, and
	// must not keep line.
	Write func(line []byte)
}

// traceTime is RFC 3339 with microseconds, always.
const traceTime = "2006-01-02T15:04:05.000000Z"

// is reports whether the client of a session is traced. clientID is that of a request.
func (t *Trace) is(s *session, clientID []byte) bool {
	if t == nil {
		return false
	}
	host, _, _ := net.SplitHostPort(s.peer.String())
	return t.Client == s.peer.String() || t.Client == host || len(clientID) > 0 && t.Client == string(clientID)
}

// trace writes the line that add appends to the session's own fields.
func (s *session) trace(add func(line []byte) []byte) {
	server := s.loop.server
	line := server.sys.now().UTC().AppendFormat(nil, traceTime)
	line = append(append(line, " client="...), s.peer.String()...)
	line = append(strconv.AppendQuote(append(line, " broker="...), s.brokerName()), ' ')
	server.opts.Load().Trace.Write(append(add(line), '\n'))
}

// requested counts and traces a client's request once the session has accepted it.
func (s *session) requested(e exchange, head []byte) {
	s.loop.count.request(e.key, e.version)
	if s.names.traced {
		s.trace(func(line []byte) []byte { return codec.AppendRequestTrace(line, head) })
	}
}
