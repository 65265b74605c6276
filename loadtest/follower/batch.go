// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/cluster"
)

// Positions in a record batch. Source: DefaultRecordBatch.
const (
	batchEpochAt = 12 // what the length counts begins here
	batchCRCAt   = 17
	batchBodyAt  = 21 // what the CRC covers begins here
	batchHeader  = 61
)

// errPartialBatch: the bytes end within a batch, as those of a Fetch may.
var errPartialBatch = errors.New("a partial batch")

// batch is a record batch in a log. Equal batches have the same position and, by their CRC, the
// same records, so logs are compared without their bytes.
type batch struct {
	first, last int64
	epoch       int32
	size        int // bytes, all of them
	crc         int32
}

// readBatch reads the batch that b begins with and checks its CRC.
func readBatch(b []byte) (batch, error) {
	var read kmsg.RecordBatch
	if err := read.ReadFrom(b); err != nil {
		return batch{}, errPartialBatch
	}
	size := batchEpochAt + int(read.Length)
	if read.Magic != 2 || read.CRC != checksum(b[:size]) {
		return batch{}, fmt.Errorf("invalid record batch, or invalid CRC: %x", b[:batchHeader])
	}
	return batch{first: read.FirstOffset, last: read.FirstOffset + int64(read.LastOffsetDelta), epoch: read.PartitionLeaderEpoch, size: size, crc: read.CRC}, nil
}

func checksum(batch []byte) int32 {
	return int32(crc32.Checksum(batch[batchBodyAt:], crc32.MakeTable(crc32.Castagnoli)))
}

// newBatch returns a batch of random values as a producer sends it. The leader fills in offset and
// epoch, which the CRC does not cover.
func newBatch(records, valueSize int, timestamp int64) []byte {
	all := make([]kmsg.Record, records)
	for i := range all {
		all[i].Value = make([]byte, valueSize)
		_, _ = rand.Read(all[i].Value) // never fails
	}
	return cluster.Batch(cluster.BatchHeader(time.UnixMilli(timestamp)), all...)
}
