// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

const latchName = "TIERGATE_RESTORE_IS_NOT_FINISHED__run_tiergate_prepare_again"

// startInVain starts nodes at the same time. Each must exit with an error that names the latch, and leave its logs alone.
func (c *lossLab) startInVain(nodes ...int32) {
	c.T.Helper()
	var ended sync.WaitGroup
	for _, id := range nodes {
		n := c.Node(id)
		before := c.logFiles(id)
		earlier, err := os.ReadFile(n.LogPath())
		c.Must(err)
		ended.Go(func() {
			err := n.Start(c.Ctx)
			log, _ := os.ReadFile(n.LogPath()) // Without it, the check below fails.
			if err == nil || n.Running() || !strings.Contains(strings.TrimPrefix(string(log), string(earlier)), latchName) {
				c.T.Errorf("node %d was not refused because of the latch: %v", id, err)
			}
		})
		defer c.wantLogFiles(id, before)
	}
	ended.Wait()
	c.T.Logf("Kafka has refused to start on the nodes %v", nodes)
}

// logFiles describes the partition directories of a node, and its checkpoints that are not empty.
func (c *lossLab) logFiles(node int32) map[string]string {
	found := map[string]string{}
	c.Must(filepath.WalkDir(c.Node(node).DataDir(), func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.Name() == "__cluster_metadata-0" {
			return fs.SkipDir
		}
		info, err := entry.Info()
		isCheckpoint := strings.HasSuffix(path, "-offset-checkpoint") && err == nil && info.Size() > 0
		isOfLog := strings.Contains(filepath.Base(filepath.Dir(path)), "-") && filepath.Dir(path) != c.Node(node).DataDir()
		if err == nil && !entry.IsDir() && (isCheckpoint || isOfLog) {
			found[path] = fmt.Sprint(info.Size(), " bytes of ", info.ModTime())
		}
		return err
	}))
	return found
}

func (c *lossLab) wantLogFiles(node int32, want map[string]string) {
	c.T.Helper()
	if got := c.logFiles(node); !maps.Equal(got, want) {
		c.T.Errorf("the logs of node %d have changed from\n%s\nto\n%s", node, abridged(fmt.Sprint(want)), abridged(fmt.Sprint(got)))
	}
}

// smallCluster lets a broker register again soon after a refused start.
var smallCluster = map[string]string{"broker.session.timeout.ms": "15000"}

// writeOrders creates a topic with one partition, and writes the offsets below end.
func (c *lossLab) writeOrders(replicas []int32, end int64) partition {
	orders := partition{"orders", 0}
	c.move(metadataPartition, survivor)
	configs := c.smallSegments()
	configs["remote.storage.enable"] = "true"
	c.createTopic(orders.Topic, configs, replicas)
	c.appendRecords(originalLabel, 0, end, []partition{orders})
	return orders
}

// wantRecords checks that the leader delivers the original records below end, and that all remote segments are there.
func (c *lossLab) wantRecords(p partition, end int64) {
	c.T.Helper()
	want := map[int64]string{}
	for offset := range end {
		want[offset] = label(originalLabel, offset)
	}
	c.Await("the records", func(context.Context) error {
		if got := c.readAll(c.view(), []partition{p})[p]; got.err != nil || !maps.Equal(got.uncommitted, want) {
			return fmt.Errorf("got %s, %w", got.records(), got.err)
		}
		return nil
	})
	if segments := c.originalSegments([]partition{p})[p]; len(segments) != remoteEnd/2 {
		c.T.Errorf("remote storage has the segments %v", segments)
	}
}

// wantRecordsOfBoth is wantRecords with each of two replicas as the leader.
func (c *lossLab) wantRecordsOfBoth(p partition, end int64) {
	c.T.Helper()
	c.Await("a full ISR", func(context.Context) error {
		if isr := c.view().partitions[p].ISR; len(isr) != 2 {
			return fmt.Errorf("the ISR is %v", isr)
		}
		return nil
	})
	c.wantRecords(p, end)
	c.passLeadership([]partition{p})
	c.wantRecords(p, end)
}

// In TestLatch, the last leader was rolled back, and has one log directory. The follower has two new disks.
func TestLatch(t *testing.T) {
	stand.Tier(t, stand.Release)
	const rolledBack, wiped, shortEnd = 2, 3, 3
	for _, version := range versions() {
		t.Run(version, func(t *testing.T) {
			c := launch(t, version, wiped, smallCluster)
			orders := c.writeOrders([]int32{rolledBack, wiped}, shortEnd)
			old := c.copyDirectory(rolledBack, orders)
			c.appendRecords(originalLabel, shortEnd, remoteEnd+1, []partition{orders})
			c.awaitOffsets([]partition{orders}, codec.LatestTieredTimestamp, remoteEnd-1)
			cluster, err := kmsg.NewPtrMetadataRequest().RequestWith(c.Ctx, broker(c.client, survivor))
			c.Must(err)
			c.stop(wiped, rolledBack, survivor)
			c.rollBack(rolledBack, orders, old)
			disks := c.giveTwoNewDisks(wiped)
			c.Save(c.snapshot())

			begin := func(t *testing.T) *operator {
				c.T = t
				c.rewind()
				c.start(survivor)
				op := newOperator(c, []partition{orders})
				op.restoreOnce([]int32{wiped})
				op.runCommand(stand.ShellLine("kafka-storage.sh", "format", "--cluster-id="+*cluster.ClusterID, "-c", c.Node(wiped).PropertiesPath()))
				return op
			}
			t.Run("a supervisor starts both brokers", func(t *testing.T) {
				op := begin(t)
				op.restoreOnce([]int32{rolledBack})
				c.startInVain(rolledBack, wiped)
				op.followProcedure(mostRecordsFirst, []int32{wiped, rolledBack})
				c.wantRecordsOfBoth(orders, remoteEnd)
			})
			// A restored follower of a short leader loses its leader epochs, and deletes every record when it leads.
			t.Run("the command runs only on the follower", func(t *testing.T) {
				op := begin(t)
				// Kafka must exit, and not merely take the latched disk offline.
				c.Must(os.Remove(filepath.Join(disks[0], latchName)))
				c.startInVain(wiped)
				c.start(rolledBack)
				c.Must(os.Mkdir(filepath.Join(disks[0], latchName), 0o755))
				op.undo(wiped)
				c.start(wiped)
				c.wantRecordsOfBoth(orders, shortEnd)

				op.wantCheck(2, fmt.Sprintf("PROBLEM: orders-0 has lost at least the uploaded offsets %d to %d,", shortEnd, remoteEnd-1))
				op.stopBroker(rolledBack)
				op.stopBroker(wiped)
				op.followProcedure(mostRecordsFirst, []int32{rolledBack, wiped})
				c.wantRecordsOfBoth(orders, remoteEnd)
				op.wantCheck(0, "2 intact; 0 not in sync. Reads")
			})
		})
	}
}

// In TestRefusedStartsAreNoCrash, a follower that has shut down cleanly must stay an eligible leader replica, since the
// last leader never returns. Kafka alone elects it.
func TestRefusedStartsAreNoCrash(t *testing.T) {
	stand.Tier(t, stand.Release)
	const lastLeader, eligible = 2, 3
	for _, version := range versions() {
		if version == kafka.Kafka39 {
			continue // It has no eligible leader replicas.
		}
		t.Run(version, func(t *testing.T) {
			c := launch(t, version, eligible, smallCluster)
			orders := c.writeOrders([]int32{lastLeader, eligible}, remoteEnd+1)
			c.Must(c.AlterTopicConfigs(c.Ctx, orders.Topic, map[string]string{"min.insync.replicas": "2"}))
			c.awaitOffsets([]partition{orders}, codec.LatestTieredTimestamp, remoteEnd-1)
			c.stop(eligible, lastLeader)

			op := newOperator(c, []partition{orders})
			op.restoreOnce([]int32{eligible})
			c.startInVain(eligible)
			c.startInVain(eligible)
			op.undo(eligible)
			c.start(eligible)
			c.Await("the election", func(context.Context) error {
				if leader := c.view().leader(orders); leader != eligible {
					return fmt.Errorf("the leader is %d", leader)
				}
				return nil
			})
		})
	}
}

// In TestOnlyAFutureLogIsLeft, the last replica was being moved to another log directory when its disk failed.
func TestOnlyAFutureLogIsLeft(t *testing.T) {
	stand.Tier(t, stand.Suite)
	const node = 2
	for _, version := range versions() {
		t.Run(version, func(t *testing.T) {
			c := launch(t, version, node, smallCluster)
			orders := c.writeOrders([]int32{node}, remoteEnd+1)
			c.awaitOffsets([]partition{orders}, codec.LatestTieredTimestamp, remoteEnd-1)
			c.stop(node)
			c.CopyFiles(c.RemoteDir(), filepath.Join(string(c.snapshot()), "remote"))
			dir := filepath.Join(c.Node(node).DataDir(), orders.String())
			c.Must(os.Rename(dir, dir+"."+strings.Repeat("0", 32)+"-future"))

			op := newOperator(c, []partition{orders})
			op.followProcedure(mostRecordsFirst, []int32{node})
			c.wantRecords(orders, remoteEnd)
			if kept, _ := filepath.Glob(c.Node(node).DataDir() + "/tiergate-kept-*/*/*-future/*.log"); len(kept) != remoteEnd/2+1 {
				t.Errorf("these segments are kept: %v", kept)
			}
		})
	}
}

// wantCheck waits until `tiergate replicas --read` has an exit code, and prints a text.
func (op *operator) wantCheck(code int, text string) {
	op.T.Helper()
	op.Await(text, func(context.Context) error {
		run := op.Tiergate("replicas", "-b", op.Node(survivor).Address(), "--read")
		if run.ExitCode != code || !strings.Contains(run.Stdout, text) {
			return fmt.Errorf("got %v", run)
		}
		return nil
	})
}

// rollBack puts an older copy of a partition on the disk of a stopped node, as if the disk were a snapshot.
func (c *lossLab) rollBack(node int32, p partition, old files) {
	logDir := c.Node(node).DataDir()
	for _, name := range []string{p.String(), ".kafka_cleanshutdown", "recovery-point-offset-checkpoint", "replication-offset-checkpoint"} {
		c.Must(os.RemoveAll(filepath.Join(logDir, name)))
	}
	c.Must(os.Mkdir(filepath.Join(logDir, p.String()), 0o755))
	for name, content := range old {
		c.Must(os.WriteFile(filepath.Join(logDir, p.String(), name), content, 0o644))
	}
}

// giveTwoNewDisks returns the log directories, which are not formatted.
func (c *lossLab) giveTwoNewDisks(node int32) []string {
	n := c.Node(node)
	disks := []string{filepath.Join(n.DataDir(), "a"), filepath.Join(n.DataDir(), "b")}
	c.Must(os.RemoveAll(n.DataDir()))
	for _, disk := range disks {
		c.Must(os.MkdirAll(disk, 0o755))
	}
	c.Must(n.SetProperty("log.dirs", strings.Join(disks, ",")))
	return disks
}
