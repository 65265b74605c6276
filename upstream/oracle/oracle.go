// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package oracle decides whether a response to ListOffsets with the timestamp -6 (KIP-1023) is right, from what the
// brokers themselves report before the request and after the response. `tiergate check --through` and the load test use it.
// Change has the rules, without I/O. Cluster sends the requests for one comparison of many partitions.
//
// It must not import rewrite/pendingupload, which computes -6 for the proxy. A mistake in either package then shows up as
// a difference. The tests compare the rules with a model of brokers that support -6.
package oracle

import (
	"errors"
	"fmt"
)

// Position is an offset and its leader epoch. Either is -1 if the broker has none.
type Position struct {
	Offset int64
	Epoch  int32
}

// String returns offset/epoch.
func (p Position) String() string { return fmt.Sprintf("%d/%d", p.Offset, p.Epoch) }

// State is what the leader reports of a partition. The offsets must be read in the order of the fields.
type State struct {
	// These are the results of the timestamps -4, -2, -5 and -1.
	Local, Start, Tiered, Last Position
	// RemoteStorage is the topic's remote.storage.enable.
	RemoteStorage bool
}

// String names the offsets by their timestamps.
func (s State) String() string {
	return fmt.Sprintf("-2: %v, -4: %v, -5: %v, -1: %v", s.Start, s.Local, s.Tiered, s.Last)
}

// Pending returns the offset for -6 in this state, or -1 if there is none.
// Source: UnifiedLog.fetchEarliestPendingUploadOffset of Kafka 4.2.
func (s State) Pending() int64 {
	if !s.RemoteStorage || s.uploadsUnknown() || s.first() >= s.Last.Offset {
		return -1
	}
	return s.first()
}

// uploadsUnknown reports whether the leader knows of no upload, although its local log does not begin at the log start.
func (s State) uploadsUnknown() bool { return s.Tiered.Offset < 0 && s.Local.Offset != s.Start.Offset }

// first returns the lowest offset for -6 that is valid in this state, or in a later one of the same leader. That works
// because the uploaded part and the log start only grow.
func (s State) first() int64 { return max(s.Tiered.Offset+1, s.Start.Offset) }

// Offsets summarizes responses to -6 for one partition. The zero value has none.
type Offsets struct {
	count, none               int64 // none counts the responses without an offset
	lowest, highest           int64 // of the other responses
	lowestEpoch, highestEpoch int32
}

// Add adds a response.
func (o *Offsets) Add(p Position) {
	o.count++
	switch {
	case p.Offset < 0:
		o.none++
	case o.count-o.none == 1:
		*o = Offsets{o.count, o.none, p.Offset, p.Offset, p.Epoch, p.Epoch}
	default:
		o.lowest, o.highest = min(o.lowest, p.Offset), max(o.highest, p.Offset)
		o.lowestEpoch, o.highestEpoch = min(o.lowestEpoch, p.Epoch), max(o.highestEpoch, p.Epoch)
	}
}

// Count returns the number of responses.
func (o *Offsets) Count() int64 { return o.count }

// The errors of a comparison wrap one of these.
var (
	ErrOffset = errors.New("wrong offset")
	ErrEpoch  = errors.New("wrong leader epoch")
	// ErrRepeat means that nothing is known yet, so the caller must request -6 again.
	ErrRepeat = errors.New("the leader or the topic changed during the comparison")
)

// Change has two states of a partition. Before was read before the requests were sent, and After was read after the
// responses had arrived.
type Change struct {
	Before, After State
	// Interrupted is true if a broker may have restarted in between.
	Interrupted bool
}

// disturbed reports whether the leader may have known less about the uploads at some moment than both states show, as
// after an election or a restart.
func (c Change) disturbed() bool {
	before, after := c.Before, c.After
	return c.Interrupted || after.Last.Epoch != before.Last.Epoch || after.RemoteStorage != before.RemoteStorage ||
		after.Tiered.Offset < before.Tiered.Offset || before.Tiered.Offset < 0 && after.Tiered.Offset >= 0 && before.Local != before.Start
}

// Check returns nil if the responses are possible. The offsets of a leader only grow. So an offset must be between those
// of the two states and below the end, and its epoch must be between their epochs. "No offset" is right if it follows from
// either state, or if the uploads may have reached the end in between.
//
// After an election, Check finds only responses that are outside the log. For all others it returns ErrRepeat.
func (c Change) Check(o Offsets) error {
	before, after := c.Before, c.After
	low, high := before.first(), after.first()
	lowEpoch := max(before.Tiered.Epoch, before.Start.Epoch)
	if c.disturbed() {
		low, high = before.Start.Offset, after.Last.Offset
		lowEpoch = -1
	}
	if o.count > o.none {
		got := span(o.lowest, o.highest)
		switch {
		case !before.RemoteStorage && !after.RemoteStorage:
			return fmt.Errorf("%w: %s, want none, because the topic has no remote storage", ErrOffset, got)
		case !c.disturbed() && c.hasNone():
			return fmt.Errorf("%w: %s, want none", ErrOffset, got)
		case o.lowest < low || o.highest > high || o.highest >= after.Last.Offset:
			return fmt.Errorf("%w: %s, want %s", ErrOffset, got, span(low, min(high, after.Last.Offset-1)))
		case o.lowestEpoch < lowEpoch || o.highestEpoch > after.Last.Epoch:
			return fmt.Errorf("%w: %s, want %s", ErrEpoch, span(o.lowestEpoch, o.highestEpoch), span(lowEpoch, after.Last.Epoch))
		}
	}
	switch {
	case c.disturbed():
		return ErrRepeat
	case o.none > 0 && before.Pending() >= 0 && after.Pending() >= 0 && high < before.Last.Offset:
		return fmt.Errorf("%w: none, want %s", ErrOffset, span(low, high))
	}
	return nil
}

// hasNone reports whether -6 had no offset during the whole of a change that was not disturbed.
func (c Change) hasNone() bool {
	before, after := c.Before, c.After
	stillUnknown := before.uploadsUnknown() && after.uploadsUnknown() && before.Local == after.Local && before.Start == after.Start
	return stillUnknown || before.first() >= after.Last.Offset
}

func span[T int32 | int64](low, high T) string {
	if low == high {
		return fmt.Sprint(low)
	}
	return fmt.Sprintf("%d to %d", low, high)
}
