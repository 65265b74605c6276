// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package protect

import (
	"cmp"
	"context"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// scene is a fault, and the way in which the brokers return.
type scene struct {
	name   string
	layout layout
	// fault leaves some brokers stopped.
	fault      func(*run)
	newVolumes []int32
	start      start
	// staysDown is a broker that returns only after the writes, or 0.
	staysDown int32
	// unattended forbids a hold that needs the operator. With intact volumes, every hold is forbidden.
	unattended bool
	// mayLose allows the defects that Kafka alone has too. Otherwise none is allowed.
	mayLose bool
	// allDown is set if the fault leaves no broker running, and the scene may lose records.
	allDown bool
	// always makes the scene run in the release check too.
	always bool
}

var scenes = []scene{
	{
		name: "two-new-voters", layout: combined, fault: crash(1, 2), newVolumes: []int32{1, 2}, start: together,
		unattended: true,
	},
	{name: "two-voters-crash", layout: combined, fault: crash(1, 2), start: together},
	{
		name: "intact-voter-first", layout: combined, fault: powerLoss, newVolumes: []int32{1, 2}, start: inTurn,
		mayLose: true, allDown: true,
	},

	{
		name: "fenced-second", layout: separate, fault: fenceWithoutLastReplicas, newVolumes: []int32{1}, start: together,
		unattended: true,
	},
	// In 4.4, the metadata topic waits for node 1 too. Before an election, nobody can tell what its start would delete.
	{name: "fenced-second-with-last-replicas", layout: separate, fault: fenceInTurn, newVolumes: []int32{1}, start: together},
	{name: "unwritten-topic", layout: separate, fault: cleanStop, staysDown: 1, start: inTurn},
	{
		name: "nothing-uploaded", layout: separate, fault: crash(1), newVolumes: []int32{1}, start: together,
		unattended: true,
	},
	{name: "new-leader-first", layout: separate, fault: fenceInTurn, newVolumes: []int32{2}, start: late},
	{name: "new-replica-in-front", layout: separate, fault: fenceInTurn, newVolumes: []int32{1, 2}, start: together},
	{
		name: "all-volumes-lost", layout: separate, fault: powerLoss, newVolumes: []int32{1, 2, 3}, start: together,
		mayLose: true, allDown: true,
	},

	{name: "deleted-records", layout: pair, fault: deleteRecordsAndCrash, start: together, always: true},
	{name: "old-annotation", layout: pair, fault: restoreAndCrash, start: together},
	{name: "certificate-names", layout: pair, fault: crash(1), newVolumes: []int32{1}, start: together, always: true},
}

func TestScenes(t *testing.T) {
	stand.Tier(t, stand.Release)
	t.Parallel()
	for _, version := range stand.Repeats(kafka.Kafka41, kafka.Kafka39, kafka.Kafka44) {
		t.Run(version, func(t *testing.T) { playAll(t, version, scenes) })
	}
}

// crash kills some brokers, while the other nodes run on.
func crash(ids ...int32) func(*run) {
	return func(r *run) {
		r.resume()
		for _, id := range ids {
			r.Node(id).Kill()
		}
	}
}

// cleanStop stops all brokers. A separate controller runs when they return.
func cleanStop(r *run) {
	r.rewind(shutDown)
	if r.layout == separate {
		r.StartNode(controller)
	}
}

// powerLoss kills all nodes. A separate controller returns with the first pod.
func powerLoss(r *run) {
	r.rewind(allKilled)
	if r.layout == separate {
		r.spawn(r.Node(controller))
	}
}

// fenceInTurn waits for the controller, because a new volume starts unchecked if no controller responds within --wait.
func fenceInTurn(r *run) {
	r.saveFencedInTurn()
	r.rewind(fencedInTurn)
	r.StartNode(controller)
}

// fenceWithoutLastReplicas deletes the topics of which node 1 had the last replica.
func fenceWithoutLastReplicas(r *run) {
	fenceInTurn(r)
	r.deleted = []string{"not-uploaded-1", "unwritten-3"}

	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Version = 5
	req.TopicNames = r.deleted
	r.Must(cluster.Poll(r.Ctx, "the deletion", func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, cluster.Address(r.Node(controller).ControllerAddress()))
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(cmp.Or(resp.Topics[0].ErrorCode, resp.Topics[1].ErrorCode))
	}))
}

// deleteRecordsAndCrash moves one log start into the remote log, and one beyond it. Node 1 is killed before it has
// deleted the remote segments.
func deleteRecordsAndCrash(r *run) {
	const interval = "remote.log.manager.task.interval.ms"
	r.Must(r.Node(1).SetProperty(interval, "3600000"))
	r.resume()
	for name, logStart := range map[string]int64{single: remoteEnd + 1, otherSingle: remoteEnd - 2} {
		r.Must(r.DeleteRecords(r.Ctx, name, logStart))
		r.acknowledged[name] = r.acknowledged[name][logStart:]
	}
	r.Node(1).Kill()
	r.Must(r.Node(1).SetProperty(interval, "2000"))
	r.Must(r.AwaitOutOfISR(r.Ctx, 1, replicated))

	if first, _ := filepath.Glob(r.RemoteDir() + "/*/" + single + "-0-*/00000000000000000000-*.log"); len(first) == 0 {
		r.T.Fatal("the broker has already deleted the first remote segment")
	}
}

// restoreAndCrash restores node 1, whose pod keeps the annotation. Then the node is killed with a batch that the next
// leader lacks.
func restoreAndCrash(r *run) {
	crash(1)(r)
	r.replaceVolumes(1)
	r.bringUp()
	r.awaitInSync()
	if r.mode == protected && r.outcome.rounds == 0 {
		r.T.Fatal("the pod has started without an annotation")
	}
	for _, name := range []string{single, otherSingle} {
		r.acknowledged[name] = r.acknowledged[name][:remoteEnd]
	}

	client := r.producer(kgo.RequiredAcks(kgo.LeaderAck()))
	defer client.Close()
	r.Must(r.fill(client, replicated, 1))
	// The follower's pending Fetch can still get the first of these batches.
	r.signal(syscall.SIGSTOP, r.Node(2))
	r.Must(r.fill(client, replicated, 3))
	r.Node(1).Kill()
	r.signal(syscall.SIGCONT, r.Node(2))
	r.Must(r.AwaitOutOfISR(r.Ctx, 1, replicated))
}
