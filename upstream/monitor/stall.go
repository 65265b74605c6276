// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import "time"

// instant is a time in Unix milliseconds, like the timestamps of records. 0: none.
type instant int64

func instantOf(t time.Time) instant { return instant(t.UnixMilli()) }

// time returns the zero time for an instant that is missing. Kafka's NO_TIMESTAMP is -1, and some producers send 0.
func (i instant) time() time.Time {
	if i <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(i))
}

// since returns the seconds from earlier to i, or 0.
func (i instant) since(earlier instant) float64 { return float64(max(i-earlier, 0)) / 1000 }

// sub returns the time from earlier to i, or 0.
func (i instant) sub(earlier instant) time.Duration {
	return time.Duration(max(i-earlier, 0)) * time.Millisecond
}

// exceeds reports whether i is more than a config in milliseconds after earlier. The config may be
// too large to add, or negative for none.
func (i instant) exceeds(earlier instant, milliseconds int64) bool {
	return milliseconds > 0 && int64(i-earlier) > milliseconds
}

// stall is what the monitor has seen of a partition since its first pending offset last changed.
type stall struct {
	// First is the first pending offset, and Since is when it was first seen pending. Since is 0 if nothing is
	// pending.
	First int64
	Since instant
	// End is that of the last round, which was at the time Seen. It last moved between the rounds at GrewAfter and Grew.
	End                   int64
	Seen, Grew, GrewAfter instant
	// Size is that of the local log on the node SizeOn, or 0; Appended is the sum of its increases.
	Size, Appended int64
	SizeOn         int32
	// Fetched is true if FirstBatch is known. FirstBatch is zero if the records have no timestamps.
	Fetched    bool
	FirstBatch batchTimes
}

// observe adds the offsets of a round.
func (s *stall) observe(p *Partition, now instant) {
	first, ok := p.Progress().First()
	switch {
	case !ok:
		*s = stall{}
	case s.Since == 0 || s.First != first || p.End < s.End:
		*s = stall{First: first, Since: now, End: p.End, Grew: now}
	default:
		s.follow(p.End, now)
	}
	s.Seen = now
}

// follow adds the end of a round.
func (s *stall) follow(end int64, now instant) {
	if end > s.End {
		s.End = end
		s.Grew = now
		s.GrewAfter = s.Seen
	}
	s.Seen = now
}

// observeSize adds the size of the local log. Deletions can hide appends, but never add any.
func (s *stall) observeSize(node int32, size int64) {
	if s.Size > 0 && s.SizeOn == node {
		s.Appended += max(size-s.Size, 0)
	}
	s.Size, s.SizeOn = size, node
}

// fillsSegment reports whether more was appended than one segment takes, by size or by time. Only an append applies the
// config, so there must have been one since the config was read.
func (s *stall) fillsSegment(c topicConfig) bool {
	return s.GrewAfter >= c.since && (c.segmentBytes > 0 && s.Appended > c.segmentBytes || s.Grew.exceeds(s.Since, c.segmentMs))
}
