// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/sim"
	"tiergate/test/kit/stand"
)

// countReads counts the requests that need READ on another topic than __remote_log_metadata.
func countReads(cluster *sim.Cluster) *atomic.Int32 {
	var reads atomic.Int32
	fake := cluster.Kfake()
	isMonitored := func(t kmsg.FetchRequestTopic) bool {
		byID := fake.TopicIDInfo(t.TopicID)
		return t.Topic != codec.RemoteLogMetadata && (byID == nil || byID.Topic != codec.RemoteLogMetadata)
	}
	for _, key := range []kmsg.Key{kmsg.Fetch, kmsg.DescribeProducers} {
		fake.ControlKey(key.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			fake.KeepControl()
			if fetch, isFetch := req.(*kmsg.FetchRequest); !isFetch || slices.ContainsFunc(fetch.Topics, isMonitored) {
				reads.Add(1)
			}
			return nil, nil, false
		})
	}
	return &reads
}

// The simulated brokers would allow a Fetch, so only the key keeps the commands from sending one.
func TestNoCommandReadsWithoutRead(t *testing.T) {
	t.Parallel()
	cluster := sampleCluster(t, sim.Kafka41)
	stand.Must(t, cluster.RecordUploads())
	reads := countReads(cluster)
	g := startVerified(t, t.TempDir(), cluster, "", rangeOfThree, "monitor: {without_read: true, interval: 100ms}")
	const unnoticed = "unverified: without READ, a closed segment can wait unnoticed"
	stand.AwaitTrue(t, t.Context(), "the state on the status page", func() bool { return strings.Contains(g.get(t, "/status"), unnoticed) })

	wantCommand(t, program.ExitOK, "OK", "check", g.file())
	wantThrough(t, g.withFile(), program.ExitOK)
	wantCommand(t, program.ExitOK, "Remote storage was not read because of monitor.without_read", "replicas", g.file())
	wantCommand(t, program.ExitUsage, "the configuration has monitor.without_read", "replicas", g.file(), "--read")
	wantCommand(t, program.ExitOK, unnoticed, "offsets", g.file(), "--check", "--every", "100ms")
	wantCheck(t, cluster, program.ExitOK, `^No partition is known to be overdue\. 3 of 3 partitions are `+unnoticed, "--without-read", "-t", "orders")
	rows, _ := wantCheck(t, cluster, program.ExitOK, `"state":"unverified"`, "--without-read", "-t", "orders", "--json")
	if strings.Contains(rows, "on_time") || strings.Contains(rows, `"overdue"`) {
		t.Errorf("an unverified partition passes for on time:\n%s", rows)
	}

	stand.Must(t, cluster.StartCopy("orders", 0, 18*time.Minute))
	wantCheck(t, cluster, exitLate, `Cause copy_hangs(?s:.*)kafka-reassign-partitions`, "--without-read", "-t", "orders")
	if n := reads.Load(); n != 0 {
		t.Errorf("%d requests need READ", n)
	}
	wantCheck(t, cluster, exitLate, `Cause copy_hangs`, "-t", "orders")
	if reads.Load() == 0 {
		t.Error("without the flag, no request was counted either")
	}
}
