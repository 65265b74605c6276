// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package budget

import (
	"context"
	"fmt"
	"time"

	"tiergate/internal/output"
	"tiergate/internal/program"
)

// removalTimeout is how long Await goes on waiting after the delays of all deleted topics have passed.
const removalTimeout = 2 * time.Minute

// deletion is a deleted topic, whose files the brokers remove when they are due.
type deletion struct {
	bytes int64
	due   time.Time
}

// SeesAllDisks reports whether the free space of every broker is known. Only then can deleted topics stop counting.
func (b *Budget) SeesAllDisks() bool { return b.room.unknown == nil }

// Deleted says that a topic was deleted, for which bytes were taken. The brokers keep its files for delay.
func (b *Budget) Deleted(bytes int64, delay time.Duration) {
	if b.SeesAllDisks() {
		b.deleted = append(b.deleted, deletion{bytes, time.Now().Add(delay)})
	}
}

// Await waits until bytes are left, or until no deleted topic counts any more. If the room of deleted topics does not
// come back, Await halts the run, unless what is left covers rest, which is the least that all further turns need. Call
// Await between turns, when all that was taken is on the disks.
func (b *Budget) Await(ctx context.Context, bytes, rest int64) error {
	deadline := time.Now().Add(removalTimeout)
	if n := len(b.deleted); n > 0 && b.deleted[n-1].due.After(time.Now()) {
		deadline = b.deleted[n-1].due.Add(removalTimeout)
	}
	for {
		obstacle := b.reclaim(ctx)
		if b.Left() >= bytes || b.overdue == 0 && len(b.deleted) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			if b.Left() >= rest {
				return nil
			}
			b.stop(fmt.Errorf("the next turn needs %s, but only %s of the limit is left, because the room of deleted topics "+
				"has not come back within %v: %s; if other clients have taken that room, raise --write-limit",
				output.Bytes(bytes), output.Bytes(b.Left()), removalTimeout, obstacle))
			return ErrHalted
		}
		if err := program.Sleep(ctx, watchEvery); err != nil {
			return err
		}
	}
}

// reclaim gives back what deleted topics have taken, as far as every disk shows that the room is there. Whatever a disk
// has lost since the start may be the run's own files, and so keeps counting. reclaim returns what keeps it from giving
// back more.
func (b *Budget) reclaim(ctx context.Context) (obstacle string) {
	for len(b.deleted) > 0 && !b.deleted[0].due.After(time.Now()) {
		b.overdue += b.deleted[0].bytes
		b.deleted = b.deleted[1:]
	}
	if b.overdue == 0 {
		return ""
	}

	taken := b.taken.Load()
	var lost int64
	for _, before := range b.room.disks {
		now, err := fullestDisk(ctx, before.nodeID, before.broker)
		if err != nil {
			return fmt.Sprintf("the free space is unknown, because %v", err)
		}
		if before.free-now.free > lost {
			lost = before.free - now.free
			obstacle = fmt.Sprintf("a disk has %s, and had %s before the run", now, output.Bytes(before.free))
		}
	}
	back := min(b.overdue, max(0, taken-lost/int64(b.request.Replicas)))
	b.overdue -= back
	b.taken.Add(-back)
	return obstacle
}
