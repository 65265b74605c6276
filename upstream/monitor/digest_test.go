// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/loadtest/rig/sim"
	"tiergate/upstream/monitor/overdue"
)

// newStage returns a monitor without a cluster. The test makes up its rounds.
func newStage(t *testing.T, opts Options) *bed {
	t.Helper()
	b := &bed{t: t, metrics: prometheus.NewRegistry(), clock: time.UnixMilli(1_800_000_000_000)}
	opts.Registerer, opts.Now = b.metrics, func() time.Time { return b.clock }
	var err error
	if b.Monitor, err = New(opts); err != nil {
		t.Fatal(err)
	}
	return b
}

// show publishes a round, a minute after the last one.
func (b *bed) show(partitions ...*Partition) {
	b.clock = b.clock.Add(time.Minute)
	r := &Round{Partitions: partitions, at: b.clock, configs: map[string]topicConfig{}}
	for _, p := range partitions {
		r.configs[p.Topic] = topicConfig{segmentMs: 1, tiered: true}
	}
	b.prober.last = r
	b.publish()
}

// wantExported compares the topics that have series of their own.
func (b *bed) wantExported(want string) {
	b.t.Helper()
	var topics []string
	for _, name := range slices.Sorted(maps.Keys(b.series())) {
		if topic, ok := strings.CutPrefix(name, "topic_partitions "); ok && topic != otherTopics {
			topics = append(topics, topic)
		}
	}
	if got := strings.Join(topics, " "); got != want {
		b.t.Errorf("the topics %q have series, want %q", got, want)
	}
}

// judged returns a partition with 400 pending records of 10 bytes.
func judged(topic string, v overdue.Verdict) *Partition {
	return &Partition{
		Topic: topic, LatestTiered: 599, PendingUpload: 600, End: 1000, size: 10_000, sized: true, Oldest: time.UnixMilli(1_800_000_000_000), verdict: v,
	}
}

func fine(topic string) *Partition { return judged(topic, overdue.Verdict{State: overdue.OnTime}) }

func unjudged(topic string) *Partition { return judged(topic, overdue.Without(overdue.NotProbed)) }

func overdueFor(topic string, minutes time.Duration) *Partition {
	return judged(topic, overdue.Verdict{State: overdue.Overdue, Due: minutes * time.Minute, Cause: overdue.CopiesFail})
}

func leaderless(topic string) *Partition {
	return &Partition{Topic: topic, Leader: -1, Err: errNoLeader, verdict: overdue.Without(overdue.NoOffsets)}
}

// keeping returns a partition whose uploaded segments have outlived the local retention.
func keeping(topic string, minutes instant) *Partition {
	p := fine(topic)
	p.kept = kept{Below: 600, Since: minute, Aligned: true}
	p.backlog.Seen = minute + minutes*minute
	return p
}

// The limit of series in the manual rests on 18 for each topic.
func TestScrapeDoesNotGrowWithTheCluster(t *testing.T) {
	const limit, seriesEach = 20, 18
	scrape := func(topics, limit int) (series int, allocations float64) {
		var partitions []*Partition
		for i := range topics {
			for _, cause := range append(overdue.Causes(), "") {
				p := overdueFor(fmt.Sprintf("t%04d", i), 5)
				p.verdict.Cause = cause
				partitions = append(partitions, p)
			}
		}
		b := newStage(t, Options{ByTopic: true, MaxExportedTopics: limit})
		b.show(partitions...)
		out := make(chan prometheus.Metric, 1000)
		return len(b.series()), testing.AllocsPerRun(3, func() {
			b.Monitor.metrics.Collect(out)
			for len(out) > 0 {
				<-out
			}
			b.Summary()
		})
	}
	series, allocations := scrape(50, limit)
	if more, moreAllocations := scrape(2000, limit); more != series || moreAllocations > 1.05*allocations {
		t.Errorf("2,000 topics have %d series for %v allocations, and 50 have %d for %v", more, moreAllocations, series, allocations)
	}
	if more, _ := scrape(50, limit+1); more-series != seriesEach {
		t.Errorf("a topic has %d series, want %d", more-series, seriesEach)
	}
}

func TestTopicsWithoutMonitoredPartitionsHaveNoSeries(t *testing.T) {
	b := newBed(t, sim.Options{Topics: sim.SampleTopics()}, Options{MaxPartitions: 1})
	b.rounds(1)
	b.wantSeries(map[string]float64{"copy_disabled clicks": 0, "copy_disabled orders": absent, "topics_combined": 0})
}

func TestOtherTopicsShareTheirSeries(t *testing.T) {
	b := newStage(t, Options{ByTopic: true, MaxExportedTopics: 2})
	b.show(fine("a"), fine("b"))
	b.wantSeries(map[string]float64{"topics_combined": 0, "topic_partitions (other topics)": absent})

	older := fine("d")
	older.Oldest = older.Oldest.Add(-time.Minute)
	b.show(fine("a"), fine("b"), fine("c"), fine("c"), older)
	b.clock = b.clock.Add(7 * time.Second) // Ages go on between the rounds.
	b.wantExported("a b")
	b.wantSeries(map[string]float64{
		"topics_combined": 2, "partitions": 5, "partition_states on_time": 5, "partitions_over_limit": 0, "copy_disabled c": absent,
		"topic_partitions (other topics)": 3, "topic_records_pending (other topics)": 1200, "topic_pending_bytes (other topics)": 12_000,
		"topic_upload_overdue_seconds (other topics)": 0, "topic_oldest_pending_age_seconds (other topics)": 187,
		"topic_oldest_pending_age_seconds a": 127,
	})
}

func TestEveryTroubleGetsSeries(t *testing.T) {
	// Each one displaces all before it.
	partitions := []*Partition{fine("a"), leaderless("b"), unjudged("c"), overdueFor("d", 3)}
	for i, p := range partitions {
		b := newStage(t, Options{ByTopic: true, MaxExportedTopics: 1})
		b.show(partitions[:max(i, 1)]...)
		b.show(partitions[:i+1]...)
		b.wantExported(p.Topic)
	}
	b := newStage(t, Options{ByTopic: true, MaxExportedTopics: 2})
	b.show(fine("a"), judged("b", overdue.Verdict{State: overdue.CatchingUp}), keeping("c", 1))
	b.wantExported("b c")
	b.show(unjudged("a"), unjudged("b"), keeping("d", 31), keeping("e", 31))
	b.wantExported("d e")
}

// With more trouble than the limit allows, the shared series meet the condition of the same alert.
func TestTroubleBeyondTheLimitIsNoAllClear(t *testing.T) {
	const due, unknown = "topic_upload_overdue_seconds (other topics)", "topic_partitions_unknown (other topics)"
	for name, c := range map[string]struct {
		other *Partition
		want  map[string]float64
	}{
		"overdue":    {overdueFor("c", 3), map[string]float64{due: 180, "topic_partitions_overdue copies_fail (other topics)": 1}},
		"no verdict": {unjudged("c"), map[string]float64{due: absent, unknown: 0}},
		"no offsets": {leaderless("c"), map[string]float64{due: absent, unknown: 1, "topic_records_pending (other topics)": absent}},
		"retention":  {keeping("c", 31), map[string]float64{"topic_local_retention_overdue_seconds (other topics)": 1860}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newStage(t, Options{ByTopic: true, MaxExportedTopics: 1})
			b.show(fine("a"), fine("b"), c.other, fine("d"), overdueFor("e", 20))
			b.wantExported("e")
			b.wantSeries(c.want)
		})
	}
}

// A topic whose series ended would have its alert resolved, or miss the recovery.
func TestTopicKeepsItsSeriesUntilItHasRecovered(t *testing.T) {
	opts := Options{ByTopic: true, MaxExportedTopics: 1}
	b := newStage(t, opts)
	b.show(fine("a"), overdueFor("z", 3))
	b.show(overdueFor("a", 60), overdueFor("z", 4))
	b.wantExported("z")
	for range 15 {
		b.show(overdueFor("a", 60), leaderless("z"))
	}
	b.wantExported("z")

	reloaded := newStage(t, opts)
	reloaded.clock = b.clock
	reloaded.Inherit(b.Monitor)
	reloaded.wantExported("z")
	for range 9 {
		reloaded.show(fine("a"), fine("z"))
		reloaded.wantSeries(map[string]float64{"topic_upload_overdue_seconds z": 0})
	}
	reloaded.show(fine("a"), fine("z"))
	reloaded.wantExported("a")
}

func TestRoundIsDigestedOnce(t *testing.T) {
	b := newStage(t, Options{ByTopic: true})
	b.show(fine("a"))
	first := b.Last().digest.topics[0]
	b.publish()
	if b.Last().digest.topics[0] != first {
		t.Error("the results of a survey have made the monitor sum up the round again")
	}
}
