// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/internal/lab/cluster"
	"tiergate/internal/testkit"
	"tiergate/internal/testkit/stand"
)

const (
	segmentBytes, recordBytes = 1 << 20, 10_000
	copyQuota                 = "remote.log.manager.copy.max.bytes.per.second"
)

// backlog is topics of one partition, and a tiergate that only monitors them.
type backlog struct {
	fleet
	client *kgo.Client
}

func (f *fleet) testBacklog(t *testing.T) {
	ctx, topics := t.Context(), []string{"future", "lowered", "slow"}
	must(t, f.cluster.CreateTopics(ctx, topics, 1, 1, map[string]string{
		"remote.storage.enable": "true", "segment.bytes": fmt.Sprint(segmentBytes), "local.retention.ms": "1000", "retention.ms": "-1",
	}))
	defer f.cluster.Admin().DeleteTopics(ctx, topics...)
	client, err := f.cluster.Client(kgo.ProducerBatchMaxBytes(10 * recordBytes))
	must(t, err)
	defer client.Close()
	b := &backlog{fleet: *f, client: client}
	must(t, f.cluster.AlterTopicConfigs(ctx, "lowered", map[string]string{"segment.bytes": "1000000000", "local.retention.ms": "-2"}))
	must(t, f.cluster.AlterTopicConfigs(ctx, "slow", map[string]string{"local.retention.ms": "-2"}))
	must(t, b.write(ctx, "lowered", 200, time.Now().Add(-time.Hour)))
	must(t, b.write(ctx, "lowered", 200, time.Now()))
	must(t, f.cluster.AlterTopicConfigs(ctx, "lowered", map[string]string{"segment.bytes": fmt.Sprint(segmentBytes), "segment.ms": "1000"}))
	must(t, b.write(ctx, "future", 450, time.Now().Add(50*time.Minute)))
	b.monitor(t, "1s")

	t.Run("timestamps in the future", b.testKept)
	t.Run("uploads crawl", b.testCrawl)
	t.Run("lowered configs", b.testLowered)
	t.Run("no more writes", b.testFirstRound)
	_, err = f.cluster.Admin().AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: copyQuota}})
	must(t, err)
}

func (b *backlog) monitor(t *testing.T, interval string) {
	b.gate = stand.Start(t, t.Context(), fmt.Sprintf("upstream: {bootstrap_servers: [%q]}\nmonitor: {interval: %s, topics: [future, lowered, slow]}\n",
		b.cluster.BootstrapServers()[0], interval))
}

func (b *backlog) write(ctx context.Context, topic string, count int, at time.Time) error {
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: make([]byte, recordBytes), Timestamp: at}
	}
	return b.client.ProduceSync(ctx, records...).FirstErr()
}

// values returns the series of a topic's partition by their short names.
func (b *backlog) values(ctx context.Context, topic string) (map[string]float64, error) {
	series, err := b.series(ctx)
	values := map[string]float64{}
	for name, value := range series {
		if short, found := strings.CutSuffix(name, fmt.Sprintf(`{partition="0",topic=%q}`, topic)); found {
			values[strings.TrimPrefix(short, "tiergate_monitor_")] = value
		}
	}
	return values, err
}

// files returns the segment files of a topic from an offset on, the oldest first, and their size.
func (b *backlog) files(topic string, from float64) (all []os.FileInfo, size float64) {
	for _, node := range b.cluster.Brokers() {
		paths, _ := filepath.Glob(filepath.Join(node.DataDir(), topic+"-0", "*.log"))
		for _, path := range paths {
			base, _ := strconv.ParseFloat(strings.TrimSuffix(filepath.Base(path), ".log"), 64)
			if info, err := os.Stat(path); err == nil && base >= from {
				all, size = append(all, info), size+float64(info.Size())
			}
		}
	}
	return all, size
}

func (b *backlog) testKept(t *testing.T) {
	testkit.Await(t, t.Context(), "segments that stay", func(ctx context.Context) error {
		got, err := b.values(ctx, "future")
		files, size := b.files("future", 0)
		if err != nil {
			return err
		}
		if got["local_retention_overdue_seconds"] < 3 || got["local_bytes"] != size || got["pending_bytes"] > 1.2*segmentBytes {
			return fmt.Errorf("%v, and files of %v bytes", got, size)
		}
		t.Logf("%d segments of %.0f bytes: %v", len(files), size, got)
		return nil
	})
	series, err := b.series(t.Context())
	must(t, err)
	for _, node := range b.cluster.Brokers() {
		labels := fmt.Sprintf(`{dir=%q,node="%d"}`, node.DataDir(), node.NodeID())
		if usable := series["tiergate_monitor_log_dir_usable_bytes"+labels]; usable <= 0 || usable > series["tiergate_monitor_log_dir_total_bytes"+labels] {
			t.Errorf("%v usable bytes of %s", usable, labels)
		}
	}
}

// compare returns an error unless the overdue time and the pending bytes are within 20 % of what the
// segment files show. A file is last written just before its segment is closed.
func (b *backlog) compare(ctx context.Context, t *testing.T, uploads int) error {
	got, err := b.values(ctx, "slow")
	if err != nil {
		return err
	}
	first := got["earliest_pending_upload_offset"]
	pending, size := b.files("slow", first)
	if all, _ := b.files("slow", 0); len(pending) < 3 || len(all)-len(pending) < uploads {
		return fmt.Errorf("%d of %d segments are pending", len(pending), len(all))
	}
	age := time.Since(pending[0].ModTime()).Seconds()
	text := fmt.Sprintf("%d closed segments, the oldest for %.1f s, and %.0f pending bytes; the monitor has %.1f s and %.0f bytes",
		len(pending)-1, age, size, got["upload_overdue_seconds"], got["pending_bytes"])
	if age < 15 || math.Abs(got["upload_overdue_seconds"]-age) > 0.2*age || math.Abs(got["pending_bytes"]-size) > 0.2*size {
		return errors.New(text)
	}
	t.Log(text)
	return nil
}

// Records arrive five times as fast as the quota lets the leader upload them.
func (b *backlog) testCrawl(t *testing.T) {
	must(t, cluster.SetBrokerConfig(t.Context(), b.cluster.Admin(), copyQuota, "200000"))
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); b.write(ctx, "slow", 10, time.Now()) == nil; {
			<-tick
		}
	})
	testkit.Await(t, t.Context(), "the age of the backlog", func(ctx context.Context) error { return b.compare(ctx, t, 4) })
}

// The active segment is larger and longer than its configs allow. The monitor has watched it all the time.
func (b *backlog) testLowered(t *testing.T) {
	for range 20 {
		got, err := b.values(t.Context(), "lowered")
		must(t, err)
		if files, _ := b.files("lowered", 0); len(files) != 1 || got["upload_overdue_seconds"] != 0 {
			t.Fatalf("%d segments, want 1 that is not overdue: %v", len(files), got)
		}
		time.Sleep(50 * time.Millisecond) //nolint:forbidigo // The result must stay the same while time passes.
	}
	testkit.Await(t, t.Context(), "a known overdue time", func(ctx context.Context) error {
		got, err := b.values(ctx, "lowered")
		if overdue, known := got["upload_overdue_seconds"]; err == nil && (!known || overdue != 0) {
			return fmt.Errorf("series %v", got)
		}
		return err
	})
}

// A new monitor has one round. It is started again if an upload ends meanwhile.
func (b *backlog) testFirstRound(t *testing.T) {
	b.monitor(t, "1h")
	testkit.Await(t, t.Context(), "the age of the backlog", func(ctx context.Context) error {
		testkit.Await(t, t.Context(), "a round", func(ctx context.Context) error { return b.gauge(ctx, "tiergate_monitor_partitions", 3) })
		if got, _ := b.values(ctx, "lowered"); got["upload_overdue_seconds"] != 0 {
			t.Fatalf("only an active segment: %v", got)
		}
		err := b.compare(ctx, t, 0)
		if err != nil {
			t.Log(err)
			b.gate.Restart(ctx)
		}
		return err
	})
}
