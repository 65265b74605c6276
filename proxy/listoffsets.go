// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"fmt"

	"tiergate/codec"
	"tiergate/proxy/replica"
	"tiergate/rewrite"
	"tiergate/rewrite/listoffsets"
	"tiergate/rewrite/pendingupload"
)

// largeFrame is the size above which a ListOffsets frame is processed off the loop. Such a frame has thousands of
// partitions and takes milliseconds. It was collected, so its bytes are not in the loop's buffer, and another
// goroutine may read them.
const largeFrame = bufferSize

// fromFollower reports whether the ListOffsets request that begins with head is one of a follower that the proxy
// watches. No other ListOffsets request reaches replicaState. The only error is errNeedMore.
func fromFollower(rules *rewrite.Rules, head []byte) (bool, error) {
	version := codec.RequestVersion(head)
	known := version >= codec.ListOffsetsLocal && version <= codec.ListOffsetsPendingUpload
	if !known || rules.Replicas() == rewrite.ReplicaBootstrapOff || codec.SizeLen+int64(codec.Size(head)) > replica.MaxListOffsets {
		return false, nil
	}
	follower, err := rewrite.FromReplica(head)
	if err != nil {
		return false, errNeedMore
	}
	return follower, nil
}

// listOffsets handles a collected ListOffsets request, and returns the bytes to send to the broker. The caller may
// reuse frame afterwards.
func (s *session) listOffsets(frame []byte) ([]byte, error) {
	version := codec.RequestVersion(frame)
	follower, _ := fromFollower(s.advertised.Rules, frame) // A whole frame is never short.
	switch {
	case follower && s.replica.takesListOffsets(s, frame):
		return nil, nil
	case s.mayConvert(version):
		return s.convertListOffsets(frame)
	}
	return s.serveListOffsets(frame, version)
}

// serveListOffsets is listOffsets for a request that needs no further conversion. version is the one that the client
// used.
func (s *session) serveListOffsets(frame []byte, version int16) ([]byte, error) {
	r := listOffsetsRequest{version: version, converted: version != codec.RequestVersion(frame)}
	if len(frame) <= largeFrame {
		if err := r.parse(s, frame); err != nil {
			return nil, err
		}
		return r.start(s)
	}
	// Closures passed to s.work escape to the heap. They get a copy, so that small requests allocate nothing.
	large := r
	return s.work(&s.requests, len(frame), func() error { return large.parse(s, frame) }, func() ([]byte, error) { return large.start(s) })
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
	if r.step, r.frame, r.machine, err = s.conversation.ListOffsets(frame); err != nil {
		return fmt.Errorf("list offsets request: %w", err)
	}
	return nil
}

// start does what parse has decided. What it returns goes to the broker.
func (r *listOffsetsRequest) start(s *session) ([]byte, error) {
	switch r.step {
	case rewrite.NeedVersions:
		return nil, startVersionsLookup(s, r.frame)
	case rewrite.LookUp:
		l := &machineLookup{machine: r.machine, version: r.version}
		s.beginLookup(l)
		_, err := l.proceed(s)
		return nil, err
	case rewrite.Forward:
	}
	if r.converted && !listoffsets.SameResponse(r.version) {
		startRelayedLookup(s, r.frame, r.version)
		return nil, nil
	}
	s.forward(exchangeOf(r.frame))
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

// endListOffsets ends the lookup that has made a ListOffsets response. It counts and traces the response, and returns it.
func (s *session) endListOffsets(version int16, frame []byte) []byte {
	s.lookup = nil
	s.markServed()
	s.loop.count.responses[keyPlace(codec.KeyListOffsets)]++
	if s.names.traced {
		s.trace(func(line []byte) []byte { return codec.AppendResponseTrace(line, codec.KeyListOffsets, version, frame) })
	}
	return frame
}
