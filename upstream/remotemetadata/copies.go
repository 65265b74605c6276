// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata

import (
	"time"

	"tiergate/cache/tiered"
)

// maxPeriod is the longest time between two attempts of one series. After a longer one, the leader has restarted, or the
// segment has not been due in between.
const maxPeriod = 5 * time.Minute

// Copies sums up the attempts to copy the segment that a partition's leaders have last worked on. All times are by the
// brokers' clocks, in Unix milliseconds.
type Copies struct {
	// Start and End are the first and the last offset of the segment.
	Start, End int64
	// Since is the start of the first attempt of the series that was read, and Last that of the last attempt.
	Since, Last int64
	// Broker has made the last attempt, and Failed counts its attempts that are known to have failed. Period is the time
	// between its last two attempts, or 0.
	Broker, Failed int32
	Period         time.Duration
	Outcome        Outcome
	// Silent is true if an attempt of the series has ended without a record, so the last one may have done so too.
	Silent bool
	// Usual is how long the partition's recent successful copies took at most, or 0.
	Usual time.Duration
	// Size is that of the segment in bytes. The partition's last successful copy had TookSize bytes, and took Took, or 0.
	Size, TookSize int32
	Took           time.Duration

	segment [16]byte
}

// Outcome is what became of an attempt.
type Outcome uint8

const (
	// Running: the copy runs. Kafka 3.9 does not record failures, so there it may also have failed.
	Running Outcome = iota
	// Failed: the broker deletes what it has copied.
	Failed
	// Finished: the segment is uploaded.
	Finished
)

// Covers reports whether the segment has an offset.
func (c Copies) Covers(offset int64) bool { return c.Last != 0 && c.Start <= offset && offset <= c.End }

// Add adds the next record of the partition.
func (c *Copies) Add(r *tiered.Record) {
	switch r.Key {
	case tiered.KeySegment:
		c.start(r)
	case tiered.KeySegmentUpdate:
		c.update(r)
	}
}

// start adds a record that begins a segment. Each attempt has a segment id of its own.
func (c *Copies) start(r *tiered.Record) {
	switch {
	case r.Segment == c.segment: // The record was sent twice.
		return
	case c.Outcome == Finished || !c.Covers(r.Start) || r.Event-c.Last > maxPeriod.Milliseconds():
		*c = Copies{Since: r.Event, Usual: c.Usual, Took: c.Took, TookSize: c.TookSize}
	case r.Broker != c.Broker:
		c.Failed = 0
		c.Period = 0
		c.Silent = false
	default:
		c.Period = time.Duration(r.Event-c.Last) * time.Millisecond
		if c.Outcome == Running {
			c.Failed++
			c.Silent = true
		}
	}
	c.Start, c.End = r.Start, r.End
	c.Size = r.Size
	c.Last = r.Event
	c.Broker = r.Broker
	c.Outcome = Running
	c.segment = r.Segment
}

// update adds a record that changes the state of a segment.
func (c *Copies) update(r *tiered.Record) {
	switch {
	case r.Segment != c.segment || c.Outcome != Running:
	case r.State == tiered.CopyFinished:
		c.Outcome = Finished
		c.Took, c.TookSize = max(time.Duration(r.Event-c.Last), 1)*time.Millisecond, c.Size
		// One long copy, as at the end of an outage, is forgotten after a few others.
		c.Usual = max(c.Took, c.Usual/2)
	default:
		c.Outcome = Failed
		c.Failed++
	}
}
