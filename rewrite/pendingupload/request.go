// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

import (
	"fmt"
	"slices"

	"tiergate/codec"
)

// Source of the layout: ListOffsetsRequest.json, versions 6 to 11.
const (
	// firstFlexible is the first version with compact lengths and tags.
	firstFlexible = 6
	// timeoutLen is the length of TimeoutMs.
	timeoutLen = 4
	// minTopicLen is an empty name, an empty array and no tags.
	minTopicLen = 3
)

// These are the offsets of the fields in a request's partition. The fields have fixed widths.
const (
	requestIndex        = 0
	requestCurrentEpoch = 4
	requestTimestamp    = 8
	requestTags         = 16
	minRequestPartition = requestTags + 1
	// replicaAndIsolation is the length of the fields between the header and the topics.
	replicaAndIsolation = 5
)

// Request is a ListOffsets request of version 6 to 11 that ParseRequest has checked. It refers to the frame, and is
// valid only as long as the frame is.
type Request struct {
	// Version is the request's version.
	Version int16
	// PendingUpload is the number of partitions that request timestamp -6, each as often as it
	// is named.
	PendingUpload int

	frame []byte
	// clientID points into frame; nil for null.
	clientID []byte
	// body is the offset of the replica id; the isolation level and the topics follow it.
	body int
	// timeoutOff is the offset of TimeoutMs, -1 below version 10.
	timeoutOff int
	// tiered are the offsets of the partitions that request -5 or below, in the order of the
	// frame, and spans are their topics, each as often as it is named.
	tiered []int32
	spans  []span
	// times is true if a partition requests an offset by time.
	times bool
	// local is true if a partition requests -4.
	local bool
}

// span is a topic of a request. It holds the position of the name in the frame, and the number of entries in
// Request.tiered that belong to the topic.
type span struct{ nameOff, nameLen, tiered int32 }

const (
	spanSize   = 12
	tieredSize = 4
)

// ParseRequest parses a whole ListOffsets request frame of version 6 to 11. It changes
// nothing, and allocates only for an error and for partitions that request -5 or below: 4
// bytes for each, and 12 for its topic, with room to grow. An error means that the frame is not such a
// request; a broker would refuse it too. A null array counts as empty. Bytes after the
// closing tag section are left to the broker to accept or refuse.
func ParseRequest(frame []byte) (Request, error) {
	if len(frame) < codec.RequestFixedLen || int(codec.Size(frame)) != len(frame)-codec.SizeLen {
		return Request{}, fmt.Errorf("list_offsets request: a frame of %d bytes that is not whole", len(frame))
	}
	r := Request{Version: codec.RequestVersion(frame), frame: frame, timeoutOff: -1}
	if key := codec.RequestKey(frame); key != codec.KeyListOffsets {
		return Request{}, fmt.Errorf("list_offsets request: API key %d", key)
	}
	if r.Version < firstFlexible || r.Version > codec.ListOffsetsPendingUpload {
		return Request{}, fmt.Errorf("list_offsets request: version %d is not one of %d to %d",
			r.Version, firstFlexible, codec.ListOffsetsPendingUpload)
	}
	var err error
	if r.clientID, r.body, err = codec.RequestBody(frame, codec.Flexible); err != nil {
		return Request{}, fmt.Errorf("list_offsets request v%d %w", r.Version, err)
	}
	c := codec.NewCursor(frame, codec.Flexible)
	c.Skip(r.body + replicaAndIsolation)
	r.parseTopics(&c, codec.LatestTieredTimestamp)
	if r.Version >= codec.ListOffsetsTimeout {
		r.timeoutOff = c.Off()
		c.Skip(timeoutLen)
	}
	c.Tags()
	if err := c.Err(); err != nil {
		return Request{}, fmt.Errorf("list_offsets request v%d %w", r.Version, err)
	}
	return r, nil
}

// parseTopics parses the topics and notes the partitions that request highest or below.
func (r *Request) parseTopics(c *codec.Cursor, highest int64) {
	var topic span
	r.PendingUpload = 0
	l := layout{tags: requestTags}
	followTopics(c, l.arrayLen(c, minTopicLen), l, func(name []byte) {
		topic = span{nameOff: int32(c.Off() - len(name)), nameLen: int32(len(name))}
	}, func(off int) {
		timestamp := int64At(r.frame, off+requestTimestamp)
		r.times = r.times || timestamp >= 0
		r.local = r.local || timestamp == codec.EarliestLocalTimestamp
		if timestamp > highest {
			return
		}
		if topic.tiered == 0 {
			r.spans = append(r.spans, topic)
		}
		topic.tiered++
		r.spans[len(r.spans)-1] = topic
		r.tiered = append(r.tiered, int32(off))
		if timestamp == codec.EarliestPendingUploadTimestamp {
			r.PendingUpload++
		}
	})
}

// eachTiered calls topic with the name of each topic that has partitions which request -5 or
// below, and partition with the offset of each of these, in the order of the frame. The name
// points into the frame.
func (r *Request) eachTiered(topic func(name []byte), partition func(off int)) {
	rest := r.tiered
	for _, s := range r.spans {
		topic(r.frame[s.nameOff : s.nameOff+s.nameLen])
		for _, off := range rest[:s.tiered] {
			partition(int(off))
		}
		rest = rest[s.tiered:]
	}
}

// Lower changes the request in place to version, which is 8 to 10 and not above its own.
// Below version 10, which has no TimeoutMs, those four bytes are cut out and the size field is
// corrected. It returns the frame, maybe shorter, in the same array; all other bytes stay.
func (r *Request) Lower(version int16) []byte {
	codec.PutRequestVersion(r.frame, version)
	r.Version = version
	if version < codec.ListOffsetsTimeout && r.timeoutOff >= 0 {
		r.frame = slices.Delete(r.frame, r.timeoutOff, r.timeoutOff+timeoutLen)
		r.timeoutOff = -1
		codec.PutSize(r.frame)
	}
	return r.frame
}

// WantsTiered reports whether a partition requests a timestamp that brokers whose ListOffsets
// ends at version 8 would mistake for a time: -5 and below.
func (r *Request) WantsTiered() bool { return len(r.tiered) > 0 }

// size is the number of bytes that the request holds, if the frame is its own.
func (r *Request) size() int64 {
	return int64(cap(r.frame)) + int64(cap(r.tiered))*tieredSize + int64(cap(r.spans))*spanSize
}
