// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tiered

import (
	"fmt"

	"tiergate/codec"
)

// This file parses the records of the topic __remote_log_metadata.

// A record's value begins with three unsigned varints: the frame version, the API key and the message version. The body
// follows, and uses the flexible encoding in all versions. Sources: AbstractApiMessageSerde and RemoteLogMetadataSerde.
const (
	frameVersion   = 1
	messageVersion = 0
)

// API keys of the bodies, the "apiKey" of their message JSON.
const (
	KeySegment         = 0 // RemoteLogSegmentMetadataRecord
	KeySegmentUpdate   = 1 // RemoteLogSegmentMetadataUpdateRecord
	KeyPartitionDelete = 2 // RemotePartitionDeleteMetadataRecord
)

// States of a segment, RemoteLogSegmentState.
const (
	CopyStarted    = 0
	CopyFinished   = 1
	DeleteStarted  = 2
	DeleteFinished = 3
)

// minEpochLen is the least length of a SegmentLeaderEpochs element: LeaderEpoch, Offset
// and an empty tag section.
const minEpochLen = 4 + 8 + 1

// Record has the fields of a metadata record that tiergate needs.
type Record struct {
	Key       int8
	Topic     [16]byte
	Partition int32
	Segment   [16]byte
	State     int8
	// Broker has written the record at the time Event, in Unix milliseconds by its own clock.
	Broker int32
	Event  int64

	// The other fields are set only for a record that begins a segment. Start and End are its first and its last offset,
	// and Epochs has its first offset in each leader epoch, in any order.
	Start, End, MaxTimestamp int64
	Epochs                   []EpochOffset
	// Size is that of the segment, in bytes.
	Size int32
}

// Parse reads the value of a record into r, and reuses r.Epochs.
func (r *Record) Parse(value []byte) error {
	c := codec.NewCursor(value, codec.Flexible)
	frame, key, version := c.Uvarint(), c.Uvarint(), c.Uvarint()
	switch {
	case c.Err() != nil:
		return fmt.Errorf("remote log metadata record: head: %w", c.Err())
	case frame != frameVersion:
		return fmt.Errorf("remote log metadata record: frame version %d, want %d", frame, frameVersion)
	case key > KeyPartitionDelete || version != messageVersion:
		return fmt.Errorf("remote log metadata record: unknown API key %d, version %d", key, version)
	}
	*r = Record{Key: int8(key), Epochs: r.Epochs[:0]}
	switch r.Key {
	case KeySegment:
		r.readSegment(&c)
	case KeySegmentUpdate:
		r.readUpdate(&c)
	case KeyPartitionDelete:
		r.readPartitionDelete(&c)
	}
	if c.Err() == nil && c.Left() > 0 {
		c.Fail("%d bytes too many", c.Left())
	}
	if c.Err() != nil {
		return fmt.Errorf("remote log metadata record: API key %d: %w", key, c.Err())
	}
	return nil
}

// readSegment reads a RemoteLogSegmentMetadataRecord.
func (r *Record) readSegment(c *codec.Cursor) {
	r.readSegmentID(c)
	r.Start = c.Int64()
	r.End = c.Int64()
	r.Broker = c.Int32()
	r.MaxTimestamp = c.Int64()
	r.Event = c.Int64()
	for n := c.ArrayLen(minEpochLen); n > 0 && c.Err() == nil; n-- {
		r.Epochs = append(r.Epochs, EpochOffset{Epoch: c.Int32(), Offset: c.Int64()})
		c.Tags()
	}
	r.Size = c.Int32()
	c.Bytes() // CustomMetadata
	r.State = c.Int8()
	c.Tags()
	// Kafka refuses the same records, in RemoteLogSegmentMetadata and RemoteLogMetadataCache.
	switch {
	case c.Err() != nil:
	case r.State != CopyStarted:
		c.Fail("segment begins in state %d", r.State)
	case r.Start < 0 || r.End < r.Start:
		c.Fail("segment from offset %d to %d", r.Start, r.End)
	case len(r.Epochs) == 0:
		c.Fail("segment without leader epoch")
	}
}

// readUpdate reads a RemoteLogSegmentMetadataUpdateRecord.
func (r *Record) readUpdate(c *codec.Cursor) {
	r.readSegmentID(c)
	r.Broker = c.Int32()
	r.Event = c.Int64()
	c.Bytes() // CustomMetadata
	r.State = c.Int8()
	c.Tags()
	if c.Err() == nil && (r.State < CopyFinished || r.State > DeleteFinished) {
		c.Fail("segment goes to state %d", r.State)
	}
}

// readPartitionDelete reads a RemotePartitionDeleteMetadataRecord.
func (r *Record) readPartitionDelete(c *codec.Cursor) {
	r.readPartition(c)
	r.Broker = c.Int32()
	r.Event = c.Int64()
	r.State = c.Int8()
	c.Tags()
}

// readSegmentID reads a RemoteLogSegmentIdEntry.
func (r *Record) readSegmentID(c *codec.Cursor) {
	r.readPartition(c)
	copy(r.Segment[:], c.Skip(len(r.Segment)))
	c.Tags()
}

// readPartition reads a TopicIdPartitionEntry.
func (r *Record) readPartition(c *codec.Cursor) {
	if c.String() == nil {
		c.Fail("null topic name")
	}
	copy(r.Topic[:], c.Skip(len(r.Topic)))
	r.Partition = c.Int32()
	c.Tags()
}
