// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// stall is what was seen of a partition since its first pending record became the first.
//
// Brokers upload closed segments only, and close one only when a record is appended. So old
// pending records are normal. Uploads are overdue when appends prove that the segment is closed.
type stall struct {
	// first is the offset of that record; since is when it was first seen pending. Zero: there is none.
	first int64
	since time.Time
	// end is that of the last round; grew is the last round in which it had moved.
	end  int64
	grew time.Time
	// size is that of the local log on the node sizeOn, or 0; appended is the sum of its increases.
	size, appended int64
	sizeOn         int32
	// fetched: firstBatch is known. Without timestamps it is zero.
	fetched    bool
	firstBatch batchTimes
	// compared is the end whose last record was compared with firstBatch.
	compared int64
	// closed and due are the rounds that first proved the segment closed, and its upload due.
	closed, due time.Time
}

// observe adds the offsets of a round.
func (s *stall) observe(p *Partition, now time.Time) {
	first, ok := p.Progress().First()
	switch {
	case !ok:
		*s = stall{}
	case s.since.IsZero() || s.first != first || p.End < s.end:
		*s = stall{first: first, since: now, end: p.End, grew: now}
	case p.End > s.end:
		s.end, s.grew = p.End, now
	}
}

// observeSize adds the size of the local log. Deletions can hide appends, but never add any.
func (s *stall) observeSize(node int32, size int64) {
	if s.size > 0 && s.sizeOn == node {
		s.appended += max(size-s.size, 0)
	}
	s.size, s.sizeOn = size, node
}

// duration is for how long records were appended without an upload.
func (s *stall) duration() time.Duration { return s.grew.Sub(s.since) }

// longer reports whether d is above a config in milliseconds, which may not fit a Duration.
func longer(d time.Duration, milliseconds int64) bool {
	return milliseconds > 0 && d.Milliseconds() > milliseconds
}

// wantsLast reports whether the timestamp of the last record may prove the segment closed.
func (s *stall) wantsLast(c topicConfig, now time.Time) bool {
	return s.closed.IsZero() && !c.copyDisabled && !s.firstBatch.highest.IsZero() && s.compared != s.end &&
		(longer(s.duration(), c.segmentMs) || longer(now.Sub(s.firstBatch.highest), c.segmentMs))
}

// observeLast applies the rule of LogSegment.shouldRoll, which compares timestamps of records.
func (s *stall) observeLast(last batchTimes, c topicConfig, now time.Time) {
	s.compared = s.end
	if longer(last.highest.Sub(s.firstBatch.highest), c.segmentMs) {
		s.closed = now
	}
}

// decide sets closed and due, after all that a round has observed.
func (s *stall) decide(c topicConfig, now time.Time) {
	if s.since.IsZero() {
		return
	}
	bySize := c.segmentBytes > 0 && s.appended > c.segmentBytes
	byClock := s.firstBatch.highest.IsZero() && longer(s.duration(), c.segmentMs)
	if s.closed.IsZero() && (bySize || byClock) {
		s.closed = now
	}
	delayOver := c.lag.milliseconds == 0 || c.lag.bytes == 0 || !c.canDelay ||
		longer(now.Sub(s.closed), c.lag.milliseconds) || c.lag.bytes > 0 && s.appended-c.segmentBytes >= c.lag.bytes
	switch {
	case s.closed.IsZero() || c.copyDisabled || !delayOver:
		s.due = time.Time{}
	case s.due.IsZero():
		s.due = now
	}
}

// sizes requests the sizes of the local logs with pending records. That needs DESCRIBE on the
// cluster; without it, only segment.ms proves segments closed.
func (b *broker) sizes(ctx context.Context, partitions []*Partition, now time.Time) {
	if now.Before(b.sizesAfter) {
		return
	}
	req := kmsg.NewPtrDescribeLogDirsRequest()
	wanted := map[topicPartition]*Partition{}
	for _, p := range partitions {
		if p.Pending() == 0 {
			continue
		}
		wanted[topicPartition{p.Topic, p.Partition}] = p
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.Topic {
			req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: p.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p.Partition)
	}
	if len(wanted) == 0 {
		return // a request without topics would be one for all
	}
	b.requests.Inc()
	resp, err := req.RequestWith(ctx, b.node)
	if err != nil {
		return
	}
	if b.sizesDenied = len(resp.Dirs) == 0; b.sizesDenied { // before version 3 a denial has no error code
		b.sizesAfter = now.Add(sizesDeniedFor)
	}
	for _, dir := range resp.Dirs {
		for _, t := range dir.Topics {
			for _, log := range t.Partitions {
				if p := wanted[topicPartition{t.Topic, log.Partition}]; p != nil && !log.IsFuture {
					p.stall.observeSize(p.Leader, log.Size)
				}
			}
		}
	}
}
