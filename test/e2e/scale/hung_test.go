// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package scale

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
	"tiergate/upstream/monitor/overdue"
)

// BenchmarkHungCopy reports how long `tiergate offsets --check` takes to name the one partition of 1,000 whose copy hangs.
// Each of the others has an uploaded segment, and a pending record in its active segment.
func BenchmarkHungCopy(b *testing.B) {
	const topic, partitions, hung = "orders", 1000, 617
	ctx := b.Context()
	copies, err := cluster.NewCopies(ctx, kafka.Kafka41, b.TempDir())
	must(b, err)
	must(b, copies.Set(topic, hung, cluster.Hang()))
	properties := kafka.Undisturbed()
	maps.Copy(properties, copies.Properties())
	properties["remote.log.manager.task.interval.ms"] = "30000" // Kafka's default
	brokers := stand.Brokers(b, kafka.Options{
		Version: kafka.Kafka41, TieredStorage: kafka.TieredStorageOn, HeapMiB: 512, Properties: properties, JVM: stand.QuietJava(),
		Nodes: []kafka.NodeOptions{{NodeID: 1}, {NodeID: 2, Role: kafka.RoleBroker}, {NodeID: 3, Role: kafka.RoleBroker}},
	})
	must(b, brokers.CreateTopic(ctx, topic, partitions, 1, map[string]string{
		"remote.storage.enable": "true", "segment.ms": "1800000", "segment.index.bytes": "4096",
	}))

	client, err := brokers.Client()
	must(b, err)
	defer client.Close()
	for _, age := range []time.Duration{time.Hour, 0} { // The second record closes the segment of the first.
		var records []*kgo.Record
		for p := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Timestamp: time.Now().Add(-age)})
		}
		must(b, client.ProduceSync(ctx, records...).FirstErr())
	}

	var states map[overdue.State]int
	check := func(ctx context.Context) error {
		out, _ := exec.CommandContext(ctx, stand.Binary(), "offsets", "-b", brokers.BootstrapServers()[0], "--check", "--json").Output()
		states = map[overdue.State]int{}
		var named []string
		for line := range bytes.Lines(out) {
			var row struct {
				Partition int32
				State     overdue.State
				Cause     overdue.Cause
			}
			if err := json.Unmarshal(line, &row); err != nil {
				return err
			}
			states[row.State]++
			if row.State == overdue.Overdue || row.Cause != "" {
				named = append(named, fmt.Sprintf("%d %s %s", row.Partition, row.State, row.Cause))
			}
		}
		if want := fmt.Sprintf("%d %s %s", hung, overdue.Overdue, overdue.CopyHangs); !slices.Equal(named, []string{want}) {
			return fmt.Errorf("tiergate names %q, want %q", named, want)
		}
		return nil
	}
	stand.Await(b, ctx, "the copy to become overdue", check)
	for b.Loop() {
		must(b, check(ctx))
	}
	b.ReportMetric(float64(states[overdue.OnTime]), "on-time")
	b.ReportMetric(float64(states[overdue.Unknown]), "unknown")
}
