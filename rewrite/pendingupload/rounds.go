// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

// A round is one OffsetForLeaderEpoch request. The variant says which epochs it names, and what their ends mean.

// epochsInRound returns how many epochs of a partition are requested in this round.
func (m *Machine) epochsInRound(i int) int {
	if m.parts[i].outcome != stages[m.stage].of {
		return 0
	}
	return m.variant.epochs(i)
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
	// requested is the number of the partition's epochs in the request, and taken is the number of its rows so far.
	requested, taken int
	// last is the last row.
	last epochEnd
	// found is for the plain machine, whose bounds must not move before the last row.
	found findings
}

// take takes one row: the response to the partition's next epoch.
func (r *round) take(i int, row []byte) {
	m := r.m
	if i != r.i {
		r.end()
		*r = round{m: m, i: i, requested: m.epochsInRound(i)}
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
		r.found = m.variant.takeEnd(*r, e)
		r.taken++
		r.last = e
	}
}

// end closes the rows of a partition.
func (r *round) end() {
	if r.i < 0 || r.m.parts[r.i].outcome != stages[r.m.stage].of || r.m.parts[r.i].flags&seenEnds != 0 {
		return
	}
	p := &r.m.parts[r.i]
	p.flags |= seenEnds
	if r.taken != r.requested {
		p.fail(unknownServerError)
		return
	}
	r.m.variant.endRows(r.i, r.found)
}
