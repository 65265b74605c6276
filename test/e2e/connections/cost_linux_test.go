// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package connections

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"tiergate/test/kit/stand"
)

// BenchmarkConnection opens connections one after the other. Each gets one response, and is closed.
func BenchmarkConnection(b *testing.B) {
	b.Run("plaintext", func(b *testing.B) { compare(b, security{}, 1000, 1) })
	b.Run("ECDSA-P256", func(b *testing.B) { compare(b, withECDSA(b), 300, 1) })
	b.Run("RSA-2048", func(b *testing.B) { compare(b, withRSA(b, 2048), 150, 1) })
	b.Run("RSA-4096", func(b *testing.B) { compare(b, withRSA(b, 4096), 40, 1) })
}

// BenchmarkBurst opens all connections of a round at once. No client gives up.
func BenchmarkBurst(b *testing.B) {
	b.Run("plaintext", func(b *testing.B) { compare(b, security{}, 1000, 1000) })
	b.Run("RSA-2048", func(b *testing.B) { compare(b, withRSA(b, 2048), 400, 400) })
}

// compare reports the medians of tiergate's CPU time and of the elapsed time, for one connection. It also reports the median
// ratio to each baseline within a round. An iteration is a round, and the order of the binaries rotates.
func compare(b *testing.B, secured security, connections, atOnce int) {
	var rigs []*rig
	for _, binary := range binaries(b) {
		r := newRig(b, binary, secured)
		r.round(b, connections, atOnce) // to warm up
		rigs = append(rigs, r)
	}
	cpu, elapsed := make([][]float64, len(rigs)), make([][]float64, len(rigs))
	for first := 0; b.Loop(); first++ {
		for turn := range rigs {
			i := (first + turn) % len(rigs)
			used, took := rigs[i].round(b, connections, atOnce)
			cpu[i] = append(cpu[i], float64(used.Microseconds())/float64(connections))
			elapsed[i] = append(elapsed[i], float64(took.Microseconds())/float64(connections))
		}
	}

	for i, r := range rigs {
		if n := r.failed.Load(); n > 0 {
			b.Logf("binary %d (0 is this one): %d attempts failed, and were repeated", i, n)
		}
	}
	b.ReportMetric(0, "ns/op")
	for name, figures := range map[string][][]float64{"cpu": cpu, "elapsed": elapsed} {
		b.ReportMetric(median(figures[0]), name+"-µs")
		for i := 1; i < len(rigs); i++ {
			ratios := slices.Clone(figures[0])
			for round := range ratios {
				ratios[round] /= figures[i][round]
			}
			b.ReportMetric(median(ratios), fmt.Sprintf("%s/baseline%d", name, i))
		}
	}
}

// maxAttempts is how often a client connects. On a busy machine, a burst can make tiergate's dials time out.
const maxAttempts = 5

// round returns tiergate's CPU time for some connections, and the time until the last one had its response.
func (r *rig) round(b *testing.B, connections, atOnce int) (cpu, elapsed time.Duration) {
	before, began := r.usage(b).CPU, time.Now()
	clients, ctx := errgroup.WithContext(b.Context())
	clients.SetLimit(atOnce)
	for range connections {
		clients.Go(func() (err error) {
			for range maxAttempts {
				if err = r.visit(ctx, patience); err == nil {
					return nil
				}
				r.failed.Add(1)
			}
			return err
		})
	}
	if err := clients.Wait(); err != nil {
		b.Fatalf("%v; the log ends with:\n%s", err, r.LogTail())
	}
	elapsed = time.Since(began)

	ctx, cancel := context.WithTimeout(b.Context(), patience)
	defer cancel()
	stand.AwaitTrue(b, ctx, "all sessions have ended", func() bool {
		sessions, err := r.Metric(ctx, "tiergate_sessions")
		return err == nil && sessions == 0
	})
	return r.usage(b).CPU - before, elapsed
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
