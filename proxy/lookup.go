// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"tiergate/codec"
	"tiergate/rewrite"
	"tiergate/rewrite/listoffsets"
	"tiergate/rewrite/pendingupload"
)

// lookup is a ListOffsets request, or a follower's Fetch, that was taken out of the flow of requests.
type lookup struct {
	// waiting is the client's request while the broker's versions are looked up.
	waiting []byte
	// machine makes the response once they are known.
	machine *pendingupload.Machine
	// dialogue is set instead of waiting and machine if the client is a replica, or the broker is being verified.
	dialogue *dialogue
	// relayed is true instead if the broker serves the request itself, and only the response must be converted.
	// correlationID is then that of the client's request.
	relayed       bool
	correlationID int32
	// version is that of the client's request.
	version int16
	// size is what the lookup takes in the account of memory.
	size int64
	// began is when the machine was made.
	began time.Time
	// heard is when the broker last responded, for LookupTimeout. received is the number of bytes that had arrived
	// from the broker at the last tick.
	heard    time.Time
	received uint64
}

// lookupRequests is the state that all lookups of a session share.
type lookupRequests struct {
	// lastID is the correlation id of the latest lookup request.
	lastID int32
	// abandoned is the number of upcoming responses that must be dropped, because nobody waits for them any more.
	abandoned int
}

// largeFrame is the size above which a ListOffsets frame is processed off the loop. Such a frame has thousands of
// partitions and takes milliseconds. It was collected, so its bytes are not in the loop's buffer, and another
// goroutine may read them.
const largeFrame = bufferSize

// minRowBytes is the length of a partition in a ListOffsets response.
const minRowBytes = 27

// apiVersionsKey is the API key of ApiVersions; its version 0 is what every broker
// supports (KIP-511, KIP-896).
const apiVersionsKey = 18

// listOffsets handles a collected ListOffsets request, and returns the bytes to send to the broker. The caller may
// reuse frame afterwards.
func (s *session) listOffsets(frame []byte) ([]byte, error) {
	version := codec.RequestVersion(frame)
	switch {
	case s.servesReplica(frame):
		return nil, nil
	case s.mayConvert(version):
		return s.convertListOffsets(frame)
	}
	return s.serveListOffsets(frame, version)
}

// serveListOffsets is listOffsets for a request that needs no further conversion. version is the one that the client
// used.
func (s *session) serveListOffsets(frame []byte, version int16) ([]byte, error) {
	if len(frame) <= largeFrame {
		// Closures passed to s.work escape to the heap. Most requests are small and need none.
		r := listOffsetsRequest{version: version}
		if err := r.parse(s, frame); err != nil {
			return nil, err
		}
		return r.start(s)
	}
	r := listOffsetsRequest{version: version}
	return s.work(&s.requests, len(frame), func() error { return r.parse(s, frame) }, func() ([]byte, error) { return r.start(s) })
}

// listOffsetsRequest is the result of Conversation.ListOffsets, with the version that the client used.
type listOffsetsRequest struct {
	step    rewrite.Step
	frame   []byte
	machine *pendingupload.Machine
	version int16
	// converted is true if the client used another version than the frame had.
	converted bool
}

// parse decides what becomes of the request. It may run off the loop.
func (r *listOffsetsRequest) parse(s *session, frame []byte) (err error) {
	r.converted = r.version != codec.RequestVersion(frame)
	if r.step, r.frame, r.machine, err = s.conversation.ListOffsets(frame); err != nil {
		return fmt.Errorf("list offsets request: %w", err)
	}
	return nil
}

// start does what parse has decided. What it returns goes to the broker.
func (r *listOffsetsRequest) start(s *session) ([]byte, error) {
	switch r.step {
	case rewrite.NeedVersions:
		return nil, s.awaitVersions(r.frame)
	case rewrite.LookUp:
		s.lookup = &lookup{machine: r.machine, version: r.version, began: s.loop.now, heard: s.loop.now}
		s.requests.stall = stallLookup
		_, err := s.proceed()
		return nil, err
	case rewrite.Forward:
	}
	if r.converted && !listoffsets.SameResponse(r.version) {
		s.relay(r.frame, r.version)
		return nil, nil
	}
	s.forward(exchange{correlationID: codec.RequestCorrelationID(r.frame), key: codec.KeyListOffsets, version: codec.RequestVersion(r.frame)})
	return r.frame, nil
}

// work runs do, which processes a frame of the given size from flow f, and then runs finish. The result of finish
// goes to the receiving side of f. For a large frame, do runs off the loop, so that other sessions wait for
// milliseconds at most. Both flows of the session stop meanwhile, so do may use the session's own state.
func (s *session) work(f *flow, size int, do func() error, finish func() ([]byte, error)) ([]byte, error) {
	if size <= largeFrame {
		if err := do(); err != nil {
			return nil, err
		}
		return finish()
	}
	s.loop.unwait(&s.responses) // worked has it try again
	s.requests.stall = stallMachine
	s.responses.stall = stallMachine
	s.memory.working = int64(size) * f.cost()
	s.offLoop(0, func(ctx context.Context) error {
		select {
		case s.loop.server.heavy <- struct{}{}:
			defer func() { <-s.loop.server.heavy }()
			return do()
		case <-ctx.Done():
			return ctx.Err()
		}
	}, func(err error) { s.worked(f, err, finish) })
	return nil, nil
}

// worked continues on the loop after work has run do off the loop.
func (s *session) worked(f *flow, err error, finish func() ([]byte, error)) {
	switch {
	case s.state != stateOpen:
		return
	case s.ctx.Err() != nil:
		s.end(reasonShutdown, nil)
		return
	}
	s.requests.stall = stallNone
	s.responses.stall = stallNone
	s.memory.working = 0
	if s.lookup != nil {
		s.requests.stall = stallLookup
	}
	var out []byte
	if err == nil {
		out, err = finish()
	}
	if err != nil {
		s.fail(f, err)
		if s.state == stateOpen {
			s.advance(&s.responses) // those to requests before it are due
		}
		return
	}
	f.to.WriteOwned(out)
	s.advance(&s.responses)
	if s.state != stateEnded {
		s.advance(&s.requests)
	}
}

// sendLookup sends a lookup request. The request has the client's client id, but a correlation id that the proxy
// chooses.
func (s *session) sendLookup(a pendingupload.Lookup) {
	s.lookups.lastID++
	for s.exchanges.mayBe(s.lookups.lastID) {
		s.lookups.lastID++
	}
	codec.PutRequestCorrelationID(a.Frame, s.lookups.lastID)
	s.exchanges.push(exchange{correlationID: s.lookups.lastID, key: a.Key, version: a.Version, handling: handleLookup, patient: a.Patient})
	s.broker.WriteOwned(a.Frame)
}

// awaitVersions sends ApiVersions for a client that never did, and keeps its ListOffsets request until the response
// has arrived.
func (s *session) awaitVersions(frame []byte) error {
	clientID, _, err := codec.RequestBody(frame, codec.Classic) // The client id comes before the header's tags.
	if err != nil {
		return fmt.Errorf("list offsets request: %w", err)
	}
	out := make([]byte, codec.RequestFixedLen, codec.RequestFixedLen+2+len(clientID))
	binary.BigEndian.PutUint16(out[4:], apiVersionsKey)
	out = codec.AppendNullableString(out, codec.Classic, clientID)
	codec.PutSize(out)
	s.sendLookup(pendingupload.Lookup{Key: apiVersionsKey, Version: 0, Frame: out})
	s.lookup = &lookup{waiting: bytes.Clone(frame), size: int64(len(frame)), heard: s.loop.now}
	s.requests.stall = stallLookup
	return nil
}

// lookupResponse takes the response to a lookup request. What it returns goes to the client.
func (s *session) lookupResponse(e exchange, frame []byte) ([]byte, error) {
	if s.lookups.abandoned > 0 {
		s.lookups.abandoned--
		return nil, nil
	}
	s.lookup.heard = s.loop.now
	if w := s.lookup.dialogue; w != nil {
		w.respond(frame)
		return nil, nil
	}
	if s.lookup.relayed {
		codec.PutResponseCorrelationID(frame, s.lookup.correlationID)
		return s.convertResponse(frame)
	}
	if machine := s.lookup.machine; machine != nil {
		return s.work(&s.responses, len(frame), func() error {
			if err := machine.Step(frame); err != nil {
				return fmt.Errorf("lookup %s v%d: %w", codec.KeyName(e.key), e.version, err)
			}
			return nil
		}, s.proceed)
	}
	if err := s.conversation.Learn(e.version, frame); err != nil {
		return nil, err
	}
	waiting := s.lookup.waiting
	s.lookup = nil
	out, err := s.listOffsets(waiting)
	s.broker.WriteOwned(out)
	return nil, err
}

// proceed does what the machine wants next. When the response is complete it is returned
// for the client, and the lookup is over.
func (s *session) proceed() ([]byte, error) {
	for {
		m := s.lookup.machine
		switch m.State() {
		case pendingupload.AwaitResponses:
			s.sendLookups()
			return nil, nil
		case pendingupload.AwaitRemoteStorage:
			s.observeTiered(m) // it counts where a status cannot be read
			if !s.cachedStatuses(m) {
				s.resolveStatuses(m.Topics())
				return nil, nil
			}
		case pendingupload.AwaitUploaded:
			s.resolveUploads(m)
			return nil, nil
		case pendingupload.Done:
			s.report(m)
			if !listoffsets.SameResponse(s.lookup.version) {
				return s.convertResponse(m.Response())
			}
			return s.endLookup(m.Response()), nil
		}
	}
}

// endLookup ends the lookup, and returns its response for the client.
func (s *session) endLookup(response []byte) []byte {
	s.countResponse(s.lookup.version, response)
	s.lookup = nil
	s.markServed()
	return response
}

// sendLookups sends the machine's lookups one at a time. It builds the next lookup only when the broker's socket
// has taken the previous one, so that only one is in memory. It is called whenever the socket may have room again.
func (s *session) sendLookups() {
	m := s.lookup.machine
	for !s.broker.HasUnsent() {
		a, ok := m.Ready()
		if !ok {
			break
		}
		s.sendLookup(a)
	}
	s.lookup.size = m.Size()
}

// cachedStatuses gives the machine its statuses when all are known already.
func (s *session) cachedStatuses(m *pendingupload.Machine) bool {
	known := map[string]codec.RemoteStorage{}
	for _, topic := range m.Topics() {
		known[topic] = s.endpoint.RemoteStorage.CachedRemoteStorage(topic)
		if !known[topic].Known() {
			return false
		}
	}
	m.SetRemoteStorage(func(topic string) codec.RemoteStorage { return known[topic] })
	return true
}

// resolveStatuses looks the statuses up off the loop.
func (s *session) resolveStatuses(topics []string) {
	topics = slices.Clone(topics)
	var known map[string]codec.RemoteStorage
	s.resolve(func(ctx context.Context) { known = s.endpoint.RemoteStorage.ResolveRemoteStorage(ctx, topics) }, func() ([]byte, error) {
		s.lookup.machine.SetRemoteStorage(func(topic string) codec.RemoteStorage { return known[topic] })
		return s.proceed()
	})
}

// resolveUploads finds out off the loop what is uploaded.
func (s *session) resolveUploads(m *pendingupload.Machine) {
	var known []pendingupload.Uploaded
	s.resolve(func(ctx context.Context) {
		wanted, again := m.Wanted() // nothing changes the machine while it waits for this
		if again {
			known = s.endpoint.Uploads.ResolveCurrentUploads(ctx, wanted)
		} else {
			known = s.endpoint.Uploads.ResolveUploads(ctx, wanted)
		}
	}, func() ([]byte, error) {
		return s.work(&s.responses, len(known)*minRowBytes, func() error { return m.Take(known) }, s.proceed)
	})
}

// resolve runs find off the loop, and resumes the lookup with proceed.
func (s *session) resolve(find func(context.Context), proceed func() ([]byte, error)) {
	s.offLoop(s.opts().RemoteStorageTimeout, func(ctx context.Context) error {
		find(ctx)
		return nil
	}, func(err error) { s.resume(err, proceed) })
}

// resume continues a lookup on the loop after work off the loop has ended. err is the error of that work. proceed
// returns the bytes for the client.
func (s *session) resume(err error, proceed func() ([]byte, error)) {
	switch {
	case s.state == stateEnded || s.lookup == nil:
		return
	case s.ctx.Err() != nil:
		// The lookup was interrupted, so the client must not be given the result "unknown".
		s.end(reasonShutdown, nil)
		return
	case err != nil:
		s.end(reasonPanic, err)
		return
	}
	out, err := proceed()
	if err != nil {
		s.end(reasonOf(err), err)
	}
	if s.state == stateEnded {
		return
	}
	s.client.WriteOwned(out)
	s.advance(&s.requests)
}

// report counts a request whose response is complete, and passes on what it proved.
func (s *session) report(m *pendingupload.Machine) {
	r := m.Report()
	s.loop.server.metrics.lookups.observe(r, s.loop.watch.clock()-s.requests.input.at)
	s.conversation.PendingUploadDone(r)
	s.observeTiered(m)
}

// countResponse counts and traces a ListOffsets response that lookups have made.
func (s *session) countResponse(version int16, frame []byte) {
	s.loop.count.responses[keyPlace(codec.KeyListOffsets)]++
	if s.names.traced {
		s.trace(func(line []byte) []byte { return codec.AppendResponseTrace(line, codec.KeyListOffsets, version, frame) })
	}
}

// observeTiered passes on which topics the lookups so far proved tiered.
func (s *session) observeTiered(m *pendingupload.Machine) {
	if tiered := m.Report().Tiered; len(tiered) > 0 {
		s.endpoint.RemoteStorage.ObserveRemoteStorage(tiered)
	}
}
