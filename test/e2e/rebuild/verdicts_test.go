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

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/rebuildlab"
	"tiergate/test/kit/stand"
)

// TestVerdicts has runs whose result must not be an all-clear, or must name the true reason.
func TestVerdicts(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launchWatched(t, rebuildlab.Options{})
	l.run("unreadable records", unreadableRecords)
	l.run("two new replicas", twoNewReplicas)
	l.run("other log folders", otherLogFolders)
	l.run("whole anyway", wholeAnyway)
	l.run("the only replica", onlyReplica)
}

// doubts checks the number of replicas in doubt, and their state.
func (l *namespaceLab) doubts(r rebuildlab.Result, least int, state string) {
	l.T.Helper()
	if len(r.InDoubt) < least || slices.ContainsFunc(r.InDoubt, func(p rebuildlab.Partition) bool { return p.State != state }) {
		l.T.Errorf("want at least %d replicas in doubt, all %s, in %+v", least, state, r.InDoubt)
	}
}

// unreadableRecords lets the broker read the leader epochs, but no records. Only the first replica skips.
func unreadableRecords(l *namespaceLab) {
	moved := small("indexes", 4)
	l.ready(moved)
	l.Must(l.rig.HideSegments(l.node))
	p := l.stepIn()
	l.move(moved)
	r := l.stepOut(p, 2)
	if l.doubts(r, 1, "unreadable"); len(r.Skipped) != 1 {
		l.T.Errorf("want one skip in %+v", r)
	}
	l.Must(l.rig.ConnectRemote(l.node))
	l.finish(func() {}, moved)
}

func twoNewReplicas(l *namespaceLab) {
	moved := rebuildlab.Topic{Name: "two", Partitions: 1, Replicas: []int32{1}, Bytes: 30*mib + mib/4, LocalBytes: 28 * mib}
	moved.Configs = map[string]string{"min.insync.replicas": "1"}
	l.ready(moved)
	l.Must(l.rig.Host(2).Limit(slow))
	l.limit(2 * slow)
	l.Must(l.rig.Reassign(l.Ctx, []int32{2}, moved))
	l.awaitTrue("records at node 2", func() bool { log, _ := l.LocalLog(2, moved.Name, 0); return log.Bytes > 0 })
	p := l.stepIn()
	l.Must(l.rig.Reassign(l.Ctx, []int32{2, l.node}, moved))
	l.Must(l.AwaitISR(l.Ctx, l.node, moved.Name))
	l.limit(0)
	l.reasons(l.stepOut(p, 0), moved, "lagging_replica")
	l.Must(l.rig.Host(2).Limit(0))
	l.drop(moved)
}

// otherLogFolders starts tiergate first, with log folders that the broker will not use.
func otherLogFolders(l *namespaceLab) {
	var p *cluster.Command
	l.restart(l.node, func(*kafka.Node) {
		p = l.rebuild("-b", l.rig.ReplicationAddress(1), "--log-dir", l.T.TempDir())
		l.Must(p.Await(l.Ctx, "waiting for the broker to start"))
	})
	l.ends(p, 1)
	l.says(p, "no process here has locked")
}

func wholeAnyway(l *namespaceLab) {
	whole := allLocal("whole", 2)
	whole.Replicas = []int32{1, 2, 3}
	l.ready(whole)
	var p *cluster.Command
	l.restart(l.node, func(*kafka.Node) {
		p = l.rebuild("--json", "-b", l.rig.ReplicationAddress(1))
		l.Must(p.Await(l.Ctx, `"broker_runs":false`))
	})
	l.ends(p, 0)
	l.reasons(l.result(p), whole, "in_sync")
	l.drop(whole)
}

func onlyReplica(l *namespaceLab) {
	only := allLocal("only", 1)
	only.Replicas, only.Configs = []int32{l.node}, map[string]string{"min.insync.replicas": "1"}
	l.ready(only)
	l.Must(l.WipeDisk(l.Ctx, l.node, rebuildlab.Names(bystanders...)...))
	plan := l.rebuild("--dry-run", "-b", l.rig.ReplicationAddress(1))
	l.ends(plan, 2)
	l.says(plan, "only-0", "tiergate prepare --restore")
	p := l.rebuild("--json", "-b", l.rig.ReplicationAddress(1))
	l.Must(p.Await(l.Ctx, "tiergate prepare --restore"))
	l.StartNode(l.node)
	l.ends(p, 2)
	l.doubts(l.result(p), 1, "lost")
	l.drop(only)
}

func failedLogFolder(l *namespaceLab) {
	second := filepath.Join(l.T.TempDir(), "second")
	l.restart(l.node, func(n *kafka.Node) {
		l.Must(n.SetProperty("log.dirs", n.DataDir()+","+second))
		l.Must(n.Wipe(l.Ctx))
	})
	spread := allLocal("spread", 2)
	spread.Replicas = []int32{1, 2, 3}
	l.ready(spread)
	l.Must(l.AwaitISR(l.Ctx, l.node, rebuildlab.Names(bystanders...)...))
	l.Must(os.Rename(second, second+".failed"))
	l.Must(os.WriteFile(second, nil, 0o600))
	l.awaitTrue("offline replicas", func() bool {
		described, err := l.Admin().Metadata(l.Ctx)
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
