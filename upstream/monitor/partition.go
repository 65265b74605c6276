// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"errors"
	"fmt"
	"time"

	"tiergate/upstream/monitor/overdue"
)

// Partition is what the last round found out about a partition.
type Partition struct {
	Topic     string
	Partition int32
	Leader    int32 // node id; -1: none
	// LatestTiered, PendingUpload and End are the offsets for -5, -6 and -1; -1: there is none.
	LatestTiered, PendingUpload, End int64
	// LocalLogStart is the offset for -4.
	LocalLogStart int64
	// Oldest is the timestamp of the first pending record. It is zero if there is none, if the
	// record has no timestamp, or if it is not known (yet).
	Oldest time.Time
	// Trend has Pending of the last rounds with offsets, at most 60, the newest last.
	Trend []int64
	// Err is why the offsets are not known, or why they do not show how far the partition is uploaded.
	Err error

	topicID  [16]byte
	replicas int32
	// inSync is the size of the ISR.
	inSync, leaderEpoch int32
	// These flags hold for one round. hasLogEnd means that backlog.LogEnd was requested in it.
	hasLogEnd, belowMinISR bool
	// withoutRead is Options.WithoutRead. knowsCopies is true if __remote_log_metadata has been read.
	withoutRead, knowsCopies bool
	// unprobed is why the leader may have left questions open in this round.
	unprobed overdue.Gap
	// copyTime is how long the partition's last copy took. copied is when it finished, unless another has begun since.
	copyTime, copied instant
	// sized is true if size holds the size of the local log in this round.
	sized bool
	size  int64
	// logStart is the offset for -2. It is requested only where it matters, and 0 elsewhere.
	logStart int64
	config   overdue.Topic
	stall    stall
	backlog  backlog
	pace     *pace
	kept     kept
	verdict  overdue.Verdict
	// refused is when describing the topic began to fail. It is zero while the topic can be described.
	refused time.Time
}

func (p *Partition) name() string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) }

func (p *Partition) identity() identity { return identity{p.Topic, p.topicID, p.Partition} }

func (p *Partition) offsets() overdue.Offsets {
	return overdue.Offsets{LogStart: p.logStart, LatestTiered: p.LatestTiered, PendingUpload: p.PendingUpload, End: p.End}
}

// Progress returns how far the partition is uploaded, or why that is unknown.
func (p *Partition) Progress() overdue.Progress {
	if _, hasOffsets := errors.AsType[overdue.Reason](p.Err); p.Err != nil && !hasOffsets {
		return overdue.Progress{}
	}
	progress := overdue.ProgressOf(p.offsets(), p.config)
	if p.frozen() {
		return progress.UpTo(p.backlog.LogEnd)
	}
	return progress
}

// frozen reports whether the high watermark stands still, so that the records above it are more than a moment's worth.
func (p *Partition) frozen() bool {
	return p.belowMinISR || p.backlog.Wait != nil && p.backlog.Wait.Hold.By == highWatermark
}

// FrozenLogEnd returns the end of the pending records if they go on above a high watermark that stands still, and otherwise 0.
func (p *Partition) FrozenLogEnd() int64 {
	if !p.frozen() {
		return 0
	}
	return p.backlog.LogEnd
}

// Config returns what is known of the topic's remote storage. Prober.Round sets it only where the offsets need it.
func (p *Partition) Config() overdue.Topic { return p.config }

// Pending returns the number of records that are not uploaded yet. It means nothing if Err is set.
func (p *Partition) Pending() int64 {
	records, _ := p.Progress().Pending()
	return records
}

// Age returns the time since Oldest. ok is false without Oldest, or if the producer's clock is ahead.
func (p *Partition) Age(now time.Time) (age time.Duration, ok bool) {
	if p.Oldest.IsZero() || !now.After(p.Oldest) {
		return 0, false
	}
	return now.Sub(p.Oldest), true
}

// Overdue returns for how long the oldest closed segment had certainly been due for upload at the last round. It is 0 while
// the partition is catching up, and not known while its state is unknown.
func (p *Partition) Overdue() (due time.Duration, known bool) { return p.verdict.Time() }

// Verdict says whether the partition's uploads were on time at the last round.
func (p *Partition) Verdict() overdue.Verdict { return p.verdict }

// faulty reports whether the progress is unknown for a reason other than that the operator has disabled copying.
func (p *Partition) faulty() bool {
	return p.Err != nil && !errors.Is(p.Err, overdue.ReasonCopyDisabled)
}

// observe adds offsets to the history that were requested between asked and now.
func (p *Partition) observe(asked, now, overdueAfter instant) {
	p.stall.observe(p, now)
	p.backlog.observe(p, asked, now, overdueAfter)
	p.kept.observe(p, now)
}
