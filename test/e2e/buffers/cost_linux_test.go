// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package buffers

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"tiergate/test/kit/stand"
)

func loopbackRoutes(t *testing.T, targets ...target) (routes []*route) {
	for _, through := range append(targets, baselines()...) {
		routes = append(routes, newRoute(t, realBroker(t), loopback, through))
	}
	return routes
}

// Consumers request 50 MiB each and pause: on new connections, and after each has read such a response.
func TestMemoryOfPausedConsumers(t *testing.T) {
	stand.Tier(t, stand.Suite)
	routes := loopbackRoutes(t, haproxyCopying, haproxySplicing, thisBuild())
	for _, test := range []struct {
		name                    string
		dialer                  net.Dialer
		consumers, fetchesFirst int
		// tiergate may hold 1.3 times the memory of this HAProxy.
		reference target
	}{
		{"new connections like Java's", likeJava, 60, 0, haproxyCopying},
		{"new connections with autotuning", autotuned, 60, 0, haproxyCopying},
		// A reader that has kept up gets the buffers that save CPU time, so it is compared with the HAProxy that saves it too.
		// More consumers could make a proxy without a limit exhaust net.ipv4.tcp_mem, which all namespaces share.
		{"after reading", likeJava, 15, 1, haproxySplicing},
	} {
		t.Run(test.name, func(t *testing.T) {
			memory := map[target][]float64{}
			for range (*rounds + 3) / 4 {
				for _, r := range routes {
					consumers := r.connectWith(t, test.consumers, test.dialer)
					together(t, consumers, func(c *client) error { return c.fetch(largestFetch, test.fetchesFirst) })
					together(t, consumers, func(c *client) error { return c.request(largestFetch) })
					r.awaitStopped(t, len(consumers))
					memory[r.target] = append(memory[r.target], r.memory(t))
					closeAll(consumers)
				}
			}
			for _, r := range routes {
				held := median(memory[r.target])
				t.Logf("%-20s %4.0f MiB for %d consumers, %.2f times HAProxy's when it copies; rounds: %.0f",
					r.target.name, held, test.consumers, held/median(memory[haproxyCopying]), memory[r.target])
			}
			if median(memory[thisBuild()]) > 1.3*median(memory[test.reference]) {
				t.Errorf("want at most 1.3 times the socket memory of %s", test.reference.name)
			}
		})
	}
}

// Hundreds of consumers keep up, and then pause at once. Together they may exceed the limit only by the reserve.
func TestMemoryOfManyPausedConsumers(t *testing.T) {
	stand.Tier(t, stand.Suite)
	// In MiB, a receive buffer may have 9/8 of the limit, and the unsent bytes half of it and some packets.
	const consumers, limit, each, reserve = 200, 2, 3.5, 32
	small := thisBuild()
	small.limits = fmt.Sprintf("{max_socket_buffer_bytes: %dMiB, dial_timeout: 1m}", limit)
	r := newRoute(t, realBroker(t), loopback, small)
	clients := r.connect(t, consumers)
	together(t, clients, func(c *client) error { return c.fetch(pausedFetch, 1) })
	together(t, clients, func(c *client) error { return c.request(pausedFetch) })
	r.awaitStopped(t, consumers)
	held := r.memory(t)
	t.Logf("%.0f MiB for %d consumers", held, consumers)
	if most := consumers*each + reserve; held > most {
		t.Errorf("want at most %.0f MiB", most)
	}
}

// usage returns the CPU time of a process's threads, and how often they were given a core.
func usage(pid int) (seconds, wakeUps float64) {
	for _, thread := range must(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))) {
		text, err := os.ReadFile(thread)
		if err == nil { // A thread may have ended.
			fields := strings.Fields(string(text))
			seconds += must(strconv.ParseFloat(fields[0], 64)) / 1e9
			wakeUps += must(strconv.ParseFloat(fields[2], 64))
		}
	}
	return seconds, wakeUps
}

// compareCost lets the routes take turns that move gb each, and logs their cost beside that of the first route, which is
// HAProxy's. Each ratio compares two turns of one round. A first round warms up.
func compareCost(t *testing.T, routes []*route, rounds int, gb float64, turn func(*route)) {
	for _, r := range routes {
		turn(r)
	}
	cpu, wakeUps, rate := map[*route][]float64{}, map[*route][]float64{}, map[*route][]float64{}
	for round := range rounds {
		for i := range routes {
			r := routes[(round+i)%len(routes)]
			secondsBefore, wakeUpsBefore := usage(r.pid)
			began := time.Now()
			turn(r)
			rate[r] = append(rate[r], gb/time.Since(began).Seconds())
			secondsAfter, wakeUpsAfter := usage(r.pid)
			cpu[r] = append(cpu[r], (secondsAfter-secondsBefore)/gb)
			wakeUps[r] = append(wakeUps[r], (wakeUpsAfter-wakeUpsBefore)/gb)
		}
	}
	for _, r := range routes {
		t.Logf("%-20s %.3f s of CPU time per GB, %s times HAProxy's; %.0f wake-ups per GB; %.2f GB/s, %s times HAProxy's", r.target.name,
			median(cpu[r]), ratio(cpu[r], cpu[routes[0]]), median(wakeUps[r]), median(rate[r]), ratio(rate[r], rate[routes[0]]))
		// A stall costs no CPU time, so only the throughput shows it.
		const leastShare = 0.8
		if share := median(rate[r]) / median(rate[routes[0]]); r.target == thisBuild() && share < leastShare {
			t.Errorf("tiergate has %.2f times HAProxy's throughput, want at least %.2f", share, leastShare)
		}
	}
}

// Four consumers read responses as fast as they can.
func TestCPUTimeOfFetches(t *testing.T) {
	stand.Tier(t, stand.Suite)
	const consumers, bytesOfEach = 4, 96 * mib
	const gb = consumers * bytesOfEach / 1e9
	routes := loopbackRoutes(t, haproxySplicing, thisBuild())
	for _, size := range []int{12 * mib, mib} {
		t.Run(fmt.Sprintf("%d MiB", size/mib), func(t *testing.T) {
			clients := map[*route][]*client{}
			turn := func(r *route) {
				together(t, clients[r], func(c *client) error { return c.fetch(size, bytesOfEach/size) })
			}
			for _, r := range routes {
				clients[r] = r.connectWith(t, consumers, autotuned)
			}
			compareCost(t, routes, 3**rounds, gb, turn)
		})
	}
}

// ratio describes the ratios of the values of each round: their median, and their quartiles.
func ratio(values, references []float64) string {
	ratios := make([]float64, len(values))
	for i, value := range values {
		ratios[i] = value / references[i]
	}
	slices.Sort(ratios)
	return fmt.Sprintf("%.2f [%.2f to %.2f]", median(ratios), ratios[len(ratios)/4], ratios[len(ratios)*3/4])
}
