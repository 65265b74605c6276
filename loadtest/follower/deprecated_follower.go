// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/codec"
	"tiergate/loadtest/kafka"
)

// Leader is the broker that a replica fetches from. An error that is a *kerr.Error is the
// broker's response; any other ends the catch-up.
//
// Deprecated: only the simulated replica needs it; Run measures a real broker.
type Leader interface {
	// Fetch requests records at the replica's end.
	Fetch(ctx context.Context, request FetchRequest) (Fetched, error)
	// ListOffset requests one of the offsets with negative timestamps.
	ListOffset(ctx context.Context, currentEpoch int32, timestamp int64) (kafka.Position, error)
	// EpochEnds requests the ends of several epochs, and returns them in the same order.
	EpochEnds(ctx context.Context, currentEpoch int32, epochs []int32) ([]EpochEnd, error)
}

// FetchRequest is a replica's Fetch of one partition.
//
// Deprecated: only the simulated replica needs it; Run measures a real broker.
type FetchRequest struct {
	CurrentEpoch     int32 // of the leader, as the replica knows it
	Offset           int64
	LastFetchedEpoch int32
	LogStart         int64
}

// Fetched is the response. LogStart is the leader's, also with an error.
//
// Deprecated: only the simulated replica needs it; Run measures a real broker.
type Fetched struct {
	Batches       []byte
	HighWatermark int64
	LogStart      int64
	// Diverging is where the replica's log diverges from the leader's; nil if it does not.
	Diverging *EpochEnd
}

// Finder finds the leader, as a broker's metadata does.
//
// Deprecated: only the simulated replica needs it; Run measures a real broker.
type Finder interface {
	Leader(ctx context.Context) (leader Leader, epoch int32, err error)
}

// Segment is a segment in remote storage, with the leader epochs up to its end.
//
// Deprecated: only the simulated replica needs it; Run measures a real broker.
type Segment struct {
	First, Last int64
	Epochs      Epochs
}

// Remote is the remote storage of the partition.
//
// Deprecated: only the simulated replica needs it; Run measures a real broker.
type Remote interface {
	// Segment returns the segment that holds an offset written under an epoch, if there is one.
	Segment(offset int64, epoch int32) (Segment, bool, error)
}

// Follower catches up with a leader. All fields but Between and Wait are required.
//
// Deprecated: only the simulated replica needs it; Run measures a real broker.
type Follower struct {
	Policy Policy
	// Tiered is whether the topic has remote.storage.enable.
	Tiered  bool
	Finder  Finder
	Remote  Remote
	Replica *Replica
	// Between is called after the first records were appended, before the next Fetch.
	Between func(ctx context.Context) error
	// Wait is called if the leader or the remote storage is not ready; then the replica fetches
	// again. A broker waits for replica.fetch.backoff.ms.
	Wait func(ctx context.Context, why error) error

	leader  Leader
	epoch   int32
	outcome Outcome
}

// errNotReady means that the leader or the remote storage does not have yet what the replica
// needs.
type errNotReady struct{ what string }

func (e errNotReady) Error() string { return e.what }

// CatchUp fetches until the replica has reached the high watermark and has reported that to the
// leader with one more Fetch.
func (f *Follower) CatchUp(ctx context.Context) (Outcome, error) {
	f.outcome = Outcome{Start: -1}
	began := time.Now()
	if err := f.find(ctx); err != nil {
		return f.outcome, err
	}
	for {
		synced, err := f.turn(ctx)
		switch {
		case f.retriable(err):
			err = f.again(ctx, err)
		case err == nil && !synced:
			f.outcome.CaughtUp = time.Since(began)
		}
		if err != nil {
			return f.outcome, fmt.Errorf("replica at %d after %q: %w", f.Replica.End(), f.outcome.Steps, err)
		}
		if synced {
			f.finish()
			return f.outcome, nil
		}
	}
}

// finish records the state of the replica.
func (f *Follower) finish() {
	if f.outcome.Start < 0 {
		f.outcome.Start = f.Replica.End()
	}
	f.outcome.LogStart, f.outcome.End = f.Replica.LogStart, f.Replica.End()
	f.step("in sync at %d", f.Replica.End())
}

// turn is one Fetch and the decision that follows from its response. synced is true if the Fetch
// reported to the leader that the replica is at the high watermark.
func (f *Follower) turn(ctx context.Context) (synced bool, err error) {
	at := f.Replica.End()
	got, err := f.leader.Fetch(ctx, FetchRequest{
		CurrentEpoch: f.epoch, Offset: at, LastFetchedEpoch: f.Replica.Epochs.Latest(), LogStart: f.Replica.LogStart,
	})
	switch {
	case errors.Is(err, kerr.OffsetOutOfRange):
		f.step("Fetch %d: %s", at, kerr.OffsetOutOfRange.Message)
		return false, f.outOfRange(ctx)
	case errors.Is(err, kerr.OffsetMovedToTieredStorage):
		f.step("Fetch %d: %s", at, kerr.OffsetMovedToTieredStorage.Message)
		return false, f.movedToTieredStorage(ctx)
	case err != nil:
		return false, err
	case got.Diverging != nil:
		f.diverged(at, *got.Diverging)
		return false, nil
	}
	return f.take(ctx, at, got)
}

// take appends what was fetched.
func (f *Follower) take(ctx context.Context, at int64, got Fetched) (synced bool, err error) {
	empty := f.Replica.Start() == at
	n, err := f.Replica.Append(got.Batches)
	if err != nil {
		return false, err
	}
	f.Replica.StartAt(got.LogStart)
	if n == 0 {
		if len(got.Batches) > 0 {
			return false, fmt.Errorf("Fetch %d brought %d bytes and no whole batch", at, len(got.Batches))
		}
		return at >= got.HighWatermark, nil
	}
	first := f.outcome.Start < 0
	if first {
		f.outcome.Start = at
		if empty {
			f.outcome.Start = f.Replica.Start() // a batch may begin before
		}
	}
	f.outcome.CopiedBytes += int64(n)
	f.step("records")
	if first && f.Between != nil {
		return false, f.Between(ctx)
	}
	return false, nil
}

// outOfRange handles OFFSET_OUT_OF_RANGE.
func (f *Follower) outOfRange(ctx context.Context) error {
	last, err := f.offset(ctx, codec.LatestTimestamp)
	if err != nil {
		return err
	}
	if f.usesPendingUpload(last) {
		start, err := f.offset(ctx, codec.EarliestTimestamp)
		if err != nil {
			return err
		}
		pending, err := f.pendingUpload(ctx, start)
		if err != nil {
			return err
		}
		return f.tier(ctx, pending, start)
	}
	if last.Offset < f.Replica.End() {
		f.step("truncate to %d", last.Offset)
		f.Replica.Truncate(last.Offset)
		return nil
	}
	start, err := f.offset(ctx, codec.EarliestTimestamp)
	if err != nil {
		return err
	}
	if start.Offset <= f.Replica.End() {
		return errNotReady{fmt.Sprintf("the leader's log is [%d, %d), and %d is out of its range", start.Offset, last.Offset, f.Replica.End())}
	}
	f.step("start empty at %d", start.Offset)
	f.Replica.Restore(start.Offset, start.Offset, nil)
	return nil
}

// movedToTieredStorage handles OFFSET_MOVED_TO_TIERED_STORAGE.
func (f *Follower) movedToTieredStorage(ctx context.Context) error {
	var last kafka.Position
	var err error
	if f.Policy == EarliestPendingUpload {
		if last, err = f.offset(ctx, codec.LatestTimestamp); err != nil {
			return err
		}
	}
	start, err := f.offset(ctx, codec.EarliestTimestamp)
	if err != nil {
		return err
	}
	var from kafka.Position
	if f.usesPendingUpload(last) {
		from, err = f.pendingUpload(ctx, start)
	} else {
		from, err = f.offset(ctx, codec.EarliestLocalTimestamp)
	}
	if err != nil {
		return err
	}
	return f.tier(ctx, from, start)
}

// usesPendingUpload is ReplicaFetcherThread.shouldFetchFromLastTieredOffset: only for an empty
// replica of a tiered topic whose log is not empty.
func (f *Follower) usesPendingUpload(last kafka.Position) bool {
	return f.Policy == EarliestPendingUpload && f.Tiered && f.Replica.End() == 0 && last.Offset != 0
}

// pendingUpload requests -6. None means that there is nothing to upload, or that the leader does
// not know it. If the whole log is local, the replica starts there, otherwise it waits.
func (f *Follower) pendingUpload(ctx context.Context, start kafka.Position) (kafka.Position, error) {
	pending, err := f.offset(ctx, codec.EarliestPendingUploadTimestamp)
	if err != nil || pending.Offset != kafka.NoPosition.Offset {
		return pending, err
	}
	local, err := f.offset(ctx, codec.EarliestLocalTimestamp)
	if err == nil && local.Offset != start.Offset {
		err = errNotReady{"no earliest pending upload offset"}
	}
	return local, err
}

// diverged truncates the replica to where its log and the leader's diverge (KIP-595's truncation
// on fetch; AbstractFetcherThread.getOffsetTruncationState).
func (f *Follower) diverged(at int64, leader EpochEnd) {
	own := f.Replica.Epochs.EndOf(leader.Epoch, at)
	to := own.Offset
	switch {
	case own.Epoch < 0:
		to = leader.Offset
	case own.Epoch == leader.Epoch:
		to = min(to, leader.Offset)
	}
	f.step("Fetch %d: diverging from epoch %d, which ends at %d: truncate to %d", at, leader.Epoch, leader.Offset, to)
	f.Replica.Truncate(to)
}

// offset requests one offset and records it as a step.
func (f *Follower) offset(ctx context.Context, timestamp int64) (kafka.Position, error) {
	got, err := f.leader.ListOffset(ctx, f.epoch, timestamp)
	if err == nil {
		f.step("%d: %v", timestamp, got)
	}
	return got, err
}

// find finds the leader.
func (f *Follower) find(ctx context.Context) error {
	leader, epoch, err := f.Finder.Leader(ctx)
	if err != nil {
		return fmt.Errorf("leader: %w", err)
	}
	if f.leader != nil && epoch != f.epoch {
		f.outcome.LeaderChanges++
		f.step("leader epoch %d", epoch)
	}
	f.leader, f.epoch = leader, epoch
	return nil
}

// retriable reports whether a broker would fetch again after this error.
func (f *Follower) retriable(err error) bool {
	var notReady errNotReady
	return errors.As(err, &notReady) || movedLeader(err) || errors.Is(err, kerr.OffsetNotAvailable)
}

// movedLeader reports whether the error is that of a broker which does not lead, or not under that
// epoch.
func movedLeader(err error) bool {
	for _, of := range []error{kerr.NotLeaderForPartition, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID} {
		if errors.Is(err, of) {
			return true
		}
	}
	return false
}

// again waits, and finds the leader again.
func (f *Follower) again(ctx context.Context, why error) error {
	if !movedLeader(why) {
		f.step("wait: %v", why)
	}
	f.outcome.Waits++
	if f.Wait != nil {
		if err := f.Wait(ctx, why); err != nil {
			return err
		}
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w (%w)", why, err)
	}
	return f.find(ctx)
}

// step records a decision, unless it repeats the last one, or the steps since the same wait.
func (f *Follower) step(format string, args ...any) {
	f.outcome.Steps = withoutRepeats(append(f.outcome.Steps, fmt.Sprintf(format, args...)))
}

// withoutRepeats removes the end of steps if it repeats the steps right before it.
func withoutRepeats(steps []string) []string {
	for n := 1; n <= len(steps)/2; n++ {
		end, before := steps[len(steps)-n:], steps[len(steps)-2*n:len(steps)-n]
		same := true
		for i := range end {
			same = same && end[i] == before[i]
		}
		if same {
			return steps[:len(steps)-n]
		}
	}
	return steps
}
