// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"encoding/binary"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cache/tiered"
	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
	"tiergate/upstream/remotemetadata"
)

const (
	second  = instant(1000)
	minute  = 60 * second
	day     = 24 * 60 * minute
	step    = 5 * second
	roundMs = 30 * second
	after   = instant(overdue.After / time.Millisecond)
)

// batch has one record.
type batch struct {
	size  int64
	stamp instant
	// wasDue is since when its segment was due on an earlier leader, or 0.
	wasDue instant
}

type logSegment struct {
	base, size int64
	highest    instant
	// due is since when it has been closed and not delayed, or 0.
	due instant
}

// storage is how remote storage behaves.
type storage int

const (
	works storage = iota
	fails
	hangs
)

// leader is a model of one partition on its leader, with the monitor that reads it. Its rules are those of
// LogSegment.shouldRoll and of RemoteLogManager.
type leader struct {
	now instant
	// config is the broker's, and seen is the monitor's, which reads it once a minute.
	config, seen topicConfig
	batches      []batch
	segments     []logSegment
	// local and pending are the first segments that are on the disk, and not uploaded.
	local, pending int
	node, epoch    int32
	// frozen is the high watermark while the ISR is too small, and open the first offset of a transaction. -1: none.
	frozen, open int64
	// awareAt is when the leader has read the remote log metadata after its start.
	awareAt instant

	storage storage
	// copyTime is how long a copy takes. silent is Kafka 3.9, which does not record a failed copy.
	copyTime instant
	silent   bool
	// The copy task runs at nextTask. A copy runs since copying, unless that is 0.
	nextTask, copying instant
	attempt           uint64
	copies            remotemetadata.Copies

	// noRead and noMetadata say that the monitor lacks READ on the topic, and on __remote_log_metadata.
	noRead, noMetadata bool
	// withoutRead is monitor.without_read.
	withoutRead bool
	// The monitor's link has a latency, and takes transfer for each response. throttles, unless it is nil, says whether the
	// next Fetch is throttled. With lies, every probe looks punctual.
	latency, transfer time.Duration
	throttles         func() bool
	lies              bool
	// With stalls, early responses take the whole wait, up to and including that of one confirmation.
	stalls bool
	// fetchMax is fetch.max.bytes, and overdueAfter is the monitor's limit.
	fetchMax     int64
	overdueAfter instant
	broker       *broker
	last         *Partition
}

func newLeader(config topicConfig) *leader {
	config.minInSync = 2
	l := &leader{now: instantOf(time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)), config: config, segments: []logSegment{{}}, frozen: -1, open: -1}
	l.fetchMax, l.overdueAfter = math.MaxInt32, after
	l.restartMonitor()
	return l
}

func (l *leader) restartMonitor() {
	l.broker, l.last, l.seen = newBroker(0), nil, topicConfig{}
	l.broker.segments = l
}

func (l *leader) upgradeMonitor(t *testing.T) {
	if l.last == nil {
		return
	}
	next := &Monitor{prober: &Prober{}}
	if err := next.Restore((&Monitor{last: &Round{Partitions: []*Partition{l.last}}}).Save()); err != nil {
		t.Fatal(err)
	}
	l.restartMonitor()
	l.last = next.prober.restored[0]
}

// elect ends a copy that hangs. A leader that restarts has forgotten its uploads for a while.
func (l *leader) elect(restart bool) {
	l.copying = 0
	if restart {
		l.epoch += 2
		l.awareAt = l.now + roundMs
		return
	}
	l.node++
	l.epoch++
}

// rollSeparately gives a new leader segments of its own. Its active one begins at a segment of the last leader that is not
// uploaded, and so can have all pending records.
func (l *leader) rollSeparately(activeFrom int) {
	for i := activeFrom; i < len(l.segments)-1; i++ {
		for at := l.segments[i].base; at < l.segments[i+1].base; at++ {
			l.batches[at].wasDue = cmp.Or(l.batches[at].wasDue, l.segments[i].due)
		}
	}
	active := &l.segments[activeFrom]
	for _, s := range l.segments[activeFrom+1:] {
		active.size += s.size
		active.highest = max(active.highest, s.highest)
	}
	active.due = 0
	l.segments = l.segments[:activeFrom+1]
}

func (l *leader) active() *logSegment { return &l.segments[len(l.segments)-1] }

func (l *leader) roll() {
	if l.active().size > 0 {
		l.segments = append(l.segments, logSegment{base: l.end(logEnd)})
	}
}

func (l *leader) write(size int64, stamp instant) {
	if s := l.active(); s.size > 0 && (s.size+size > l.config.segmentBytes || int64(stamp-l.batches[s.base].stamp) > l.config.segmentMs) {
		l.roll()
	}
	l.batches = append(l.batches, batch{size: size, stamp: stamp})
	l.active().size += size
	l.active().highest = max(l.active().highest, stamp)
}

func (l *leader) end(of horizon) int64 {
	end := int64(len(l.batches))
	if of >= highWatermark && l.frozen >= 0 {
		end = l.frozen
	}
	if of == lastStable && l.open >= 0 {
		end = min(end, l.open)
	}
	return end
}

// tick lets one step pass.
func (l *leader) tick() {
	l.now += step
	l.markDue()
	for l.runTask() {
	}
}

func (l *leader) markDue() {
	var behind int64
	for _, s := range l.segments[l.pending:] {
		behind += s.size
	}
	eligible := !l.config.copyDisabled
	if !eligible {
		l.copying = 0
	}
	for i := l.pending; i < len(l.segments)-1; i++ {
		s, lag := &l.segments[i], l.config.lag
		behind -= s.size
		age := int64(l.now - s.highest)
		over := lag.milliseconds > 0 && (age < 0 || age >= lag.milliseconds) || lag.bytes > 0 && behind >= lag.bytes
		if eligible = eligible && (!l.config.delays() || over); !eligible {
			s.due = 0
		} else if s.due == 0 {
			s.due = l.now
		}
	}
}

// runTask returns true after an upload, since the task then goes on with the next segment.
func (l *leader) runTask() bool {
	if l.copying == 0 {
		if l.now < max(l.nextTask, l.awareAt) {
			return false
		}
		if l.segments[l.pending].due == 0 || l.segments[l.pending+1].base > l.end(lastStable) {
			l.nextTask = l.now + roundMs
			return false
		}
		l.attempt++
		l.copying = l.now
		l.record(tiered.KeySegment, tiered.CopyStarted)
	}
	switch {
	case l.storage == hangs, l.storage == works && l.now-l.copying < l.copyTime:
		return false
	case l.storage == fails:
		if !l.silent {
			l.record(tiered.KeySegmentUpdate, tiered.DeleteStarted)
		}
		l.copying, l.nextTask = 0, l.now+roundMs
		return false
	}
	l.record(tiered.KeySegmentUpdate, tiered.CopyFinished)
	l.copying = 0
	l.pending++
	return true
}

func (l *leader) record(key, state int8) {
	r := tiered.Record{
		Key: key, State: state, Broker: l.node, Event: int64(l.now), Start: l.segments[l.pending].base, End: l.segments[l.pending+1].base - 1,
		Size: int32(l.segments[l.pending].size),
	}
	binary.BigEndian.PutUint64(r.Segment[:], l.attempt)
	l.copies.Add(&r)
}

// truth is for how long the oldest closed segment has been due.
func (l *leader) truth() time.Duration {
	if due := l.segments[l.pending].due; due != 0 {
		return l.now.sub(due)
	}
	return 0
}

// waited is like truth, but includes the time that the first pending record has waited on earlier leaders.
func (l *leader) waited() time.Duration {
	if s := l.segments[l.pending]; s.due != 0 && l.batches[s.base].wasDue != 0 {
		return l.now.sub(l.batches[s.base].wasDue)
	}
	return l.truth()
}

// cause is why the oldest closed segment is not uploaded now.
func (l *leader) cause() overdue.Cause {
	switch {
	case l.copying != 0 && l.storage == hangs: // A delay that is set later does not end the copy.
		return overdue.CopyHangs
	case l.segments[l.pending].due == 0:
		return ""
	case l.segments[l.pending+1].base > l.end(highWatermark):
		return overdue.BelowMinISR
	case l.segments[l.pending+1].base > l.end(lastStable):
		return overdue.OpenTransaction
	}
	return map[storage]overdue.Cause{works: overdue.TooSlow, fails: overdue.CopiesFail, hangs: overdue.CopyHangs}[l.storage]
}

// endOfSegment returns the offset after the closed segment of an offset, or the highest number.
func (l *leader) endOfSegment(offset int64) int64 {
	if i := slices.IndexFunc(l.segments, func(s logSegment) bool { return s.base > offset }); i >= 0 {
		return l.segments[i].base
	}
	return math.MaxInt64
}

// fetch is a response over the leader's link, and under its quota. The last byte comes after the transfer time.
func (l *leader) fetch(_ context.Context, questions []question, to horizon, limit int32, wait time.Duration) (got fetched, _ error) {
	q := questions[0]
	if l.noRead {
		return fetched{failed: map[*Partition]error{q.Partition: kerr.TopicAuthorizationFailed}}, nil
	}
	if l.throttles != nil && l.throttles() {
		return fetched{waited: wait}, errThrottled
	}
	got = fetched{waited: l.broker.latency, transfer: l.transfer, records: l.bytesAt(q.offset, min(int64(limit), l.fetchMax), to)}
	waits := l.lies || l.endOfSegment(q.offset) > l.end(to) && int64(len(got.records)) < l.fetchMax
	if waits || l.stalls {
		l.stalls = l.stalls && wait < confirmWait/2
		got.waited += wait
	}
	return got, nil
}

func (*leader) metadataLogs(context.Context) ([]*Partition, error) { return nil, nil }

func (l *leader) ends(_ context.Context, partitions []*Partition, of horizon) ([]lookup.Offset, error) {
	if len(partitions) == 0 {
		return nil, nil
	}
	return []lookup.Offset{{Offset: l.end(of)}}, nil
}

func (l *leader) bytesAt(offset, limit int64, to horizon) (data []byte) {
	end := min(l.endOfSegment(offset), l.end(to))
	if offset >= end {
		return nil
	}
	for at := offset; at < end && int64(len(data)) < limit; at++ {
		b := make([]byte, l.batches[at].size)
		binary.BigEndian.PutUint64(b, uint64(at))
		binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
		b[16] = 2
		binary.BigEndian.PutUint64(b[27:], uint64(l.batches[at].stamp))
		binary.BigEndian.PutUint64(b[35:], uint64(l.batches[at].stamp))
		data = append(data, b...)
	}
	return data[:min(int64(len(data)), max(limit, l.batches[offset].size))]
}

// round is what Prober.Round does with the responses.
func (l *leader) round() *Partition { return roundOf([]*leader{l})[0] }

// roundOf is a round over partitions, of which those with the same node have the same leader.
func roundOf(leaders []*leader) (all []*Partition) {
	configs, byPartition := map[string]topicConfig{}, map[*Partition]*leader{}
	for _, l := range leaders {
		p := l.gather()
		all = append(all, p)
		byPartition[p] = l
		configs["t"] = l.seen
	}
	addCopies(where(all, func(p *Partition) bool { return p.Err == nil }), configs, leaders[0].now, func(p *Partition) (remotemetadata.Copies, bool) {
		return byPartition[p].copies, !byPartition[p].noMetadata
	})
	findPaces(all, configs)
	for _, p := range all {
		p.verdict = p.verdictBy(configs["t"])
		if p.Err == nil {
			byPartition[p].broker.readAges(context.Background(), []*Partition{p})
		}
	}
	return all
}

// gather returns the partition with the leader's evidence.
func (l *leader) gather() *Partition {
	if l.now-l.seen.read >= minute {
		since := l.seen.since
		if l.seen.segmentBytes != l.config.segmentBytes || l.seen.segmentMs != l.config.segmentMs {
			since = l.now
		}
		l.seen = l.config
		l.seen.read, l.seen.since = l.now, since
	}
	first := l.segments[l.pending].base
	p := &Partition{
		Topic: "t", Leader: l.node, LatestTiered: first - 1, PendingUpload: first, End: l.end(highWatermark), LocalLogStart: l.segments[l.local].base,
		replicas: 2, inSync: 2, leaderEpoch: l.epoch,
	}
	if l.frozen >= 0 {
		p.inSync = 1
	}
	if l.now < l.awareAt {
		if p.LatestTiered, p.PendingUpload = -1, 0; l.local > 0 {
			p.Err = overdue.ReasonLeaderUnaware
		}
	}
	if l.last != nil {
		inherit([]*Partition{p}, []*Partition{l.last})
	}
	l.last = p
	if p.Err == nil {
		p.observe(l.now, l.now, l.overdueAfter)
		for _, s := range l.segments[l.local:] {
			p.size, p.sized = p.size+s.size, true
		}
		p.stall.observeSize(p.Leader, p.size)
		clock := func() time.Time { return time.UnixMilli(int64(l.now)) }
		l.broker.configs = map[string]topicConfig{"t": l.seen}
		l.broker.latency, l.broker.withoutRead = l.latency, l.withoutRead
		l.broker.gather(context.Background(), []*Partition{p}, clock)
	}
	return p
}

// pass lets the time of a round pass, with records at even distances, whose timestamps are older by age.
func (l *leader) pass(records int, size func() int64, age instant) {
	const steps = int(roundMs / step)
	for i := range steps {
		for range records*(i+1)/steps - records*i/steps {
			l.write(size(), l.now-age)
		}
		l.tick()
	}
}

func hundred() int64 { return 100 }

// run plays some minutes, with records of 100 bytes in each round.
func (l *leader) run(minutes, records int, age instant) {
	for range 2 * minutes {
		l.pass(records, hundred, age)
		l.round()
	}
}
