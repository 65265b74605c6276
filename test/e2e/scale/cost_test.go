// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package scale

import (
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// observer returns the arguments of a tiergate that looks at a broker. nil leaves the broker alone.
type observer func(*testing.B, *busyBroker) []string

func serveEvery(interval string) observer {
	return func(b *testing.B, k *busyBroker) []string {
		ports, err := kafka.FreePorts(1)
		must(b, err)
		file := filepath.Join(b.TempDir(), "monitor.yaml")
		text := fmt.Appendf(nil, "upstream: {bootstrap_servers: [%q]}\nmonitor: {interval: %s}\nadmin: {address: %q}\n",
			k.BootstrapServers()[0], interval, kafka.Loopback(ports[0]))
		must(b, os.WriteFile(file, text, 0o600))
		return []string{"serve", file}
	}
}

func watch(_ *testing.B, k *busyBroker) []string {
	return []string{"offsets", "-b", k.BootstrapServers()[0], "--watch"}
}

// triplets are three equal brokers, each a cluster of its own.
type triplets [3]*busyBroker

// BenchmarkMonitorCost reports what a broker with 1,000 partitions and its producer feel of the monitor, and of
// `tiergate offsets --watch`. It fails above the documented bounds.
//
// A broker's CPU time drifts by more than the cost that is to be measured. So three brokers work at the same time: one is
// alone, one has the monitor, and one has the command. They change roles after each round, and an operation is three rounds.
// Each round starts new processes, so it includes the first probes and ages.
func BenchmarkMonitorCost(b *testing.B) {
	var brokers triplets
	for i := range brokers {
		brokers[i] = newBusyBroker(b)
		brokers[i].writeAll(b, func(int32) time.Duration { return 0 })
	}
	// The compiler needs to have seen all kinds of requests, as in a broker that has been running for a while.
	often := serveEvery("200ms")
	for range 10 {
		brokers.round(b, 4, often, often, often)
	}
	brokers.round(b, 20, watch, watch, watch)
	b.Run("healthy", brokers.compare)

	b.Run("outage", func(b *testing.B) {
		for _, k := range brokers {
			for p := range int32(busyPartitions) {
				must(b, k.copies.Set(busyTopic, p, cluster.CopyFault{Fails: true}))
			}
			k.writeAll(b, func(int32) time.Duration { return -59*time.Minute - 59*time.Second }) // This closes every segment.
		}
		brokers.round(b, roundSeconds, watch, watch, watch)
		brokers.compare(b)
	})
}

// round produces to all brokers for some seconds, during which each has its observer.
func (brokers triplets) round(b *testing.B, seconds int, observers ...observer) (costs [3]cost) {
	for i, observe := range observers {
		if observe == nil {
			continue
		}
		cmd := exec.CommandContext(b.Context(), stand.Binary(), observe(b, brokers[i])...)
		must(b, cmd.Start())
		defer func() {
			must(b, cmd.Process.Kill())
			if _ = cmd.Wait(); cmd.ProcessState.Exited() {
				b.Errorf("%v has ended by itself: %v", cmd, cmd.ProcessState)
			}
		}()
	}
	var failures [3]error
	var producers sync.WaitGroup
	for i, k := range brokers {
		producers.Go(func() { costs[i], failures[i] = k.produce(b.Context(), seconds) })
	}
	producers.Wait()
	must(b, errors.Join(failures[:]...))
	return costs
}

// compare reports the cost of each observer, relative to that of the broker that was alone in the same round.
func (brokers triplets) compare(b *testing.B) {
	// The broker at index shift is alone, the next has the monitor, and the one after it has the command.
	var rounds [3][][3]cost
	for b.Loop() {
		for shift := range rounds {
			observers := make([]observer, 3)
			observers[(shift+1)%3] = serveEvery("30s")
			observers[(shift+2)%3] = watch
			rounds[shift] = append(rounds[shift], brokers.round(b, roundSeconds, observers...))
		}
	}
	b.Log(rounds)

	for i, name := range []string{"monitor", "watch"} {
		for _, figure := range []struct {
			name  string
			of    func(cost) time.Duration
			bound float64
		}{
			{"mean", func(c cost) time.Duration { return c.mean }, 1.05},
			{"worst", func(c cost) time.Duration { return c.worst }, 1.5},
			{"p99", func(c cost) time.Duration { return c.p99 }, math.Inf(1)},
		} {
			var ratios [3][]float64
			for shift := range rounds {
				for _, costs := range rounds[shift] {
					ratios[shift] = append(ratios[shift], float64(figure.of(costs[(shift+1+i)%3]))/float64(figure.of(costs[shift])))
				}
			}
			got := estimateOf(ratios)
			b.ReportMetric(got.ratio, name+"-"+figure.name)
			b.Logf("%s-%s: %v", name, figure.name, got)
			if err := got.within(figure.bound); err != nil {
				b.Errorf("%s-%s: %v", name, figure.name, err)
			}
		}
	}
}

// estimate is a ratio, and twice its standard error.
type estimate struct{ ratio, margin float64 }

func (e estimate) String() string { return fmt.Sprintf("%.3f ± %.3f", e.ratio, e.margin) }

// estimateOf returns the geometric mean of the ratios of all shifts, in which the brokers' own differences cancel out. So
// only the spread within each shift is noise. With one round of each shift, the margin is NaN.
func estimateOf(ratios [3][]float64) estimate {
	var mean, squares, n float64
	for _, shift := range ratios {
		var own float64
		for _, ratio := range shift {
			own += math.Log(ratio) / float64(len(shift))
		}
		for _, ratio := range shift {
			deviation := math.Log(ratio) - own
			squares += deviation * deviation
			n++
		}
		mean += own / 3
	}
	ratio := math.Exp(mean)
	return estimate{ratio, 2 * ratio * math.Sqrt(squares/(n-3)/n)}
}

// within does not judge a run whose noise could hide all the cost that the bound allows.
func (e estimate) within(bound float64) error {
	decided := e.margin < bound-1 || e.margin < math.Abs(e.ratio-bound)
	switch {
	case math.IsInf(bound, 1):
		return nil
	case !decided:
		return fmt.Errorf("cannot tell whether %v is at most %v: use an idle machine, or a larger -benchtime", e, bound)
	case e.ratio > bound:
		return fmt.Errorf("%v is above %v", e, bound)
	}
	return nil
}

func TestCostIsJudged(t *testing.T) {
	stand.Tier(t, stand.CI)
	// The second broker needs a fifth more CPU time than the others.
	own := [3]float64{1.2, 1 / 1.2, 1}
	for _, c := range []struct {
		cost  float64
		noise []float64
		want  string
	}{
		{1.04, []float64{0.99, 1, 1.01}, "<nil>"},
		{1.06, []float64{0.99, 1, 1.01}, "1.060 ± 0.007 is above 1.05"},
		{1.04, []float64{0.8, 1, 1.25}, "cannot tell whether 1.040 ± 0.155 is at most 1.05: use an idle machine, or a larger -benchtime"},
		{2, []float64{0.8, 1, 1.25}, "2.000 ± 0.298 is above 1.05"},
		{1, []float64{1}, "cannot tell whether 1.000 ± NaN is at most 1.05: use an idle machine, or a larger -benchtime"},
	} {
		var ratios [3][]float64
		for shift := range ratios {
			for _, noise := range c.noise {
				ratios[shift] = append(ratios[shift], c.cost*own[shift]*noise)
			}
		}
		if got := fmt.Sprint(estimateOf(ratios).within(1.05)); got != c.want {
			t.Errorf("a cost of %v with the noise %v: got %q, want %q", c.cost, c.noise, got, c.want)
		}
	}
}
