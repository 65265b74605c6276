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

// ReadMaxTimestamp returns the highest timestamp of the batch that b begins with. It returns false if b is too short.
func ReadMaxTimestamp(b []byte) (int64, bool) {
	const at = 35
	if len(b) < at+8 {
		return 0, false
	}
	return int64(binary.BigEndian.Uint64(b[at:])), true //nolint:gosec // Timestamps are signed.
}
