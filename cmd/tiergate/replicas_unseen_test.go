// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/test/kit/fixture"
)

// hide denies DESCRIBE on topics.
func hide(cluster *sim.Cluster, topics ...string) {
	for _, topic := range topics {
		cluster.Kfake().Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: topic, Err: kerr.TopicAuthorizationFailed, Count: -1})
	}
}

// failLogFolder makes a node respond as a broker does whose log folder with orders-0 has failed.
func failLogFolder(cluster *sim.Cluster, node int32) {
	cluster.Kfake().Fault(kfake.Fault{
		Keys: []kmsg.Key{kmsg.ListOffsets}, Nodes: []int32{node}, Topic: "orders", Partitions: []int32{0}, Err: kerr.KafkaStorageError, Count: -1,
	})
}

func TestReplicasOfHiddenTopics(t *testing.T) {
	t.Parallel()
	cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
	hide(cluster, "sessions") // it has no remote storage
	wantReplicas(t, cluster, nil, program.ExitOK, "21 replicas: 21 intact; 0 not in sync.\n")

	hide(cluster, "payments", "sensors", "tiergate-probe")
	wantReplicas(t, cluster, nil, program.ExitIncomplete, "PROBLEM: this user may not describe 2 topics: payments, sensors.",
		"12 intact; 0 not in sync. Not checked: 2 hidden topics.\n")
	var out, stderr strings.Builder
	code := run([]string{"replicas", "-b", cluster.Addresses()[0], "--json"}, program.Stop{Soon: t.Context(), Now: t.Context()}, &out, &stderr)
	if code != program.ExitIncomplete || strings.Count(out.String(), "\n") != 12 || !strings.Contains(stderr.String(), "may not describe 2 topics") {
		t.Errorf("exit code %d\n%s%s", code, &out, &stderr)
	}
	wantReplicas(t, cluster, []string{"-t", "*s"}, program.ExitIncomplete, "Not checked: 2 hidden topics.")
	wantReplicas(t, cluster, []string{"-t", "ord*", "-t", "clicks"}, program.ExitOK, "12 intact; 0 not in sync.\n")

	cluster.Kfake().Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeLogDirs}, Err: kerr.ClusterAuthorizationFailed, Count: -1})
	wantReplicas(t, cluster, []string{"-t", "ord*"}, program.ExitOK, "9 intact; 0 not in sync.\n")
	hide(cluster, codec.RemoteLogMetadata)
	wantReplicas(t, cluster, []string{"-t", "ord*"}, program.ExitIncomplete,
		"Grant READ on __remote_log_metadata.", "WARNING: the replicas and retention of __remote_log_metadata could not be checked", "9 unknown")
	hide(cluster, "orders", "clicks")
	wantReplicas(t, cluster, nil, program.ExitIncomplete, "PROBLEM: this user may not describe all topics, and could not list the others (node 0: CLUSTER_AUTH",
		"No topic with remote storage was found. Not checked: the topics that this user may not describe.\n")
}

func TestReplicasThatAreOffline(t *testing.T) {
	t.Parallel()
	cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
	if err := cluster.MoveLeader("orders", 0, 0); err != nil {
		t.Fatal(err)
	}
	failLogFolder(cluster, 1)
	wantReplicas(t, cluster, nil, program.ExitIncomplete, "PROBLEM: unknown state of 1 replica on node 1: offline, although the broker runs")
	wantReplicas(t, cluster, []string{"--node", "2"}, program.ExitOK, "7 replicas on node 2: 7 intact")
}

func TestStatusAndCheckOfUnseenReplicas(t *testing.T) {
	t.Parallel()
	cluster := startSim(t, sim.Options{SystemRemoteStorage: codec.RemoteStorageEnabled, Topics: append(sim.SampleTopics(), sim.Topic{
		Name: codec.RemoteLogMetadata, Partitions: []*tierlog.Log{tierlog.New(0)}, Configs: map[string]string{"retention.ms": "-1", "retention.bytes": "5000"},
	})})
	if err := cluster.MoveLeader("orders", 0, 0); err != nil {
		t.Fatal(err)
	}
	failLogFolder(cluster, 1)
	hide(cluster, "payments")
	p, _ := startTwoListeners(t, cluster, "gate.test", "monitor: {interval: 1s}")
	page := ""
	fixture.Await(t, "the hidden topic", func() bool {
		page = p.get(t, "/status")
		return strings.Contains(page, "<li>the monitor cannot see 1 topic")
	})
	for _, want := range []string{"<li>1 offline replica on a running broker", "1 unknown, 14 intact"} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in\n%s", want, page)
		}
	}

	out, code := runCommand(t, "check", "--config", p.file())
	for _, want := range []string{"WARNING: __remote_log_metadata has retention.bytes=5000.", `lacks DESCRIBE on the topic "payments", so the upload monitor cannot see`} {
		if code != program.ExitIncomplete || !strings.Contains(out, want) || strings.Count(out, "WARNING") != 1 {
			t.Errorf("exit code %d, want 2 and %q in\n%s", code, want, out)
		}
	}
}
