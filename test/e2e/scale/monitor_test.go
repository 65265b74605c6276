// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package scale

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// What is monitored: 2,000 partitions, on three real brokers.
const (
	monitoredTopics     = 20
	monitoredPartitions = 100 // of each
	monitorInterval     = 10 * time.Second
)

// BenchmarkMonitor reports what the upload monitor costs tiergate, with real brokers of 4.1 and
// brokers that have -6, after it has shown what a client gets for each partition. An operation
// is an interval.
func BenchmarkMonitor(b *testing.B) {
	for _, version := range []string{kafka.Kafka41, kafka.Kafka43} {
		b.Run(version, func(b *testing.B) {
			brokers := stand.Brokers(b, kafka.Options{
				Version: version, TieredStorage: kafka.TieredStorageOn, HeapMiB: 512, Nodes: []kafka.NodeOptions{{NodeID: 1}, {NodeID: 2}, {NodeID: 3}},
			})
			ports, err := kafka.FreePorts(4)
			must(b, err)
			bootstrap := kafka.Loopback(ports[0])
			g := stand.Start(b, b.Context(), fmt.Sprintf(`
upstream: {bootstrap_servers: [%q]}
listeners: [{name: a, bootstrap: %q, nodes: "127.0.0.1:%d-%d", first_node_id: 1, advertised_host: 127.0.0.1}]
monitor: {interval: %v}
`, brokers.BootstrapServers()[0], bootstrap, ports[1], ports[3], monitorInterval))
			through, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.DisableClientMetrics())
			must(b, err)
			defer through.Close()
			compareMonitor(b, g, through, uploadParts(b, brokers))

			before := metric(b, g, "process_cpu_seconds_total")
			for b.Loop() {
				time.Sleep(monitorInterval) //nolint:forbidigo // The CPU time is measured over this interval.
			}
			b.ReportMetric((metric(b, g, "process_cpu_seconds_total")-before)*1e3/float64(b.N), "CPU-ms/op")
			b.ReportMetric(metric(b, g, "process_resident_memory_bytes")/1e6, "MB")
		})
	}
}

// uploadParts makes the topics, and returns their names when the first half of each partition's
// records is uploaded. The number of records differs between partitions.
func uploadParts(b *testing.B, brokers *kafka.Cluster) []string {
	b.Helper()
	var names []string
	for i := range monitoredTopics {
		names = append(names, fmt.Sprintf("monitored-%02d", i))
	}
	must(b, brokers.CreateTopics(b.Context(), names, monitoredPartitions, 1, map[string]string{"remote.storage.enable": "true", "segment.ms": "60000"}))
	client, err := brokers.Client()
	must(b, err)
	defer client.Close()
	for _, age := range []time.Duration{time.Hour, 0} { // the second records roll the segment of the first
		var records []*kgo.Record
		for i, name := range names {
			for p := range int32(monitoredPartitions) {
				for range 1 + i + int(p)%7 {
					records = append(records, &kgo.Record{Topic: name, Partition: p, Value: []byte("x"), Timestamp: time.Now().Add(-age)})
				}
			}
		}
		must(b, client.ProduceSync(b.Context(), records...).FirstErr())
	}
	must(b, kafka.Poll(b.Context(), "the uploads", func(ctx context.Context) error {
		offsets, err := brokers.ListOffsets(ctx, names, cluster.Partitions(monitoredPartitions), codec.LatestTieredTimestamp)
		for i, name := range names {
			for p, at := range offsets[name] {
				if want := int64(i + int(p)%7); at.Offset != want && err == nil {
					err = fmt.Errorf("%s-%d is uploaded up to %d, want %d", name, p, at.Offset, want)
				}
			}
		}
		return err
	}))
	return names
}

// compareMonitor waits until the metrics have, for every partition, what a client gets, and the age
// of the oldest pending record, which takes some intervals after the start.
func compareMonitor(b *testing.B, g *stand.Gate, client *kgo.Client, topics []string) {
	b.Helper()
	want := make(map[string]float64)
	for name, timestamp := range map[string]int64{
		"latest_tiered": codec.LatestTieredTimestamp, "earliest_pending_upload": codec.EarliestPendingUploadTimestamp, "log_end": codec.LatestTimestamp,
	} {
		offsets, err := kafka.ListOffsets(b.Context(), client, topics, cluster.Partitions(monitoredPartitions), timestamp)
		must(b, err)
		for topic, of := range offsets {
			for p, at := range of {
				want[fmt.Sprintf("tiergate_monitor_%s_offset{partition=\"%d\",topic=%q}", name, p, topic)] = float64(at.Offset)
			}
		}
	}
	if len(want) != 3*monitoredTopics*monitoredPartitions {
		b.Fatalf("a client gets %d offsets", len(want))
	}
	must(b, kafka.Poll(b.Context(), "the same in the metrics", func(ctx context.Context) error {
		page, err := g.Get(ctx, "/metrics")
		if err != nil {
			return err
		}
		same, ages := 0, 0
		for series, value := range gate.Series(page) {
			if strings.HasPrefix(series, "tiergate_monitor_oldest_pending_age_seconds{") {
				ages++
			}
			if offset, ok := want[series]; ok && offset == value {
				same++
			}
		}
		if same != len(want) || ages != len(want)/3 {
			return fmt.Errorf("%d of %d are the same, and there are %d ages", same, len(want), ages)
		}
		return nil
	}))
	b.Logf("%d offsets of the monitor are what a client gets", len(want))
}

var must = stand.Must
