// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"tiergate/codec"
)

const (
	// These are the offsets of the fields in a partition of an OffsetForLeaderEpoch request. Source:
	// OffsetForLeaderEpochRequest.json.
	candidateIndex        = 0
	candidateCurrentEpoch = 4
	candidateEpoch        = 8
	epochCandidateLen     = 13
)

// header holds the fields that the lookups copy from the client's request.
type header struct {
	correlationID int32
	// clientID is nil for null.
	clientID []byte
	// These are the client's bytes.
	replicaAndIsolation [replicaAndIsolation]byte
	timeout             [timeoutLen]byte
}

// headerOf copies those fields from a request.
func headerOf(r *Request) header {
	h := header{correlationID: codec.RequestCorrelationID(r.frame), clientID: slices.Clone(r.clientID)}
	copy(h.replicaAndIsolation[:], r.frame[r.body:])
	if r.timeoutOff >= 0 {
		copy(h.timeout[:], r.frame[r.timeoutOff:])
	}
	return h
}

// ownLookup turns the client's own request into a lookup. collect has already replaced its timestamps.
func (m *Machine) ownLookup() Lookup {
	version := min(m.version, m.own.Version) // a replica's may be below that of the other lookups
	frame, times := m.own.Lower(version), m.own.times
	codec.PutRequestCorrelationID(frame, 0)
	m.own = Request{}
	return Lookup{Key: codec.KeyListOffsets, Version: version, Frame: frame, Patient: times}
}

// lookup returns a ListOffsets request for the undecided partitions.
func (m *Machine) lookup(timestamp int64) Lookup {
	topics, size := m.countRows(minRequestPartition, func(p *partition, _ int) int { return bit(p.outcome == undecided) })
	b := m.beginLookup(codec.KeyListOffsets, m.version, size)
	b = append(b, m.header.replicaAndIsolation[:]...)
	b = codec.AppendArrayLen(b, codec.Flexible, topics)
	// The last byte of a row says that it has no tags.
	var row [minRequestPartition]byte
	putInt64At(row[:], requestTimestamp, timestamp)
	b = m.appendTopics(b, func(b []byte, t *topic) []byte {
		for i := t.first; i < t.end; i++ {
			if p := &m.parts[i]; p.outcome == undecided {
				putInt32At(row[:], requestIndex, p.index)
				putInt32At(row[:], requestCurrentEpoch, p.currentEpoch)
				b = append(b, row[:]...)
			}
		}
		return b
	})
	if m.version >= codec.ListOffsetsTimeout {
		b = append(b, m.header.timeout[:]...)
	}
	return endLookup(codec.KeyListOffsets, m.version, b)
}

// epochLookup returns an OffsetForLeaderEpoch request with the epochs of the round. Its
// replica id is -1, so that DESCRIBE on the topic suffices.
func (m *Machine) epochLookup() Lookup {
	// Each topic once: the broker keeps topics of this request in a set.
	topics, size := m.countRows(epochCandidateLen, func(_ *partition, i int) int { return m.epochsInRound(i) })
	b := m.beginLookup(codec.KeyOffsetForLeaderEpoch, codec.OffsetForLeaderEpochLookup, size)
	b = binary.BigEndian.AppendUint32(b, ^uint32(0))
	b = codec.AppendArrayLen(b, codec.Flexible, topics)
	// The last byte of a row says that it has no tags.
	var row [epochCandidateLen]byte
	b = m.appendTopics(b, func(b []byte, t *topic) []byte {
		for i := int(t.first); i < int(t.end); i++ {
			putInt32At(row[:], candidateIndex, m.parts[i].index)
			putInt32At(row[:], candidateCurrentEpoch, m.parts[i].currentEpoch)
			for k := range m.epochsInRound(i) {
				putInt32At(row[:], candidateEpoch, m.variant.epoch(i, k))
				b = append(b, row[:]...)
			}
		}
		return b
	})
	return endLookup(codec.KeyOffsetForLeaderEpoch, codec.OffsetForLeaderEpochLookup, b)
}

// countRows counts the rows that each topic will have in a frame. rows returns the number of rows for the partition
// at position i. The results are the number of topics that have rows, and their total size in bytes.
func (m *Machine) countRows(rowLen int, rows func(p *partition, i int) int) (topics, size int) {
	for i := range m.topics.list {
		t := &m.topics.list[i]
		n := 0
		for i := int(t.first); i < int(t.end); i++ {
			n += rows(&m.parts[i], i)
		}
		t.rows = int32(n)
		if n > 0 {
			topics++
			size += uvarintLen(int(t.nameLen)+1) + int(t.nameLen) + uvarintLen(n+1) + n*rowLen + 1
		}
	}
	return topics, size
}

// appendTopics appends each topic for which countRows found rows: its name, its array of rows and an empty tag
// section.
func (m *Machine) appendTopics(b []byte, rows func(b []byte, t *topic) []byte) []byte {
	for i := range m.topics.list {
		t := &m.topics.list[i]
		if t.rows == 0 {
			continue
		}
		b = codec.AppendString(b, codec.Flexible, string(m.topics.name(t)))
		b = codec.AppendArrayLen(b, codec.Flexible, int(t.rows))
		b = codec.AppendNoTags(rows(b, t), codec.Flexible)
	}
	return b
}

// bit is a bool as a number.
func bit(set bool) int { //nolint:revive // it controls nothing
	if set {
		return 1
	}
	return 0
}

// uvarintLen is the length of an unsigned varint.
func uvarintLen(n int) int { return max(1, (bits.Len(uint(n))+6)/7) }

// maxAroundTopics is what a request frame has besides the client id and the topics: the fixed
// part of the header, the length of the client id and tags; replica id, isolation level, the
// number of topics, timeout and tags.
const maxAroundTopics = codec.RequestFixedLen + 2 + 1 + replicaAndIsolation + 5 + timeoutLen + 1

// beginLookup starts a request frame: header version 2 with the client's client id,
// correlation id 0 and no tags. topics is the length of the topics that follow.
func (m *Machine) beginLookup(key, version int16, topics int) []byte {
	b := make([]byte, codec.SizeLen, maxAroundTopics+len(m.header.clientID)+topics)
	b = binary.BigEndian.AppendUint16(b, uint16(key))
	b = binary.BigEndian.AppendUint16(b, uint16(version))
	b = binary.BigEndian.AppendUint32(b, 0)
	b = codec.AppendNullableString(b, codec.Classic, m.header.clientID)
	return codec.AppendNoTags(b, codec.Flexible)
}

// endLookup closes a request frame.
func endLookup(key, version int16, b []byte) Lookup {
	b = codec.AppendNoTags(b, codec.Flexible)
	codec.PutSize(b)
	return Lookup{Key: key, Version: version, Frame: b}
}
