// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// withLongName puts a name that kmsg refuses to write in the place of the topic "short", if the flexible frame has it.
func withLongName(frame []byte) []byte {
	name := func(s string) []byte { return codec.AppendString(nil, codec.Flexible, s) }
	frame = bytes.Replace(frame, name("short"), name(strings.Repeat("t", 1<<15)), 1)
	codec.PutSize(frame)
	return frame
}

// Any client can claim to be a replica, and a Fetch of version 12 names its topics.
func TestLongNameOfAFollowerIsNotLookedUp(t *testing.T) {
	w := newWorld(usualLeader(), requested, nil)
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID = FirstFetch, self
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "short", Partitions: []kmsg.FetchRequestTopicPartition{
		{CurrentLeaderEpoch: w.epoch, FetchOffset: 400, LastFetchedEpoch: -1},
	}}}
	frame := withLongName(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	if w.follower.Passes(frame) {
		t.Fatal("the Fetch needs no lookup")
	}
	if _, err := w.follower.Fetch(t.Context(), w.roundTrip, frame); err != nil || w.sent[kmsg.Metadata] != 0 {
		t.Errorf("got %v after %d Metadata requests", err, w.sent[kmsg.Metadata])
	}
	if w.run(10) < 0 {
		t.Errorf("a healthy replica does not get in sync afterwards: %q", w.story())
	}
}

func TestLongNameOfALeaderIsAnError(t *testing.T) {
	w := newWorld(usualLeader(), everyone, nil)
	send := func(ctx context.Context, request []byte) ([]byte, error) {
		if codec.RequestKey(request) != codec.KeyListOffsets {
			return w.roundTrip(ctx, request)
		}
		resp := &kmsg.ListOffsetsResponse{Version: codec.RequestVersion(request), Topics: []kmsg.ListOffsetsResponseTopic{{Topic: "short"}}}
		frame, err := lookup.ResponseFrame(resp, codec.Flexible)
		return withLongName(frame), err
	}
	req := &kmsg.ListOffsetsRequest{Version: 10, ReplicaID: self, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: w.name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: codec.EarliestLocalTimestamp}},
	}}}
	taken := w.follower.Take(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1), everyone)
	if frame, err := w.follower.Serve(t.Context(), send, taken); frame != nil || !errors.Is(err, lookup.ErrLongString) {
		t.Errorf("got %d bytes and %v, want %v", len(frame), err, lookup.ErrLongString)
	}
}
