// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"crypto/rand"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/rewrite/pendingupload"
	"tiergate/test/kit/stand"
)

// absent is the wanted value of a series that must not exist.
const absent = -1

// series returns the gauges by their name without the prefix and their label values, such as
// "records_pending 0 orders".
func (b *bed) series() map[string]float64 {
	b.t.Helper()
	families, err := b.metrics.Gather()
	if err != nil {
		b.t.Fatal(err)
	}
	all := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			name := []string{strings.TrimPrefix(f.GetName(), "tiergate_monitor_")}
			for _, l := range m.GetLabel() {
				name = append(name, l.GetValue())
			}
			all[strings.Join(name, " ")] = m.GetGauge().GetValue()
		}
	}
	return all
}

func (b *bed) wantSeries(want map[string]float64) {
	b.t.Helper()
	all := b.series()
	for name, value := range want {
		got, ok := all[name]
		if !ok {
			got = absent
		}
		if got != value {
			b.t.Errorf("%s is %v, want %v (%d: absent)", name, got, value, absent)
		}
	}
}

func (b *bed) update(topic string, change func(*tierlog.Log)) {
	b.t.Helper()
	if err := b.cluster.Update(topic, 0, change); err != nil {
		b.t.Fatal(err)
	}
}

// produce appends one batch to t-0, with a record of 100 bytes for each timestamp.
func (b *bed) produce(timestamps ...time.Time) {
	b.t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(b.cluster.Addresses()...), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ManualFlushing())
	if err != nil {
		b.t.Fatal(err)
	}
	defer c.Close()
	for _, at := range timestamps {
		value := make([]byte, 100)
		rand.Read(value)
		c.Produce(b.t.Context(), &kgo.Record{Topic: "t", Value: value, Timestamp: at}, func(_ *kgo.Record, err error) {
			if err != nil {
				b.t.Error(err)
			}
		})
	}
	if err := c.Flush(b.t.Context()); err != nil {
		b.t.Fatal(err)
	}
}

// emptyBed has the empty tiered topic t.
func emptyBed(t *testing.T, configs map[string]string) *bed {
	t.Helper()
	l := tierlog.New(0)
	l.SetRemoteStorage(codec.RemoteStorageEnabled)
	b := newBed(t, sim.Options{Brokers: 1, Topics: []sim.Topic{{Name: "t", Partitions: []*tierlog.Log{l}, Configs: configs}}}, Options{})
	b.clock = b.clock.Truncate(time.Second)
	return b
}

func TestLeaderThatDoesNotKnow(t *testing.T) {
	for _, v := range []sim.Version{sim.Kafka39, sim.Kafka41, sim.Kafka43} {
		t.Run(v.String(), func(t *testing.T) {
			b := newBed(t, sim.Options{Version: v, Topics: sim.SampleTopics()}, Options{})
			b.update("orders", func(l *tierlog.Log) { l.Restart(5) })
			b.update("clicks", func(l *tierlog.Log) { l.DeleteRecords(400) })
			b.note(b.round(t.Context()))
			b.wantSeries(map[string]float64{
				"records_pending 0 orders": absent, "oldest_pending_age_seconds 0 orders": absent, "upload_overdue_seconds 0 orders": absent,
				"log_end_offset 0 orders": 5200, "local_log_start_offset 0 orders": 3000,
				"partitions_without_offsets": 1, "partitions_unknown leader_unaware": 1, "partitions_unknown no_offsets": 0,
				"topic_records_pending orders": absent, "topic_upload_overdue_seconds orders": absent, "topic_partitions_unknown orders": 1,
				"records_pending 1 orders": 500, "records_pending 0 payments": 0, "records_pending 0 sensors": 0, "records_pending 0 clicks": 0,
			})
			if log := b.log.String(); !strings.Contains(log, "orders-0: the leader does not know what is uploaded") {
				t.Errorf("log:\n%s", log)
			}
			b.update("orders", (*tierlog.Log).LearnRemote)
			b.rounds(1)
			b.wantSeries(map[string]float64{"records_pending 0 orders": 1000, "topic_records_pending orders": 2300, "partitions_without_offsets": 0})
		})
	}
}

// It is unknown, but no fault.
func TestRestartWithoutCopying(t *testing.T) {
	topics := sim.SampleTopics()
	topics[0].Configs = map[string]string{"remote.log.copy.disable": "true"}
	b := newBed(t, sim.Options{Topics: topics}, Options{})
	b.update("orders", func(l *tierlog.Log) { l.StopCopying(); l.Restart(5); l.LearnRemote() })
	b.rounds(1)
	b.wantSeries(map[string]float64{
		"records_pending 0 orders": absent, "partitions_unknown copy_disabled": 1, "partitions_unknown leader_unaware": 0,
		"partitions_without_offsets": 0, "copy_disabled orders": 1, "copy_disabled clicks": 0,
	})
}

func TestAgeNeedsATimestampInThePast(t *testing.T) {
	for name, at := range map[string]time.Time{"none": time.UnixMilli(-1), "ahead": time.Now().Add(50 * time.Minute)} {
		t.Run(name, func(t *testing.T) {
			b := emptyBed(t, nil)
			b.produce(at)
			b.rounds(1)
			b.clock = b.clock.Add(time.Minute)
			b.produce(at)
			b.cluster.ResetRequests()
			b.rounds(1)
			b.clock = b.clock.Add(time.Minute)
			b.rounds(1)
			b.wantSeries(map[string]float64{
				"records_pending 0 t": 2, "oldest_pending_age_seconds 0 t": absent, "topic_oldest_pending_age_seconds t": absent, "upload_stalled_seconds 0 t": 60,
			})
			if n := b.cluster.RequestsOf(kmsg.Fetch); n != 0 {
				t.Errorf("%d more Fetch requests for the same record", n)
			}
		})
	}
}

func TestOneCopyLagOfZero(t *testing.T) {
	for _, configs := range []map[string]string{{copyLagTime: "3600000", copyLagBytes: "0"}, {copyLagTime: "0", copyLagBytes: "4096"}} {
		b := emptyBed(t, configs)
		b.rounds(1)
		b.wantSeries(map[string]float64{"copy_lag_seconds t": 0, "copy_lag_bytes t": 0})
	}
	b := emptyBed(t, nil)
	b.rounds(1)
	b.wantSeries(map[string]float64{"copy_lag_seconds t": absent, "copy_lag_bytes t": absent})
}

func TestReadIsGrantedLater(t *testing.T) {
	b := emptyBed(t, nil)
	b.produce(b.clock)
	var granted atomic.Bool
	b.cluster.Kfake().ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.cluster.Kfake().KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{
			Topic: "t", TopicID: req.(*kmsg.FetchRequest).Topics[0].TopicID,
			Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}},
		}}
		return resp, nil, !granted.Load()
	})
	for range 2 {
		b.clock = b.clock.Add(30 * time.Second)
		b.rounds(3)
	}
	if n := b.cluster.RequestsOf(kmsg.Fetch); n != 2 {
		t.Errorf("%d Fetch requests, want one in 30 s", n)
	}
	b.wantSeries(map[string]float64{"oldest_pending_age_seconds 0 t": absent})
	if log := b.log.String(); strings.Count(log, "grant READ") != 1 || !strings.Contains(log, "first=t") {
		t.Errorf("log:\n%s", log)
	}
	granted.Store(true)
	b.clock = b.clock.Add(30 * time.Second)
	b.rounds(1)
	b.wantSeries(map[string]float64{"oldest_pending_age_seconds 0 t": 90})
}

func TestSizesAreDenied(t *testing.T) {
	b := emptyBed(t, nil)
	b.produce(b.clock)
	b.cluster.Kfake().ControlKey(int16(kmsg.DescribeLogDirs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.cluster.Kfake().KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeLogDirsResponse)
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return resp, nil, true
	})
	b.rounds(3)
	if n, log := b.cluster.RequestsOf(kmsg.DescribeLogDirs), b.log.String(); n != 1 || strings.Count(log, "grant DESCRIBE on the cluster") != 1 {
		t.Errorf("%d requests, want 1; log:\n%s", n, log)
	}
	b.wantSeries(map[string]float64{"local_bytes 0 t": absent, "pending_bytes 0 t": absent, "topic_pending_bytes t": absent})
}

func TestPatternThatSelectsNothing(t *testing.T) {
	b := newBed(t, sim.Options{Topics: sim.SampleTopics()}, Options{Topics: []string{".*", "ord*", "sessions"}})
	for range 2 {
		b.rounds(1)
		b.clock = b.clock.Add(discoverEvery)
	}
	log := b.log.String()
	if strings.Count(log, "patterns are not regular expressions") != 2 || !strings.Contains(log, "pattern=.*\n") || !strings.Contains(log, "pattern=sessions\n") {
		t.Errorf("log:\n%s", log)
	}
}

// pinned sends requests for any broker to a healthy one, as the client of package upstream does.
type pinned struct {
	Client
	node int
}

func (c pinned) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return c.Broker(c.node).Request(ctx, req)
}

// More leaders are silent than are waited for at a time.
func TestSilentLeaders(t *testing.T) {
	stand.Tier(t, stand.CI)
	const silent, brokers = 3 * brokersAtOnce, 3*brokersAtOnce + 4
	topic := sim.Topic{Name: "t"}
	for range brokers {
		l := tierlog.New(0)
		l.SetRemoteStorage(codec.RemoteStorageEnabled)
		topic.Partitions = append(topic.Partitions, l)
	}
	wake := make(chan struct{})
	defer close(wake)
	b := newBed(t, sim.Options{Brokers: brokers, Topics: []sim.Topic{topic}, OnRequest: func(node int32, frame []byte) {
		if node < silent && codec.RequestKey(frame) == kmsg.ListOffsets.Int16() {
			<-wake
		}
	}}, Options{})
	b.opts.Client = pinned{b.opts.Client, brokers - 1}
	for p := range int32(brokers) {
		if err := b.cluster.MoveLeader("t", p, p); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		_ = b.round(ctx)
		cancel()
	}
	b.wantSeries(map[string]float64{"partitions_without_offsets": silent})
}

// headless is a __remote_log_metadata that has lost its first records.
type headless struct{ *bed }

func (headless) ResolveUploads(_ context.Context, of []pendingupload.Partition) []pendingupload.Uploaded {
	return make([]pendingupload.Uploaded, len(of))
}

func (h headless) ResolveCurrentUploads(ctx context.Context, of []pendingupload.Partition) []pendingupload.Uploaded {
	return h.ResolveUploads(ctx, of)
}

func TestMetadataTopicThatDoesNotKnow(t *testing.T) {
	b := newBed(t, sim.Options{Version: sim.Kafka38, Topics: sim.SampleTopics()}, Options{Topics: []string{"orders"}})
	b.opts.Uploads = headless{b}
	_ = b.round(t.Context())
	b.wantSeries(map[string]float64{
		"records_pending 0 orders": absent, "records_pending 2 orders": absent, "local_log_start_offset 0 orders": 3000, "partitions_unknown leader_unaware": 3,
	})
}
