// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"context"
	"fmt"
	"slices"

	"tiergate/loadtest/kafka"
)

// epochsAtOnce bounds the epochs in one OffsetForLeaderEpoch request.
const epochsAtOnce = 64

// tier is TierStateMachine: it restores the replica's state before an offset of the leader from
// remote storage. The replica starts after the segment with the previous offset: Kafka uses the
// segment's end, not the requested offset.
//
// A broker reads the leader epochs from that segment's checkpoint. Here they are requested from
// the leader with OffsetForLeaderEpoch, because that works with any remote storage and also tests
// the responses of a proxy. They are compared with the checkpoint.
func (f *Follower) tier(ctx context.Context, from, start kafka.Position) error {
	before, err := f.epochs(ctx, start, from.Offset)
	if err != nil {
		return err
	}
	segment, ok, err := f.Remote.Segment(from.Offset-1, before.At(from.Offset-1))
	if err != nil {
		return err
	}
	if !ok {
		return errNotReady{fmt.Sprintf("no remote segment with %d", from.Offset-1)}
	}
	next := segment.Last + 1
	epochs, err := f.epochs(ctx, start, next)
	if err != nil {
		return err
	}
	if witness := segment.Epochs.From(start.Offset).Before(next); !slices.Equal(epochs, witness) {
		return fmt.Errorf("the leader's epochs for [%d, %d) are %v, the remote segment's checkpoint has %v", start.Offset, next, epochs, witness)
	}
	f.step("auxiliary state of [%d, %d): epochs %v", start.Offset, next, epochs)
	f.Replica.Restore(next, start.Offset, epochs)
	return nil
}

// epochs requests the epochs of [start, end) from the leader. Kafka cannot list them: for an epoch
// without records it returns the previous one.
//
// If the log start is within an uploaded segment and nothing before end is left, the epoch of the
// offset before end is still requested, because the segment is looked up by it.
func (f *Follower) epochs(ctx context.Context, start kafka.Position, end int64) (Epochs, error) {
	var found Epochs
	at := min(start.Offset, end-1)
	for first := max(start.Epoch-1, 0); ; first += epochsAtOnce {
		var requested []int32
		for e := first; e < first+epochsAtOnce && e <= f.epoch; e++ {
			requested = append(requested, e)
		}
		if len(requested) == 0 {
			return nil, fmt.Errorf("no leader epoch up to %d reaches offset %d", f.epoch, end)
		}
		ends, err := f.leader.EpochEnds(ctx, f.epoch, requested)
		if err != nil {
			return nil, err
		}
		for _, e := range ends {
			if e.Offset <= at {
				continue // an epoch that ends before the log starts, or has no records
			}
			found = found.Noted(e.Epoch, at)
			if at = e.Offset; at >= end {
				return found, nil
			}
		}
	}
}
