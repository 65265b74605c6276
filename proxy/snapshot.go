// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"tiergate/codec"
)

// SessionState is what a session is doing at one moment. It is a copy.
type SessionState struct {
	// Listener and Broker are those of the session's Endpoint. If the client's server name selects the broker, that
	// name is appended to Broker.
	Listener, Broker string
	// Client is the client's address, with the PROXY protocol that of the header.
	Client net.Addr
	// ClientID, Software and SoftwareVersion are what the client calls itself, valid UTF-8 of
	// at most 64 bytes each; the latter two come with ApiVersions 3 and later (KIP-511). A text
	// is empty if the client did not send it.
	ClientID, Software, SoftwareVersion string
	// Age and Idle are the times since the session began and since the last event of either
	// connection, both to about a second.
	Age, Idle time.Duration
	// RequestBytes were received from the client, ResponseBytes from the broker.
	RequestBytes, ResponseBytes uint64
	// Inflight is how many requests of the client have no response yet.
	Inflight int
	// Stalled is the side that has not read what waits for it for a second or two, "client" or
	// "broker"; empty if neither is stalled.
	Stalled string
	// PendingUpload is how -6 is served: see rewrite.Rules.Serves.
	PendingUpload string
}

// sessionsAtOnce is the number of sessions that a loop describes or ticks before it serves events again. Describing
// them takes about 100 µs, and ticking them 1 to 2 ms.
const sessionsAtOnce = 1000

// Sessions returns the states of up to limit sessions, the first ones in the order of compare, and the total number
// of sessions. It needs memory for limit states plus a few thousand. The loops keep serving clients meanwhile, so
// the states are not from one moment, and a session that moves to another loop may be missed or counted twice. The
// error is ctx's, or says that the server was closed. Any goroutine may call Sessions after Start.
func (s *Server) Sessions(
	ctx context.Context, limit int, compare func(a, b SessionState) int,
) (first []SessionState, total int, err error) {
	for _, l := range s.loops {
		var all []*session
		if err := s.on(ctx, func(*loop) { all = slices.Collect(maps.Keys(l.sessions)) }, l); err != nil {
			return nil, 0, err
		}
		for some := range slices.Chunk(all, sessionsAtOnce) {
			var states []SessionState
			if err := s.on(ctx, func(*loop) { states = l.statesOf(some) }, l); err != nil {
				return nil, 0, err
			}
			total += len(states)
			first = append(first, states...)
			slices.SortStableFunc(first, compare)
			first = first[:min(limit, len(first))]
		}
	}
	return first, total, nil
}

// statesOf describes the sessions that the loop still has.
func (l *loop) statesOf(sessions []*session) []SessionState {
	states := make([]SessionState, 0, len(sessions))
	for _, s := range sessions {
		if l.has(s) {
			states = append(states, s.snapshot())
		}
	}
	return states
}

func (s *session) snapshot() SessionState {
	state := SessionState{
		Listener: s.endpoint.Listener, Broker: s.brokerName(), Client: s.peer,
		ClientID: s.names.clientID, Software: s.names.software, SoftwareVersion: s.names.version,
		Age: s.loop.now.Sub(s.times.opened), Idle: s.loop.now.Sub(s.times.lastActive),
		RequestBytes: s.requests.input.bytes, ResponseBytes: s.responses.input.bytes,
		Inflight: s.inflight(), PendingUpload: s.endpoint.Rules.Serves(s.conversation.Support()),
	}
	for _, f := range []*flow{&s.requests, &s.responses} {
		if f.output.stalled {
			state.Stalled = f.reader().String()
		}
	}
	return state
}

// inflight counts the client's requests that have no response yet. All lookups for one request count as that one
// request.
func (s *session) inflight() int {
	n := s.exchanges.len()
	for i := range s.exchanges.n {
		if s.exchanges.at(i).handling == handleLookup {
			n--
		}
	}
	if s.lookup != nil {
		n++
	}
	return n
}

// clientNames are what a client calls itself.
type clientNames struct {
	clientID, software, version string
	// traced is true if Options.Trace names the client.
	traced bool
}

// maxName bounds each of them, in bytes: a client may send 32 KiB.
const maxName = 64

// identify records the client's names from a request. It uses only the bytes that have arrived, because the names
// are not worth waiting for.
func (n *clientNames) identify(s *session, head []byte) {
	frame := head[:min(int64(len(head)), codec.SizeLen+int64(codec.Size(head)))]
	clientID, software, version := codec.ClientNames(frame)
	*n = clientNames{shown(clientID), shown(software), shown(version), s.opts().Trace.is(s, clientID)}
}

func shown(text []byte) string {
	return strings.ToValidUTF8(string(text[:min(len(text), maxName)]), "?")
}
