// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/internal/upload"
)

const roundMs = 30_000

type record struct {
	size           int64
	stamp, arrived instant
}

type segment struct {
	base, size int64
	closed     instant
}

// leader is a model of the segments of one partition, with the monitor that reads it. Its rules
// are those of LogSegment.shouldRoll.
type leader struct {
	now      instant
	config   topicConfig
	records  []record
	segments []segment
	// local and pending are the first segments that are on the disk, and not uploaded.
	local, pending int
	node           int32
	// unaware: it has just started. denied: the monitor has no READ. slow: so many probes look negative.
	unaware, denied bool
	slow            int

	broker *broker
	last   *Partition
}

func newLeader(config topicConfig) *leader {
	l := &leader{now: instantOf(time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)), config: config, segments: []segment{{}}}
	l.restartMonitor()
	return l
}

func (l *leader) restartMonitor() {
	l.broker, l.last = &broker{segments: l}, nil
}

func (l *leader) upgradeMonitor(t *testing.T) {
	if l.last == nil {
		return
	}
	next := &Monitor{}
	if err := next.Restore((&Monitor{partitions: []*Partition{l.last}}).Save()); err != nil {
		t.Fatal(err)
	}
	l.restartMonitor()
	l.last = next.restored[0]
}

func (l *leader) active() *segment { return &l.segments[len(l.segments)-1] }

func (l *leader) roll() {
	if l.active().size > 0 {
		l.active().closed = l.now
		l.segments = append(l.segments, segment{base: int64(len(l.records))})
	}
}

func (l *leader) write(size int64, stamp instant) {
	if s := l.active(); s.size > 0 && (s.size+size > l.config.segmentBytes || int64(stamp-l.records[s.base].stamp) > l.config.segmentMs) {
		l.roll()
	}
	l.records = append(l.records, record{size, stamp, l.now})
	l.active().size += size
}

func (l *leader) upload(segments int) { l.pending = min(l.pending+segments, len(l.segments)-1) }

// truth is for how many seconds the oldest closed segment has waited, or -1 without one.
func (l *leader) truth() float64 {
	if closed := l.segments[l.pending].closed; closed != 0 {
		return l.now.since(closed)
	}
	return -1
}

func (l *leader) anyClosed(_ context.Context, partitions []*Partition, _ int) (bool, []*Partition, error) {
	if l.denied {
		return false, partitions, nil
	}
	l.slow--
	return l.slow < 0 && partitions[0].backlog.First < l.active().base, nil, nil
}

func (l *leader) batchAt(_ context.Context, _ *Partition, offset int64) (batchTimes, error) {
	if l.denied {
		return batchTimes{}, kerr.TopicAuthorizationFailed
	}
	return batchTimes{l.records[offset].stamp, l.records[offset].stamp}, nil
}

func (l *leader) firstAfter(_ context.Context, _ *Partition, after instant) (int64, instant, error) {
	if i := slices.IndexFunc(l.records, func(r record) bool { return r.stamp > after }); i >= 0 {
		return int64(i), l.records[i].stamp, nil
	}
	return -1, 0, nil
}

// round is what Monitor.round does with the responses.
func (l *leader) round() *Partition {
	first := l.segments[l.pending].base
	p := &Partition{Topic: "t", Leader: l.node, LatestTiered: first - 1, PendingUpload: first, End: int64(len(l.records)), LocalLogStart: l.segments[l.local].base}
	if l.unaware {
		if p.LatestTiered, p.PendingUpload = -1, 0; l.local > 0 {
			p.Err = upload.LeaderUnaware
		}
	}
	if l.last != nil {
		inherit([]*Partition{p}, []*Partition{l.last}, 0)
	}
	if l.last = p; p.Err != nil {
		return p
	}
	p.observe(l.now)
	for _, s := range l.segments[l.local:] {
		p.size, p.sized = p.size+s.size, true
	}
	p.stall.observeSize(p.Leader, p.size)
	now := time.UnixMilli(int64(l.now))
	l.broker.configs = map[string]topicConfig{"t": l.config}
	l.broker.timestamps(context.Background(), []*Partition{p}, now)
	l.broker.overdue(context.Background(), []*Partition{p}, now)
	return p
}

// pass lets the time of a round pass, with records at even distances.
func (l *leader) pass(records int, size func() int64, lag instant) {
	end := l.now + roundMs
	for range records {
		l.now += instant(roundMs / (records + 1))
		l.write(size(), l.now-lag)
	}
	l.now = end
}

func hundred() int64 { return 100 }

func randomConfig(r *rand.Rand) topicConfig {
	return topicConfig{segmentBytes: 500 << r.IntN(7), segmentMs: []int64{45_000, 200_000, 900_000, math.MaxInt64}[r.IntN(4)]}
}

// With one config, live timestamps and records of one size, the overdue time is right within two
// rounds and 4 %, whenever the monitor was started.
func TestOverdueIsTheAgeOfTheOldestClosedSegment(t *testing.T) {
	compared := 0
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1))
		l := newLeader(randomConfig(r))
		var writes int
		var uploads float64
		for round := range 300 {
			if round%40 == 0 {
				writes, uploads = []int{0, 1, 7, 40}[r.IntN(4)], []float64{0, 0.1, 0.7, 20}[r.IntN(4)]
			}
			l.pass(r.IntN(writes+1), hundred, 0)
			l.upload(int(uploads + r.Float64()))
			switch r.IntN(40) {
			case 0:
				l.restartMonitor()
			case 1, 2:
				l.upgradeMonitor(t)
			case 3, 4, 5:
				l.local = l.pending
			}
			got, want := l.round().overdue, max(l.truth(), 0)
			if !got.known || math.Abs(got.number-want) > 60+want*0.04 {
				t.Fatalf("seed %d, round %d: %v, want %v\n%+v\n%+v", seed, round, got, want, l.config, l.last.backlog)
			}
			if want > 300 {
				compared++
			}
		}
	}
	if compared < 10_000 {
		t.Errorf("only %d rounds had a backlog", compared)
	}
}

// With anything else, it is never above 0 without a closed segment, and a closed segment is found.
func TestOverdueNeedsAClosedSegment(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 2))
		l := newLeader(randomConfig(r))
		config, lag := l.config, []instant{0, 0, 86_400_000, -86_400_000}[r.IntN(4)]
		writes, calm := 0, 0 // rounds with the same closed segment and the same monitor
		for round := range 300 {
			if round%20 == 0 {
				writes = []int{0, 0, 1, 20}[r.IntN(4)]
			}
			l.pass(r.IntN(writes+1), func() int64 { return 1 + r.Int64N(400) }, lag)
			pending := l.pending
			l.unaware = false
			switch r.IntN(30) {
			case 0:
				l.restartMonitor()
				calm = 0
			case 1:
				l.upgradeMonitor(t)
			case 2, 3:
				l.config = randomConfig(r)
			case 4:
				l.roll() // for local retention, or a full index
			case 5:
				l.local = l.pending
			case 6, 7, 8:
				l.upload(1 << r.IntN(6))
			case 9:
				l.unaware = l.last != nil && l.last.backlog.First == l.segments[l.pending].base
			case 10:
				l.node, calm = l.node+1, 0
			}
			actual := l.config
			if round%2 == 0 { // the monitor reads configs once a minute
				config = actual
			}
			l.config = config
			p := l.round()
			l.config = actual
			if calm++; l.truth() < 0 || pending != l.pending || p.Err != nil {
				calm = 0
			}
			var fault string
			switch got := p.overdue.number; {
			case got > 0 && l.truth() < 0:
				fault = "there is only the active segment"
			case got == 0 && calm > 3:
				fault = "a closed segment is not found"
			case got > 0 && lag <= 0 && got > l.now.since(l.records[l.segments[l.pending].base].arrived):
				fault = "that is longer than its first record exists"
			}
			if fault != "" {
				t.Fatalf("seed %d, round %d: overdue %v, but %s\n%+v", seed, round, p.overdue, fault, p.backlog)
			}
		}
	}
}

// Each case has a round every 30 s for an hour. Unless it says otherwise, there is one record in
// each, no upload, and a segment takes 20.
func TestOverdue(t *testing.T) {
	const month = instant(30 * 86_400_000)
	live := func(l *leader, _ int) { l.pass(1, hundred, 0) }
	with := func(change func(*topicConfig)) func(*leader, int) {
		return func(l *leader, round int) { change(&l.config); live(l, round) }
	}
	delay := func(of lag) func(*leader, int) { return with(func(c *topicConfig) { c.canDelay, c.lag = true, of }) }
	lowered := func(l *leader, round int) {
		if l.pass(max(0, min(1, 15-round)), hundred, 0); round == 30 {
			l.config = topicConfig{segmentMs: 1000, segmentBytes: 100, since: l.now}
		}
	}
	for name, c := range map[string]struct {
		step    func(l *leader, round int)
		minutes float64 // absent: unknown
	}{
		"closed by size": {live, 49.5},
		"closed by time": {with(func(c *topicConfig) { c.segmentMs = 290_000 }), 54.5},
		"uploads crawl":  {func(l *leader, round int) { live(l, round); l.upload(round % 60 / 59) }, 29.5},
		"a backlog without writes": {func(l *leader, round int) {
			if l.pass(100*(1-min(round, 1)), hundred, 0); round == 119 {
				l.restartMonitor()
			}
		}, 59.9},
		"a backfill that began before the monitor": {func(l *leader, _ int) { l.pass(30, hundred, month) }, 59.5},
		"the same after an upgrade":                {func(l *leader, _ int) { l.pass(30, hundred, month); l.upgradeMonitor(t) }, 59.5},
		"the leader restarts": {func(l *leader, round int) {
			live(l, round)
			l.upload(round % 61 / 60)
			l.unaware = round == 100
		}, 39.5},
		"a slow response":            {func(l *leader, round int) { live(l, round); l.slow = 1 }, 49.5},
		"lowered configs":            {lowered, 0},
		"copying disabled":           {with(func(c *topicConfig) { c.copyDisabled = true }), 0},
		"the same, small segments":   {with(func(c *topicConfig) { c.copyDisabled, c.segmentBytes = true, 400 }), 0},
		"copying disabled later":     {func(l *leader, round int) { live(l, round); l.config.copyDisabled = round >= 100 }, 0},
		"copying enabled again":      {func(l *leader, round int) { live(l, round); l.config.copyDisabled = round < 100 }, 10},
		"delayed by time":            {delay(lag{1_200_000, -1}), 29.5},
		"delayed by size":            {delay(lag{-1, 1_000_000}), 0},
		"size reached":               {delay(lag{-1, 4000}), 29.5},
		"not delayed":                {delay(lag{}), 49.5},
		"without READ":               {func(l *leader, round int) { l.denied = true; live(l, round) }, 49.5},
		"lowered configs, no READ":   {func(l *leader, round int) { l.denied = true; lowered(l, round) }, absent},
		"without the topic's config": {func(l *leader, round int) { l.now += roundMs; l.records, l.config = []record{{}}, topicConfig{} }, absent},
	} {
		l := newLeader(topicConfig{segmentBytes: 2000, segmentMs: math.MaxInt64})
		for round := range 120 {
			c.step(l, round)
			l.round()
		}
		got := float64(absent)
		if overdue, known := l.last.Overdue(); known {
			got = overdue.Minutes()
		}
		if fmt.Sprintf("%.1f", got) != fmt.Sprintf("%.1f", c.minutes) {
			t.Errorf("%s: %.2f minutes, want %v", name, got, c.minutes)
		}
	}
}

// Each case has a round every 30 s for an hour. Segments take 10 minutes, and are uploaded at once.
func TestLocalRetentionOverdue(t *testing.T) {
	for name, c := range map[string]struct {
		retention int64
		// stays is how many uploaded segments the leader keeps.
		stays   int
		minutes float64
	}{
		"in time":           {900_000, 1, 0},
		"never deleted":     {900_000, 100, 34.5},
		"without retention": {-1, 100, 0},
	} {
		l := newLeader(topicConfig{segmentBytes: 2000, segmentMs: math.MaxInt64, localRetentionMs: c.retention})
		highest := 0.0
		for range 120 {
			l.pass(1, hundred, 0)
			l.upload(1)
			l.local = max(0, l.pending-c.stays)
			highest = max(highest, l.round().retentionOverdue(l.config).number/60)
		}
		if highest != c.minutes {
			t.Errorf("%s: up to %v minutes, want %v", name, highest, c.minutes)
		}
	}
}

// After a leader change, the uploaded records may end within the active segment of the new leader.
func TestActiveSegmentIsNotKept(t *testing.T) {
	config := topicConfig{segmentBytes: 2000, segmentMs: math.MaxInt64, localRetentionMs: 1000}
	p := &Partition{LatestTiered: 9, PendingUpload: 10, End: 15, size: 1500, sized: true}
	p.observe(1)
	p.observe(3_600_000)
	if got := p.retentionOverdue(config); got != (value{0, true}) {
		t.Errorf("got %v, want 0", got)
	}
}

// closedOnes is a leader whose partitions with these numbers have a closed segment.
type closedOnes struct {
	segments
	numbers []int32
	waits   int
}

func (c *closedOnes) anyClosed(_ context.Context, partitions []*Partition, waits int) (bool, []*Partition, error) {
	closed := slices.ContainsFunc(partitions, func(p *Partition) bool { return slices.Contains(c.numbers, p.Partition) })
	if !closed {
		c.waits += waits
	}
	return closed, nil, nil
}

// Segments that no config explains are found among many partitions, and no round waits for long.
func TestSweep(t *testing.T) {
	of := &closedOnes{numbers: []int32{0, 499, 500, 777, 1999}}
	b := &broker{segments: of, configs: map[string]topicConfig{"t": {segmentMs: math.MaxInt64}}}
	var all []*Partition
	for i := range int32(2000) {
		all = append(all, &Partition{Topic: "t", Partition: i, LatestTiered: -1, End: 10})
	}
	now := time.Now()
	for range 12 {
		now, of.waits = now.Add(sweepEvery), 0
		for _, p := range all {
			p.observe(instantOf(now))
		}
		if b.overdue(t.Context(), all, now); of.waits > waitsPerRound {
			t.Errorf("a round has %d waits", of.waits)
		}
	}
	var found []int32
	for _, p := range all {
		if p.backlog.Proved != 0 {
			found = append(found, p.Partition)
		}
	}
	if !slices.Equal(found, of.numbers) {
		t.Errorf("found %v, want %v", found, of.numbers)
	}
}
