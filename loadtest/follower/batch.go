// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"crypto/rand"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/cluster"
)

// batchEpochAt is the position of the leader epoch in a record batch. Source: DefaultRecordBatch.
const batchEpochAt = 12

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
