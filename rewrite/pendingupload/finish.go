// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

import "tiergate/codec"

// finish builds the client's response. It takes the broker's response to the client's own request, and patches the
// machine's partitions in it.
func (m *Machine) finish() {
	m.patch()
	m.variant.complete()
	m.stage = finished
	m.sent = 0
	m.received = 0
}

func (m *Machine) dropPartitions() {
	m.parts = nil
	m.topics = topics{}
	m.result = column{}
	m.spare = column{}
}

// patch writes what was found into the broker's response.
func (m *Machine) patch() {
	frame := m.response
	_, err := m.eachRow(frame, listOffsetsLayout(), func(_ *topic, i, off int) {
		if m.variant.overwrites(&m.parts[i], int16At(frame, off+rowError)) {
			m.put(i, frame[off:])
		}
	})
	if err != nil {
		panic("pending upload: a response that was read before: " + err.Error())
	}
	codec.PutResponseCorrelationID(frame, m.header.correlationID)
	putInt32At(frame, m.at.throttleOff, m.throttle)
}

// put writes a partition's result over the fields after its index.
func (m *Machine) put(i int, row []byte) {
	p, result := &m.parts[i], point{-1, -1}
	if p.outcome == withOffset {
		result = m.result.at(i)
	}
	putInt16At(row, rowError, p.errorCode)
	putInt64At(row, rowTimestamp, -1)
	putInt64At(row, rowOffset, result.offset)
	putInt32At(row, rowEpoch, result.epoch)
}

// addMissing appends the partitions that the broker left out of its response to -5, under new topic entries. So the
// client gets a result for every partition.
func (m *Machine) addMissing() {
	topics, size := m.countRows(minRow, func(p *partition, _ int) int { return bit(p.flags&placed == 0) })
	if topics == 0 {
		return
	}
	var row [minRow]byte
	more := m.appendTopics(make([]byte, 0, size), func(b []byte, t *topic) []byte {
		for i := int(t.first); i < int(t.end); i++ {
			if p := &m.parts[i]; p.flags&placed == 0 {
				putInt32At(row[:], rowIndex, p.index)
				m.put(i, row[:])
				b = append(b, row[:]...)
			}
		}
		return b
	})
	m.response = codec.ApplyEdits(nil, m.response, []codec.Edit{
		{From: m.at.topicsOff, To: m.at.firstTopicOff, With: codec.AppendArrayLen(nil, codec.Flexible, m.at.topics+topics)},
		{From: m.at.topicsEnd, To: m.at.topicsEnd, With: more},
	})
}

// count fills the report.
func (m *Machine) count() {
	for i := range m.parts {
		p := &m.parts[i]
		if p.flags&open != 0 {
			m.report.Open++
		}
		switch p.outcome {
		case withOffset:
			m.report.Offsets++
		case empty:
			m.report.Empty++
		case failed:
			m.report.Errors++
			if m.report.Codes == nil {
				m.report.Codes = map[int16]int{}
			}
			m.report.Codes[p.errorCode]++
		case undecided, searching, doubtful, outdated:
			panic("pending upload: finished with a partition undecided")
		}
	}
}
