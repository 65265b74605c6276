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

func (m *Machine) boundsOf(i int) bounds { return bounds{m.result.epochs[i], m.spare.epochs[i]} }

// setBounds takes new bounds and ends a search that has nothing left to look up.
func (m *Machine) setBounds(i int, s bounds) {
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

// epochs returns how many epochs of a partition are requested in this round.
func (m *Machine) epochs(i int) int {
	switch {
	case m.parts[i].outcome != stages[m.stage].of:
		return 0
	case m.replica != nil:
		return 1
	case m.older != nil:
		return m.older.parts[i].epochs(m.stage)
	}
	return m.boundsOf(i).candidates(m.width)
}

// epoch returns one of them.
func (m *Machine) epoch(i, k int) int32 {
	switch {
	case m.replica != nil:
		return m.result.epochs[i]
	case m.older != nil:
		return m.older.parts[i].epoch(m.stage, k)
	}
	return m.boundsOf(i).candidate(k, m.width)
}

// takeEpochs reads the response to a round. The rows of a partition follow each other, in the
// order of the epochs in the request.
func (m *Machine) takeEpochs(frame []byte) error {
	r := round{m: m, i: -1}
	if _, err := m.eachRow(frame, epochEndLayout(), func(_ *topic, i, off int) { r.take(i, frame[off:]) }); err != nil {
		return err
	}
	r.end()
	for i := range m.parts {
		if p := &m.parts[i]; p.outcome == stages[m.stage].of && p.flags&seenEnds == 0 {
			p.fail(unknownServerError)
		}
	}
	return nil
}

// epochEnd is what a broker says of an epoch.
type epochEnd struct {
	epoch     int32
	endOffset int64
}

// undefined says that the broker knows no such epoch.
func (e epochEnd) undefined() bool { return e.epoch < 0 || e.endOffset < 0 }

// round follows the rows of one partition in the response to a round.
type round struct {
	m *Machine
	// i is the partition, -1 before the first.
	i int
	// requested is the number of its epochs in the request, taken that of its rows.
	requested, taken int
	// last is the last row.
	last epochEnd

	// known are the bounds that the rows lead to.
	known bounds
	// passed: the log start has passed the offset. contradicted: a row cannot be.
	passed, contradicted bool
}

// take takes one row: the response to the partition's next epoch.
func (r *round) take(i int, row []byte) {
	m := r.m
	if i != r.i {
		r.end()
		*r = round{m: m, i: i, requested: m.epochs(i)}
		if m.stage == epochSearch {
			r.known = m.boundsOf(i)
		}
	}
	p, code := &m.parts[i], int16At(row, endError)
	switch {
	case p.outcome != stages[m.stage].of: // not requested, or decided by a row before
	case code != 0:
		p.fail(code)
	case p.flags&seenEnds != 0 || r.taken == r.requested:
		p.fail(unknownServerError)
	default:
		e := epochEnd{int32At(row, endEpoch), int64At(row, endEndOffset)}
		switch {
		case m.replica != nil:
			m.takeReplicaEnd(i, e)
		case m.older != nil:
			m.takeEnd(i, r.taken, r.last, e)
		default:
			r.narrow(e)
		}
		r.taken++
		r.last = e
	}
}

// narrow draws the conclusions of one row. Every row of a candidate between the bounds moves
// one of them past it, so a search ends.
func (r *round) narrow(e epochEnd) {
	requested, x := r.m.epoch(r.i, r.taken), r.m.result.offsets[r.i]
	switch {
	case requested == beforeEpochs:
		r.passed = r.known.lo >= 0 && e.endOffset > x
	case e.undefined():
		r.known.hi = min(r.known.hi, requested-1)
	case e.endOffset <= x:
		r.known.lo = max(r.known.lo, requested+1)
	case e.epoch > requested:
		r.contradicted = true
	default:
		r.known.hi = min(r.known.hi, e.epoch)
	}
}

// end closes the rows of a partition.
func (r *round) end() {
	if r.i < 0 || r.m.parts[r.i].outcome != stages[r.m.stage].of || r.m.parts[r.i].flags&seenEnds != 0 {
		return
	}
	p := &r.m.parts[r.i]
	p.flags |= seenEnds
	switch {
	case r.taken != r.requested:
		p.fail(unknownServerError)
	case r.m.older != nil:
	case r.passed:
		p.fail(offsetNotAvailable)
	case r.contradicted:
		p.fail(unknownServerError)
	default:
		r.m.setBounds(r.i, r.known)
	}
}
