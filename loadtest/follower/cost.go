// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/replication"
)

// The load of MeasureCost.
const (
	// CostPartitions is the number of partitions that SendPaced writes to.
	CostPartitions = 6
	costValueSize  = 1024
	// costPace is the time between two records of the latency measurement.
	costPace = time.Millisecond
)

// CostOptions are the options of MeasureCost.
type CostOptions struct {
	// Version of Kafka.
	Version string
	// Binary is the path of tiergate.
	Binary string
	// Rounds is how often each path is measured, after a warm-up. Default: 5.
	Rounds int
	// Records is how many records a round sends as fast as possible. Default: 200,000.
	Records int
	// PacedRecords is how many it then sends at 1,000 a second. Default: 5,000.
	PacedRecords int
	// Logger gets the progress.
	Logger *slog.Logger
}

// Cost is what a producer with acks=all measured on one replication path.
type Cost struct {
	Kafka string
	// Proxied is true if the records were replicated through tiergate.
	Proxied bool
	// Rounds are the measurements, in order.
	Rounds []CostRound
	// Bytes are the values that were acknowledged, and ProxiedBytes what the leader's tiergate
	// received. Both include the warm-up.
	Bytes, ProxiedBytes int64
}

// CostRound is one measurement of a path.
type CostRound struct {
	// MiBPerSecond is the throughput of values, when records are sent as fast as possible.
	MiBPerSecond float64
	// P50 and P99 are the times until the acknowledgement, at 1,000 records a second.
	P50, P99 time.Duration
	// ProxyCPU is the processor time of the leader's tiergate while records were sent as fast as possible.
	ProxyCPU time.Duration
}

// MeasureCost returns the direct path and the path through tiergate. Two brokers follow each
// other, and only one has tiergate in front of it. So the rounds of both paths alternate without a
// restart, and other load on the machine affects both.
func MeasureCost(ctx context.Context, o CostOptions) ([]Cost, error) {
	const proxied, bypassed int32 = 2, 3 // node 1 is the controller, which would make the paths unequal
	o.Rounds = cmp.Or(o.Rounds, 5)
	o.Records = cmp.Or(o.Records, 200_000)
	o.PacedRecords = cmp.Or(o.PacedRecords, 5000)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	brokers, err := replication.Launch(ctx, replication.Options{
		Version: o.Version, Binary: o.Binary, Mode: replication.Always, Brokers: 3, Bypassed: []int32{bypassed}, Logger: o.Logger,
	})
	if err != nil {
		return nil, err
	}
	defer brokers.Close()
	client, err := brokers.Client(kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerLinger(0))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	paths := []producer{{brokers, client, "direct", []int32{bypassed, proxied}}, {brokers, client, "proxied", []int32{proxied, bypassed}}}
	for _, p := range paths {
		// With a minimum of 2, every acknowledgement waits for the follower.
		if err := brokers.CreateAssigned(ctx, p.topic, CostPartitions, p.replicas, map[string]string{"min.insync.replicas": "2"}); err != nil {
			return nil, err
		}
	}
	bytes := int64(o.Rounds+1) * int64(o.Records+o.PacedRecords) * costValueSize
	costs := []Cost{{Kafka: o.Version, Bytes: bytes}, {Kafka: o.Version, Proxied: true, Bytes: bytes}}
	for round := range o.Rounds + 1 {
		for i, p := range paths {
			measured, err := p.measure(ctx, o)
			if err != nil {
				return nil, fmt.Errorf("produce to topic %s of Kafka %s: %w", p.topic, o.Version, err)
			}
			o.Logger.Info("produced", "kafka", o.Version, "path", p.topic, "round", round, "mib_per_second", int(measured.MiBPerSecond), "p99", measured.P99.String())
			if round > 0 { // the first one warms the brokers up
				costs[i].Rounds = append(costs[i].Rounds, measured)
			}
		}
	}
	// tiergate updates the metric about once a second.
	return costs, cluster.Poll(ctx, "the records in tiergate's metrics", func(ctx context.Context) error {
		for i, p := range paths {
			received, err := brokers.Gate(p.replicas[0]).Metric(ctx, "tiergate_received_bytes_total")
			if err != nil {
				return err
			}
			if costs[i].ProxiedBytes = int64(received); costs[i].Proxied && costs[i].ProxiedBytes < bytes {
				return fmt.Errorf("it has received %d of %d bytes", costs[i].ProxiedBytes, bytes)
			}
		}
		return nil
	})
}

// producer writes to the topic of one path.
type producer struct {
	cluster  *replication.Cluster
	client   *kgo.Client
	topic    string
	replicas []int32 // the first one leads
}

func (p producer) measure(ctx context.Context, o CostOptions) (CostRound, error) {
	const cpu = "process_cpu_seconds_total"
	gate := p.cluster.Gate(p.replicas[0])
	before, err := gate.Metric(ctx, cpu)
	if err != nil {
		return CostRound{}, err
	}
	began := time.Now()
	if _, err := SendPaced(ctx, p.client, p.topic, o.Records, 0); err != nil {
		return CostRound{}, err
	}
	r := CostRound{MiBPerSecond: float64(o.Records) * costValueSize / (1 << 20) / time.Since(began).Seconds()}
	after, err := gate.Metric(ctx, cpu)
	if err != nil {
		return CostRound{}, err
	}
	r.ProxyCPU = time.Duration((after - before) * float64(time.Second))
	latencies, err := SendPaced(ctx, p.client, p.topic, o.PacedRecords, costPace)
	if err != nil {
		return CostRound{}, err
	}
	slices.Sort(latencies)
	r.P50, r.P99 = latencies[len(latencies)/2], latencies[len(latencies)*99/100]
	return r, nil
}

// SendPaced produces n records of 1 KiB, one at each pace, and returns their latencies. A latency starts when the record
// was due, so that a stall counts for every record that it delays. The client must have the manual partitioner.
func SendPaced(ctx context.Context, client *kgo.Client, topic string, n int, pace time.Duration) ([]time.Duration, error) {
	latencies, errs, value := make([]time.Duration, n), make([]error, n), make([]byte, costValueSize)
	var pending sync.WaitGroup
	began := time.Now()
	for i := 0; i < n && ctx.Err() == nil; i++ {
		due := began.Add(time.Duration(i) * pace)
		if wait := time.Until(due); wait > 0 {
			time.Sleep(wait) //nolint:forbidigo // It paces the records.
		}
		pending.Add(1)
		client.Produce(ctx, &kgo.Record{Topic: topic, Partition: int32(i % CostPartitions), Value: value}, func(_ *kgo.Record, err error) {
			latencies[i], errs[i] = time.Since(due), err
			pending.Done()
		})
	}
	// Flush returns when ctx ends; the callbacks of sent records may not.
	if err := cmp.Or(client.Flush(ctx), ctx.Err()); err != nil {
		return nil, err
	}
	pending.Wait()
	return latencies, cmp.Or(errs...)
}

// CostTable returns the results of MeasureCost.
func CostTable(costs []Cost) report.Table {
	table := report.Table{
		Title: "The cost on the replication path",
		Text: fmt.Sprintf("One producer with acks=all writes records of %d bytes to %d partitions with two replicas. "+
			"It sends as fast as possible for the throughput, and 1,000 records a second for the latency. "+
			"Each cell has the median of the rounds, and their range.", costValueSize, CostPartitions),
		Head: []string{"Kafka", "replication", "MiB/s", "p50, ms", "p99, ms", "tiergate's CPU at full speed, ms per round"},
	}
	for _, c := range costs {
		cell := func(of func(CostRound) float64) string {
			var values []float64
			for _, r := range c.Rounds {
				values = append(values, of(r))
			}
			s := report.NewSpread(values)
			return fmt.Sprintf("%.1f (%.1f to %.1f)", s.Median, s.Min, s.Max)
		}
		path := "directly"
		if c.Proxied {
			path = through
		}
		table.Rows = append(table.Rows, []string{
			c.Kafka, path, cell(func(r CostRound) float64 { return r.MiBPerSecond }),
			cell(func(r CostRound) float64 { return r.P50.Seconds() * 1000 }),
			cell(func(r CostRound) float64 { return r.P99.Seconds() * 1000 }),
			cell(func(r CostRound) float64 { return r.ProxyCPU.Seconds() * 1000 }),
		})
	}
	return table
}
