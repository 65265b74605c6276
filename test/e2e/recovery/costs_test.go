// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// droppedRow is an element of "dropped".
type droppedRow struct {
	partition
	Node                int32
	Start, End, Records int64
	Exact               bool
	Files               []string
}

// groupRow is an element of "groups_ahead".
type groupRow struct {
	partition
	Group       string
	MaxRepeated int    `json:"max_repeated"`
	ShorterTo   *int64 `json:"shorter_reset_to"`
}

// TestWhatAStartDrops lets a leader write while its follower is down, and then crash. The follower returns, and takes a
// write. The tail of orders was written with acks=1 below the minimum ISR. That of ledger has markers, and is compacted.
func TestWhatAStartDrops(t *testing.T) {
	stand.Tier(t, stand.Suite)
	const crashed, follower, shared, tail = 2, 3, 3, 1000
	orders, ledger := partition{"orders", 0}, partition{"ledger", 0}
	both := []partition{orders, ledger}

	for _, version := range versions() {
		t.Run(version, func(t *testing.T) {
			c := launch(t, version, follower, map[string]string{
				"broker.session.timeout.ms": "15000", "log.cleaner.enable": "true", "log.cleaner.backoff.ms": "500",
				"log.cleaner.dedupe.buffer.size": "2000000",
			})
			c.move(metadataPartition, survivor)
			c.createTopic("__transaction_state", map[string]string{"cleanup.policy": "compact"}, []int32{survivor})
			configs := c.segmentsOf(4 * segmentBytes)
			configs["remote.storage.enable"] = "true"
			configs["min.insync.replicas"] = "2"
			c.createTopic(orders.Topic, configs, []int32{crashed, follower})
			c.createTopic(ledger.Topic, c.smallSegments(), []int32{crashed, follower})
			c.appendRecords(originalLabel, 0, shared, both)
			c.awaitCheckpoint(crashed, both, shared)

			c.stop(follower)
			c.mustShell(fmt.Sprintf("seq -f tail@%%g %d | kcat -P -b %s -t orders -X acks=1 -X batch.num.messages=50", tail, c.Node(crashed).Address()))
			c.writeCompacted(ledger)
			c.awaitCheckpoint(crashed, both[1:], c.listOffsets(c.view(), both, codec.LatestTimestamp)[ledger])
			want := map[partition][]string{ledger: withLabel("tail", c.readWithKcat(ledger))}
			for n := range int64(tail) {
				want[orders] = append(want[orders], label("tail", n+1))
			}
			c.Node(crashed).Kill()
			c.awaitFenced(crashed)

			// Only an eligible leader replica takes over by itself. An unclean election loses committed records.
			unclean, flags := both[1:], []string{"--restore", "--accept-loss=ledger"}
			if !kafka.AtLeast(version, 4, 1) {
				unclean, flags = both, []string{"--restore", "--accept-loss=ledger,orders"}
			}
			c.start(follower)
			c.electUncleanly(follower, unclean)
			c.awaitOffsets(both, codec.LatestTimestamp, shared)
			c.mustShell("echo newer@3 | kcat -P -t orders -X acks=1 -b " + c.Node(follower).Address())
			c.mustShell("echo key:newer@3 | kcat -P -K : -t ledger -b " + c.Node(follower).Address())

			op := newOperator(c, both)
			text := op.printed(crashed, flags...)
			if sum := fmt.Sprintf("DROPS 1,%03d RECORDS of 2 partitions", len(want[ledger])); !strings.Contains(text, sum) {
				t.Errorf("the text lacks %q", sum)
			}
			res := op.prepare(crashed, flags...)
			if res.HeldBack || len(res.Dropped) != len(both) {
				t.Fatalf("got %+v", res)
			}
			backup := t.TempDir() // The first segments of both partitions have the same name.
			copies := map[partition][]string{}
			for _, row := range res.Dropped {
				if !row.Exact || row.Start != shared || row.Records != int64(len(want[row.partition])) {
					t.Errorf("got %+v, want exactly %d records", row, len(want[row.partition]))
				}
				copies[row.partition] = c.copyFiles(row.Files, backup)
			}

			c.start(crashed)
			c.awaitFullISRs(both)
			c.passLeadership(both)
			for _, p := range both {
				c.awaitOffsets([]partition{p}, codec.LatestTimestamp, shared+1)
				if got := c.readWithKcat(p); len(withLabel("tail", got)) > 0 || !slices.Contains(got, "newer@3") {
					t.Errorf("after the start, %s has %v", p, got)
				}
				dump := kafka.Tool{Class: "kafka.tools.DumpLogSegments", Args: []string{"--print-data-log", "--files", strings.Join(copies[p], ",")}}
				saved := c.labelsFrom(c.Jars().Command(dump, c.dir).Args...)
				if got := withLabel("tail", saved); !slices.Equal(got, want[p]) {
					t.Errorf("the copies of %s have %d dropped records, want %d", p, len(got), len(want[p]))
				}
			}
		})
	}
}

// TestWhatAResetRepeats loses both replicas of two partitions that never had another history. orders has had a clean election
// since its last upload, and payments has markers. The last leader never returns, so the resets are those of the follower.
func TestWhatAResetRepeats(t *testing.T) {
	stand.Tier(t, stand.Suite)
	const follower, lastLeader = 2, 3
	orders, payments := partition{"orders", 0}, partition{"payments", 0}
	both := []partition{orders, payments}

	for _, version := range versions() {
		t.Run(version, func(t *testing.T) {
			c := launch(t, version, lastLeader, nil)
			c.writeOrders([]int32{follower, lastLeader}, remoteEnd+1)
			c.awaitOffsets(both[:1], codec.LatestTieredTimestamp, remoteEnd-1)
			c.passLeadership(both[:1])
			c.appendRecords(originalLabel, remoteEnd+1, remoteEnd+2, both[:1])

			for _, internal := range []string{"__consumer_offsets", "__transaction_state"} {
				c.createTopic(internal, map[string]string{"cleanup.policy": "compact"}, []int32{survivor})
			}
			configs := c.smallSegments()
			configs["remote.storage.enable"] = "true"
			c.createTopic(payments.Topic, configs, []int32{lastLeader, follower})
			// Each segment has two records, and the first two also have a marker.
			const markers, paymentsEnd = 2, remoteEnd + 2
			c.writeTransactions(payments, "paid", kgo.TryCommit, kgo.TryCommit)
			c.appendRecords("paid", 6, paymentsEnd+1, both[1:])
			c.awaitOffsets(both[1:], codec.LatestTieredTimestamp, paymentsEnd-1)

			consumers := map[string]func(group string, records int) []string{
				"java": c.consumeWithJava, "java-shorter": c.consumeWithJava, "kcat": c.consumeWithKcat, "kcat-shorter": c.consumeWithKcat,
			}
			const written = remoteEnd + 2 + paymentsEnd + 1 - markers
			for group, consume := range consumers {
				if got := consume(group, written); len(got) != written {
					t.Fatalf("%s has read %v", group, got)
				}
			}

			c.loseDisks(follower, lastLeader)
			op := newOperator(c, both)
			flags := []string{"--restore", "--checked=2,3", "--elect"}
			op.printed(lastLeader, flags...)
			op.printed(follower, flags...)
			usual := resetsOf(op.prepare(lastLeader, flags...), "after")
			res := op.prepare(follower, flags...)
			resets := resetsOf(res, "fallback")
			if len(resets) != 2*len(consumers) || !slices.Equal(resets, usual) || len(resetsOf(res, "after")) > 0 {
				t.Fatalf("the follower prints %+v and %+v, and the last leader %q", res.Next, res.Optional, usual)
			}

			c.start(follower)
			c.electUncleanly(follower, both)
			c.appendRecords("new", remoteEnd, remoteEnd+1, both[:1])
			c.appendRecords("new", paymentsEnd, paymentsEnd+1, both[1:])
			repeats := map[string]map[partition]int{}
			for _, row := range res.Groups {
				names := fmt.Sprintf(" --group %s --topic %s:0 ", row.Group, row.Topic)
				line := resets[slices.IndexFunc(resets, func(line string) bool { return strings.Contains(line, names) })]
				if strings.HasSuffix(row.Group, "-shorter") && row.ShorterTo != nil {
					line = strings.Replace(line, "--to-earliest", fmt.Sprint("--to-offset ", *row.ShorterTo), 1)
					row.MaxRepeated = 0
				}
				op.runCommand(line)
				if repeats[row.Group] == nil {
					repeats[row.Group] = map[partition]int{}
				}
				repeats[row.Group][row.partition] = row.MaxRepeated
			}

			for group, consume := range consumers {
				want := map[string][2]int{"java": {remoteEnd, 0}, "kcat": {remoteEnd, paymentsEnd}}[group]
				if stated := repeats[group]; stated[orders] != want[0] || stated[payments] != want[1] {
					t.Errorf("%s is said to repeat up to %v, want %v", group, stated, want)
				}
				want[1] = max(want[1]-markers, 0)
				got := consume(group, want[0]+want[1]+len(both))
				t.Logf("%s is said to repeat up to %v, and reads %v", group, repeats[group], got)
				if len(withLabel(originalLabel, got)) != want[0] || len(withLabel("paid", got)) != want[1] || len(withLabel("new", got)) != len(both) {
					t.Errorf("%s reads %v, want %v records again, and both new ones", group, got, want)
				}
			}
		})
	}
}

// resetsOf returns the commands of the steps with a verb that reset a group.
func resetsOf(res result, verb string) (commands []string) {
	for _, s := range slices.Concat(res.Next, res.Optional) {
		if s.Do == verb && strings.Contains(s.Command, "--reset-offsets") {
			commands = append(commands, s.Command)
		}
	}
	return commands
}

func withLabel(history string, labels []string) []string {
	return slices.DeleteFunc(slices.Clone(labels), func(l string) bool { return !strings.HasPrefix(l, history+"@") })
}

// printed returns the text of a run that lets the broker start.
func (op *operator) printed(node int32, flags ...string) string {
	run := op.runPrepare(node, flags...)
	op.T.Logf("node %d prints:\n%s", node, run.Stdout)
	if run.ExitCode != 0 {
		op.T.Fatal(run)
	}
	return run.Stdout
}

func (c *lossLab) mustShell(line string) {
	c.T.Helper()
	if run := c.Shell(line); run.ExitCode != 0 {
		c.T.Fatal(abridged(run.String()))
	}
}

func (c *lossLab) electUncleanly(node int32, partitions []partition) {
	c.Await("an unclean election", func(context.Context) error {
		v := c.view()
		open := slices.DeleteFunc(slices.Clone(partitions), func(p partition) bool { return v.leader(p) == node })
		if len(open) == 0 {
			return nil
		}
		return fmt.Errorf("node %d does not lead %v: %w", node, open, c.requestElections(kadm.ElectLiveReplica, open))
	})
}

// writeTransactions writes two records in each transaction. The records of all transactions have the same two keys.
func (c *lossLab) writeTransactions(p partition, history string, ends ...kgo.TransactionEndTry) {
	producer := c.newClient(kgo.TransactionalID(p.Topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer producer.Close()
	for i, end := range ends {
		c.Must(producer.BeginTransaction())
		for n := range 2 {
			record := &kgo.Record{Topic: p.Topic, Key: fmt.Append(nil, n), Value: padded(label(history, int64(3*i+n)), recordBytes)}
			c.Must(producer.ProduceSync(c.Ctx, record).FirstErr())
		}
		c.Must(producer.EndTransaction(c.Ctx, end))
	}
}

// writeCompacted writes transactions, and waits until compaction has removed all but their last records.
func (c *lossLab) writeCompacted(p partition) {
	c.writeTransactions(p, "tail", kgo.TryCommit, kgo.TryCommit, kgo.TryCommit, kgo.TryAbort)
	c.Must(c.AlterTopicConfigs(c.Ctx, p.Topic, map[string]string{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"}))
	c.Await("the compaction", func(context.Context) error {
		if got := withLabel("tail", c.readWithKcat(p)); slices.Contains(got, "tail@0") {
			return fmt.Errorf("%s has %v", p, got)
		}
		return nil
	})
}

// readWithKcat returns the labels of a whole partition, also those of aborted transactions.
func (c *lossLab) readWithKcat(p partition) []string {
	return c.labelsFrom("kcat", "-C", "-b", c.Node(survivor).Address(), "-t", p.Topic, "-e", "-X", "isolation.level=read_uncommitted")
}

// copyFiles copies files into dir as the step advises, and returns the paths of the copies.
func (c *lossLab) copyFiles(files []string, dir string) (copies []string) {
	c.mustShell("cp --parents " + stand.ShellLine(append(slices.Clone(files), dir)...))
	for _, file := range files {
		copies = append(copies, filepath.Join(dir, file))
	}
	return copies
}
