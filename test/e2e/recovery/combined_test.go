// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
	"tiergate/upstream/lookup"
)

// These two nodes lose power, and one of them its disk too. The survivor runs on, without a quorum.
const (
	intactVoter int32 = 2
	wipedVoter  int32 = 3
)

// outage is one power loss among three nodes that are brokers and controllers. Each has topics of its own.
type outage struct {
	*operator
	// These partitions have no replica on the survivor.
	onIntact, onWiped, onBoth partition
	// ends are the offsets below which all records must come back.
	ends map[partition]int64
}

// TestCombinedNodes plays its scenes one after the other on one cluster, which each must leave healthy.
func TestCombinedNodes(t *testing.T) {
	stand.Tier(t, stand.Release)
	scenes := []struct {
		name   string
		always bool
		play   func(*outage)
	}{
		{name: "power-loss", play: func(o *outage) {
			o.losePower()
			o.wantCheck(2, "the controllers seem to have lost their quorum")
			o.followOutput(0)
		}},
		{name: "just-after-an-upload", play: func(o *outage) {
			o.freezeAfterAnUpload()
			o.losePower()
			o.followOutput(0)
		}},
		{name: "no-broker", play: func(o *outage) {
			o.losePower()
			o.followOutputWithoutBroker()
			o.followOutput(1)
		}},
		{name: "a-step-needs-the-quorum", always: true, play: func(o *outage) {
			o.Must(o.AlterTopicConfigs(o.Ctx, o.onBoth.Topic, map[string]string{"unclean.leader.election.enable": "true"}))
			o.freezeAfterAnUpload()
			o.losePower()
			o.followOutput(1)
		}},
		{name: "kafka-alone", play: (*outage).startWithoutTiergate},
	}
	for _, version := range versions() {
		t.Run(version, func(t *testing.T) {
			c := launchNodes(t, version, []kafka.NodeOptions{
				// The long wait delays this follower's high watermarks.
				{NodeID: survivor, Properties: map[string]string{"replica.fetch.wait.max.ms": "3000"}},
				{NodeID: intactVoter},
				{NodeID: wipedVoter},
			}, map[string]string{
				"broker.session.timeout.ms":                                "15000",
				"controller.quorum.fetch.timeout.ms":                       "8000",
				"rlmm.config.remote.log.metadata.topic.replication.factor": "3",
			})
			for _, sc := range scenes {
				if !sc.always && !stand.Includes(stand.Suite) {
					continue
				}
				isHealthy := t.Run(sc.name, func(t *testing.T) {
					c.T = t
					sc.play(c.newOutage(sc.name))
				})
				if !isHealthy {
					return
				}
			}
		})
	}
}

// newOutage writes a partition for each way to lose a leader, and waits for the uploads.
func (c *lossLab) newOutage(name string) *outage {
	configs := c.smallSegments()
	configs["remote.storage.enable"] = "true"
	var partitions []partition
	ends := map[partition]int64{}
	for _, assignments := range [][][]int32{{{2}, {3}}, {{2, 3}, {3, 2}, {3, 1}}, {{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}} {
		topic := fmt.Sprintf("%s.%d-replicas", name, len(assignments[0]))
		c.createTopic(topic, configs, assignments...)
		for index := range int32(len(assignments)) {
			p := partition{topic, index}
			partitions = append(partitions, p)
			ends[p] = remoteEnd + 1
		}
	}
	o := &outage{
		operator: newOperator(c, partitions), ends: ends,
		onIntact: partitions[0], onWiped: partitions[1], onBoth: partitions[2],
	}
	ends[o.onWiped] = remoteEnd

	c.Must(c.reassign(map[partition][]int32{metadataPartition: {intactVoter, survivor, wipedVoter}}))
	c.Await("the leader of the metadata topic", func(context.Context) error {
		if leader := c.view().leader(metadataPartition); leader != intactVoter {
			return cmp.Or(c.requestElections(kadm.ElectPreferredReplica, []partition{metadataPartition}), fmt.Errorf("it is node %d", leader))
		}
		return nil
	})
	c.appendRecords(originalLabel, 0, remoteEnd+1, partitions)
	c.awaitOffsets(partitions, codec.LatestTieredTimestamp, remoteEnd-1)
	c.awaitFullISRs(append(partitions, metadataPartition))
	return o
}

func (c *lossLab) awaitFullISRs(partitions []partition) {
	c.Await("all replicas in sync", func(context.Context) error {
		v := c.view()
		for _, p := range partitions {
			if got := v.partitions[p]; len(got.ISR) < len(got.Replicas) {
				return fmt.Errorf("%s has the leader %d and the ISR %v", p, got.Leader, got.ISR)
			}
		}
		return nil
	})
}

func (o *outage) signalBoth(signal syscall.Signal) {
	for _, node := range []int32{intactVoter, wipedVoter} {
		o.Must(syscall.Kill(o.Node(node).PID(), signal))
	}
}

// freezeAfterAnUpload ends when the survivor has the record of an upload, but does not know yet that it is committed.
func (o *outage) freezeAfterAnUpload() {
	only := []partition{o.onIntact}
	o.Await("an upload above the survivor's high watermark", func(ctx context.Context) error {
		end := o.ends[o.onIntact]
		o.appendRecords(originalLabel, end, end+2, only)
		o.ends[o.onIntact] = end + 2
		o.awaitOffsets(only, codec.LatestTieredTimestamp, end)
		o.signalBoth(syscall.SIGSTOP)
		err := o.wantUncommittedMetadata(ctx)
		if err != nil {
			o.signalBoth(syscall.SIGCONT)
		}
		return err
	})
}

func (o *outage) wantUncommittedMetadata(ctx context.Context) error {
	node := broker(o.client, survivor)
	source := []lookup.Partition{lookup.Partition(metadataPartition)}
	ends, err := lookup.ListOffsets(ctx, node, lookup.AnyReplica, lookup.Rows(source, codec.LatestTimestamp))
	if err != nil {
		return err
	}
	fetched, err := lookup.FetchOneBatch(ctx, node, o.view().topicIDs[codec.RemoteLogMetadata], lookup.Rows(source, 0)[0])
	if err == nil && fetched.HighWatermark >= ends[0].Offset {
		return fmt.Errorf("the high watermark has reached the log end %d", ends[0].Offset)
	}
	return err
}

// losePower returns when the survivor has noticed that the quorum is gone.
func (o *outage) losePower() {
	o.Node(intactVoter).Kill()
	o.Node(wipedVoter).Kill()
	o.WipeNode(wipedVoter)
	o.Await("a quorum without a leader", func(ctx context.Context) error {
		req := kmsg.NewPtrDescribeQuorumRequest()
		req.Topics = []kmsg.DescribeQuorumRequestTopic{
			{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)},
		}
		resp, err := req.RequestWith(ctx, cluster.Address(o.Node(survivor).ControllerAddress()))
		if err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0 {
			return errors.New("the survivor leads")
		}
		return err
	})
}

// followOutput does the steps of a restore, which must start a node as a controller only that many times.
func (o *outage) followOutput(controllerStarts int) {
	for _, node := range []int32{wipedVoter, intactVoter} {
		o.prepare(node, "--restore", "--wait=0s") // No other controller will start meanwhile.
	}
	o.followProcedure(mostRecordsFirst, []int32{wipedVoter, intactVoter})
	if o.controllerStarts != controllerStarts {
		o.T.Errorf("a node was started as a controller only %d times, want %d", o.controllerStarts, controllerStarts)
	}

	o.awaitFullISRs(append(o.partitions, metadataPartition))
	for range 2 {
		o.Await("all records", func(context.Context) error { return o.missingRecords(o.partitions) })
		o.passLeadership(o.partitions)
	}
}

func (o *outage) missingRecords(partitions []partition) error {
	var errs []error
	for p, got := range o.readAll(o.view(), partitions) {
		want := map[int64]string{}
		for offset := range o.ends[p] {
			want[offset] = label(originalLabel, offset)
		}
		if got.err != nil || !maps.Equal(got.uncommitted, want) {
			errs = append(errs, errors.Join(fmt.Errorf("%s has %s", p, got.records()), got.err))
		}
	}
	return errors.Join(errs...)
}

// followOutputWithoutBroker lets the survivor die too, after the intact node was latched.
func (o *outage) followOutputWithoutBroker() {
	o.prepare(intactVoter, "--restore", "--wait=0s")
	o.Node(survivor).Kill()
	run := o.Prepare(intactVoter, survivor, "--restore", "--checked=2,3", "--json")
	var res result
	o.DecodeResult(run.Stdout, &res)
	var verbs []string
	for _, s := range res.Next {
		verbs = append(verbs, s.Do)
	}
	if run.ExitCode != 1 || res.Undo == nil || !slices.Equal(verbs, []string{"controller", "fix", "stop", "again"}) {
		o.T.Fatalf("got %v", run)
	}

	o.startController(res.Next[0].Command)
	o.start(survivor)
	o.stopController()
}

// startWithoutTiergate shows what the other scenes save. It leaves out the partitions of both nodes, which Kafka sometimes
// starts empty, and sometimes leaves without a leader.
func (o *outage) startWithoutTiergate() {
	o.losePower()
	o.start(intactVoter)
	o.start(wipedVoter)
	lost := []partition{o.onWiped}
	o.awaitFullISRs(lost)
	o.awaitOffsets(lost, codec.LatestTimestamp, 0)
	o.T.Logf("with Kafka alone: %v", o.missingRecords(lost))
}

// startController runs a printed command that does not return. The last command of its line replaces the shell, so that
// a signal reaches Kafka as Ctrl-C would.
func (op *operator) startController(line string) {
	op.T.Log(line)
	log, err := os.Create(filepath.Join(op.dir, "controller.log"))
	op.Must(err)
	defer log.Close()
	cmd := exec.Command("sh", "-c", strings.Replace(line, "kafka-server-start.sh", "exec ./kafka-server-start.sh", 1))
	cmd.Dir = op.Commands
	cmd.Stdout = log
	cmd.Stderr = log
	op.controller, err = kafka.StartProcess(cmd)
	op.Must(err)
	op.T.Cleanup(op.controller.Kill)
	op.controllerStarts++
}

func (op *operator) wantController() {
	if !op.controller.Running() {
		log, _ := os.ReadFile(filepath.Join(op.dir, "controller.log"))
		op.T.Fatalf("the controller has ended:\n%s", log)
	}
}

// awaitStoppedAreFenced stands for the minute that an operator waits.
func (op *operator) awaitStoppedAreFenced() {
	op.Await("the stopped brokers to be fenced", func(context.Context) error {
		op.wantController()
		brokers := op.view().brokers
		if slices.ContainsFunc(brokers, func(node int32) bool { return !op.Node(node).Running() }) {
			return fmt.Errorf("the brokers are %v", brokers)
		}
		return nil
	})
}

func (op *operator) stopController() {
	op.wantController()
	op.Must(op.controller.Terminate(op.Ctx))
}
