// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"fmt"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"tiergate/codec"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/upstream/monitor/overdue"
)

func TestByTopic(t *testing.T) {
	b := newBed(t, sim.Options{Topics: sim.SampleTopics()}, Options{ByTopic: true, MaxPartitions: 2, ExcludeTopics: []string{"cl*"}})
	b.clock = time.Now().Add(time.Hour)
	b.rounds(1)
	b.wantSeries(map[string]float64{
		"partitions": 6, "partitions_over_limit": 0, "topic_partitions orders": 3, "topic_partitions clicks": absent,
		"topic_records_pending orders": 2300, "topic_records_pending payments": 400, "topic_records_pending sensors": 0,
		"topic_oldest_pending_age_seconds orders": b.clock.Sub(b.timeOf("orders", 0, 4200)).Seconds(), "topic_oldest_pending_age_seconds sensors": 0,
	})
	for name := range b.series() {
		if strings.Count(name, " ") > 1 && !strings.HasPrefix(name, "log_dir_") {
			t.Errorf("%s is a series of a partition", name)
		}
	}
}

// The sum of some partitions is not that of the topic.
func TestTopicThatIsPartlyOverTheLimit(t *testing.T) {
	b := newBed(t, sim.Options{Topics: sim.SampleTopics()}, Options{MaxPartitions: 2})
	b.rounds(1)
	b.wantSeries(map[string]float64{"topic_records_pending clicks": 400, "topic_partitions orders": 1, "topic_records_pending orders": absent})
}

// BenchmarkByTopic is one round over 2,000 topics of 100 partitions on 30 brokers. The time includes that of the simulated
// brokers; the memory is what stays in use after a round. In the outage, every partition has a closed segment.
func BenchmarkByTopic(b *testing.B) {
	b.Run(sim.Kafka41.String(), func(b *testing.B) { benchmarkRound(b, sim.Kafka41, false) })
	b.Run(sim.Kafka43.String(), func(b *testing.B) { benchmarkRound(b, sim.Kafka43, false) })
	b.Run("outage", func(b *testing.B) { benchmarkRound(b, sim.Kafka41, true) })
}

func benchmarkRound(b *testing.B, v sim.Version, outage bool) {
	of := largeBed(b, v, outage)
	heap := func() float64 {
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc) / 1e6
	}
	before := heap()
	round := func() { // as at the default interval
		of.clock = of.clock.Add(30 * time.Second)
		of.rounds(1)
		of.surveyReplicas(b.Context())
	}
	rounds := 0
	for known := false; !known; rounds++ {
		round()
		summary := of.Summary()
		known = outage || summary.Uploads.Count(overdue.Unknown) == 0
	}
	requests := testutil.ToFloat64(of.Monitor.metrics.requests)
	for b.Loop() {
		round()
	}
	if !outage {
		b.ReportMetric(float64(rounds), "rounds-to-verdicts")
	}
	b.ReportMetric(heap()-before, "heap-MB")
	b.ReportMetric((testutil.ToFloat64(of.Monitor.metrics.requests)-requests)/float64(b.N), "requests/op")
	page := httptest.NewRecorder()
	promhttp.HandlerFor(of.metrics, promhttp.HandlerOpts{}).ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	b.ReportMetric(float64(page.Body.Len())/1e6, "page-MB")
	series := of.series()
	b.ReportMetric(float64(len(series)), "series")
	b.ReportMetric(series["partition_states overdue"], "overdue")
	onTime := 200_000.0
	if outage {
		onTime = 0
	}
	of.wantSeries(map[string]float64{"partitions": 200_000, "topic_records_pending topic-1999": 500, "partition_states on_time": onTime})
}

func largeBed(b *testing.B, v sim.Version, outage bool) *bed {
	var topics []sim.Topic
	for i := range 2000 {
		topic := sim.Topic{Name: fmt.Sprintf("topic-%04d", i), Records: sim.NoRecords}
		for range 100 {
			l := tierlog.New(0)
			l.SetRemoteStorage(codec.RemoteStorageEnabled)
			l.Append(10)
			l.Upload(4)
			topic.Partitions = append(topic.Partitions, l)
		}
		topics = append(topics, topic)
	}
	of := newBed(b, sim.Options{Version: v, Brokers: 30, Topics: topics}, Options{ByTopic: true})
	of.prober.segments = nil
	for i := 0; outage && i < 200_000; i++ {
		if err := of.cluster.Roll(topics[i/100].Name, int32(i%100)); err != nil {
			b.Fatal(err)
		}
	}
	of.cluster.ServeEmptyFetches()
	return of
}
