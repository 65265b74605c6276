// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

// This file finds the leader epoch of an offset X.
//
// The response to OffsetForLeaderEpoch(e) has the floor entry of e in the broker's leader epoch
// cache and the start of the next entry, so
//
//	end offset > X   the epoch of X is the entry's or an earlier one
//	end offset <= X  the epoch of X is above e
//	-1, -1           e is above every entry
//
// The lookups give two bounds: the epoch of a known offset at or below X, and the current leader epoch. Each round
// requests several candidate epochs between the bounds, for every partition that still needs the search. This works
// because an OffsetForLeaderEpoch request may name a partition several times, and the broker returns a row for
// each, in order.
//
// X is usually the offset after the last uploaded one, so its epoch is that of the last uploaded offset or the next
// entry in the cache. Epochs also skip few numbers (a restart adds two). So most candidates are just above the
// lower bound, and some are just below the upper bound. The rest are evenly spaced, so that the range shrinks
// quickly with any history. One round is nearly always enough.
//
// If e is older than the first entry of the cache, the broker returns e itself and the start of that entry. So once
// the log start has passed X, every old epoch appears to be the epoch of X. This can begin between any two rows of
// a response. To detect it, the last row of each partition requests beforeEpochs. If the cache still reaches X in
// that row, it did so in all earlier rows.
//
// Source: LeaderEpochFileCache.endOffsetFor and epochForOffset; KIP-320.
const (
	// beforeEpochs is older than every entry, so its end is where the cache starts. -1 would get
	// no end: it means "no epoch".
	beforeEpochs int32 = -2

	// candidatesPerRound limits the size of a round. A candidate takes 13 bytes in the request and 19 in the
	// response, which makes 0.4 and 0.6 MiB in all. A round exceeds the limit only if more than 8192 partitions
	// need a search. Each then gets minCandidates, and the round is less than four times the size of the client's
	// request.
	candidatesPerRound = 32768
	// A partition gets no more than maxCandidates, since more would not save a round, and
	// no fewer than minCandidates, which halve what is left.
	maxCandidates = 64
	minCandidates = 4
)

// bounds says that the epoch of a partition's offset is between lo and hi, inclusive. The search ends when they are
// equal. lo is -1 until a lookup returns an epoch at or below the offset. Until then the broker's cache may start
// above the offset, in which case a native broker has no epoch for it either. Epochs start at 0.
type bounds struct{ lo, hi int32 }

func (m plain) boundsOf(i int) bounds { return bounds{m.result.epochs[i], m.spare.epochs[i]} }

// setBounds takes new bounds and ends a search that has nothing left to look up.
func (m plain) setBounds(i int, s bounds) {
	m.result.epochs[i] = s.lo
	m.spare.epochs[i] = s.hi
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

// candidate returns the k-th candidate. The candidates ascend, except for the last one, which is beforeEpochs.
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
	// passed means that the log start has passed the offset. contradicted means that the broker returned an
	// impossible row.
	passed, contradicted bool
}

// takeEnd narrows the bounds with one row. The row of a candidate between the bounds always moves one bound past
// that candidate, so every search ends.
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
