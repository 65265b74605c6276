// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

// The epoch of an offset X.
//
// The response to OffsetForLeaderEpoch(e) has the floor entry of e in the broker's leader epoch
// cache and the start of the next entry, so
//
//	end offset > X   the epoch of X is the entry's or an earlier one
//	end offset <= X  the epoch of X is above e
//	-1, -1           e is above every entry
//
// Between the bounds that the lookups give (the epoch of a known offset at or below X,
// and the current leader epoch) a round requests several candidates at once, of every
// partition that still needs it. A request may name a partition several times; brokers
// response each, in order. X is mostly the offset after the last uploaded one, so its
// epoch is that of the last uploaded one or the next entry, and epochs skip few numbers
// (a restart adds two): most candidates stand right above the lower bound, some right
// below the upper one, the rest at even distances, so that what is left shrinks fast
// whatever the history. One round is enough in nearly every case.
//
// For an e older than its first entry the broker responds with e itself and the start of
// that entry. Once the log start has passed X, every old epoch therefore seems to be that of X,
// and that can begin between any two rows of a response. So the last row of each partition is
// beforeEpochs: if the cache still reaches X then, it did for all rows before.
//
// Source: LeaderEpochFileCache.endOffsetFor and epochForOffset; KIP-320.
const (
	// beforeEpochs is older than every entry, so its end is where the cache starts. -1 would get
	// no end: it means "no epoch".
	beforeEpochs int32 = -2

	// candidatesPerRound bounds a round: 13 bytes each in the request, 19 in the response, 0.4
	// and 0.6 MiB in all. Only a request of more than 8192 partitions that all need a search
	// exceeds it, by minCandidates for each, less than four times its own size.
	candidatesPerRound = 32768
	// A partition gets no more than maxCandidates, since more would not save a round, and
	// no fewer than minCandidates, which halve what is left.
	maxCandidates = 64
	minCandidates = 4
)

// bounds are what is known of the epoch of a partition's offset: it is from lo to hi, and
// nothing is left to look up when they are equal. lo is -1 while no lookup gave an epoch at or
// below the offset: the broker's cache may start above it, and then no broker has an epoch
// for it. Epochs start at 0.
type bounds struct{ lo, hi int32 }

func (m plain) boundsOf(i int) bounds { return bounds{m.result.epochs[i], m.spare.epochs[i]} }

// setBounds takes new bounds and ends a search that has nothing left to look up.
func (m plain) setBounds(i int, s bounds) {
	m.result.epochs[i], m.spare.epochs[i] = s.lo, s.hi
	switch p := &m.parts[i]; {
	case s.lowest() > s.hi:
		// The broker contradicted itself.
		p.fail(unknownServerError)
	case s.lowest() == s.hi:
		p.outcome = withOffset
	}
}

// lowest is the lowest epoch that is possible.
func (s bounds) lowest() int32 { return max(0, s.lo) }

// candidates is the number of candidates, at most width.
func (s bounds) candidates(width int) int {
	return min(width, int(s.hi)-int(s.lowest())+1)
}

// candidate returns one of them. They ascend, but for the last one: beforeEpochs.
func (s bounds) candidate(k, width int) int32 {
	if k == s.candidates(width)-1 {
		return beforeEpochs
	}
	width--
	lo, left := int(s.lowest()), int(s.hi)-int(s.lowest())
	head, tail := width/2, max(1, width/8)
	spread := width - head - tail
	switch {
	case left <= width || k < head:
		return int32(lo + k)
	case k < head+spread:
		return int32(lo + head + (left-width+spread)*(k-head+1)/(spread+1))
	default:
		return int32(lo + left - width + k)
	}
}

func (m plain) epochs(i int) int { return m.boundsOf(i).candidates(m.width) }

func (m plain) epoch(i, k int) int32 { return m.boundsOf(i).candidate(k, m.width) }

// findings are what the rows of one partition have shown.
type findings struct {
	known bounds
	// passed: the log start has passed the offset. contradicted: a row cannot be.
	passed, contradicted bool
}

// takeEnd draws the conclusions of one row. Every row of a candidate between the bounds moves
// one of them past it, so a search ends.
func (m plain) takeEnd(r round, e epochEnd) findings {
	f := r.found
	if r.taken == 0 {
		f.known = m.boundsOf(r.i)
	}
	requested, x := m.epoch(r.i, r.taken), m.result.offsets[r.i]
	switch {
	case requested == beforeEpochs:
		f.passed = f.known.lo >= 0 && e.endOffset > x
	case e.undefined():
		f.known.hi = min(f.known.hi, requested-1)
	case e.endOffset <= x:
		f.known.lo = max(f.known.lo, requested+1)
	case e.epoch > requested:
		f.contradicted = true
	default:
		f.known.hi = min(f.known.hi, e.epoch)
	}
	return f
}

func (m plain) endRows(i int, found findings) {
	switch {
	case found.passed:
		m.parts[i].fail(offsetNotAvailable)
	case found.contradicted:
		m.parts[i].fail(unknownServerError)
	default:
		m.setBounds(i, found.known)
	}
}
