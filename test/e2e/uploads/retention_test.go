// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/test/kit/stand"
)

// A record with a timestamp in the future keeps its segment on the disk, although that is uploaded.
func (f *fleet) testKept(t *testing.T) {
	const topic = "future"
	ctx := t.Context()
	must(t, f.cluster.CreateTopic(ctx, topic, 1, 1, map[string]string{
		"remote.storage.enable": "true", "segment.bytes": fmt.Sprint(segmentBytes), "local.retention.ms": "1000", "retention.ms": "-1",
	}))
	defer f.cluster.Admin().DeleteTopics(ctx, topic)
	client, err := f.cluster.Client()
	must(t, err)
	defer client.Close()
	for range 45 {
		must(t, client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: make([]byte, batchBytes), Timestamp: time.Now().Add(50 * time.Minute)}).FirstErr())
	}

	monitored := *f
	monitored.gate = stand.Start(t, ctx, fmt.Sprintf("upstream: {bootstrap_servers: [%q]}\nmonitor: {interval: 1s, topics: [%s]}\n",
		f.cluster.BootstrapServers()[0], topic))
	stand.Await(t, ctx, "segments that stay", func(ctx context.Context) error {
		got, err := monitored.values(ctx, topic)
		if err != nil {
			return err
		}
		if size := f.localBytes(topic); got["local_retention_overdue_seconds"] < 3 || got["local_bytes"] != size || got["pending_bytes"] > 1.2*segmentBytes {
			return fmt.Errorf("%v, and files of %v bytes", got, size)
		}
		return nil
	})
	series, err := monitored.series(ctx)
	must(t, err)
	for _, node := range f.cluster.Brokers() {
		labels := fmt.Sprintf(`{dir=%q,node="%d"}`, node.DataDir(), node.NodeID())
		if usable := series["tiergate_monitor_log_dir_usable_bytes"+labels]; usable <= 0 || usable > series["tiergate_monitor_log_dir_total_bytes"+labels] {
			t.Errorf("%v usable bytes of %s", usable, labels)
		}
	}
}

// values returns the series of a topic's partition by their short names.
func (f *fleet) values(ctx context.Context, topic string) (map[string]float64, error) {
	series, err := f.series(ctx)
	values := map[string]float64{}
	for name, value := range series {
		if short, found := strings.CutSuffix(name, fmt.Sprintf(`{partition="0",topic=%q}`, topic)); found {
			values[strings.TrimPrefix(short, "tiergate_monitor_")] = value
		}
	}
	return values, err
}

// localBytes returns the size of the segment files of a topic with one replica.
func (f *fleet) localBytes(topic string) (size float64) {
	for _, node := range f.cluster.Brokers() {
		paths, _ := filepath.Glob(filepath.Join(node.DataDir(), topic+"-0", "*.log"))
		for _, path := range paths {
			if info, err := os.Stat(path); err == nil {
				size += float64(info.Size())
			}
		}
	}
	return size
}
