// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package scale

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/machine"
	"tiergate/test/kit/stand"
)

const (
	busyTopic, busyPartitions = "orders", 1000
	// Each tick appends one batch to each of the next appendsPerTick partitions.
	appendsPerSecond, appendsPerTick = 3000, 30
	// roundSeconds is the monitor's default interval, and that of Kafka's copy tasks.
	roundSeconds = 30
)

// busyBroker is a real broker with Kafka's default interval between copies, and a producer that does not use tiergate.
type busyBroker struct {
	*kafka.Cluster
	copies   *cluster.Copies
	producer *kgo.Client
}

func newBusyBroker(b *testing.B) *busyBroker {
	copies, err := cluster.NewCopies(b.Context(), kafka.Kafka41, b.TempDir())
	must(b, err)
	properties := kafka.Undisturbed()
	maps.Copy(properties, copies.Properties())
	properties["remote.log.manager.task.interval.ms"] = "30000"
	properties["rlmm.config.remote.log.metadata.topic.num.partitions"] = "50"
	broker := &busyBroker{copies: copies, Cluster: stand.Brokers(b, kafka.Options{
		Version: kafka.Kafka41, TieredStorage: kafka.TieredStorageOn, HeapMiB: 1024, Properties: properties,
		JVM: append(stand.QuietJava(), "-XX:TieredStopAtLevel=4", "-XX:-UseDynamicNumberOfCompilerThreads"),
	})}
	must(b, broker.CreateTopic(b.Context(), busyTopic, busyPartitions, 1, map[string]string{
		"remote.storage.enable": "true", "segment.ms": "3600000", "segment.index.bytes": "65536",
	}))
	broker.producer, err = broker.Client(kgo.ProducerLinger(0))
	must(b, err)
	b.Cleanup(broker.producer.Close)
	return broker
}

// writeAll appends one record of some age to each partition.
func (k *busyBroker) writeAll(b *testing.B, age func(partition int32) time.Duration) {
	var records []*kgo.Record
	for p := range int32(busyPartitions) {
		records = append(records, &kgo.Record{Topic: busyTopic, Partition: p, Timestamp: time.Now().Add(-age(p))})
	}
	must(b, k.producer.ProduceSync(b.Context(), records...).FirstErr())
}

// cpu returns the broker's CPU time without that of the JVM's compiler threads. They work in bursts for many minutes after
// a start, which would hide the difference between two rounds.
func (k *busyBroker) cpu() (time.Duration, error) {
	pid := k.Brokers()[0].PID()
	usage, err := machine.Of(pid)
	if err != nil {
		return 0, err
	}
	threads, err := procfs.AllThreads(pid)
	for _, thread := range threads {
		if name, _ := thread.Comm(); strings.Contains(name, "Compiler") { // Other threads may have ended.
			stat, err := thread.Schedstat()
			if err != nil {
				return 0, err
			}
			usage.CPU -= time.Duration(stat.RunningNanoseconds)
		}
	}
	return usage.CPU, err
}

// cost is what a round has cost: the broker's CPU time for an append, on average and in the worst second, and the
// producer's 99th percentile.
type cost struct{ mean, worst, p99 time.Duration }

// produce appends at a fixed rate. Latencies count from the time at which a record was due.
func (k *busyBroker) produce(ctx context.Context, seconds int) (c cost, failed error) {
	const tick = time.Second * appendsPerTick / appendsPerSecond
	var (
		mu        sync.Mutex
		latencies []time.Duration
		partition int32
	)
	due := time.Now()
	before, failed := k.cpu()
	for range seconds {
		for range appendsPerSecond / appendsPerTick {
			due = due.Add(tick)
			time.Sleep(time.Until(due)) //nolint:forbidigo // The rate is fixed.
			at := due
			for range appendsPerTick {
				partition = (partition + 1) % busyPartitions
				k.producer.Produce(ctx, &kgo.Record{Topic: busyTopic, Partition: partition, Value: make([]byte, 100)}, func(_ *kgo.Record, err error) {
					mu.Lock()
					defer mu.Unlock()
					latencies = append(latencies, time.Since(at))
					failed = cmp.Or(failed, err)
				})
			}
		}
		now, err := k.cpu()
		if err != nil {
			return c, err
		}
		each := (now - before) / appendsPerSecond
		c.mean += each / time.Duration(seconds)
		c.worst = max(c.worst, each)
		before = now
	}
	if err := k.producer.Flush(ctx); err != nil {
		return c, err
	}
	slices.Sort(latencies)
	c.p99 = latencies[len(latencies)*99/100]
	return c, failed
}
