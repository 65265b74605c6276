// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
)

// instantly is a leader with only active segments, whose probes take no time.
type instantly struct{ *broker }

func (i instantly) fetch(ctx context.Context, questions []question, to horizon, limit int32, wait time.Duration) (fetched, error) {
	return probed{i.broker, &probeResult{}}.fetch(ctx, questions, to, limit, wait)
}

// The probe of closed segments, over the wire.
func TestProbe(t *testing.T) {
	t.Parallel()
	b := emptyBed(t, map[string]string{"segment.bytes": "100"})
	b.prober.segments = nil
	for range 3 {
		b.produce(b.clock.Add(-time.Hour))
	}
	b.rounds(1)
	b.wantSeries(map[string]float64{"upload_overdue_seconds 0 t": 0})
	if err := b.cluster.Roll("t", 0); err != nil {
		t.Fatal(err)
	}
	for round := 0; b.series()["upload_overdue_seconds 0 t"] == 0; round++ { // a slow response looks like an active segment
		if round == 100 {
			t.Fatal("the closed segment is not found")
		}
		b.clock = b.clock.Add(30 * time.Second)
		b.rounds(1)
	}
	beyond := []question{{Partition: b.Last().Partitions[0], offset: 1000}}
	if got, err := b.prober.brokers[0].fetch(t.Context(), beyond, logEnd, 1, searchWait); err != nil || len(got.failed) != 1 {
		t.Errorf("an offset out of range: %d failed partitions, %v; want 1", len(got.failed), err)
	}
}

// A broker whose quota is used up responds at once, whatever the segment is.
func TestThrottledProbeProvesNothing(t *testing.T) {
	t.Parallel()
	b := emptyBed(t, nil)
	b.produce(b.clock)
	b.rounds(1)
	if err := b.cluster.Roll("t", 0); err != nil { // or the simulation would delay the request
		t.Fatal(err)
	}
	b.cluster.Kfake().ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.ThrottleMillis = 1
		return resp, nil, true
	})
	leader := b.prober.brokers[0]
	leader.segments = leader
	leader.allow(t.Context(), fetchesPerRound, documentedBytes, time.Hour)
	if _, err := leader.spend(t.Context(), []question{{Partition: b.Last().Partitions[0]}}, logEnd, 1, confirmWait); !errors.Is(err, errThrottled) || leader.left() {
		t.Errorf("%v, and further requests: %t; want %v, and none", err, leader.left(), errThrottled)
	}
}

func TestBytes(t *testing.T) {
	b := newBed(t, sim.Options{Topics: sim.SampleTopics()}, Options{Topics: []string{"clicks"}})
	b.update("clicks", func(l *tierlog.Log) { l.Upload(299); l.DeleteLocal(200) })
	b.cluster.Kfake().ControlKey(int16(kmsg.DescribeLogDirs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.cluster.Kfake().KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeLogDirsResponse)
		size := func(log kmsg.DescribeLogDirsResponseDirTopicPartition) []kmsg.DescribeLogDirsResponseDirTopic {
			return []kmsg.DescribeLogDirsResponseDirTopic{{Topic: "clicks", Partitions: []kmsg.DescribeLogDirsResponseDirTopicPartition{log}}}
		}
		resp.Dirs = []kmsg.DescribeLogDirsResponseDir{
			{Dir: "/a", UsableBytes: 700, TotalBytes: 9000, Topics: size(kmsg.DescribeLogDirsResponseDirTopicPartition{Size: 2000})},
			{Dir: "/old", UsableBytes: -1, TotalBytes: -1, Topics: size(kmsg.DescribeLogDirsResponseDirTopicPartition{Size: 5, IsFuture: true})},
			{Dir: "/failed", ErrorCode: kerr.KafkaStorageError.Code},
			{Dir: "/\xff", UsableBytes: 1},
			{Dir: "/\xfe", UsableBytes: 2},
		}
		return resp, nil, true
	})
	b.rounds(1)
	b.wantSeries(map[string]float64{
		"local_bytes 0 clicks": 2000, "pending_bytes 0 clicks": 1000, "topic_local_bytes clicks": 2000, "topic_pending_bytes clicks": 1000,
		"log_dir_usable_bytes /a 0": 700, "log_dir_usable_bytes /a 1": 700, "log_dir_total_bytes /a 2": 9000, // two of them lead nothing
		"log_dir_usable_bytes /old 0": absent, "log_dir_usable_bytes /failed 0": absent, "log_dir_usable_bytes /\uFFFD 0": 1,
	})
}

func TestInvalidHistory(t *testing.T) {
	if err := (&Monitor{}).Restore([]byte("text")); err == nil {
		t.Error("no error")
	}
}
