// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/follower"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/machine"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

var baselineFlag = flag.String("baseline", "", "another tiergate binary for BenchmarkCostOfTheWay")

// BenchmarkCostOfTheWay measures acks=all with one leader and one follower. Only the proxy between them changes.
// An iteration is a round, and the order of the proxies rotates.
func BenchmarkCostOfTheWay(b *testing.B) {
	c := launch(b, replication.Options{Version: kafka.Kafka41, Mode: replication.Always, Properties: map[string]string{"replica.fetch.wait.max.ms": "500"}})
	c.Must(c.CreateAssigned(c.Ctx, "cost", follower.CostPartitions, []int32{2, 1}, map[string]string{"min.insync.replicas": "2"}))
	producer, err := c.Client(kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerLinger(0))
	c.Must(err)
	defer producer.Close()
	c.Must(c.proxies.Gate(2).Stop())

	front, back := c.proxies.GateAddress(2), c.Node(2).ListenerAddress(replication.Listener)
	tiergate := func(binary string) func() (*kafka.Process, error) {
		return func() (*kafka.Process, error) {
			g, err := gate.Start(c.Ctx, gate.Options{Binary: binary, Folder: b.TempDir(), Config: fmt.Sprintf(
				"upstream: {bootstrap_servers: [%[2]q]}\nlisteners: [{name: replication, direct: {%[1]q: %[2]q}}]\nreplica_bootstrap: always\n", front, back)})
			if err != nil {
				return nil, err
			}
			return g.Process(), nil
		}
	}
	type way struct {
		name  string
		start func() (*kafka.Process, error)
		// figures has p50 and p99 in ms, and the proxy's CPU time in ms at the pace and at full speed.
		figures [4][]float64
	}
	ways := []*way{
		{name: "tiergate", start: tiergate(stand.Binary())},
		{name: "HAProxy", start: func() (*kafka.Process, error) {
			return gate.Relay{Program: gate.HAProxy, Listen: front, Broker: back, Threads: 2, Folder: b.TempDir()}.Start(c.Ctx)
		}},
	}
	if *baselineFlag != "" {
		ways = append(ways, &way{name: "baseline", start: tiergate(*baselineFlag)})
	}
	play := func(round int) {
		for i := range ways {
			w := ways[(i+round)%len(ways)]
			process, err := w.start()
			c.Must(err)
			measure := func(n int, pace time.Duration) (latencies []float64, cpu float64) {
				before, err := machine.Of(process.PID())
				c.Must(err)
				latencies = c.produce(producer, n, pace)
				after, err := machine.Of(process.PID())
				c.Must(err)
				return latencies, (after.CPU - before.CPU).Seconds() * 1000
			}
			c.produce(producer, 100, 0) // the follower has then connected
			latencies, paced := measure(3000, time.Millisecond)
			_, full := measure(200_000, 0)
			process.Kill()
			longest := slices.Max(latencies)
			b.Logf("round %2d %-8s the longest wait was %4.0f ms, for record %d", round, w.name, longest, slices.Index(latencies, longest))
			for k, figure := range []float64{quantile(latencies, 0.5), quantile(latencies, 0.99), paced, full} {
				if round > 0 { // the first one warms the brokers up
					w.figures[k] = append(w.figures[k], figure)
				}
			}
		}
	}
	play(0)
	for round := 1; b.Loop(); round++ {
		play(round)
	}

	b.ReportMetric(0, "ns/op")
	for k, unit := range []string{"p50-ms", "p99-ms", "paced-cpu-ms", "full-cpu-ms"} {
		b.ReportMetric(quantile(ways[0].figures[k], 0.5), unit)
	}
	for k, name := range []string{"p50, ms", "p99, ms", "CPU at 1,000 records a second, ms", "CPU at full speed, ms"} {
		for _, w := range ways {
			var ratios []float64
			for round, figure := range w.figures[k] {
				ratios = append(ratios, ways[0].figures[k][round]/figure)
			}
			b.Logf("%-34s %-8s %s; tiergate has %s times that", name, w.name, spread(w.figures[k]), spread(ratios))
		}
	}
}

// produce is follower.SendPaced, with the latencies in ms.
func (c *proxiedLab) produce(client *kgo.Client, n int, pace time.Duration) (millis []float64) {
	latencies, err := follower.SendPaced(c.Ctx, client, "cost", n, pace)
	c.Must(err)
	for _, latency := range latencies {
		millis = append(millis, latency.Seconds()*1000)
	}
	return millis
}

func quantile(values []float64, q float64) float64 {
	return slices.Sorted(slices.Values(values))[int(q*float64(len(values)-1)+0.5)]
}

// spread returns the median and the quartiles.
func spread(values []float64) string {
	return fmt.Sprintf("%.2f (%.2f to %.2f)", quantile(values, 0.5), quantile(values, 0.25), quantile(values, 0.75))
}
