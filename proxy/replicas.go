// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"context"
	"time"

	"tiergate/codec"
	"tiergate/proxy/replica"
	"tiergate/rewrite"
)

// replicaTimeout is how long a follower's request may wait for lookups. It is far below the 30 s after which a
// follower closes its connection.
const replicaTimeout = 5 * time.Second

// replicaState is what a session knows of its client as a replica.
type replicaState struct {
	// follower is nil until the client has claimed to be one. size is what it takes in the account of memory.
	follower *replica.Follower
	size     int64
	// edits are for the response with the correlation id edited.
	edits  *replica.Edits
	edited int32
	// consumer is true if the client's first Fetch was not a follower's. unwatched is true if a Fetch could not be
	// inspected.
	consumer, unwatched bool
}

// watches reports whether a Fetch or ListOffsets request must be collected because it may come from a follower. The
// replica id is at the end of a Fetch, so the first Fetch of every session is collected.
func (s *session) watches(e exchange, head []byte) (bool, error) {
	size := codec.SizeLen + int64(codec.Size(head))
	switch {
	case s.advertised.Rules.Replicas() == rewrite.ReplicaBootstrapOff:
		return false, nil
	case e.key == codec.KeyFetch && (s.replica.consumer || e.version < replica.FirstFetch):
		return false, nil
	case e.key == codec.KeyFetch:
		watched := e.version <= replica.LastFetch && size <= replica.MaxFetch && s.requests.mayCollect(size) == nil
		s.replica.unwatched = s.replica.unwatched || !watched
		return watched, nil
	case e.version < codec.ListOffsetsLocal || e.version > codec.ListOffsetsPendingUpload || size > replica.MaxListOffsets:
		return false, nil
	}
	fromReplica, err := rewrite.FromReplica(head)
	if err != nil {
		return false, errNeedMore
	}
	return fromReplica, nil
}

// follower returns the state of the client as a replica.
func (s *session) follower() *replica.Follower {
	if s.replica.follower == nil {
		server, e := s.loop.server, s.endpoint
		s.replica.follower = replica.NewFollower(replica.Options{
			Listener: e.Listener, Brokers: e.Brokers, Mover: e.Mover, Board: &server.metrics.replicas.board, Now: server.sys.now,
			Report: func(event replica.Event) { server.metrics.replicas.observe(server, e.Listener, event) },
		})
	}
	s.replica.follower.TrustMetadataManager = s.advertised.Rules.TrustMetadataManager
	return s.replica.follower
}

// fetch takes a Fetch request that was collected. What it returns goes to the broker.
func (s *session) fetch(frame []byte) []byte {
	if s.replica.follower == nil && !replica.FromReplica(frame) {
		s.replica.consumer = true
	}
	if s.replica.consumer || s.follower().Passes(frame) {
		s.forwardFetch(frame, nil)
		return frame
	}
	s.checkFetch(bytes.Clone(frame))
	return nil
}

// checkFetch lets the Follower inspect a Fetch, and then sends the Fetch to the broker.
func (s *session) checkFetch(frame []byte) {
	f := s.replica.follower
	var edits *replica.Edits
	s.workForFollower(len(frame), func(ctx context.Context, send replica.RoundTrip) (err error) {
		edits, err = f.Fetch(ctx, send, frame)
		return err
	}, func() ([]byte, error) {
		s.forwardFetch(frame, edits)
		s.broker.WriteOwned(frame)
		return nil, nil
	})
}

// forwardFetch adds a Fetch to the exchanges. A follower waits for each response, so only one Fetch at a time has
// edits.
func (s *session) forwardFetch(frame []byte, edits *replica.Edits) {
	e := exchangeOf(frame)
	if _, response, _ := s.conversation.Request(e.key, e.version); response == rewrite.Walk {
		e.handling = handleWalk
	}
	if edits != nil && s.replica.edits == nil {
		e.handling = handleWalk
		s.replica.edits = edits
		s.replica.edited = e.correlationID
	}
	s.forward(e)
}

// servesReplica takes a ListOffsets request that was collected, and reports whether it is served as a replica's.
func (s *session) servesReplica(frame []byte) bool {
	if watched, _ := s.watches(exchangeOf(frame), frame); !watched { // a whole frame is never short
		return false
	}
	if s.replica.unwatched {
		s.endpoint.warnUnwatched()
		return false
	}
	request := s.follower().Take(frame, s.advertised.Rules.Replicas())
	if request != nil {
		s.serveReplica(request, bytes.Clone(frame))
	}
	return request != nil
}

// serveReplica makes the response to a follower's ListOffsets request.
func (s *session) serveReplica(request *replica.ListOffsets, frame []byte) {
	f := s.replica.follower
	var response []byte
	s.workForFollower(len(frame), func(ctx context.Context, send replica.RoundTrip) (err error) {
		response, err = f.Serve(ctx, send, request)
		return err
	}, func() ([]byte, error) {
		if response == nil {
			out, err := s.listOffsets(frame)
			s.broker.WriteOwned(out)
			return nil, err
		}
		s.countResponse(codec.RequestVersion(frame), response)
		s.markServed()
		return response, nil
	})
}

// workForFollower is converse for a call of the session's Follower.
func (s *session) workForFollower(size int, work func(context.Context, replica.RoundTrip) error, finish func() ([]byte, error)) {
	s.converse(size, work, func() ([]byte, error) {
		s.replica.size = s.replica.follower.Size()
		return finish()
	})
}

// warnUnwatched logs, now and then, that a follower's Fetch cannot be looked into.
func (e *endpoint) warnUnwatched() {
	if n, ok := e.warnings.allow(); ok {
		e.server.log.Warn("a follower is not watched, and does not skip: its Fetch is of a newer Kafka, or above the limits of buffered requests",
			"listener", e.Listener, "broker", e.Broker, "suppressed", n)
	}
}
