// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tiergate/cache/tiered"
	"tiergate/test/kit/stand"
	"tiergate/upstream/monitor/overdue"
)

// scene describes a leader, what happens to it, and who watches it. Its times count from the start of the site.
type scene struct {
	seed       uint64
	partitions int
	batch      int64
	// threads is the size of the pool for copies, or 0 for Kafka's default.
	threads int
	// speed is what storage takes, as a multiple of what producers write. With quota, a copy quota sets that speed, and
	// otherwise the threads do.
	speed    float64
	copyTime instant
	quota    bool
	jitter   float64
	// byTime says that segment.ms closes the segments, and together that those of all partitions close at the same time.
	byTime, together bool
	// Every copy fails for the time outage, from the first minute on.
	outage instant
	// The first partitions begin with these numbers of closed segments.
	backlogs []int64
	// Each of stuck is the fault of one partition, from the time stuckAt on.
	stuck   []overdue.Cause
	stuckAt instant
	// smallStuck gives the first stuck partition small batches.
	smallStuck bool
	// At moveAt, unless that is 0, a third of the partitions get another leader.
	moveAt instant

	silent, noMetadata, noSizes bool
	latency                     time.Duration
	// The monitor starts at watchAt, and runs for watchFor with a round in every interval.
	watchAt, watchFor, interval instant
	fetchBudget                 int64
}

func (c scene) pool() int { return cmp.Or(c.threads, poolSize) }

// period returns the time in which producers fill a segment.
func (c scene) period() instant {
	threads := float64(min(c.partitions, c.pool()))
	return instant(float64(c.copyTime) * c.speed * float64(c.partitions) / threads)
}

func (c scene) build() *site {
	s := &site{r: rand.New(rand.NewPCG(c.seed, 4)), now: instantOf(time.Now()), byName: map[string][]*siteLog{}}
	s.threads = c.pool()
	s.copyTime, s.jitter, s.silent = c.copyTime, c.jitter, c.silent
	if c.quota {
		s.copyTime, s.quotaGap = second, c.copyTime/instant(min(c.partitions, c.pool()))
	}
	if c.outage > 0 {
		s.outageFrom, s.outageTo = s.now+minute, s.now+minute+c.outage
	}
	s.noMetadata, s.noSizes, s.latency = c.noMetadata, c.noSizes, c.latency
	s.fetchBudget = c.fetchBudget

	// A partition gets a batch at least every 10 s, unless its segment would then exceed 1 GB.
	perSegment := min(max(int64(c.period()/(10*second)), 10), 1e9/c.batch)
	s.segmentBytes, s.segmentMs = perSegment*c.batch, math.MaxInt64
	if c.byTime {
		s.segmentBytes, s.segmentMs = 1<<30, int64(c.period())
	}
	for i := range c.partitions {
		topic := i * 3 / c.partitions
		l := &siteLog{topic: fmt.Sprint("t", topic), topicID: [16]byte{byte(topic + 1)}, batch: c.batch, perSegment: perSegment, pending: 1}
		l.index = int32(len(s.byName[l.topic]))
		l.gap = float64(c.period()) / float64(perSegment)
		left := s.r.Float64() * float64(c.period())
		if c.together {
			left = min(float64(c.period()), float64(2*minute)) * (1 - s.r.Float64()/20)
		}
		l.born = s.now - 2*c.period() + instant(left)
		s.byName[l.topic] = append(s.byName[l.topic], l)
		s.logs = append(s.logs, l)
	}
	for _, l := range s.logs[:min(len(s.logs), 50)] { // The site has uploaded before.
		l.pending--
		l.attempt++
		s.now -= s.copyTime
		s.record(l, tiered.CopyStarted)
		s.now += s.copyTime
		s.record(l, tiered.CopyFinished)
		l.pending++
	}
	for i, segments := range c.backlogs {
		s.logs[i].born -= instant(segments) * c.period()
	}
	for i, at := range s.r.Perm(c.partitions)[:len(c.stuck)] {
		l := s.logs[at]
		l.fault, l.faultFrom = c.stuck[i], s.now+c.stuckAt
		if c.smallStuck && i == 0 {
			l.batch = 100
		}
		if l.fault == overdue.TooSlow {
			l.gap = float64(20*second) / float64(perSegment)
		}
		// Its next segment closes soon after the fault has begun.
		l.born = l.faultFrom + 15*second - instant(float64((int64(float64(c.stuckAt+15*second)/l.gap)/perSegment+3)*perSegment+1)*l.gap)
		l.pending = l.closed(logEnd, s.now)
	}
	s.lead(s.logs, 0, taskInterval)
	return s
}

// sighting is one round of the monitor, with the truth at its start.
type sighting struct {
	at         instant
	due        []instant
	backlog    [2]int64
	samples    []Sample
	partitions []*Partition
	verdicts   []overdue.Verdict
	// lacks are the budgets that the round has used up.
	lacks []overdue.Gap
}

// play runs the monitor's rounds, and calls look after each. It ends early if look returns false.
func (c scene) play(t *testing.T, look func(s *site, began instant, seen sighting) bool) {
	synctest.Test(t, func(t *testing.T) {
		s := c.build()
		start, moved := s.now, c.moveAt == 0
		opts := Options{Client: siteNode{s, 0}, FetchBudget: s.fetchBudget}
		if c.interval > 5*second { // A shorter one is that of `offsets --check`.
			opts.Interval = c.interval.sub(0)
		}
		prober := NewProber(opts)
		prober.connect = func(node int32) connection { return siteNode{s, node} }
		for next := start + c.watchAt; next < start+c.watchAt+c.watchFor; next = max(next+c.interval, instantOf(time.Now())) {
			if !moved && next >= start+c.moveAt {
				pause(time.Until((start + c.moveAt).time()))
				s.run()
				s.lead(s.logs[:(len(s.logs)+2)/3], 1, second)
				moved = true
			}
			pause(time.Until(next.time()))
			s.run()
			seen := s.offsets()
			ctx, cancel := context.WithTimeout(t.Context(), overdue.TimeFor(overdue.RoundRequests, c.latency, 30*time.Second))
			seen.partitions = prober.RoundOf(ctx, Samples{Partitions: seen.samples, Began: time.Now(), Ended: time.Now()}).Partitions
			cancel()
			for _, p := range seen.partitions {
				seen.verdicts = append(seen.verdicts, p.Verdict())
				if p.backlog.PutOff != 0 {
					p.unprobed = overdue.NoBytes
				}
				if p.unprobed.IsBudget() && !slices.Contains(seen.lacks, p.unprobed) {
					seen.lacks = append(seen.lacks, p.unprobed)
				}
			}
			if !look(s, start+c.watchAt, seen) {
				return
			}
		}
	})
}

func (s *site) offsets() sighting {
	seen := sighting{at: s.now, backlog: [2]int64{s.backlog(0), s.backlog(1)}}
	seen.due = make([]instant, len(s.logs))
	seen.samples = make([]Sample, len(s.logs))
	both := []int32{0, 1}
	offsets := make([]overdue.Offsets, len(s.logs))
	for i, l := range s.logs {
		first := l.pending * l.perSegment
		offsets[i] = overdue.Offsets{LatestTiered: first - 1, PendingUpload: first, End: l.end(highWatermark, s.now)}
		seen.samples[i] = Sample{
			Topic: l.topic, Index: l.index, TopicID: l.topicID,
			Leader: l.node, LeaderEpoch: l.epoch, Replicas: both, InSync: both,
			Latency: s.latency, Responds: true, Offsets: &offsets[i],
		}
		if l.has(overdue.BelowMinISR, s.now) {
			seen.samples[i].InSync = both[:1]
		}
		if seen.due[i] = l.due(s.now); seen.due[i] > minute {
			l.late = s.now
		}
	}
	return seen
}

// count returns the number of partitions with each outcome.
func (seen sighting) count() map[string]int {
	counts := map[string]int{}
	for _, v := range seen.verdicts {
		counts[outcome(v)]++
	}
	return counts
}

// clears reports whether `offsets --check` would end with the exit code 0.
func (seen sighting) clears() bool {
	var tally overdue.Tally
	for _, v := range seen.verdicts {
		tally.Add(v)
	}
	return tally.AllClear()
}

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

// between returns a number whose logarithm is evenly distributed.
func between(r *rand.Rand, low, high float64) float64 { return low * math.Pow(high/low, r.Float64()) }

func randomScene(seed uint64) scene {
	r := rand.New(rand.NewPCG(seed, 3))
	c := scene{
		seed: seed, partitions: int(between(r, 1, pick(r, 30., 100, 100, 500, 4001))), batch: int64(between(r, 1e3, 1e6)),
		speed: between(r, 0.3, 3), copyTime: instant(between(r, 2, 240)) * second, quota: r.IntN(5) == 0, jitter: pick(r, 0, 0.3),
		byTime: r.IntN(2) == 0, together: r.IntN(4) == 0,
		silent: r.IntN(3) == 0, noMetadata: r.IntN(4) == 0, noSizes: r.IntN(8) == 0, latency: pick[time.Duration](r, 1, 1, 1, 100) * time.Millisecond,
		watchAt: instant(r.IntN(20*60)) * second, watchFor: 25 * minute, interval: 30 * second,
	}
	if r.IntN(4) == 0 {
		c.batch = 1e6
	}
	if r.IntN(3) == 0 { // Most leaders have much more storage than they need.
		c.speed, c.copyTime = between(r, 3, 30), instant(between(r, 2, 20))*second
	}
	if r.IntN(3) == 0 {
		c.outage = instant(3+r.IntN(13)) * minute
	}
	if r.IntN(3) == 0 {
		c.stuck, c.stuckAt = []overdue.Cause{pick(r, overdue.Causes()...)}, instant(r.IntN(20*60))*second
	}
	if r.IntN(6) == 0 {
		c.moveAt = instant(1+r.IntN(30)) * minute
	}
	if r.IntN(3) == 0 { // This is `offsets --check`.
		c.watchFor, c.interval = 3*minute, 5*second
	}
	if r.IntN(4) > 0 {
		c.threads = 1 + r.IntN(64)
	}
	return c
}

var leaderSeeds, firstSeed = flag.Uint64("leaders", 150, "how many random leaders to play"), flag.Uint64("first", 0, "the seed of the first one")

func TestRandomLeaders(t *testing.T) {
	stand.Tier(t, stand.CI)
	demands := map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+*leaderSeeds; seed++ {
		o := &oracle{scene: randomScene(seed), demands: demands}
		o.play(t, func(s *site, began instant, seen sighting) bool {
			fault := o.fault(s, began, seen)
			if *leaderSeeds == 1 {
				t.Log(seen.at.sub(began), seen.count(), seen.backlog[0]/(s.logs[0].perSegment*o.batch), s.fetched)
			}
			if fault != "" {
				t.Errorf("seed %d, after %v: %s\n%v in %+v", seed, seen.at.sub(began), fault, seen.count(), o.scene)
			}
			return fault == ""
		})
	}
	t.Log(demands)
	for _, demand := range []string{"on time", "stuck", "alert", "too slow", "catching up"} {
		if demands[demand] < int(*leaderSeeds) && *leaderSeeds > 1 {
			t.Errorf("the oracle has demanded %q only %d times", demand, demands[demand])
		}
	}
}

// wantBy plays a scene, and requires that a round has the outcomes within a time. An outcome that is not listed must not occur
// in that round. With lasting, all later rounds must have them too.
func (c scene) wantBy(t *testing.T, limit instant, lasting bool, want map[string]int) {
	t.Helper()
	var reached bool
	o := &oracle{scene: c, demands: map[string]int{}}
	c.play(t, func(s *site, began instant, seen sighting) bool {
		if fault := o.fault(s, began, seen); fault != "" {
			t.Errorf("after %v: %s", seen.at.sub(began), fault)
		}
		got := seen.count()
		fits := fmt.Sprint(got) == fmt.Sprint(want)
		if reached = reached || fits; seen.at-began >= limit && (!reached || lasting && !fits) {
			t.Errorf("after %v: %v, want %v", seen.at.sub(began), got, want)
		}
		return !t.Failed() && (lasting || !reached)
	})
}

// hourly is a healthy leader with batches of 1 MB, each of whose partitions closes a segment once an hour.
func hourly(partitions int) scene {
	c := scene{partitions: partitions, batch: 1e6, copyTime: 3 * second, byTime: true, latency: time.Millisecond}
	c.speed = float64(60*minute) / float64(c.copyTime) * poolSize / float64(partitions)
	c.watchAt, c.watchFor, c.interval = 5*minute, 30*minute, 30*second
	return c
}

// check turns the monitor of a scene into `offsets --check`.
func (c scene) check(at instant) scene {
	c.watchAt, c.watchFor, c.interval = at, 3*minute+second, 5*second
	return c
}

func TestStorageThatIsSlowerThanProducers(t *testing.T) {
	stand.Tier(t, stand.CI)
	c := scene{partitions: 40, batch: 1e4, copyTime: 10 * second, speed: 0.8, outage: 5 * minute, watchFor: 60 * minute, interval: 30 * second}
	c.play(t, func(_ *site, began instant, seen sighting) bool {
		got := seen.count()
		if seen.at-began >= 10*minute && (got["overdue too_slow"] < 20 || got["catching_up"] > 0) {
			t.Errorf("after %v: %v", seen.at.sub(began), got)
		}
		return !t.Failed()
	})
	for at := 7 * minute; at < 35*minute; at += minute {
		var last map[string]int
		c.check(at).play(t, func(_ *site, _ instant, seen sighting) bool {
			last = seen.count()
			return last["catching_up"] == 0
		})
		if last["overdue too_slow"] == 0 || last["catching_up"] > 0 {
			t.Errorf("a check in minute %d ends with %v", at/minute, last)
		}
	}
}

func TestHealthyLeaderWithLargeBatches(t *testing.T) {
	stand.Tier(t, stand.CI)
	for seed := range uint64(4) {
		c := hourly(1000)
		c.seed = seed
		c.wantBy(t, minute+c.interval, true, map[string]int{"on_time": 1000}) // Half of them wait a round for their turn.
		c.check(5*minute).wantBy(t, minute, false, map[string]int{"on_time": 1000})

		c = hourly(500)
		c.seed, c.noMetadata = seed, true
		c.check(5*minute).wantBy(t, 3*minute, false, map[string]int{"on_time": 500})
		c.noSizes = true // Then the budget does not grow with the writes.
		c.check(5*minute).wantBy(t, 3*minute, false, map[string]int{"on_time": 500})
		c.fetchBudget = 64 << 20
		c.wantBy(t, minute, true, map[string]int{"on_time": 500})
	}
}

func TestStuckPartitionsAmongLargeBatches(t *testing.T) {
	for _, byTime := range []bool{true, false} {
		c := hourly(500)
		c.byTime, c.stuck, c.stuckAt = byTime, []overdue.Cause{overdue.OpenTransaction, overdue.OpenTransaction}, 2*minute
		want := map[string]int{"on_time": 498, "overdue open_transaction": 2}
		c.wantBy(t, 3*minute, true, want)
		c.check(5*minute).wantBy(t, 3*minute, false, want)
	}
}

// Without the metadata topic, the partition with small batches gives the pilot, which lies above its last stable offset.
func TestTransactionInThePilotsPartition(t *testing.T) {
	c := hourly(10)
	c.stuck, c.stuckAt = []overdue.Cause{overdue.OpenTransaction, overdue.OpenTransaction}, 2*minute
	c.noMetadata, c.smallStuck = true, true
	c.watchAt = 15 * minute
	want := map[string]int{"on_time": 8, "overdue open_transaction": 2}
	c.wantBy(t, 3*minute, true, want)
	c.check(15*minute).wantBy(t, 3*minute, false, want)
}

// An age costs a batch. By default, a leader gets about 14 ages a minute with batches of 1 MB.
func TestAgesOfLargeBatches(t *testing.T) {
	for _, c := range []struct {
		batch, budget int64
		within        instant
		ages          int
	}{{3e5, 0, 15 * minute, 490}, {1e6, 0, 10 * minute, 120}, {1e6, 0, 70 * minute, 490}, {1e6, 64 << 20, 6 * minute, 490}} {
		scene := hourly(500)
		scene.batch, scene.fetchBudget, scene.watchFor = c.batch, c.budget, c.within
		scene.noSizes = true // Then the budget does not grow with the writes.
		ages := 0
		scene.play(t, func(_ *site, _ instant, seen sighting) bool {
			ages = 0
			for _, p := range seen.partitions {
				if !p.Oldest.IsZero() {
					ages++
				}
			}
			return true
		})
		if ages < c.ages {
			t.Errorf("%+v: %d of 500 partitions have an age", c, ages)
		}
	}
}

func TestUsedUpBudgetIsNamed(t *testing.T) {
	c := hourly(4000).check(5 * minute)
	c.noMetadata, c.noSizes, c.watchFor = true, true, 10*second
	c.play(t, func(_ *site, _ instant, seen sighting) bool {
		if last := seen.verdicts[3999].Finding(); !strings.Contains(last, "monitor.fetch_budget") || !strings.Contains(last, "--fetch-budget") {
			t.Errorf("the last partition has the finding %q", last)
		}
		return true
	})
	c.fetchBudget, c.watchFor = 512<<20, 3*minute
	c.wantBy(t, 2*minute, false, map[string]int{"on_time": 4000})
}

// An outage has left 12 closed segments in each partition, whose last attempts have failed.
func TestQueueAfterAnOutage(t *testing.T) {
	for _, silent := range []bool{false, true} {
		c := scene{partitions: 16, batch: 1e4, copyTime: 25 * second, speed: 10, outage: 80 * minute, silent: silent}
		c.check(82*minute).wantBy(t, 3*minute, false, map[string]int{"catching_up": 16})
	}
}

// The copies of one partition are too slow, while the total of its leader falls because other partitions catch up.
func TestSlowPartitionOfALeaderThatCatchesUp(t *testing.T) {
	for _, noMetadata := range []bool{false, true} {
		c := hourly(100)
		c.batch, c.byTime, c.noMetadata = 1e4, false, noMetadata
		c.stuck, c.backlogs = []overdue.Cause{overdue.TooSlow}, []int64{700, 700, 700, 700}
		want := map[string]int{"on_time": 95, "catching_up": 4, "overdue too_slow": 1}
		c.watchFor = 20 * minute
		c.wantBy(t, 4*minute, true, want)

		for at := 10 * minute; at < 11*minute; at += 7 * second {
			var last map[string]int
			c.check(at).play(t, func(_ *site, _ instant, seen sighting) bool {
				last = seen.count()
				return !seen.clears()
			})
			if !maps.Equal(last, want) {
				t.Errorf("without metadata: %v: a check after %v ends with %v, want %v", noMetadata, at.sub(0), last, want)
			}
		}
	}
}

// Each of 40 threads takes 4 minutes for a copy. They finish at about the same time, so the total falls in bursts.
func TestBurstsOfALargePool(t *testing.T) {
	for seed := range uint64(4) {
		c := scene{seed: seed, partitions: 40, threads: 40, batch: 1e4, copyTime: 4 * minute, jitter: 0.1, speed: 0.8}
		c.backlogs = slices.Repeat([]int64{8}, c.partitions)
		c.noMetadata, c.watchFor, c.interval = seed%2 == 1, 30*minute, 30*second
		c.play(t, func(_ *site, began instant, seen sighting) bool {
			if got := seen.count(); got["catching_up"] > 0 {
				t.Errorf("seed %d: the backlog grows, but after %v the partitions are %v", seed, seen.at.sub(began), got)
			}
			return !t.Failed()
		})

		c.speed, c.backlogs = 4, slices.Repeat([]int64{20}, c.partitions)
		c.play(t, func(_ *site, began instant, seen sighting) bool {
			// TiergateUploadsBehind would fire after 12 minutes.
			if got := seen.count(); seen.at-began >= 10*minute && got["catching_up"]+got["unknown"] < c.partitions {
				t.Errorf("seed %d: the backlog falls, but after %v the partitions are %v", seed, seen.at.sub(began), got)
			}
			return !t.Failed()
		})
	}
}

// With few probes, healthy partitions seem to be behind until their next upload. The leader's backlog stays level all the same.
func TestRareProbesAreNoSignOfSlowCopies(t *testing.T) {
	for seed := range uint64(4) {
		c := scene{seed: seed, partitions: 32, threads: 17, batch: 1e6, copyTime: 9 * second, jitter: 0.3, speed: 4.27, byTime: true}
		c.noMetadata, c.latency = true, 100*time.Millisecond
		c.stuck, c.stuckAt = []overdue.Cause{overdue.CopiesFail}, 25*minute
		c.watchAt, c.watchFor, c.interval = 7*minute, 26*minute, 30*second
		var last map[string]int
		c.play(t, func(_ *site, _ instant, seen sighting) bool {
			last = seen.count()
			return last["overdue"]+last["overdue too_slow"] == 0
		})
		if last["overdue"] != 1 || last["overdue too_slow"] > 0 {
			t.Errorf("seed %d: the partitions are %v, want one that is overdue without a cause", seed, last)
		}
	}
}

func TestLeaderThatRespondsSlowly(t *testing.T) {
	c := hourly(3)
	c.batch, c.silent, c.latency = 1e4, true, 3*time.Second
	c.stuck, c.stuckAt = []overdue.Cause{overdue.CopyHangs}, minute
	var last map[string]int
	c.play(t, func(_ *site, _ instant, seen sighting) bool {
		last = seen.count()
		return true
	})
	if want := map[string]int{"on_time": 2, "overdue copy_hangs": 1}; !maps.Equal(last, want) {
		t.Errorf("the partitions are %v, want %v", last, want)
	}
}
