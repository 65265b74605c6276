// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuildlab

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"tiergate/loadtest/rig/cluster"
)

// LevelBacklog leaves half a segment of each partition that is not uploaded, however much was
// written before. It fills the active segments, waits for their upload, and writes anew. Producers
// must be stopped.
func (l *Lab) LevelBacklog(ctx context.Context, topics ...Topic) error {
	if err := l.topUp(ctx, topics, 1); err != nil {
		return err
	}
	for _, t := range topics {
		err := cluster.Poll(ctx, "the uploads of "+t.Name, func(ctx context.Context) error {
			backlog, err := l.backlog(ctx, t)
			for p, bytes := range backlog {
				if bytes > cmp.Or(t.SegmentBytes, 1<<20)/2 {
					return fmt.Errorf("partition %d has %d bytes that are not uploaded", p, bytes)
				}
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return l.topUp(ctx, topics, 2)
}

// topUp writes until the values that are not uploaded are a segment, divided by divisor. A whole
// segment of values does not fit into one.
func (l *Lab) topUp(ctx context.Context, topics []Topic, divisor int) error {
	for _, t := range topics {
		backlog, err := l.backlog(ctx, t)
		if err != nil {
			return err
		}
		for p, bytes := range backlog {
			for ; bytes < cmp.Or(t.SegmentBytes, 1<<20)/divisor; bytes += RecordBytes {
				l.produce(ctx, t.Name, int32(p), RecordBytes)
			}
		}
	}
	return errors.Join(l.client.Flush(ctx), l.ledger.failure())
}

// backlog returns for each partition the bytes of the values that are not uploaded.
func (l *Lab) backlog(ctx context.Context, t Topic) ([]int, error) {
	first, err := l.Pending(ctx, t)
	backlog := make([]int, len(first))
	for p, from := range first {
		for _, e := range l.ledger.of(t.Name, p) {
			if e.offset >= from {
				backlog[p] += int(e.bytes)
			}
		}
	}
	return backlog, err
}
