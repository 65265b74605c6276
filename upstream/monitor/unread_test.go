// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/upstream/monitor/overdue"
)

// unreadLeader denies every Fetch, and has a pending record. chosen is monitor.without_read.
func unreadLeader(chosen bool) *leader {
	l := smallSegments()
	l.noRead, l.withoutRead = true, chosen
	l.write(100, l.now)
	return l
}

// A segment takes 20 records. Each scene is judged by a monitor that ran all the time, and by a first look. Without the choice,
// a partition is unknown in place of unverified, and nothing else differs.
func TestVerdictsWithoutRead(t *testing.T) {
	for name, c := range map[string]struct {
		scene         func(l *leader)
		running, look string
	}{
		"quiet":   {func(l *leader) { l.run(12, 0, 0) }, "unverified", "unverified"},
		"healthy": {func(l *leader) { l.run(12, 1, 0) }, "unverified", "unverified"},
		"a lowered segment.bytes": {func(l *leader) {
			l.run(1, 8, 0)
			l.config.segmentBytes = 500
			l.restartMonitor()
			l.run(3, 0, 0)
		}, "unverified", "unknown"},
		"a delay": {func(l *leader) {
			l.config.canDelay, l.config.lag = true, lag{int64(day), -1}
			l.run(20, 30, 0)
		}, "unverified", "unverified"},
		"a delay that is over, and slow copies": {func(l *leader) {
			l.config.canDelay, l.config.lag, l.copyTime = true, lag{int64(minute), -1}, minute
			l.run(20, 30, 0)
			l.noMetadata = true
			l.run(1, 30, 0)
		}, "unknown", "unverified"},
		"short transactions": {func(l *leader) {
			for range 10 {
				l.open = l.end(logEnd)
				l.run(1, 2, 0)
			}
		}, "unverified", "unknown"},
		"copies fail": {func(l *leader) {
			l.storage = fails
			l.run(10, 10, 0)
		}, "overdue copies_fail", "overdue copies_fail"},
		"the first copies have failed": {func(l *leader) {
			l.storage = fails
			l.run(1, 25, 0)
		}, "unknown", "unknown"},
		"a copy hangs": {func(l *leader) {
			l.storage = hangs
			l.run(10, 10, 0)
		}, "overdue copy_hangs", "overdue copy_hangs"},
		"copies fail, and a transaction stays open behind them": {func(l *leader) {
			l.storage, l.open = fails, 25
			l.run(1, 30, 0)
			l.run(10, 10, 0)
		}, "overdue copies_fail", "overdue copies_fail"},
		"an open transaction": {func(l *leader) {
			l.run(1, 2, 0)
			l.open = 3
			l.run(10, 10, 0)
		}, "overdue open_transaction", "unknown"},
		"an open transaction in the active segment": {func(l *leader) {
			l.run(1, 2, 0)
			l.open = 3
			l.run(3, 0, 0)
		}, "unknown open_transaction", "unknown"},
		"below min.insync.replicas": {func(l *leader) {
			l.run(1, 2, 0)
			l.frozen = 4
			l.run(10, 10, 0)
		}, "overdue below_min_isr", "unknown below_min_isr"},
		"the same from the first record on": {func(l *leader) {
			l.frozen = 0
			l.run(10, 10, 0)
		}, "overdue below_min_isr", "unknown below_min_isr"},
		"the same without writes": {func(l *leader) {
			l.frozen = 1
			l.run(3, 0, 0)
		}, "unknown below_min_isr", "unknown below_min_isr"},
		"too slow": {func(l *leader) {
			l.copyTime = minute
			l.run(15, 25, 0)
		}, "overdue too_slow", "unknown"},
		"too slow, with uploads in every round": {func(l *leader) {
			l.copyTime = 15 * second
			l.run(6, 150, 0)
		}, "overdue too_slow", "unknown"},
		"too slow, and a new leader": {func(l *leader) {
			l.copyTime, l.noMetadata = 15*second, true
			l.run(6, 150, 0)
			l.elect(false)
			l.nextTask = l.now + minute
		}, "unknown", "unknown"},
		"a recovery": {func(l *leader) {
			l.storage = fails
			l.run(30, 20, 0)
			l.storage, l.copyTime = works, 20*second
			l.run(5, 1, 0)
		}, "catching_up", "unknown"},
	} {
		for _, chosen := range []bool{true, false} {
			l := unreadLeader(chosen)
			c.scene(l)
			fresh := *l
			fresh.restartMonitor()
			got := fmt.Sprint(outcome(l.round().Verdict()), ", ", outcome(fresh.round().Verdict()))
			want, repaired := c.running+", "+c.look, "unverified"
			if !chosen {
				want, repaired = strings.ReplaceAll(want, "unverified", "unknown"), "unknown"
			}
			if got != want {
				t.Errorf("%s, chosen %t: %s, want %s", name, chosen, got, want)
			}

			l.storage, l.copyTime, l.frozen, l.open, l.config.canDelay = works, 0, -1, -1, false
			l.run(4, 1, 0)
			v := l.last.Verdict()
			if outcome(v) != repaired || !chosen && !strings.Contains(v.Finding(), "monitor.without_read") {
				t.Errorf("%s, chosen %t: %s (%s) after the fault, want %s", name, chosen, outcome(v), v.Finding(), repaired)
			}
		}
	}
}

// Whatever the speeds are, a short wait raises no alarm, and a long one is never unverified.
func TestRandomSpeedsWithoutRead(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 3))
		l := unreadLeader(true)
		l.copyTime, l.noMetadata = instant(r.IntN(8))*step, r.IntN(2) == 0
		interval := []instant{step, 2 * step, roundMs, minute}[r.IntN(4)]
		writes, start := 1+r.IntN(25), l.now+instant(r.IntN(2))*10*minute
		fill := step * instant(20/writes+1)
		var longest time.Duration
		for l.now < start+20*minute {
			for range writes {
				l.write(100, l.now)
			}
			l.tick()
			longest = max(longest, l.truth())
			if l.now < start || (l.now-start)%interval != 0 {
				continue
			}
			v, truth := l.round().Verdict(), l.truth()
			seen[outcome(v)]++
			watched := min(instant(truth.Milliseconds()), l.now-start)
			missed := watched > after+2*(fill+interval) && v.State != overdue.Overdue
			alarmed := longest <= overdue.After && l.now-start > 2*after && v.State != overdue.Unverified && v.State != overdue.OnTime
			if missed || alarmed || v.Due > truth || v.State == overdue.OnTime && truth > overdue.After {
				t.Errorf("seed %d, after %v: %s, due for %v; the truth is %v", seed, l.now.sub(start), outcome(v), v.Due, truth)
				break
			}
		}
	}
	if seen["unverified"] < 1000 || seen["overdue too_slow"] < 1000 {
		t.Errorf("too few rounds were unverified, or too slow: %v", seen)
	}
}

// The events are those of TestRandomHistories, except for the configs, whose changes only a probe would see at once.
func TestRandomHistoriesWithoutRead(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 4))
		h := &history{leader: unreadLeader(seed%2 == 0), r: r, writes: 7, causes: map[overdue.Cause]instant{}}
		h.silent = r.IntN(2) == 0
		for round := range 300 {
			if config := h.config; r.IntN(8) == 0 {
				h.event(t)
				h.config = config
			}
			h.pass(r.IntN(h.writes+1), func() int64 { return 61 + r.Int64N(400) }, h.age)
			v := h.round().Verdict()
			seen[outcome(v)]++
			cause, lasts := h.cause(), h.now-h.changed > 3*minute && h.truth() > 3*time.Minute
			missed := lasts && cause != overdue.TooSlow && v.State == overdue.Unverified
			if missed || v.State == overdue.Overdue && h.waited() <= overdue.After || v.State == overdue.OnTime && h.truth() > overdue.After {
				t.Errorf("seed %d, round %d: %+v; the truth is %v, %s\n%+v\n%+v", seed, round, v, h.truth(), cause, h.last.backlog.Unread, h.last.backlog.Wait)
				break
			}
		}
	}
	for _, cause := range overdue.Causes() {
		if n := seen["overdue "+string(cause)]; n < 20 {
			t.Errorf("only %d rounds had the cause %s", n, cause)
		}
	}
}

// Without sizes and the metadata topic, no trouble would show, so the choice gives no quiet state.
func TestBlindPartitionStaysUnknown(t *testing.T) {
	p := unreadLeader(true).round()
	p.sized, p.knowsCopies = false, false
	v := p.verdictBy(topicConfig{segmentBytes: 2000, segmentMs: math.MaxInt64})
	if v.State != overdue.Unknown || !strings.Contains(v.Finding(), "DESCRIBE on the cluster") {
		t.Errorf("%s: %s", v.State, v.Finding())
	}
}

// denyFetches counts the requests that need READ on a monitored topic, and denies those of Fetch.
func (b *bed) denyFetches() <-chan kmsg.Request {
	requests := make(chan kmsg.Request, 1000)
	b.prober.segments = nil
	b.control(kmsg.DescribeProducers, func(req kmsg.Request) kmsg.Response {
		requests <- req
		return nil
	})
	b.control(kmsg.Fetch, func(req kmsg.Request) kmsg.Response {
		t := req.(*kmsg.FetchRequest).Topics[0]
		if info := b.cluster.Kfake().TopicIDInfo(t.TopicID); t.Topic == codec.RemoteLogMetadata || info != nil && info.Topic == codec.RemoteLogMetadata {
			return nil
		}
		requests <- req
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		denied := kmsg.NewFetchResponseTopicPartition()
		denied.ErrorCode = kerr.TopicAuthorizationFailed.Code
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: t.Topic, TopicID: t.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{denied}}}
		return resp
	})
	return requests
}

// The alerts carry the last overdue time on while the series is absent, so it must show the recovery before it ends.
func TestRecoveryWithoutRead(t *testing.T) {
	const series = "topic_upload_overdue_seconds t"
	for chosen, afterwards := range map[bool]float64{true: 0, false: absent} {
		b := emptyBed(t, nil)
		b.opts.WithoutRead = chosen
		requests := b.denyFetches()
		b.produce(b.clock, b.clock)
		b.after(0)
		b.wantSeries(map[string]float64{series: afterwards})

		if err := b.cluster.StartCopy("t", 0, time.Since(b.clock)); err != nil {
			t.Fatal(err)
		}
		b.after(4 * time.Minute)
		b.wantSeries(map[string]float64{"topic_partitions_overdue copy_hangs t": 1})

		b.update("t", func(l *tierlog.Log) { l.Upload(1) })
		b.produce(b.clock)
		for range 3 {
			b.after(time.Minute)
			b.wantSeries(map[string]float64{series: 0})
		}
		b.wantLogged("uploads are no longer overdue", 1)
		b.after(time.Minute)
		b.wantSeries(map[string]float64{series: afterwards, "partition_states on_time": 0})
		if chosen && len(requests) > 0 || !chosen && len(requests) == 0 {
			t.Errorf("chosen %t: %d requests need READ", chosen, len(requests))
		}
		b.wantLogged("set monitor.without_read", map[bool]int{false: 1}[chosen])
	}
}

// With READ, a partition that stays unknown must not hide the recovery of another one. One that was late must hide it.
func TestRecoveryBesideAnUnknownPartition(t *testing.T) {
	var log troubles
	opts := Options{}.withDefaults()
	at := time.Now()
	round := func(states ...overdue.State) bool {
		at = at.Add(time.Minute)
		r := &Round{at: at}
		for i, state := range states {
			r.Partitions = append(r.Partitions, &Partition{Topic: "t", Partition: int32(i), verdict: overdue.Verdict{State: state}})
		}
		log.logChanges(opts, r, r)
		_, recovered := log.recovered["t"]
		return recovered
	}
	const late, unknown, onTime = overdue.Overdue, overdue.Unknown, overdue.OnTime
	got := fmt.Sprint(round(late, unknown), round(onTime, unknown), round(late, late), round(onTime, unknown), round(onTime, onTime))
	if want := "false true false false true"; got != want {
		t.Errorf("recovered: %s, want %s", got, want)
	}
}
