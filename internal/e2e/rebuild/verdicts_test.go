// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package rebuild

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/internal/lab/cluster"
	"tiergate/internal/lab/rebuildlab"
	"tiergate/loadtest/kafka"
)

// TestVerdicts has runs whose result must not be an all-clear, or must name the true reason.
func TestVerdicts(t *testing.T) {
	l := launchWatched(t, rebuildlab.Options{})
	l.run("unreadable records", unreadableRecords)
	l.run("two new replicas", twoNewReplicas)
	l.run("other log folders", otherLogFolders)
	l.run("whole anyway", wholeAnyway)
	l.run("the only replica", onlyReplica)
}

// doubts checks the number of replicas in doubt, and their state.
func (l *lab) doubts(r rebuildlab.Result, least int, state string) {
	l.t.Helper()
	if len(r.InDoubt) < least || slices.ContainsFunc(r.InDoubt, func(p rebuildlab.Partition) bool { return p.State != state }) {
		l.t.Errorf("want at least %d replicas in doubt, all %s, in %+v", least, state, r.InDoubt)
	}
}

// unreadableRecords lets the broker read the leader epochs, but no records. Only the first replica skips.
func unreadableRecords(l *lab) {
	moved := small("indexes", 4)
	l.ready(moved)
	l.must(l.HideSegments(l.node))
	p := l.stepIn()
	l.move(moved)
	r := l.stepOut(p, 2)
	if l.doubts(r, 1, "unreadable"); len(r.Skipped) != 1 {
		l.t.Errorf("want one skip in %+v", r)
	}
	l.must(l.ConnectRemote(l.node))
	l.finish(func() {}, moved)
}

func twoNewReplicas(l *lab) {
	moved := rebuildlab.Topic{Name: "two", Partitions: 1, Replicas: []int32{1}, Bytes: 30*mib + mib/4, Configs: map[string]string{"min.insync.replicas": "1"}}
	l.ready(moved)
	l.must(l.Host(2).Limit(slow))
	l.limit(2 * slow)
	l.must(l.Reassign(l.ctx, []int32{2, l.node}, moved))
	l.await("records at node 2", func() bool { log, _ := l.LocalLog(2, moved.Name, 0); return log.Bytes > 0 })
	p := l.rebuild("--verbose")
	l.must(p.Await(l.ctx, "lagging_replica"))
	l.limit(0)
	l.ends(p, 0)
	l.says(p, "start tiergate on each broker before the reassignment", "use --keep-waiting")
	l.must(l.Host(2).Limit(0))
	l.drop(moved)
}

// otherLogFolders starts tiergate first, with log folders that the broker will not use.
func otherLogFolders(l *lab) {
	var p *cluster.Command
	l.restart(l.node, func(*kafka.Node) {
		p = l.rebuild("-b", l.ReplicationAddress(1), "--log-dir", l.t.TempDir())
		l.must(p.Await(l.ctx, "waiting for the broker to start"))
	})
	l.ends(p, 1)
	l.says(p, "no process here has locked")
}

func wholeAnyway(l *lab) {
	whole := small("whole", 2)
	whole.Replicas = []int32{1, 2, 3}
	l.ready(whole)
	var p *cluster.Command
	l.restart(l.node, func(*kafka.Node) {
		p = l.rebuild("--json", "-b", l.ReplicationAddress(1))
		l.must(p.Await(l.ctx, `"broker_runs":false`))
	})
	l.ends(p, 0)
	l.reasons(l.result(p), whole, "in_sync")
	l.drop(whole)
}

func onlyReplica(l *lab) {
	only := small("only", 1)
	only.Replicas, only.Configs = []int32{l.node}, map[string]string{"min.insync.replicas": "1"}
	l.ready(only)
	l.must(l.WipeDisk(l.ctx, l.node, rebuildlab.Names(bystanders...)...))
	plan := l.rebuild("--dry-run", "-b", l.ReplicationAddress(1))
	l.ends(plan, 2)
	l.says(plan, "only-0", "tiergate prepare --restore")
	p := l.rebuild("--json", "-b", l.ReplicationAddress(1))
	l.must(p.Await(l.ctx, "tiergate prepare --restore"))
	l.must(l.Node(l.node).Start(l.ctx))
	l.ends(p, 2)
	l.doubts(l.result(p), 1, "lost")
	l.drop(only)
}

func failedLogFolder(l *lab) {
	second := filepath.Join(l.t.TempDir(), "second")
	l.restart(l.node, func(n *kafka.Node) {
		l.must(n.SetProperty("log.dirs", n.DataDir()+","+second))
		l.must(n.Wipe(l.ctx))
	})
	spread := small("spread", 2)
	spread.Replicas = []int32{1, 2, 3}
	l.ready(spread)
	l.must(l.AwaitISR(l.ctx, l.node, rebuildlab.Names(bystanders...)...))
	l.must(os.Rename(second, second+".failed"))
	l.must(os.WriteFile(second, nil, 0o600))
	l.await("offline replicas", func() bool {
		described, err := l.Admin().Metadata(l.ctx)
		offline := false
		described.Topics.EachPartition(func(p kadm.PartitionDetail) { offline = offline || len(p.OfflineReplicas) > 0 })
		return err == nil && offline
	})
	plan := l.rebuild("--dry-run")
	l.ends(plan, 2)
	l.says(plan, "offline: its log directory has failed")
	p := l.rebuild("--json")
	l.ends(p, 2)
	l.doubts(l.result(p), 1, "offline")
}
