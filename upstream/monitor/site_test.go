// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"tiergate/cache/tiered"
	"tiergate/upstream/monitor/overdue"
)

const (
	// These are Kafka's defaults of remote.log.manager.copier.thread.pool.size and remote.log.manager.task.interval.ms.
	poolSize, taskInterval = 10, 30 * second
	// siteStep is the resolution of a site's time.
	siteStep = second / 4
)

// site is a model of two leaders, whose partitions share the copy threads of their leader. It must run in a bubble of
// synctest. The monitor reaches it with Kafka's requests (sitewire_test.go).
type site struct {
	mu   sync.Mutex
	r    *rand.Rand
	now  instant
	logs []*siteLog
	// byName has the partitions of each topic.
	byName  map[string][]*siteLog
	leaders [2]siteLeader

	// threads is the size of each leader's pool for copies.
	threads int
	// copyTime is the mean time of a copy, which varies by the share jitter. Under a quota, copies begin quotaGap apart.
	copyTime, quotaGap instant
	jitter             float64
	// Every copy fails from outageFrom to outageTo. silent is Kafka 3.9, which does not record a failure.
	outageFrom, outageTo instant
	silent               bool
	// segmentBytes and segmentMs are the config of all topics.
	segmentBytes, segmentMs int64

	wire
}

// siteLog is a partition whose producer appends batches of one record at a fixed rate.
type siteLog struct {
	topic              string
	topicID            [16]byte
	index, node, epoch int32
	// The first batch came one gap, in milliseconds, after born.
	born              instant
	gap               float64
	batch, perSegment int64
	// pending is the number of the first segment that is not uploaded.
	pending int64

	// fault holds from faultFrom on. TooSlow means that a copy takes twice as long as producers need for a segment.
	fault     overdue.Cause
	faultFrom instant
	// attempted is when the last copy began, and failed is true if the last one that has ended has failed. late is the last time at which a segment had
	// waited for more than a minute.
	attempted, late instant
	// uploaded is the time of the last upload.
	uploaded instant
	attempt  uint64
	failed   bool
}

func (l *siteLog) logEnd(at instant) int64 { return int64(float64(at-l.born) / l.gap) }

func (l *siteLog) has(fault overdue.Cause, at instant) bool {
	return l.fault == fault && at >= l.faultFrom
}

func (l *siteLog) end(of horizon, at instant) int64 {
	if of >= highWatermark && l.has(overdue.BelowMinISR, at) || of == lastStable && l.has(overdue.OpenTransaction, at) {
		at = l.faultFrom
	}
	return l.logEnd(at)
}

// closed returns the number of segments that end at or below a horizon. A segment rolls with the first batch of the next one.
func (l *siteLog) closed(of horizon, at instant) int64 {
	return min((l.logEnd(at)-1)/l.perSegment, l.end(of, at)/l.perSegment)
}

// due returns for how long the first pending segment has been closed.
func (l *siteLog) due(at instant) instant {
	return max(at-l.born-instant(float64((l.pending+1)*l.perSegment+1)*l.gap), 0)
}

func (l *siteLog) period() instant { return instant(float64(l.perSegment) * l.gap) }

// task is an RLMCopyTask. Its turn copies the segments that were closed at its start, and then it queues again.
type task struct {
	*siteLog
	// A task ends if its partition's leader epoch is no longer term.
	term int32
	// at is when the task may run. With a thread, it is when its copy begins or ends.
	at      instant
	upTo    int64
	copying bool
}

// siteLeader has a ScheduledThreadPoolExecutor, which starts tasks in the order of their times.
type siteLeader struct {
	queue, running []task
	// quotaFree is when the quota allows the next copy.
	quotaFree instant
}

// run lets time pass.
func (s *site) run() {
	for now := instantOf(time.Now()); s.now+siteStep <= now; {
		s.now += siteStep
		for i := range s.leaders {
			s.step(&s.leaders[i])
		}
	}
}

func (s *site) step(l *siteLeader) {
	busy := l.running[:0]
	for _, t := range l.running {
		if s.work(l, &t) {
			busy = append(busy, t)
		}
	}
	l.running = busy
	for len(l.running) < s.threads && len(l.queue) > 0 && l.queue[0].at <= s.now {
		t := l.queue[0]
		l.queue = l.queue[1:]
		t.upTo = t.closed(lastStable, s.now)
		if s.next(l, &t) && s.work(l, &t) {
			l.running = append(l.running, t)
		}
	}
}

// next schedules the next copy of a turn, and reports whether there is one.
func (s *site) next(l *siteLeader, t *task) bool {
	if t.term != t.epoch {
		return false
	}
	if t.pending >= t.upTo {
		l.queue = append(l.queue, task{siteLog: t.siteLog, term: t.term, at: s.now + taskInterval})
		return false
	}
	t.at, t.copying = max(s.now, l.quotaFree), false
	l.quotaFree = t.at + s.quotaGap
	return true
}

// work reports whether the task keeps its thread.
func (s *site) work(l *siteLeader, t *task) bool {
	switch {
	case t.term != t.epoch:
		return false
	case s.now < t.at:
		return true
	case !t.copying:
		t.attempt++
		t.attempted, t.copying = s.now, true
		t.at = s.now + s.timeOfCopy(t.siteLog)
		s.record(t.siteLog, tiered.CopyStarted)
		return true
	case s.fails(t.siteLog):
		t.failed, t.upTo = true, 0
		if !s.silent {
			s.record(t.siteLog, tiered.DeleteStarted)
		}
	default:
		s.record(t.siteLog, tiered.CopyFinished)
		t.pending++
		t.failed, t.uploaded = false, s.now
	}
	return s.next(l, t) && s.work(l, t)
}

func (s *site) fails(l *siteLog) bool {
	return l.has(overdue.CopiesFail, l.attempted) || s.outageFrom <= l.attempted && l.attempted < s.outageTo
}

func (s *site) timeOfCopy(l *siteLog) instant {
	switch {
	case s.fails(l):
		return siteStep
	case l.has(overdue.CopyHangs, s.now):
		return day
	case l.has(overdue.TooSlow, s.now):
		return 2 * l.period()
	}
	return instant(float64(s.copyTime) * (1 + s.jitter*(2*s.r.Float64()-1)))
}

// lead makes a node the leader of a partition, whose first task runs within the interval.
func (s *site) lead(logs []*siteLog, node int32, spread instant) {
	l := &s.leaders[node]
	for _, one := range logs {
		one.node = node
		one.epoch++
		l.queue = append(l.queue, task{siteLog: one, term: one.epoch, at: s.now + instant(s.r.Int64N(int64(spread)))})
	}
	slices.SortStableFunc(l.queue, func(a, b task) int { return int(a.at - b.at) })
}

func (l *siteLog) ofCopies() bool {
	return l.fault == overdue.CopiesFail || l.fault == overdue.CopyHangs
}

// uploads reports whether a partition with a fault still uploads the segments from before it.
func (l *siteLog) uploads(at instant) bool {
	if l.ofCopies() {
		return l.attempted < l.faultFrom
	}
	return at < l.faultFrom || l.pending < l.closed(lastStable, at)
}

// backlog returns the bytes of a node that are not uploaded, apart from those of a partition that is visibly stuck.
func (s *site) backlog(node int32) (bytes int64) {
	for _, l := range s.logs {
		if l.node == node && (l.fault == "" || l.fault == overdue.TooSlow || l.uploads(s.now) || s.noMetadata && l.ofCopies()) {
			bytes += (l.logEnd(s.now) - l.pending*l.perSegment) * l.batch
		}
	}
	return bytes
}
