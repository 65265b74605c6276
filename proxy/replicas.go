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

// watchesFetch reports whether a Fetch request must be collected because it may come from a follower. The replica id
// is at the end of a Fetch, so the first Fetch of every session is collected.
func (r *replicaState) watchesFetch(s *session, version int16, head []byte) bool {
	if r.consumer || version < replica.FirstFetch || s.advertised.Rules.Replicas() == rewrite.ReplicaBootstrapOff {
		return false
	}
	size := codec.SizeLen + int64(codec.Size(head))
	watched := version <= replica.LastFetch && size <= replica.MaxFetch && s.requests.mayCollect(size) == nil
	r.unwatched = r.unwatched || !watched
	return watched
}

// claim returns the Follower of a client that claims to be one, with the latest rules.
func (r *replicaState) claim(s *session) *replica.Follower {
	if r.follower == nil {
		server, e := s.loop.server, s.endpoint
		r.follower = replica.NewFollower(replica.Options{
			Listener: e.Listener, Brokers: e.Brokers, Mover: e.Mover, Board: &server.metrics.replicas.board, Now: server.sys.now,
			Report: func(event replica.Event) { server.metrics.replicas.observe(server, e.Listener, event) },
		})
	}
	r.follower.TrustMetadataManager = s.advertised.Rules.TrustMetadataManager
	return r.follower
}

// fetch takes a Fetch request that was collected. What it returns goes to the broker. A Fetch that the Follower must
// inspect is sent only afterwards.
func (r *replicaState) fetch(s *session, collected []byte) []byte {
	if r.follower == nil && !replica.FromReplica(collected) {
		r.consumer = true
	}
	if r.consumer || r.claim(s).Passes(collected) {
		r.forwardFetch(s, collected, nil)
		return collected
	}

	frame := bytes.Clone(collected)
	var edits *replica.Edits
	startDialogue(s, len(frame), func(ctx context.Context, send replica.RoundTrip) (err error) {
		edits, err = r.follower.Fetch(ctx, send, frame)
		return err
	}, func() ([]byte, error) {
		r.size = r.follower.Size()
		r.forwardFetch(s, frame, edits)
		s.broker.WriteOwned(frame)
		return nil, nil
	})
	return nil
}

// forwardFetch adds a Fetch to the exchanges. A follower waits for each response, so only one Fetch at a time has
// edits.
func (r *replicaState) forwardFetch(s *session, frame []byte, edits *replica.Edits) {
	e := exchangeOf(frame)
	if _, response, _ := s.conversation.Request(e.key, e.version); response == rewrite.Walk {
		e.handling = handleWalk
	}
	if edits != nil && r.edits == nil {
		e.handling = handleWalk
		r.edits = edits
		r.edited = e.correlationID
	}
	s.forward(e)
}

// takesListOffsets reports whether the Follower serves a follower's ListOffsets request, and if so begins to.
func (r *replicaState) takesListOffsets(s *session, collected []byte) bool {
	if r.unwatched {
		s.endpoint.warnUnwatched()
		return false
	}
	request := r.claim(s).Take(collected, s.advertised.Rules.Replicas())
	if request == nil {
		return false
	}

	frame := bytes.Clone(collected)
	var response []byte
	startDialogue(s, len(frame), func(ctx context.Context, send replica.RoundTrip) (err error) {
		response, err = r.follower.Serve(ctx, send, request)
		return err
	}, func() ([]byte, error) {
		r.size = r.follower.Size()
		if response == nil {
			out, err := s.listOffsets(frame)
			s.broker.WriteOwned(out)
			return nil, err
		}
		return s.endListOffsets(codec.RequestVersion(frame), response), nil
	})
	return true
}

// warnUnwatched logs, now and then, that a follower's Fetch cannot be looked into.
func (e *endpoint) warnUnwatched() {
	if n, ok := e.warnings.allow(); ok {
		e.server.log.Warn("a follower is not watched, and does not skip: its Fetch is of a newer Kafka, or above the limits of buffered requests",
			"listener", e.Listener, "broker", e.Broker, "suppressed", n)
	}
}
