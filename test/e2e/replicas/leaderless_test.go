// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

// TestAdviceAboutLeaders compares what tiergate replicas says of elections with what Kafka then does.
func TestAdviceAboutLeaders(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for _, version := range stand.Repeats(kafka.Kafka41, kafka.Kafka44) {
		t.Run(version, func(t *testing.T) {
			c := launch(t, replication.Options{Version: version, Mode: replication.Off, Brokers: 3})
			c.run("leaders change", leadersChange)
			c.run("the follower returns first", followerReturnsFirst)
			c.run("missed elections in all kinds of topic", missedElections)
			c.run("a wiped last leader", wipedLastLeader)
		})
	}
}

// plain runs tiergate replicas once, and checks its exit code and output.
func (c *proxiedLab) plain(wantCode int, want []string, flags ...string) (output string) {
	c.T.Helper()
	output, code := c.tiergate(append([]string{"replicas", "-b", c.Node(1).Address(), "--timeout", "2m"}, flags...)...)
	if code != wantCode || slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(output, text) }) {
		c.T.Errorf("exit code %d, want %d and %q:\n%s", code, wantCode, want, output)
	}
	return output
}

func (c *proxiedLab) wantNoAlarm(output string) {
	c.T.Helper()
	if strings.Contains(output, "DO NOT ELECT") || strings.Contains(strings.ToLower(output), "stop that broker") {
		c.T.Errorf("a false alarm:\n%s", output)
	}
}

// stopInTurn shuts brokers down, so that the last of them is the last leader.
func (c *proxiedLab) stopInTurn(nodes ...int32) {
	c.T.Helper()
	for _, id := range nodes {
		c.StopNode(id)
		c.Must(cluster.AwaitFenced(c.Ctx, c.client.Broker(1), id))
	}
}

// countLeaderless returns the number of partitions without a leader, in all topics.
func (c *proxiedLab) countLeaderless() (n int) {
	c.T.Helper()
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(c.Ctx, c.client.Broker(1))
	c.Must(err)
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if p.Leader < 0 {
				n++
			}
		}
	}
	return n
}

// leadersChange begins each run together with a series of elections.
func leadersChange(c *proxiedLab) {
	const runs, elections = 20, 6
	all := c.createTopic("elections", 4, smallSegment, 2, 3)
	for _, p := range all {
		c.fill(p, 4, smallBatch, smallRecord)
	}
	c.deleteLocally(all, 2, 3)
	for range runs {
		var electing sync.WaitGroup
		var err error
		electing.Go(func() {
			for i := int32(0); i < elections && err == nil; i++ {
				var order kadm.AlterPartitionAssignmentsReq
				for _, p := range all {
					order.Assign(p.topic, p.index, []int32{3 - i%2, 2 + i%2})
				}
				err = cluster.Prefer(c.Ctx, c.Admin(), order)
			}
		})
		c.plain(0, []string{"8 replicas: 8 intact; 0 not in sync."}, "--topic", all[0].topic)
		electing.Wait()
		c.Must(err)
	}
	epoch, _, err := c.LeaderEpoch(c.Ctx, all[0].topic)
	c.Must(err)
	if epoch < runs*elections/2 {
		c.T.Errorf("the leader has changed only %d times", epoch)
	}
}

// followerReturnsFirst is an ordinary outage. Node 3 has an empty replica of both topics, and Kafka can elect neither.
func followerReturnsFirst(c *proxiedLab) {
	empty := c.createTopic("outage-empty", 1, smallSegment, 2, 3)[0]
	copying := c.partlyLocal("outage-copying", 2)
	c.AwaitFullISRs(c.Brokers())
	c.stopInTurn(3)
	c.reassign([]*partition{copying}, 2, 3)
	c.stopInTurn(2)
	c.StartNode(3)

	const advice = "no leader for 2 partitions: outage-copying-0, outage-empty-0. Kafka waits for node 2, " +
		"which is down or returns no offsets. If its disk is intact, start that broker. If a disk"
	c.wantNoAlarm(c.plain(2, []string{advice}))

	c.Must(cluster.Elect(c.Ctx, c.client, kadm.ElectPreferredReplica, kadm.TopicsSet{empty.topic: {0: {}}, copying.topic: {0: {}}}))
	c.StartNode(2)
	c.AwaitFullISRs(c.Brokers())
	c.wantRecords(copying) // Neither that election nor the start has chosen node 3.
}

// wipedLastLeader leaves node 3 eligible. If that broker had crashed, its start would elect the wiped one. The disk keeps
// its directory id, because with a new one Kafka 4.1 forgets who is eligible, and can elect the wiped broker at once.
func wipedLastLeader(c *proxiedLab) {
	p := c.createTopic("wiped", 1, smallSegment, 2, 3)[0]
	c.configure(p.topic, "min.insync.replicas", "2")
	c.fill(p, 10, smallBatch, smallRecord)
	c.awaitUploads(p)
	c.AwaitFullISRs(c.Brokers())
	c.stopInTurn(3, 2)
	c.Must(c.WipeTopics(c.Ctx, 2, p.topic))
	c.Must(os.Remove(filepath.Join(c.Node(2).DataDir(), ".kafka_cleanshutdown")))
	c.StartNode(2)
	c.Must(c.reaches(2, &partition{topic: p.topic}, codec.LatestTimestamp, 0))

	output := c.plain(2, []string{"wiped-0. DO NOT ELECT a leader: Kafka could choose node 2, whose log is empty or incomplete"})
	if strings.Contains(output, "kafka-leader-election.sh") {
		c.T.Errorf("an election is advised:\n%s", output)
	}

	c.stopInTurn(2)
	c.StartNode(3)
	c.StartNode(2)
	c.AwaitFullISRs(c.Brokers())
	p.leader = 3
	c.wantRecords(p)
}

// missedElections makes Kafka miss elections as missedElection does. Kafka may elect only node 2, which is not the preferred leader.
func missedElections(c *proxiedLab) {
	const plainRecords = 5
	var plain string
	var all []*partition
	c.Must(c.CreateAssigned(c.Ctx, "__consumer_offsets", 1, []int32{3, 2}, map[string]string{"cleanup.policy": "compact"}))
	stand.SetUp(c.T, func(attempt int) error {
		_, err := c.Admin().ElectLeaders(c.Ctx, kadm.ElectPreferredReplica, nil) // This undoes an earlier attempt.
		c.Must(err)
		plain = fmt.Sprint("missed-plain", attempt)
		c.Must(c.CreateAssigned(c.Ctx, plain, 1, []int32{3, 2}, nil))
		_, err = c.Fill(c.client, plain, plainRecords, smallRecord)
		c.Must(err)
		all = append(c.createTopic(fmt.Sprint("missed-empty", attempt), 23, smallSegment, 3, 2), &partition{topic: plain}, &partition{topic: "__consumer_offsets"})
		c.AwaitFullISRs(c.Brokers())

		c.proxies.Gate(2).Kill() // Node 3 cannot get in sync again.
		defer func() { c.Must(c.proxies.Gate(2).Start(c.Ctx)) }()
		c.assignToMissingDirectory(3, all...)
		if err := c.onlineWithLeader(2, all); err != nil {
			return err
		}
		c.assignToMissingDirectory(2, all...)
		return c.onlineWithLeader(-1, all)
	})

	c.takesPrintedElection("no leader for 24 partitions: __consumer_offsets-0, missed-empty", "more. No replica has a record that an election could lose",
		plain+"-0. A complete replica is running")
	c.AwaitFullISRs(c.Brokers())
	c.plain(0, []string{" intact; 0 not in sync."})
	if got := len(c.Records(plain, cluster.ReadUncommitted)); got != plainRecords {
		c.T.Errorf("%s has %d records, want %d", plain, got, plainRecords)
	}
}

// takesPrintedElection shows that the printed steps give every partition a leader, without a restart.
func (c *proxiedLab) takesPrintedElection(want ...string) {
	c.T.Helper()
	c.wantNoAlarm(c.plain(2, want))
	c.RunSteps(c.StepsOf(c.Tiergate("replicas", "-b", c.Node(1).Address(), "--timeout", "2m", "--json").Stdout))
	c.Await("a leader for every partition", func(context.Context) error {
		if n := c.countLeaderless(); n > 0 {
			return fmt.Errorf("%d have none", n)
		}
		return nil
	})
}

// onlineWithLeader waits until the partitions have that leader, or none for -1, and no replica is offline.
func (c *proxiedLab) onlineWithLeader(leader int32, all []*partition) error {
	return c.Poll(fmt.Sprint("online replicas with the leader ", leader), func(ctx context.Context) error {
		for _, p := range all {
			err := c.state(ctx, 1, []*partition{p}, func(_ *partition, got kmsg.MetadataResponseTopicPartition) bool {
				return got.Leader == leader && len(got.OfflineReplicas) == 0
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}
