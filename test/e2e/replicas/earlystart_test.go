// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/codec"
)

// earlyStart lets a wiped broker lead until it has deleted the remote log, and then elects the replica that has the records.
func earlyStart(c *proxiedLab) {
	p := c.createTopic("early", 1, smallSegment, 2, 3)[0]
	c.fill(p, 10, smallBatch, smallRecord)
	c.wantPending(p, 90)
	expiring := c.expiringPartition("expiring")
	c.survey(p.topic, 0, "2 intact")

	c.AwaitFullISRs(c.Brokers())
	c.StopNode(3)
	c.awaitISR([]*partition{p}, 2)
	c.Must(c.WipeTopics(c.Ctx, 2, p.topic))
	c.StartNode(2)
	c.Await("the deletion of the remote log", func(context.Context) error {
		if left := c.remoteSegments(p); len(left) > 0 {
			return fmt.Errorf("the segments %v are left", left)
		}
		return nil
	})
	c.Must(c.WipeTopics(c.Ctx, 2, p.topic))
	c.StartNode(3)
	c.awaitElection([]*partition{p}, 3, kadm.ElectLiveReplica)
	c.StartNode(2)
	c.AwaitFullISRs(c.Brokers())

	if output, code := c.tiergate("replicas", "-b", c.Node(1).Address(), "--topic", p.topic); code != 2 {
		c.T.Errorf("without --read: exit code %d, want 2:\n%s", code, output)
	}
	steps := c.steps(p.topic+","+expiring.topic, "early-0 has lost the offsets 0 to 89 in remote storage, and Kafka will not upload them again. "+
		"The leader, node 3, still has them on its disk from offset 0 on.")
	if all := fmt.Sprintf("%+v", steps); strings.Contains(all, expiring.topic) {
		c.T.Errorf("the repair includes a healthy topic:\n%s", all)
	}
	c.wantRecords(p) // They can still be saved.
	c.RunSteps(steps)

	p.start = 90
	if output := c.survey(p.topic, 0, "2 intact"); strings.Contains(output, "not checked") {
		c.T.Errorf("the remote log was not checked:\n%s", output)
	}
	c.settle(p)
	c.deleteLocally([]*partition{p}, 2, 3)
	c.wantRecords(p)
	c.lead(2, p)
	c.wantRecords(p)
	c.noAlarmDuringRetention(expiring)
}

// expiringPartition returns a partition whose retention keeps about two remote segments, and has deleted some.
func (c *proxiedLab) expiringPartition(topic string) *partition {
	p := c.createTopic(topic, 1, smallSegment, 1)[0]
	c.configure(topic, "retention.bytes", fmt.Sprint(2*smallSegment))
	c.fill(p, 12, smallBatch, smallRecord)
	c.Must(c.reaches(1, p, codec.EarliestTimestamp, 1))
	return p
}

// noAlarmDuringRetention checks a partition while its leader uploads and deletes segments.
func (c *proxiedLab) noAlarmDuringRetention(p *partition) {
	for range 40 {
		c.fill(p, 3, smallBatch, smallRecord)
		output, _ := c.tiergate("replicas", "-b", c.Node(1).Address(), "--read", "--topic", p.topic)
		if strings.Contains(output, "has lost") || strings.Contains(output, "suspect") || strings.Contains(output, "has no segment") {
			c.T.Fatalf("a false alarm:\n%s", output)
		}
	}
}
