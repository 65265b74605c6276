// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"tiergate/codec"
	"tiergate/loadtest/rig/sim"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/stand"
)

// After the first timeout, every scrape has the partitions of the other leaders. For clicks-0, of
// which nothing is uploaded, each -6 needs the topic's config from some broker.
func TestMonitorWithASilentBroker(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	var silent atomic.Bool
	wake := make(chan struct{})
	defer close(wake)
	cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled, OnRequest: func(node int32, _ []byte) {
		if node == 1 && silent.Load() {
			<-wake
		}
	}})
	for topic, node := range map[string]int32{"clicks": 2, "sensors": 1} {
		if err := cluster.MoveLeader(topic, 0, node); err != nil {
			t.Fatal(err)
		}
	}
	p, _ := startTwoListeners(t, cluster, "gate.test", `monitor: {topics: [clicks, sensors], interval: 100ms}
tiering: {status_ttl: 10ms, unknown_ttl: 10ms}
limits: {remote_storage_timeout: 2s}`)
	has := func(series ...string) bool {
		page := p.get(t, "/metrics")
		for _, s := range series {
			if !strings.Contains(page, "\ntiergate_monitor_"+s+"\n") {
				return false
			}
		}
		return true
	}
	const healthy = `records_pending{partition="0",topic="clicks"} 400`
	fixture.Await(t, "a round", func() bool { return has(healthy, "partitions_without_offsets 0") })
	silent.Store(true)
	// A Fetch that times out does not count as silence, so the next round may still ask that broker for metadata.
	p.awaitLines(t, 1, "a broker does not respond")
	rounds := func() int {
		n, err := strconv.Atoi(p.metric(t, `tiergate_monitor_rounds_total{result="failed"}`))
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	known := rounds() + 2
	fixture.Await(t, "a round without the silent leader", func() bool { return rounds() >= known && has(healthy, "partitions_without_offsets 1") })
	last := rounds() + 6
	fixture.Await(t, "six more rounds", func() bool {
		if !has(healthy, "partitions_without_offsets 1") {
			t.Fatal("a scrape without the partition of a healthy leader")
		}
		return rounds() >= last
	})
}

// kgo goes on waiting for a ListOffsets that the monitor has given up, so its timeout comes too late.
func TestRoundThatEndsMarksTheSilentBroker(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	wake := make(chan struct{})
	defer close(wake)
	cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled, OnRequest: func(node int32, frame []byte) {
		if node == 1 && codec.RequestKey(frame) == codec.KeyListOffsets {
			<-wake
		}
	}})
	if err := cluster.MoveLeader("sensors", 0, 1); err != nil {
		t.Fatal(err)
	}
	p, _ := startTwoListeners(t, cluster, "gate.test", `monitor: {topics: [sensors], interval: 1s}
limits: {remote_storage_timeout: 5m}`)
	p.awaitLines(t, 1, "the upload monitor has no offsets")
	lines := p.lines("level=WARN")
	if len(lines) == 0 || !strings.Contains(lines[0], "a broker does not respond") {
		t.Errorf("the warnings are %q, want the silent broker first", lines)
	}
}
