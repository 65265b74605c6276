// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"encoding/binary"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// BatchHeader returns the header of a batch from a producer that is not idempotent.
func BatchHeader(created time.Time) kmsg.RecordBatch {
	return kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, FirstTimestamp: created.UnixMilli(), MaxTimestamp: created.UnixMilli(),
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}
}

// Batch encodes records for a Produce request. It fills in the offset deltas, the lengths and the CRC.
func Batch(header kmsg.RecordBatch, records ...kmsg.Record) []byte {
	header.NumRecords = int32(len(records))
	header.LastOffsetDelta = header.NumRecords - 1
	for i, r := range records {
		r.OffsetDelta = int32(i)
		r.Length = int32(len(r.AppendTo(nil)) - 1) // A length of 0 takes one byte.
		header.Records = r.AppendTo(header.Records)
	}

	const lengthAt, crcAt = 8, 17
	raw := header.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[lengthAt:], uint32(len(raw)-lengthAt-4))
	binary.BigEndian.PutUint32(raw[crcAt:], crc32.Checksum(raw[crcAt+4:], crc32.MakeTable(crc32.Castagnoli)))
	return raw
}
