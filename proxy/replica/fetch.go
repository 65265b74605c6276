// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"encoding/binary"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/codec"
)

// Versions of Fetch. Source: FetchRequest.json.
const (
	// FirstFetch is the first one with LastFetchedEpoch, and LastFetch the last that is known.
	FirstFetch, LastFetch = 12, 18
	fetchTopicIDs         = 13
	fetchReplicaState     = 15 // the replica id is in tag 1
)

// The fields of a partition in a Fetch request, by their offsets.
const (
	rowLeaderEpoch = 4
	rowOffset      = 8
	rowLastEpoch   = 16
	rowLogStart    = 20
	rowLen         = 32
)

// row is a partition of a Fetch request. It points into the frame.
type row struct {
	// topic is an id from version 13 on, and a name before.
	topic  []byte
	fields []byte
}

func (r row) index() int32       { return readInt32(r.fields) }
func (r row) leaderEpoch() int32 { return readInt32(r.fields[rowLeaderEpoch:]) }
func (r row) offset() int64      { return readInt64(r.fields[rowOffset:]) }
func (r row) logStart() int64    { return readInt64(r.fields[rowLogStart:]) }
func (r row) hasEpochs() bool    { return readInt32(r.fields[rowLastEpoch:]) >= 0 }

// hide has the leader respond with UNKNOWN_LEADER_EPOCH. Its fetch session keeps that epoch: see session.
func (r row) hide()        { binary.BigEndian.PutUint32(r.fields[rowLeaderEpoch:], math.MaxInt32) }
func (r row) hidden() bool { return r.leaderEpoch() == math.MaxInt32 }

// head has the fields of a Fetch request that come before its topics. It points into the frame.
type head struct {
	version int16
	fields  []byte
}

// These fields, by their offsets: wait, least and most bytes, isolation level, session id and epoch.
const (
	headSessionEpoch = 17
	headLen          = 21
)

// headOf returns the head of a Fetch request, or one of zeros if that is cut short.
func headOf(frame []byte) head {
	h := head{version: codec.RequestVersion(frame)}
	_, at, err := codec.RequestBody(frame, codec.Flexible)
	if h.version < fetchReplicaState {
		at += 4
	}
	if err != nil || at+headLen > len(frame) {
		return head{h.version, make([]byte, headLen)}
	}
	h.fields = frame[at : at+headLen]
	return h
}

func (h head) sessionEpoch() int32 {
	return readInt32(h.fields[headSessionEpoch:])
}
func (h head) incremental() bool { return h.sessionEpoch() > 0 }

// endSession has the leader respond with INVALID_FETCH_SESSION_EPOCH, and nothing else.
func (h head) endSession() {
	binary.BigEndian.PutUint32(h.fields[headSessionEpoch:], uint32(h.sessionEpoch()%math.MaxInt32+1))
}

// metadataTopicID is that of __cluster_metadata, whose Fetch is Raft's.
var metadataTopicID = [16]byte{15: 1}

// eachRow calls f with every partition of a Fetch request, and returns the replica id: below 0 for a consumer,
// and for a request that cannot be read, which is the broker's to refuse.
func eachRow(frame []byte, f func(row)) (replicaID int32) {
	return walkFetch(frame, f, func([]byte, int32) {})
}

// walkFetch is eachRow, and calls forget with every partition that the request takes out of its session.
func walkFetch(frame []byte, f func(row), forget func(topic []byte, index int32)) (replicaID int32) {
	version := codec.RequestVersion(frame)
	_, body, err := codec.RequestBody(frame, codec.Flexible)
	if err != nil {
		return -1
	}
	c := codec.NewCursor(frame, codec.Flexible)
	c.Skip(body)
	topic := func() []byte {
		if version >= fetchTopicIDs {
			return c.Skip(16)
		}
		return c.String()
	}
	replicaID = -1
	if version < fetchReplicaState {
		replicaID = c.Int32()
	}
	c.Skip(headLen)
	for topics := c.ArrayLen(3); topics > 0 && c.Err() == nil; topics-- {
		name := topic()
		if string(name) == string(metadataTopicID[:]) || string(name) == "__cluster_metadata" {
			return -1
		}
		for partitions := c.ArrayLen(rowLen + 1); partitions > 0; partitions-- {
			fields := c.Skip(rowLen)
			c.Tags()
			if c.Err() != nil {
				return -1
			}
			f(row{name, fields})
		}
		c.Tags()
	}
	for forgotten := c.ArrayLen(3); forgotten > 0 && c.Err() == nil; forgotten-- {
		name := topic()
		for partitions := c.ArrayLen(4); partitions > 0; partitions-- {
			forget(name, c.Int32())
		}
		c.Tags()
	}
	_ = c.String() // rack
	c.EachTag(func(t codec.Tag) {
		if t.Number == 1 && version >= fetchReplicaState && len(t.Content) >= 4 {
			replicaID = readInt32(t.Content)
		}
	})
	if c.Err() != nil {
		return -1
	}
	return replicaID
}

// FromReplica reports whether a whole Fetch request of a known version is a follower's.
func FromReplica(frame []byte) bool { return eachRow(frame, func(row) {}) >= 0 }

// Edits are the errors that hidden partitions get in one Fetch response. They implement rewrite.PartitionEditor.
type Edits struct {
	// rewound are the partitions that get OFFSET_OUT_OF_RANGE.
	rewound map[key]bool
	topic   string
}

// Topic takes the id or name of the partitions that follow.
func (e *Edits) Topic(topic []byte) { e.topic = string(topic) }

// Partition changes the fixed fields of a partition in place. Any other error of the leader stays.
func (e *Edits) Partition(fields []byte) {
	const errorAt = 4
	if e.rewound[key{e.topic, readInt32(fields)}] && int16(binary.BigEndian.Uint16(fields[errorAt:])) == kerr.UnknownLeaderEpoch.Code {
		binary.BigEndian.PutUint16(fields[errorAt:], uint16(kerr.OffsetOutOfRange.Code))
	}
}

func readInt32(b []byte) int32 {
	return int32(binary.BigEndian.Uint32(b))
}

func readInt64(b []byte) int64 {
	return int64(binary.BigEndian.Uint64(b))
}
