// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package listoffsets

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"tiergate/codec"
)

// Request is a request that needs version 11. It refers to the frame, and is valid only as long as the frame is.
type Request struct {
	frame   []byte
	version int16
	// body is the offset of the replica id, and topicsEnd that of the first byte after the topics.
	body, topicsEnd int
	// growth is the number of bytes that the flexible encoding and the missing fields add to a classic request. It
	// may be negative.
	growth int
	// beyondVersion is true if a partition has a timestamp that the version lacks. pendingUpload is true if one has -6.
	beyondVersion, pendingUpload bool
}

// NeedsConversion reports whether a whole request of a Convertible version has a timestamp that its version lacks.
// It allocates nothing for a valid request.
//
// It returns false for a request that cannot be parsed, since refusing that is up to the broker. It also returns
// false for the request of a replica: a follower that got -6 would skip records without the checks of package replica.
func NeedsConversion(frame []byte) (Request, bool) {
	r, valid := parse(frame)
	return r, valid && r.beyondVersion
}

// WantsPendingUpload reports whether a request of a Convertible version has the timestamp -6, and is not that of a
// replica. head holds the first bytes of the request, at least RequestFixedLen, and may go on beyond its end. Only
// the partitions in head count.
func WantsPendingUpload(head []byte) bool {
	head = head[:min(int64(len(head)), codec.SizeLen+int64(codec.Size(head)))]
	// Most requests lack the last byte of -6, and searching for a byte is much faster than parsing.
	if bytes.IndexByte(head[codec.RequestFixedLen:], byte(codec.EarliestPendingUploadTimestamp&0xff)) < 0 {
		return false
	}
	r, _ := parse(head)
	return r.pendingUpload
}

// parse reads as much of a request as head holds. valid is true for the whole, well-formed request of a client.
func parse(head []byte) (r Request, valid bool) {
	r = Request{frame: head, version: codec.RequestVersion(head)}
	enc := codec.EncodingOf(r.version, firstFlexible)
	var err error
	if _, r.body, err = codec.RequestBody(head, enc); err != nil {
		return r, false
	}
	c := codec.NewFrontCursor(head, codec.SizeLen+int64(codec.Size(head))-int64(len(head)), enc)
	c.Skip(r.body)
	if replicaID := c.Int32(); replicaID >= 0 {
		return r, false
	}
	if r.version >= firstIsolationLevel {
		c.Int8()
	}
	topics := arrayLen(&c, minTopicLen)
	r.growth = compactLen(topics) - classicArrayLen
	for ; topics > 0 && c.Err() == nil; topics-- {
		r.parseTopic(&c)
	}
	r.topicsEnd = c.Off()
	if r.version >= codec.ListOffsetsTimeout {
		c.Skip(timeoutLen)
	}
	c.Tags()
	return r, c.Err() == nil
}

// These are the lengths of a length field in the classic encoding, and that of an empty tag section.
const (
	classicStringLen = 2
	classicArrayLen  = 4
	noTagsLen        = 1
)

func (r *Request) parseTopic(c *codec.Cursor) {
	name := c.TopicName()
	beforeTimestamp, missing := indexLen+epochLen, 0
	if r.version < firstLeaderEpoch {
		beforeTimestamp, missing = indexLen, epochLen
	}
	partitions := arrayLen(c, beforeTimestamp+timestampLen)
	r.growth += compactLen(len(name)) - classicStringLen + compactLen(partitions) - classicArrayLen
	r.growth += partitions*(missing+noTagsLen) + noTagsLen
	lowest := lowestTimestamp(r.version)
	for ; partitions > 0 && c.Err() == nil; partitions-- {
		c.Skip(beforeTimestamp)
		timestamp := c.Int64()
		r.beyondVersion = r.beyondVersion || timestamp < lowest
		r.pendingUpload = r.pendingUpload || timestamp == codec.EarliestPendingUploadTimestamp
		c.Tags()
	}
	c.Tags()
}

// lowestTimestamp returns the lowest timestamp that a Convertible version has. Source:
// ReplicaManager.timestampMinSupportedVersion.
func lowestTimestamp(version int16) int64 {
	switch {
	case version >= codec.ListOffsetsTiered:
		return codec.LatestTieredTimestamp
	case version >= codec.ListOffsetsLocal:
		return codec.EarliestLocalTimestamp
	case version >= firstMaxTimestamp:
		return codec.MaxTimestamp
	}
	return codec.EarliestTimestamp
}

// compactLen returns how many bytes the length n takes in the flexible encoding.
func compactLen(n int) int { return (bits.Len(uint(n)+1) + 6) / 7 }

// ConvertedLen returns the length of the frame that Convert makes. It is below 1.5 times that of the request.
func (r *Request) ConvertedLen() int {
	n := len(r.frame)
	if r.version < firstIsolationLevel {
		n++
	}
	if r.version < firstFlexible {
		n += r.growth + 2*noTagsLen // The header and the body each end in a tag section.
	}
	if r.version < codec.ListOffsetsTimeout {
		n += timeoutLen
	}
	return n
}

// Convert returns the request at version 11, in a new frame. Unknown tags and any bytes after the request stay.
func (r *Request) Convert() []byte {
	out := make([]byte, 0, r.ConvertedLen())
	if r.version < firstFlexible {
		out = r.appendFlexible(out)
	} else {
		out = append(out, r.frame[:r.topicsEnd]...)
	}
	if r.version < codec.ListOffsetsTimeout {
		// With the timeout 0, a broker uses remote.list.offsets.request.timeout.ms, as it does for these versions.
		out = binary.BigEndian.AppendUint32(out, 0)
	}
	if r.version < firstFlexible {
		out = codec.AppendNoTags(out, codec.Flexible)
	}
	out = append(out, r.frame[r.topicsEnd:]...)
	codec.PutRequestVersion(out, codec.ListOffsetsPendingUpload)
	codec.PutSize(out)
	return out
}

// These are the defaults of the fields that early versions lack.
const (
	readUncommitted = 0
	noLeaderEpoch   = ^uint32(0)
)

// appendFlexible appends a classic request in the flexible encoding, up to the end of its topics.
func (r *Request) appendFlexible(out []byte) []byte {
	c := codec.NewCursor(r.frame, codec.Classic)
	out = append(out, c.Skip(r.body)...)
	out = codec.AppendNoTags(out, codec.Flexible)
	out = append(out, c.Skip(replicaIDLen)...)
	isolationLevel := int8(readUncommitted)
	if r.version >= firstIsolationLevel {
		isolationLevel = c.Int8()
	}
	out = append(out, byte(isolationLevel))
	topics := c.ArrayLen(minTopicLen)
	out = codec.AppendArrayLen(out, codec.Flexible, topics)
	for range topics {
		out = codec.AppendNullableString(out, codec.Flexible, c.String())
		partitions := c.ArrayLen(indexLen + timestampLen)
		out = codec.AppendArrayLen(out, codec.Flexible, partitions)
		for range partitions {
			out = append(out, c.Skip(indexLen)...)
			epoch := noLeaderEpoch
			if r.version >= firstLeaderEpoch {
				epoch = binary.BigEndian.Uint32(c.Skip(epochLen))
			}
			out = binary.BigEndian.AppendUint32(out, epoch)
			out = append(out, c.Skip(timestampLen)...)
			out = codec.AppendNoTags(out, codec.Flexible)
		}
		out = codec.AppendNoTags(out, codec.Flexible)
	}
	return out
}
