// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"tiergate/codec"
	"tiergate/loadtest/rig/sim"
	"tiergate/test/kit/fixture"
)

func TestMaxExportedTopics(t *testing.T) {
	t.Parallel()
	cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
	port, _ := reservePorts(t, 1)
	s := startReplaceable(t, &serving{process: newProcess(t, t.TempDir(), "127.0.0.1:"+strconv.Itoa(port),
		fmt.Sprintf("upstream: {bootstrap_servers: [%q]}\nmonitor: {series: topic, max_exported_topics: 1, interval: 1s}", cluster.Addresses()[0]))})
	fixture.Await(t, "three of four topics that share their series", func() bool {
		page := s.get(t, "/metrics")
		return strings.Contains(page, "\ntiergate_monitor_topics_combined 3\n") && strings.Contains(page, `_topic_partitions{topic="(other topics)"}`)
	})
}
