// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"sync"
	"time"
)

// firstReading is how long requests wait for the reader of __remote_log_metadata after it has begun. That is enough for
// a million records, so the request that starts the reader usually gets its offset. kcat waits for 5 s, and does not retry.
const firstReading = 3 * time.Second

// demand says whether a tieredReader is needed, and whether waiting for its first result is still worth it.
type demand struct {
	// needed is closed when the reader is to begin. settled is closed when it has read the topic, or has found that it
	// cannot.
	needed, settled chan struct{}
	settle          func()
	// begin closes needed, and returns the time of its first call.
	begin func() time.Time
}

func newDemand() demand {
	needed, settled := make(chan struct{}), make(chan struct{})
	return demand{
		needed: needed, settled: settled,
		settle: sync.OnceFunc(func() { close(settled) }),
		begin: sync.OnceValue(func() time.Time {
			close(needed)
			return time.Now()
		}),
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// NeedTieredOffsets makes the reader of __remote_log_metadata begin, unless it has. In the reader's first 3 s, it waits
// for the first result, or until ctx ends.
func (c *Cluster) NeedTieredOffsets(ctx context.Context) {
	if c.tieredReader == nil || isClosed(c.tieredReader.demand.settled) {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, c.tieredReader.demand.begin().Add(firstReading))
	defer cancel()
	select {
	case <-c.tieredReader.demand.settled:
	case <-ctx.Done():
	}
}

// TieredOffsetsNeeded reports whether the reader of __remote_log_metadata has been told to begin. It never blocks.
func (c *Cluster) TieredOffsetsNeeded() bool {
	return c.tieredReader != nil && isClosed(c.tieredReader.demand.needed)
}
