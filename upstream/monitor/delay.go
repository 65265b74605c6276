// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"slices"

	"tiergate/upstream/lookup"
)

const (
	// scanStep is what one request reads of a segment to find its highest timestamp.
	scanStep = 1 << 20
	// smallSegment is the size up to which a segment is read although its delay does not seem to be over.
	smallSegment = 16 << 20
	// guessMargin allows for records that are smaller than the mean.
	guessMargin = 1.5
)

// delayState says whether the delay of a closed segment is over, which remote.copy.lag.ms and remote.copy.lag.bytes set.
// The upload is due when either is over, so the higher state counts.
type delayState uint8

const (
	delayLasts delayState = iota
	delaySeemsToLast
	delaySeemsOver
	delayOver
)

// delay is what is known of the configured delay of a closed segment. Source: RLMCopyTask.isEligibleForUpload of Kafka 4.4.
//
// A broker counts from the segment's highest timestamp, and no request returns that, nor the segment's end. But a Fetch
// never goes beyond the segment in which it begins, so reading the segment shows both.
type delay struct {
	State delayState
	// Applied is true once a delay has held the segment back, or may have.
	Applied bool
	// Appended is stall.Appended when the delay was first looked at. All later bytes are behind the segment.
	Appended int64
	// Guess is the timestamp of a record that is probably behind the segment, or 0.
	Guess instant

	// Highest is the highest timestamp of the batches that were read. The last one has the offset Last and the size
	// LastSize, which is 0 before the first. Complete is true if it is the last batch of the segment.
	Highest        instant
	Last, LastSize int64
	Complete       bool
}

// findDelays decides for partitions with a closed segment whether it is due.
func (b *broker) findDelays(ctx context.Context, partitions []*Partition) {
	var undecided []*Partition
	for _, p := range partitions {
		c, d := b.configs[p.Topic], &p.backlog.Wait.Delay
		if !c.delays() {
			d.State = delayOver
			continue
		}
		if !d.Applied {
			d.Applied = true
			d.Appended = p.stall.Appended
		}
		if d.Guess == 0 && c.lag.milliseconds > 0 {
			b.readFirstBatch(ctx, p)
			d.Guess = b.guess(ctx, p, c)
		}
		d.State = p.delayState(c)
		if d.State != delayOver && p.needsScan(c) {
			undecided = append(undecided, p)
		}
	}

	slices.SortStableFunc(undecided, func(a, b *Partition) int { return cmp.Compare(b.backlog.Wait.Delay.State, a.backlog.Wait.Delay.State) })
	for _, p := range undecided {
		c, d := b.configs[p.Topic], &p.backlog.Wait.Delay
		for p.needsScan(c) {
			if !b.scan(ctx, p) {
				break
			}
		}
		d.State = p.delayState(c)
	}
	for _, p := range partitions {
		p.backlog.applyDelay(b.configs[p.Topic])
	}
}

// noteDelay forgets since when the segment is due if the topic has got another delay. Its earlier copies no longer show that.
func (l *backlog) noteDelay(c topicConfig) {
	var lag [2]int64
	if c.delays() {
		lag = [2]int64{c.lag.milliseconds, c.lag.bytes}
	}
	if l.HasLag && lag != l.Lag && c.delays() {
		l.Exempt = l.Seen
		if l.Wait != nil {
			l.Wait.Due = 0
			l.Wait.Attempts = attempts{}
		}
	}
	l.Lag, l.HasLag = lag, c.known()
}

// applyDelay sets the bounds of a closed segment by the state of its delay.
func (l *backlog) applyDelay(c topicConfig) {
	w := l.Wait
	if c.delays() || w.Delays {
		w.Released = l.Seen
	}
	w.Delays = c.delays()
	switch {
	case w.Delay.State == delayLasts:
		l.exempt(c.read) // The delay may have been lowered since.
		w.Due = 0
	case w.Delay.State != delayOver && !w.Attempts.recent(l.Seen):
		w.Due = 0
	case w.Due == 0:
		w.Due = max(w.ClosedBy, w.Released)
	}
}

// guess returns the timestamp of a record that is probably behind the segment, or 0.
func (b *broker) guess(ctx context.Context, p *Partition, c topicConfig) instant {
	if p.recordBytes() == 0 {
		return 0
	}
	l := &p.backlog
	records := min(guessMargin*float64(c.segmentBytes)/p.recordBytes(), float64(l.End-1-l.First))
	times, _ := b.timesAt(ctx, p, l.First+int64(max(records, 0)))
	if first := p.stall.FirstBatch.Highest; first != 0 && times.Highest.exceeds(first, c.segmentMs) {
		return first + instant(c.segmentMs)
	}
	return times.Highest
}

func (p *Partition) delayState(c topicConfig) delayState {
	return max(p.delayByTime(c), p.delayBySize(c))
}

func (p *Partition) delayByTime(c topicConfig) delayState {
	d, now := &p.backlog.Wait.Delay, p.backlog.Seen
	highest := d.Highest
	if p.stall.First == p.backlog.First {
		highest = max(highest, p.stall.FirstBatch.Highest)
	}
	switch {
	case c.lag.milliseconds < 0:
		return delayLasts
	case highest > now: // A broker does not delay a segment with a timestamp in the future.
		return delayOver
	case highest > 0 && d.Complete && now.exceeds(highest, c.lag.milliseconds):
		return delayOver
	case highest > 0 && d.Complete:
		return delayLasts
	case !now.exceeds(max(highest, d.Guess), c.lag.milliseconds) && d.Guess <= now:
		return delaySeemsToLast
	}
	return delaySeemsOver
}

func (p *Partition) delayBySize(c topicConfig) delayState {
	pending, known := p.PendingBytes()
	switch {
	case c.lag.bytes < 0, p.sized && p.size < c.lag.bytes:
		return delayLasts
	case p.stall.Appended-p.backlog.Wait.Delay.Appended >= c.lag.bytes:
		return delayOver
	case known && float64(pending) < guessMargin*(float64(c.lag.bytes)+float64(c.segmentBytes)):
		return delaySeemsToLast
	}
	return delaySeemsOver
}

// needsScan reports whether the segment is worth reading on.
func (p *Partition) needsScan(c topicConfig) bool {
	if p.backlog.Wait.Delay.Complete {
		return false
	}
	byTime := p.delayByTime(c)
	return byTime == delaySeemsOver || byTime == delaySeemsToLast && c.segmentBytes <= smallSegment
}

// scan reads the next part of the segment, and reports whether that has worked. It begins with the last batch that it
// knows, because the offset after that batch may be in the next segment.
func (b *broker) scan(ctx context.Context, p *Partition) bool {
	d := &p.backlog.Wait.Delay
	limit := d.LastSize + scanStep
	data := b.bytesAt(ctx, p, max(d.Last, p.backlog.First), limit)
	if len(data) == 0 {
		return false
	}
	short, before := int64(len(data)) < limit, d.Last
	for {
		head, ok := lookup.ReadBatchHead(data)
		_, highest, hasTime := lookup.ReadTimestamps(data)
		if !ok || !hasTime {
			break
		}
		// The head of a batch that the limit has cut off is enough.
		d.Highest = max(d.Highest, instant(highest))
		d.Last = head.First
		d.LastSize = head.Size
		if head.Size > int64(len(data)) {
			break
		}
		data = data[head.Size:]
	}
	d.Complete = short && len(data) == 0
	return d.Complete || d.Last > before || !short
}
