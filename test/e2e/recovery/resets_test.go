// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// TestResetsSkipNoRecord has groups that have read a history which the partitions lose: one by an early start, and one by an
// unclean election. The new history is uploaded, lost and restored. Each group has a twin that is left to Kafka.
func TestResetsSkipNoRecord(t *testing.T) {
	stand.Tier(t, stand.Suite)
	if _, err := exec.LookPath("kcat"); err != nil {
		t.Fatal("this test needs kcat, for librdkafka's consumer:", err)
	}
	const forkOffset, oldEnd = 3, 9
	early, unclean := partition{"orders", 0}, partition{"payments", 0}
	both := []partition{early, unclean}

	for _, version := range versions() {
		t.Run(version, func(t *testing.T) {
			c := launch(t, version, 3, nil)
			c.move(metadataPartition, survivor)
			c.createTopic("__consumer_offsets", map[string]string{"cleanup.policy": "compact"}, []int32{survivor})
			configs := c.smallSegments()
			configs["remote.storage.enable"] = "true"
			c.createTopic(early.Topic, configs, []int32{2})
			c.createTopic(unclean.Topic, configs, []int32{2, 3})
			c.appendRecords(originalLabel, 0, forkOffset, both)
			c.stop(3)
			c.appendRecords(originalLabel, forkOffset, oldEnd, both)
			c.awaitOffsets(both, codec.LatestTieredTimestamp, oldEnd-2)

			consumers := map[string]func(group string, records int) []string{"java": c.consumeWithJava, "librdkafka": c.consumeWithKcat}
			for client, consume := range consumers {
				for _, group := range []string{client, client + "-alone"} {
					if got := consume(group, 2*oldEnd); len(got) != 2*oldEnd {
						t.Fatalf("%s has read %v", group, got)
					}
				}
			}

			c.loseDisks(2)
			c.start(3)
			c.electUncleanly(3, both[1:])
			c.start(2)
			c.electUncleanly(2, both[:1])
			c.appendRecords("early", 0, remoteEnd+1, both[:1])
			c.appendRecords("unclean", forkOffset, remoteEnd+1, both[1:])
			c.awaitOffsets(both, codec.LatestTieredTimestamp, remoteEnd-1)

			c.loseDisks(2, 3)
			op := newOperator(c, both)
			op.followProcedure(mostRecordsFirst, []int32{3, 2})
			for node, res := range op.latest {
				for _, row := range res.Groups {
					if row.ShorterTo != nil {
						t.Errorf("node %d offers %s the offset %d of %s, which skips records", node, row.Group, *row.ShorterTo, row.partition)
					}
				}
			}
			c.Await("leaders", func(context.Context) error {
				if ends := c.listOffsets(c.view(), both, codec.LatestTimestamp); ends[early] != remoteEnd || ends[unclean] != remoteEnd {
					return fmt.Errorf("the ends are %v: %w", ends, c.requestElections(kadm.ElectPreferredReplica, both))
				}
				return nil
			})
			for _, line := range op.after {
				if strings.Contains(line, "--reset-offsets") && !strings.Contains(line, "-alone ") {
					t.Log(line)
					op.runCommand(line)
				}
			}

			var unread []string
			for offset := range int64(remoteEnd) {
				unread = append(unread, label("early", offset))
				if offset >= forkOffset {
					unread = append(unread, label("unclean", offset))
				}
			}
			for client, consume := range consumers {
				skipped := func(group string) []string {
					got := consume(group, len(unread))
					return slices.DeleteFunc(slices.Clone(unread), func(record string) bool { return slices.Contains(got, record) })
				}
				t.Logf("left to Kafka, %s skips %v", client, skipped(client+"-alone"))
				if records := skipped(client); len(records) > 0 {
					t.Errorf("after the printed resets, %s skips %v", client, records)
				}
			}
		})
	}
}

// loseDisks stops nodes in order, and leaves them with empty, formatted disks.
func (c *lossLab) loseDisks(nodes ...int32) {
	c.stop(nodes...)
	for _, node := range nodes {
		c.WipeNode(node)
	}
}

// consumeWithJava returns the labels of at most that many records. It commits offsets with their leader epochs.
func (c *lossLab) consumeWithJava(group string, records int) []string {
	tool := kafka.Tool{Class: "org.apache.kafka.tools.consumer.ConsoleConsumer", Args: []string{
		"--bootstrap-server", c.Node(survivor).Address(), "--include", "orders|payments", "--group", group, "--from-beginning",
		"--max-messages", fmt.Sprint(records), "--timeout-ms", "60000",
	}}
	return c.labelsFrom(c.Jars().Command(tool, c.dir).Args...)
}

// consumeWithKcat returns the labels up to the end of both topics. librdkafka commits leader epochs only from version 2.1 on.
func (c *lossLab) consumeWithKcat(group string, _ int) []string {
	return c.labelsFrom("kcat", "-b", c.Node(survivor).Address(), "-X", "auto.offset.reset=earliest", "-e", "-G", group, "orders", "payments")
}

func (c *lossLab) labelsFrom(words ...string) []string {
	run := c.Shell(stand.ShellLine(words...))
	if run.ExitCode != 0 {
		c.T.Fatal(abridged(run.String()))
	}
	c.T.Log(abridged(run.Stderr))
	return slices.DeleteFunc(strings.Fields(run.Stdout), func(word string) bool { return !strings.Contains(word, "@") })
}
