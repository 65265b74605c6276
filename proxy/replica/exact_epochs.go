// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tiergate/upstream/lookup"
)

var (
	// errEpochsChanged is a log whose start has moved during the lookups. A second try succeeds.
	errEpochsChanged = errors.New("the leader's epochs do not reach down to its log start")
	errTooManyEpochs = fmt.Errorf("the log has more than %d leader epochs", maxEpochs)
)

// epochSearch goes down the leader epochs of one log.
type epochSearch struct {
	*exactStart
	// epoch is the one whose first offset is looked up next. That is below end.
	epoch int32
	end   int64
}

// readEpochs copies each leader's epochs from X down to its log start. OffsetForLeaderEpoch for the number below an
// epoch returns the epoch before it, and the offset at which that ends and this one begins.
func (all *exactStarts) readEpochs(ctx context.Context) error {
	searches := make([]*epochSearch, len(all.open))
	for i, s := range all.open {
		searches[i] = &epochSearch{s, s.log.tiered.epoch, s.log.pending()}
	}
	for range maxEpochs {
		searches = slices.DeleteFunc(searches, (*epochSearch).finish)
		if len(searches) == 0 {
			return nil
		}
		rows := make([]lookup.Row, len(searches))
		for i, s := range searches {
			rows[i] = s.at().row(int64(s.epoch - 1))
		}
		ends, err := lookup.EpochEnds(ctx, all.leader, rows)
		if err != nil {
			return err
		}
		for i, s := range searches {
			s.take(ends[i])
		}
	}
	for _, s := range searches {
		s.fail(errTooManyEpochs)
	}
	return nil
}

func (s *epochSearch) take(before lookup.Offset) {
	switch {
	case before.Err != nil:
		s.fail(before.Err)
	// Below its first epoch, a leader returns the number that was requested, and the same offset again.
	case before.Offset >= s.end || before.Offset <= s.result.LogStart || before.Epoch >= s.epoch || before.Epoch < s.log.start.epoch:
		s.fail(errEpochsChanged)
	default:
		if before.Offset < s.result.Start {
			s.result.Epochs = append(s.result.Epochs, lookup.EpochStart{Epoch: s.epoch, Offset: before.Offset})
		}
		s.epoch, s.end = before.Epoch, before.Offset
	}
}

// finish reports whether the search is over, and then completes its result.
func (s *epochSearch) finish() bool {
	if s.decided() {
		return true
	}
	if s.epoch != s.log.start.epoch {
		return false
	}
	s.result.Epochs = append(s.result.Epochs, lookup.EpochStart{Epoch: s.epoch, Offset: s.result.LogStart})
	slices.Reverse(s.result.Epochs)
	return true
}
