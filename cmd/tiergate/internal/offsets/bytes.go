// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/internal/bootstrap"
	"tiergate/internal/lookup"
	"tiergate/internal/number"
)

// findSizes fills in the sizes of the leaders' logs. They stay unknown without DESCRIBE on the cluster.
func findSizes(ctx context.Context, client *bootstrap.Client, t *offsetTable) {
	byLeader := map[int32][]*partitionRow{}
	for _, r := range t.rows {
		if r.cells[columnEnd].state == cellReturned { // a silent leader is not waited for again
			byLeader[r.leader] = append(byLeader[r.leader], r)
		}
	}
	var leaders sync.WaitGroup
	for id, rows := range byLeader {
		leaders.Go(func() { requestSizes(ctx, client.Broker(int(id)), rows) })
	}
	leaders.Wait()
}

func requestSizes(ctx context.Context, leader kmsg.Requestor, rows []*partitionRow) {
	ids := make([]lookup.Partition, len(rows))
	for i, r := range rows {
		ids[i] = lookup.Partition{Topic: r.topic, Index: r.partition}
	}
	sizes, _ := lookup.Sizes(ctx, leader, ids)
	for i, r := range rows {
		if size, ok := sizes[ids[i]]; ok {
			r.localBytes = nullBelowZero(size)
		}
	}
}

// pendingBytes returns an estimate of the bytes that are not uploaded yet, or nil.
func (r *partitionRow) pendingBytes() *int64 {
	start := r.cells[columnLocalLogStart].nullable()
	if _, known := r.progress().Pending(); !known || r.localBytes == nil || start == nil {
		return nil
	}
	return new(r.progress().PendingBytes(*r.localBytes, *start))
}

func bytesText(bytes *int64) string {
	if bytes == nil {
		return "unknown"
	}
	return number.Bytes(*bytes)
}
