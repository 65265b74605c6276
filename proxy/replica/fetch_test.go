// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The Fetch of the metadata log has a replica id too, and a controller must get it as it is.
func TestFetchOfRaftIsNoFollowers(t *testing.T) {
	for version := int16(FirstFetch); version <= LastFetch; version++ {
		for name, id := range map[string][16]byte{"t": topicID, "__cluster_metadata": {15: 1}} {
			req := kmsg.NewPtrFetchRequest()
			req.Version, req.ReplicaID, req.ReplicaState.ID = version, self, self
			req.Topics = []kmsg.FetchRequestTopic{{Topic: name, TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: 400, LastFetchedEpoch: -1}}}}
			frame, raft := kmsg.NewRequestFormatter().AppendRequest(nil, req, 1), name != "t"
			if follower, passes := FromReplica(frame), newWorld(usualLeader(), everyone, nil).follower.Passes(frame); follower == raft || passes != raft {
				t.Errorf("v%d of %s: a follower's: %t, passes: %t", version, name, follower, passes)
			}
		}
	}
}

// Only the error that hiding has caused is replaced. A follower must learn that its leader has gone, and keep its log.
func TestEditsKeepOtherErrors(t *testing.T) {
	fieldsOf := func(index int32, code int16) []byte {
		b := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(nil, uint32(index)), uint16(code))
		return append(b, make([]byte, 24)...)
	}
	hidden := kerr.UnknownLeaderEpoch.Code
	edits := Edits{rewound: map[key]bool{{"t", 1}: true}}
	for _, c := range []struct {
		topic   string
		index   int32
		code    int16
		changed bool
	}{
		{"t", 1, hidden, true},
		{"t", 1, kerr.NotLeaderForPartition.Code, false},
		{"t", 1, 0, false},
		{"t", 0, hidden, false},
		{"u", 1, hidden, false},
	} {
		got, want := fieldsOf(c.index, c.code), fieldsOf(c.index, c.code)
		if c.changed {
			want = fieldsOf(c.index, kerr.OffsetOutOfRange.Code)
		}
		edits.Topic([]byte(c.topic))
		if edits.Partition(got); !bytes.Equal(got, want) {
			t.Errorf("%+v: got %x, want %x", c, got, want)
		}
	}
}
