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

	"tiergate/codec"
	"tiergate/internal/lab/sim"
	"tiergate/internal/lab/tierlog"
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

// BenchmarkByTopic is one round over 2,000 topics of 100 partitions on 30 brokers. The time
// includes that of the simulated brokers; the memory is what stays in use after a round.
func BenchmarkByTopic(b *testing.B) {
	for _, v := range []sim.Version{sim.Kafka41, sim.Kafka43} {
		b.Run(v.String(), func(b *testing.B) {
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
			heap := func() float64 {
				runtime.GC()
				var stats runtime.MemStats
				runtime.ReadMemStats(&stats)
				return float64(stats.HeapAlloc) / 1e6
			}
			before := heap()
			of.segments = nil
			round := func() { // as at the default interval
				of.clock = of.clock.Add(30 * time.Second)
				of.rounds(1)
				of.surveyReplicas(b.Context())
			}
			round()
			for b.Loop() {
				round()
			}
			b.ReportMetric(heap()-before, "heap-MB")
			page := httptest.NewRecorder()
			promhttp.HandlerFor(of.metrics, promhttp.HandlerOpts{}).ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
			b.ReportMetric(float64(page.Body.Len())/1e6, "page-MB")
			b.ReportMetric(float64(len(of.series())), "series")
			of.wantSeries(map[string]float64{"partitions": 200_000, "topic_records_pending topic-1999": 500})
		})
	}
}
