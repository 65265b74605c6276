// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
	"tiergate/upstream/lookup"
)

// TestRemoteLogFaults checks the verdict of tiergate replicas after two ordinary operations.
func TestRemoteLogFaults(t *testing.T) {
	stand.Tier(t, stand.Suite)
	c := launch(t, replication.Options{Version: *disksVersionFlag, Mode: replication.Off})
	c.keepsTopics = true
	c.run("a replica that was built after retention", builtAfterRetention)
	c.run("tiering is turned off and on", tieringOffAndOn)
}

// builtAfterRetention lets retention pass the first leader epoch. Kafka then builds a replica with the epochs of an older
// segment, so that replica returns an epoch for its log start that no record has any more.
func builtAfterRetention(c *proxiedLab) {
	var p *partition
	stand.SetUp(c.T, func(attempt int) error {
		p = c.createTopic(fmt.Sprint("retained-", attempt), 1, smallSegment, 1, 2)[0]
		return c.buildAfterRetention(p)
	})
	c.wantRecords(p)
	if output := c.survey(p.topic, 0, "2 intact"); strings.Contains(output, "not checked") {
		c.T.Errorf("the remote log was not checked:\n%s", output)
	}
}

// buildAfterRetention returns an error unless the new leader has an older epoch for its log start.
func (c *proxiedLab) buildAfterRetention(p *partition) error {
	all := []*partition{p}
	c.fill(p, 3, smallBatch, smallRecord)
	c.lead(2, p)
	c.fill(p, 4, smallBatch, smallRecord)
	c.lead(1, p)
	c.fill(p, 5, smallBatch, smallRecord)
	c.deleteLocally(all, 1, 2)
	c.removeFollower(p)
	c.configure(p.topic, "retention.bytes", fmt.Sprint(3*smallSegment/2))
	c.Must(c.reaches(1, p, codec.EarliestTimestamp, 60))
	c.configure(p.topic, "retention.bytes", "-1")
	c.fill(p, 1, smallBatch, smallRecord)

	c.addFollower(p)
	before := c.logStart(1, p)
	c.lead(2, p)
	p.start = c.settle(p)
	if built := c.logStart(2, p); built.Offset != before.Offset || built.Epoch >= before.Epoch {
		return fmt.Errorf("the log start is %+v on the new leader and was %+v on the old one, want a lower epoch", built, before)
	}
	return nil
}

func (c *proxiedLab) logStart(node int32, p *partition) (start lookup.Offset) {
	c.T.Helper()
	rows := lookup.Rows([]lookup.Partition{{Topic: p.topic, Index: p.index}}, codec.EarliestTimestamp)
	c.Await("the log start", func(ctx context.Context) error {
		found, err := lookup.ListOffsets(ctx, c.client.Broker(int(node)), lookup.AnyReplica, rows)
		if err != nil {
			return err
		}
		start = found[0]
		return start.Err
	})
	return start
}

// lostEnd is the end of the remote log that turnTieringOffAndOn deletes.
const lostEnd = 90

// turnTieringOffAndOn deletes the remote segments of a new topic whose records are all local. Kafka does not upload them again.
func (c *proxiedLab) turnTieringOffAndOn(topic string, replicas ...int32) *partition {
	p := c.createTopic(topic, 1, smallSegment, replicas...)[0]
	c.fill(p, 10, smallBatch, smallRecord)
	c.wantPending(p, lostEnd)
	c.Must(c.AlterTopicConfigs(c.Ctx, topic, map[string]string{"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"}))
	c.Await("the deletion of the remote log", func(context.Context) error {
		if left := c.remoteSegments(p); len(left) > 0 {
			return fmt.Errorf("the segments %v are left", left)
		}
		return nil
	})
	c.configure(topic, "remote.storage.enable", "true")
	c.fill(p, 7, smallBatch, smallRecord)
	c.wantPending(p, 150)
	return p
}

// tieringOffAndOn repairs such topics with the printed steps.
func tieringOffAndOn(c *proxiedLab) {
	kept, elected, givenUp := c.turnTieringOffAndOn("kept", 2), c.turnTieringOffAndOn("elected", 2, 1), c.turnTieringOffAndOn("given-up", 2)
	const problem = "has lost the offsets 0 to 89 in remote storage"

	// The plain command finds the loss before the restart that makes it final, and passes a topic without that history.
	healthy := c.createTopic("always-on", 1, smallSegment, 2, 1)[0]
	c.fill(healthy, 10, smallBatch, smallRecord)
	c.wantPending(healthy, lostEnd)
	c.wantPlainVerdict(elected, 2, problem)
	c.wantPlainVerdict(healthy, 0, "Checked: offsets, leader epochs and the remote log's metadata.\n2 replicas: 2 intact")

	// All steps, and each of them twice.
	steps := c.steps(givenUp.topic, problem)
	for _, step := range steps {
		if step.Command != "" {
			c.RunSteps([]stand.Step{step, step})
		}
	}
	givenUp.start = lostEnd
	c.survey(givenUp.topic, 0, "1 intact")
	c.wantRecords(givenUp)
	c.settle(givenUp) // Uploads work again.

	// The first step alone keeps all records through a restart, and through the election that it causes.
	for _, p := range []*partition{kept, elected} {
		first := c.steps(p.topic, problem)[0]
		if first.Do != "keep" {
			c.T.Fatalf("the first step is %+v, want one that keeps the records", first)
		}
		c.RunSteps([]stand.Step{first})
	}
	c.AwaitFullISRs(c.Brokers())
	c.StopNode(2)
	c.StartNode(2)
	c.settle(givenUp)
	c.lead(1, elected)
	c.wantRecords(kept, elected)

	// The finding stays, and its remaining steps end it.
	for _, p := range []*partition{kept, elected} {
		c.RunSteps(c.steps(p.topic, "They stay there while copying is disabled"))
		if p.start = c.settle(p); p.start != lostEnd {
			c.T.Errorf("%v has the log start %d, want %d", p, p.start, lostEnd)
		}
		c.survey(p.topic, 0, "intact")
		c.wantRecords(p)
	}

	c.refusesAnotherTopic(givenUp.topic, only("delete", steps))
}

// wantPlainVerdict runs tiergate replicas without --read.
func (c *proxiedLab) wantPlainVerdict(p *partition, wantCode int, want string) {
	c.T.Helper()
	if output, code := c.tiergate("replicas", "-b", c.Node(1).Address(), "--topic", p.topic); code != wantCode || !strings.Contains(output, want) {
		c.T.Errorf("%v: exit code %d, want %d and %q:\n%s", p, code, wantCode, want, output)
	}
}

// refusesAnotherTopic creates a topic again, and shows that the deletions which were printed for the old one leave it alone.
func (c *proxiedLab) refusesAnotherTopic(topic string, deletions []stand.Step) {
	_, err := c.Admin().DeleteTopic(c.Ctx, topic)
	c.Must(err)
	c.Await("the topic to be created again", func(ctx context.Context) error {
		return cluster.Create(ctx, c.client, cluster.Topic{Name: topic, Replicas: [][]int32{{1}}})
	})
	p := &partition{topic: topic, leader: 1}
	c.Must(c.reaches(1, p, codec.LatestTimestamp, 0))
	c.fill(p, 10, smallBatch, smallRecord)
	for _, step := range deletions {
		if run := c.Shell(step.Command); run.ExitCode == 0 {
			c.T.Errorf("%s: %v, want a failure", step.Command, run)
		}
	}
	c.wantRecords(p)
}
