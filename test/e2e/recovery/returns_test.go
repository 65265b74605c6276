// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"fmt"
	"maps"
	"os"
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

// snapshotEnd is the log end on a disk that has gone back to a snapshot.
const snapshotEnd = 3

// TestDisksThatReturn has histories in which a disk goes back to a snapshot. tiergate leaves the twin of each topic to Kafka.
func TestDisksThatReturn(t *testing.T) {
	stand.Tier(t, stand.Suite)
	histories := []struct {
		name string
		play func(*operator)
	}{
		{"a skipped replica follows a short leader", (*operator).skipAndFollowAShortLeader},
		{"deletions and transactions are restored", (*operator).restoreDeletionsAndTransactions},
		{"the last leader returns", (*operator).restoreBeforeTheLeaderReturns},
		{"the follower has a partition of its own", (*operator).restoreBesideAnOnlyReplica},
		{"the last leader never returns", (*operator).restoreWithoutTheLeader},
	}
	for _, version := range versions() {
		t.Run(version, func(t *testing.T) {
			c := launch(t, version, 3, smallCluster)
			c.move(metadataPartition, survivor)
			for _, h := range histories {
				t.Run(h.name, func(t *testing.T) {
					c.T = t
					c.start(2, 3)
					h.play(newOperator(c, nil))
				})
			}
			c.T = t
		})
	}
}

// createTiered creates topics whose disks keep all records for the time of a test.
func (c *lossLab) createTiered(replicas []int32, partitions ...partition) {
	configs := c.smallSegments()
	configs["remote.storage.enable"] = "true"
	configs["local.retention.ms"] = "86400000"
	for _, p := range partitions {
		c.createTopic(p.Topic, configs, replicas)
	}
}

func (c *lossLab) deleteTopics(partitions ...partition) {
	for _, p := range partitions {
		_, err := kadm.NewClient(c.client).DeleteTopic(c.Ctx, p.Topic)
		c.Must(err)
	}
}

// writeAcrossASnapshot writes up to an offset, takes a snapshot of node 2, and writes until uploadedEnd is uploaded.
// It returns the function that puts the snapshot back.
func (c *lossLab) writeAcrossASnapshot(partitions []partition, from, snapshotAt, uploadedEnd int64) (rollBack func()) {
	c.appendRecords(originalLabel, from, snapshotAt, partitions)
	old := map[partition]files{}
	for _, p := range partitions {
		old[p] = c.copyDirectory(2, p)
	}
	c.appendRecords(originalLabel, snapshotAt, uploadedEnd+1, partitions)
	c.awaitOffsets(partitions, codec.LatestTieredTimestamp, uploadedEnd-1)
	return func() {
		for p, content := range old {
			c.rollBack(2, p, content)
		}
	}
}

// wantOffsets checks that the leader delivers exactly the original records from first up to end.
func (c *lossLab) wantOffsets(p partition, first, end int64) {
	c.T.Helper()
	want := map[int64]string{}
	for offset := first; offset < end; offset++ {
		want[offset] = label(originalLabel, offset)
	}
	var got reading
	c.Await("a leader that delivers", func(context.Context) error {
		got = c.readAll(c.view(), []partition{p})[p]
		return got.err
	})
	if !maps.Equal(got.uncommitted, want) {
		c.T.Errorf("%s has %d records, want those from %d to %d: %s", p, len(got.uncommitted), first, end-1, got.records())
	}
}

// wantSnapshotOnBoth checks that each replica, as leader, has the records of the snapshot.
func (c *lossLab) wantSnapshotOnBoth(partitions []partition) {
	c.T.Helper()
	c.awaitFullISRs(partitions)
	for range 2 {
		c.passLeadership(partitions)
		for _, p := range partitions {
			c.wantOffsets(p, 0, snapshotEnd)
		}
	}
}

func (op *operator) skipAndFollowAShortLeader() {
	both := []partition{{"skipped", 0}, {"skipped-alone", 0}}
	op.createTiered([]int32{2, 3}, both...)
	defer op.deleteTopics(both...)
	op.Must(op.reassign(map[partition][]int32{metadataPartition: {survivor, 2}})) // A skip needs two replicas of that topic.
	defer op.move(metadataPartition, survivor)
	op.awaitFullISRs([]partition{metadataPartition})
	rollBack := op.writeAcrossASnapshot(both, 0, snapshotEnd, remoteEnd)

	op.loseDisks(3)
	op.printed(3, "--min-saving=1B", "--exclude-topic="+both[1].Topic)
	op.start(3)
	op.awaitFullISRs(both)
	if _, copied := op.copyDirectory(3, both[0])[segmentName(0)]; copied {
		op.T.Fatal("the replica has not skipped")
	}

	op.stop(3)
	if text := op.printed(3, "--protect"); !strings.HasPrefix(text, "Nothing to do") {
		op.T.Error("an ordinary restart has something to do")
	}
	op.start(3)
	op.awaitFullISRs(both)

	op.stop(2, 3)
	rollBack()
	op.start(2)
	op.electUncleanly(2, both)
	op.awaitOffsets(both, codec.LatestTimestamp, snapshotEnd)
	op.wantNamedAsNotCompared(3, both[1])
	op.printed(3, "--protect")
	op.start(3)
	op.wantSnapshotOnBoth(both)
}

// wantNamedAsNotCompared damages a file for the time of a dry run. Another log of the node must drop records.
func (op *operator) wantNamedAsNotCompared(node int32, p partition) {
	path := filepath.Join(op.Node(node).DataDir(), p.String(), epochsFile)
	epochs, err := os.ReadFile(path)
	op.Must(err)
	op.Must(os.WriteFile(path, []byte("damaged"), 0o644))
	res := op.prepare(node, "--restore", "--dry-run", "--accept-loss=*")
	if len(res.Dropped) != 1 || !slices.Equal(res.NotCompared, []recoveryRow{{partition: p, Reason: "unreadable_log"}}) {
		op.T.Errorf("a start drops %+v, and the logs %+v were not compared", res.Dropped, res.NotCompared)
	}
	op.Must(os.WriteFile(path, epochs, 0o644))
}

func (op *operator) restoreDeletionsAndTransactions() {
	const logStart, snapshotAt, uploadedEnd = 3, 5, 8
	both := []partition{{"deleted", 0}, {"deleted-alone", 0}}
	across, below := partition{"aborted-across", 0}, partition{"aborted-below", 0}
	op.createTiered([]int32{2}, both[0], both[1], across, below)
	defer op.deleteTopics(both[0], both[1], across, below)

	op.createTopic("__transaction_state", map[string]string{"cleanup.policy": "compact"}, []int32{survivor})
	op.appendRecords(originalLabel, 0, remoteEnd-1, []partition{across})
	op.writeTransactions(across, "aborted", kgo.TryAbort)
	op.awaitOffsets([]partition{across}, codec.LatestTieredTimestamp, remoteEnd-1)
	op.writeTransactions(below, "aborted", kgo.TryAbort)
	op.appendRecords(originalLabel, 3, 4, []partition{below})
	op.awaitOffsets([]partition{below}, codec.LatestTieredTimestamp, 2)

	op.appendRecords(originalLabel, 0, snapshotAt, both)
	op.awaitOffsets(both, codec.LatestTieredTimestamp, logStart)
	op.deleteRecords(both, logStart)
	rollBack := op.writeAcrossASnapshot(both, snapshotAt, snapshotAt, uploadedEnd)
	op.stop(2)
	rollBack()
	for _, p := range []partition{across, below} {
		op.Must(os.RemoveAll(filepath.Join(op.Node(2).DataDir(), p.String())))
	}

	op.printed(2, "--restore", "--exclude-topic="+both[1].Topic, "--accept-loss="+both[1].Topic)
	op.start(2)
	op.wantOffsets(both[0], logStart, uploadedEnd)
	op.wantOffsets(both[1], logStart, snapshotAt)

	check := func(p partition) kafka.Result {
		return op.Tiergate("replicas", "-b", op.Node(survivor).Address(), "--read", "--topic", p.Topic)
	}
	op.Await("the check of a partition whose transaction has its marker", func(context.Context) error {
		if run := check(below); run.ExitCode != 0 || strings.Contains(run.Stdout, "transactions") {
			return fmt.Errorf("got %v", run)
		}
		return nil
	})
	run := check(across)
	op.T.Log(run)
	if text := strings.Join(strings.Fields(run.Stdout), " "); run.ExitCode != 2 || !strings.Contains(text, "at the offsets 5 to 5 (records: 1)") {
		op.T.Error("the check does not name the transaction that has lost its marker")
	}
}

// deleteRecords waits until the remote segment at offset 0 is deleted too.
func (c *lossLab) deleteRecords(partitions []partition, logStart int64) {
	var offsets kadm.Offsets
	for _, p := range partitions {
		offsets.AddOffset(p.Topic, p.Index, logStart, -1)
	}
	deleted, err := kadm.NewClient(c.client).DeleteRecords(c.Ctx, offsets)
	c.Must(err)
	c.Must(deleted.Error())
	for _, p := range partitions {
		c.Await("the deletion of a remote segment", func(context.Context) error {
			left, err := filepath.Glob(filepath.Join(c.RemoteDir(), "*", p.String()+"-*", fmt.Sprintf("%020d-*.log", 0)))
			if len(left) > 0 {
				return fmt.Errorf("%s is left", left[0])
			}
			return err
		})
	}
}

// loseBoth wipes the follower, and stops the last leader. It returns the flags of a restore that counts that leader as checked.
func (op *operator) loseBoth(both []partition) (rollBack func(), flags []string) {
	op.createTiered([]int32{2, 3}, both...)
	rollBack = op.writeAcrossASnapshot(both, 0, snapshotEnd, remoteEnd)
	op.loseDisks(3)
	op.stop(2)
	return rollBack, []string{"--restore", "--checked=2,3", "--exclude-topic=" + both[1].Topic}
}

func (op *operator) restoreBeforeTheLeaderReturns() {
	both := []partition{{"returns", 0}, {"returns-alone", 0}}
	rollBack, flags := op.loseBoth(both)
	defer op.deleteTopics(both...)
	if !op.prepare(3, flags...).HeldBack {
		op.start(3)
	}
	rollBack()
	op.start(2)
	op.awaitOffsets(both, codec.LatestTimestamp, snapshotEnd)
	if !op.Node(3).Running() {
		op.printed(3, flags...)
		op.start(3)
	}
	op.wantSnapshotOnBoth(both)
}

// restoreBesideAnOnlyReplica lets the last leader return with an old disk. If the follower had not waited, it would lose
// its leader epochs, and every record as leader.
func (op *operator) restoreBesideAnOnlyReplica() {
	both, only := []partition{{"beside", 0}, {"beside-alone", 0}}, partition{"only", 0}
	op.createTiered([]int32{3}, only)
	rollBack, flags := op.loseBoth(both)
	defer op.deleteTopics(both[0], both[1], only)
	flags = append(flags, "--accept-loss="+both[1].Topic)
	res := op.prepare(3, flags...)
	if !res.awaitsLeader() || !strings.HasSuffix(res.Next[0].Text, "stay offline meanwhile: only-0.") {
		op.T.Errorf("the follower does not wait, or does not name the offline partition: %+v", res.Next)
	}
	if !res.HeldBack {
		op.start(3)
	}

	rollBack()
	op.start(2)
	op.awaitOffsets(both, codec.LatestTimestamp, snapshotEnd)
	if res.HeldBack {
		op.prepare(3, flags...)
		op.start(3)
	}
	op.wantSnapshotOnBoth(both)
}

func (op *operator) restoreWithoutTheLeader() {
	both := []partition{{"gone", 0}, {"gone-alone", 0}}
	_, flags := op.loseBoth(both)
	for _, s := range op.prepare(3, flags...).Optional {
		flags = append(flags, s.Flags...)
	}
	res := op.prepare(3, flags...)
	op.start(3)
	for _, s := range res.Optional {
		op.runCommand(s.Command)
	}
	op.electUncleanly(3, both[1:])
	if leader := op.view().leader(both[0]); leader != 3 {
		op.T.Fatalf("after the printed steps, the leader is %d", leader)
	}
	op.wantOffsets(both[0], 0, remoteEnd)
	op.wantOffsets(both[1], 0, 0)
}
