// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

import (
	"encoding/binary"
	"slices"

	"tiergate/codec"
)

// The guard.
//
// A replica that is rebuilt from remote storage has no producer state. It does not index the abort
// of a transaction that began below its first offset X, and as leader it delivers the aborted
// records to read_committed consumers. So one read_committed Fetch at X-1 lists the aborted
// transactions there. A segment is uploaded only below the last stable offset, so every transaction
// that began below X has ended, and the list is complete.
//
// The Fetch is sent as a consumer's, outside any fetch session. With the replica's id, it would tell the leader
// that the replica has reached that offset. The Fetch names one partition, because only the first partition gets a
// batch that exceeds the byte limit, and the list comes only with a batch.
//
// A Fetch reads from one segment. So if it has room for more and gets just one batch, although
// later records are stable, the segment ends there.
//
// Source: FetchRequest.json, FetchResponse.json, ReplicaManager.readFromLog,
// ProducerStateManager.truncateFullyAndReloadSnapshots.

// GuardFront is how much Step needs of the response to a Fetch lookup, in bytes: room for 1,000
// aborted transactions. The batches come after them, and only the length of the first one is read.
const GuardFront = 16 << 10

const (
	// segmentProbe is the limit of bytes of a Fetch that must show the end of a segment: eight times
	// Kafka's default for the largest batch.
	segmentProbe = 8 << 20
	// batchPrefix is the length of BaseOffset and BatchLength, which the latter does not count.
	batchPrefix = 12
)

// guardLookup returns the Fetch for the next partition that needs one.
func (m *replica) guardLookup() Lookup {
	i := slices.IndexFunc(m.parts, func(p partition) bool { return p.outcome == unguarded })
	m.guarded = i
	const consumer, readCommitted, noSession, finalEpoch, noLogStart = -1, 1, 0, -1, -1
	maxBytes := int32(segmentProbe)
	if m.parts[i].flags&exact != 0 {
		maxBytes = 1
	}
	b := make([]byte, codec.SizeLen)
	int32s := func(values ...int32) {
		for _, v := range values {
			b = binary.BigEndian.AppendUint32(b, uint32(v))
		}
	}
	b = binary.BigEndian.AppendUint16(b, uint16(codec.KeyFetch))
	b = binary.BigEndian.AppendUint16(b, uint16(codec.FetchGuard))
	int32s(0) // CorrelationId
	b = codec.AppendNullableString(b, codec.Classic, m.header.clientID)
	int32s(consumer, 0, 0, maxBytes) // ReplicaId, MaxWaitMs, MinBytes, MaxBytes
	b = append(b, readCommitted)
	int32s(noSession, finalEpoch, 1) // one topic
	b = codec.AppendString(b, codec.Classic, m.decisions[i].Topic)
	int32s(1, m.parts[i].index, m.parts[i].currentEpoch) // one partition
	for _, offset := range []int64{m.result.offsets[i] - 1, noLogStart} {
		b = binary.BigEndian.AppendUint64(b, uint64(offset))
	}
	int32s(maxBytes, 0) // PartitionMaxBytes, no ForgottenTopicsData
	codec.PutSize(b)
	return Lookup{Key: codec.KeyFetch, Version: codec.FetchGuard, Frame: b}
}

// takeGuard decides a partition from the front of the response to its Fetch.
func (m *replica) takeGuard(front []byte) {
	i := m.guarded
	p := &m.parts[i]
	c := codec.NewCursor(front[:min(len(front), GuardFront)], codec.Classic)
	c.Skip(codec.ResponseFixedLen + 4) // ThrottleTimeMs
	if code := c.Int16(); code != 0 {
		p.fail(code)
		return
	}
	c.Int32() // SessionId
	// A response that a quota throttles has no topic.
	if c.Int32() != 1 || string(c.String()) != m.decisions[i].Topic || c.Int32() != 1 || c.Int32() != p.index {
		m.fallBack(i, BootstrapFailed)
		return
	}
	if code := c.Int16(); code != 0 {
		p.fail(code)
		return
	}
	if outcome := m.guard(i, &c); outcome != BootstrapSkipped {
		m.fallBack(i, outcome)
		return
	}
	p.outcome = withOffset
}

// guard reads a partition of a Fetch response, from its high watermark on.
func (m *replica) guard(i int, c *codec.Cursor) Bootstrap {
	x := m.result.offsets[i]
	_, lastStable, _ := c.Int64(), c.Int64(), c.Int64()
	aborted := c.Int32()
	for n := aborted; n > 0 && c.Err() == nil; n-- {
		if _, first := c.Int64(), c.Int64(); c.Err() == nil && first < x {
			return BootstrapAbortedTransaction
		}
	}
	// The broker makes the list only for records that it returns.
	records, _, batchLength := c.Int32(), c.Int64(), c.Int32()
	endsSegment := lastStable > x && records < segmentProbe && records-batchPrefix == batchLength
	switch {
	case c.Err() != nil, aborted < 0, records <= 0, lastStable < x:
		return BootstrapFailed
	case m.parts[i].flags&exact == 0 && !endsSegment:
		return BootstrapSegmentOverlap
	}
	return BootstrapSkipped
}
