// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package oldbrokers

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/logstates"
	"tiergate/test/kit/stand"
)

const (
	elected           = "elected" // the topic
	electedPartitions = 12

	// Election types of ElectLeaders (org.apache.kafka.common.ElectionType).
	electPreferred, electUnclean int8 = 0, 1
)

// TestUncleanElection has a leader upload, pause, and lose its leadership to a replica that
// lacks part of what is uploaded; then it is the leader again, in the same process.
func TestUncleanElection(t *testing.T) {
	stand.Tier(t, stand.Suite)
	eachVersion(t, func(t *testing.T, version string) {
		ctx := testContext(t)
		// Node 3 has the metadata topic and the metadata quorum, whatever 1 and 2 do.
		b := newBench(t, version, map[string]string{
			"broker.session.timeout.ms":                                "15000", // until the paused broker is fenced
			"rlmm.config.remote.log.metadata.topic.replication.factor": "3",
		}, kafka.NodeOptions{NodeID: 1, Role: kafka.RoleBroker}, kafka.NodeOptions{NodeID: 2, Role: kafka.RoleBroker}, kafka.NodeOptions{NodeID: 3})
		client, err := b.cluster.Client()
		must(t, err)
		defer client.Close()
		must(t, createElected(ctx, client))

		b.append(t, ctx, 100)
		b.awaitUploads(t, ctx, 50)
		b.compare(t, ctx, "two replicas", noCause)

		must(t, b.cluster.Node(2).Stop(ctx))
		b.append(t, ctx, 200)
		b.awaitUploads(t, ctx, 200)
		b.compare(t, ctx, "one replica", noCause)

		must(t, cluster.Signal(syscall.SIGSTOP, b.cluster.Node(1)))
		b.paused[1] = true
		must(t, b.cluster.Node(2).Start(ctx))
		b.elect(t, ctx, electUnclean, 2)
		b.awaitTasks(t, ctx, electedPartitions, looked)
		b.compare(t, ctx, "unclean election", noCause)

		must(t, cluster.Signal(syscall.SIGCONT, b.cluster.Node(1)))
		b.paused[1] = false
		b.elect(t, ctx, electPreferred, 1)
		b.awaitTasks(t, ctx, electedPartitions, looked)
		b.compare(t, ctx, "the old leader again", noCause)
		if b.total.causes[electedAgain] == 0 && !b.version36() { // which does not limit to the epoch's end
			t.Error("no log has the offset of before the election: the cause is not shown")
		}
		b.append(t, ctx, 300)
		b.awaitUploads(t, ctx, 300)
		b.compare(t, ctx, "uploads of the old leader", noCause)
		b.summary(t)
	}, kafka.Kafka38)
}

// createElected creates the topic, with node 1 as preferred leader.
func createElected(ctx context.Context, client *kgo.Client) error {
	configs := logstates.TieredTopic()
	configs["unclean.leader.election.enable"], configs["segment.bytes"] = "true", "65536"
	replicas := slices.Repeat([][]int32{{1, 2}}, electedPartitions)
	return cluster.Create(ctx, client, cluster.Topic{Name: elected, Replicas: replicas, Configs: configs})
}

// append appends so many records to every partition: 16 of them fill a segment.
func (b *bench) append(t *testing.T, ctx context.Context, records int) {
	t.Helper()
	var batch []*kgo.Record
	for p := range int32(electedPartitions) {
		for range records {
			batch = append(batch, &kgo.Record{Topic: elected, Partition: p, Value: make([]byte, 4000)})
		}
	}
	b.produce(t, ctx, batch)
}

// awaitUploads waits until the leaders have uploaded every partition to an offset.
func (b *bench) awaitUploads(t *testing.T, ctx context.Context, offset int64) {
	t.Helper()
	b.awaitTasks(t, ctx, electedPartitions, func(m logstates.TieredInMemory) bool { return m.Log >= offset && *m.Task >= offset })
}

// elect has a node elected leader of all partitions, and waits until it is. Node 3 gets the request:
// a client that looks for a broker itself may wait for the one that is paused.
func (b *bench) elect(t *testing.T, ctx context.Context, electionType int8, leader int32) {
	t.Helper()
	must(t, kafka.Poll(ctx, fmt.Sprintf("node %d as leader", leader), func(ctx context.Context) error {
		conn, err := kafka.Dial(ctx, b.cluster.Node(3).Address(), "elect")
		if err != nil {
			return err
		}
		defer conn.Close()
		elect := kmsg.NewPtrElectLeadersRequest()
		elect.Version, elect.ElectionType, elect.TimeoutMillis = 2, electionType, 5000
		elect.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: elected, Partitions: cluster.Partitions(electedPartitions)}}
		if _, err = conn.Request(ctx, elect); err != nil { // its partitions may need no election
			return err
		}
		metadata := kafka.MetadataRequest(elected)
		metadata.Version = 12
		resp, err := conn.Request(ctx, metadata)
		if err != nil {
			return err
		}
		for _, p := range resp.(*kmsg.MetadataResponse).Topics[0].Partitions {
			if p.Leader != leader {
				return fmt.Errorf("%s-%d is led by node %d", elected, p.Partition, p.Leader)
			}
		}
		return nil
	}))
}
