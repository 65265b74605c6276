// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import "encoding/binary"

// BatchHeadLen is how much of a record batch ReadBatchHead needs.
const BatchHeadLen = 27

// BatchHead is the front of a record batch, on the wire and in a segment. Source: DefaultRecordBatch.java.
type BatchHead struct {
	// First and Last are offsets.
	First, Last int64
	// Size is that of the whole batch, in bytes.
	Size int64
}

// ReadBatchHead returns false unless b begins with a batch of format 2, the only one that tiered topics have.
func ReadBatchHead(b []byte) (BatchHead, bool) {
	const lengthAt, epochAt, magicAt, lastDeltaAt, magic = 8, 12, 16, 23, 2
	if len(b) < BatchHeadLen || b[magicAt] != magic {
		return BatchHead{}, false
	}
	first := int64(binary.BigEndian.Uint64(b)) //nolint:gosec // A negative offset is refused below.
	head := BatchHead{first, first + int64(binary.BigEndian.Uint32(b[lastDeltaAt:])), epochAt + int64(binary.BigEndian.Uint32(b[lengthAt:]))}
	return head, first >= 0 && head.Size >= BatchHeadLen
}

// ReadTimestamps returns the timestamp of the first record, and the highest timestamp, of the batch that b begins with.
// It reads only the batch's header, and returns false if b is too short for that.
func ReadTimestamps(b []byte) (first, highest int64, ok bool) {
	const attributesAt, firstAt, highestAt, logAppendTime = 21, 27, 35, 1 << 3
	if len(b) < highestAt+8 {
		return 0, 0, false
	}
	highest = int64(binary.BigEndian.Uint64(b[highestAt:])) //nolint:gosec // Timestamps are signed.
	if binary.BigEndian.Uint16(b[attributesAt:])&logAppendTime != 0 {
		return highest, highest, true // The broker's time replaces that of every record.
	}
	return int64(binary.BigEndian.Uint64(b[firstAt:])), highest, true //nolint:gosec // Timestamps are signed.
}
