// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"slices"

	"tiergate/upstream/lookup"
)

const (
	// batchesPerRequest and batchLimit bound a Fetch for records. A larger batch needs a request of its own.
	batchesPerRequest = 64
	batchLimit        = 64 << 10
	// maxStepsBack bounds how often a start moves back.
	maxStepsBack = 100
)

// checkAbortedAtPending refuses a log in which an aborted transaction spans X. A start in front of that transaction
// would be safe for this replica, but Kafka could build the next follower from this replica at X.
func (all *exactStarts) checkAbortedAtPending(ctx context.Context) error {
	for _, s := range all.open {
		s.onBatch = true // X is the end of a segment
	}
	if err := all.checkStarts(ctx, all.open); err != nil {
		return err
	}
	for _, s := range all.open {
		if !s.settled() {
			s.refuse(AbortedTransaction)
		}
	}
	return nil
}

// moveBelowPending finds the starts that are wanted below X. It moves each back until it begins a batch, and no aborted
// transaction spans it. The replica reads its own segments from there on, so it does not help if the abort is uploaded.
func (all *exactStarts) moveBelowPending(ctx context.Context) error {
	var unchecked []*exactStart
	for _, s := range all.open {
		if s.latest < s.result.Start {
			s.result.Start = s.latest
			s.onBatch = false
			s.checked = false
			unchecked = append(unchecked, s)
		}
	}
	for step := 0; step < maxStepsBack && len(unchecked) > 0; step++ {
		if err := all.checkStarts(ctx, unchecked); err != nil {
			return err
		}
		unchecked = slices.DeleteFunc(unchecked, (*exactStart).settled)
	}
	for _, s := range unchecked {
		s.refuse(AbortedTransaction)
	}
	return nil
}

func (s *exactStart) settled() bool { return s.checked || s.decided() }

// moveTo takes the result of a check: the start itself, or the lower offset that is to be checked next.
func (s *exactStart) moveTo(offset int64, why Outcome) {
	s.checked = offset == s.result.Start
	s.onBatch = true
	s.result.Start = offset
	if offset <= s.log.local.offset {
		s.refuse(why)
	}
}

// checkStarts checks each start once, if possible without records. For a limit of 0 bytes, a broker lists the aborted
// transactions at an offset and sends no records (LocalLog.read). At the last stable offset it does not search for them.
func (all *exactStarts) checkStarts(ctx context.Context, starts []*exactStart) error {
	var known, needRecords []*exactStart
	for _, s := range starts {
		if s.onBatch {
			known = append(known, s)
		} else {
			needRecords = append(needRecords, s)
		}
	}
	fetched, err := all.fetch(ctx, known, 0, 0)
	if err != nil {
		return err
	}
	for i, s := range known {
		first, err := firstAbortedIn(fetched[i], s.result.Start)
		switch {
		case fetched[i].Err != nil:
			s.fail(fetched[i].Err)
		case err != nil || fetched[i].LastStableOffset == s.result.Start:
			needRecords = append(needRecords, s)
		default:
			s.moveTo(first, AbortedTransaction)
		}
	}
	return all.checkWithRecords(ctx, needRecords)
}

// checkWithRecords checks each start once, with the batch that has the offset before it.
func (all *exactStarts) checkWithRecords(ctx context.Context, starts []*exactStart) error {
	for len(starts) > 0 {
		some := starts[:min(len(starts), batchesPerRequest)]
		fetched, err := all.fetch(ctx, some, -1, batchLimit)
		if err != nil {
			return err
		}
		var tooLarge []*exactStart
		for i, s := range some {
			if fetched[i].Err == nil && len(fetched[i].RecordBatches) == 0 && i > 0 {
				tooLarge = append(tooLarge, s)
			} else if err := s.checkBatch(fetched[i]); err != nil {
				s.fail(err)
			}
		}
		starts = append(tooLarge, starts[len(some):]...)
	}
	return nil
}

func (s *exactStart) checkBatch(p lookup.Fetched) error {
	if p.Err != nil {
		return p.Err
	}
	batch, ok := lookup.ReadBatchHead(p.RecordBatches)
	if !ok {
		return errNoList
	}
	if start := s.result.Start; batch.First < start && batch.Last >= start {
		s.moveTo(batch.First, NothingToSkip)
		return nil
	}
	first, err := firstAbortedIn(p, s.result.Start)
	if err == nil {
		s.moveTo(first, AbortedTransaction)
	}
	return err
}

// fetch reads at a distance from each start.
func (all *exactStarts) fetch(ctx context.Context, starts []*exactStart, distance int64, limit int32) ([]lookup.Fetched, error) {
	if len(starts) == 0 {
		return nil, nil
	}
	rows, ids := make([]lookup.Row, len(starts)), map[string][16]byte{}
	for i, s := range starts {
		rows[i], ids[s.Topic] = s.at().row(s.result.Start+distance), s.topic.id
	}
	return lookup.Fetch(ctx, all.leader, func(topic string) [16]byte { return ids[topic] }, rows, limit)
}
