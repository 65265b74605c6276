// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package protect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// orders is the topic that a scene creates.
const orders = "orders"

// TestPrintedSteps does what tiergate prints after a fault on machines.
func TestPrintedSteps(t *testing.T) {
	stand.Tier(t, stand.Suite)
	m := launchMachines(t, kafka.Kafka41)
	m.play("unclean-elections", keepsALaggingReplicaFromLeading)
	m.play("new-data-disk", formatsBeforeTheControllerStarts)
	m.play("empty-cluster", warnsOfAnEmptyCluster)
	m.play("two-wiped-voters", startsOneWipedVoter)
	m.play("migrated-broker", undoesTheLatchOfAMigratedBroker)
	m.play("repeated-repair", saysWhichStepsRunOnce)
	m.play("no-coordinator", namesInternalTopicsWithoutALeader)
}

// TestKafkaAloneAfterLostDisks shows what Kafka does after the same faults, without the printed steps.
func TestKafkaAloneAfterLostDisks(t *testing.T) {
	stand.Tier(t, stand.KafkaAlone)
	m := launchMachines(t, stand.KafkaVersion(kafka.Kafka41))
	m.play("unclean-elections", electsALaggingReplica)
	m.play("new-data-disk", leadsWithAnEmptyDisk)
	m.play("empty-cluster", joinsAnEmptyCluster)
}

func (m *machines) wants(output string, texts ...string) {
	m.T.Helper()
	for _, text := range texts {
		if !strings.Contains(output, text) {
			m.T.Errorf("the output lacks %q", text)
		}
	}
}

func (o *operator) wantRound(verbs string) {
	o.T.Helper()
	if !slices.ContainsFunc(o.rounds, func(round string) bool { return strings.Contains(round, verbs) }) {
		o.T.Errorf("got the steps %q, want %q among them", o.rounds, verbs)
	}
}

const uncleanElections = "unclean.leader.election.enable"

// loseQuorumWithUncleanElections loses no disk. The only running replica lacks acknowledged records.
func (m *machines) loseQuorumWithUncleanElections(replicas ...int32) {
	m.powerOn()
	m.createTiered(orders, map[string]string{uncleanElections: "true"}, replicas...)
	m.letNode1Lag(orders)
	m.loseQuorum()
}

func keepsALaggingReplicaFromLeading(m *machines) {
	m.loseQuorumWithUncleanElections(3, 2, 1)
	o := &operator{machines: m}
	o.restore(3, 2)
	m.endLag(orders)
	o.finish()

	m.wantAllRecords()
	o.wantRound("controller run wait")
	if slices.ContainsFunc(o.rounds, func(round string) bool { return strings.Contains(round, "format") }) {
		m.T.Errorf("a step formats an intact node: %q", o.rounds)
	}
	configs, err := m.Admin().DescribeTopicConfigs(m.Ctx, orders)
	m.Must(err)
	if !slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == uncleanElections && c.MaybeValue() == "true" }) {
		m.T.Error("unclean elections have stayed off")
	}
}

// The node that brings the quorum back has no replica here. One with so few logs can start between two fencings, and be elected.
func electsALaggingReplica(m *machines) {
	m.loseQuorumWithUncleanElections(3, 1)
	m.start(2)
	m.awaitFenced()
	m.start(3)
	if m.kept(orders) == len(m.acknowledged[orders]) {
		stand.KafkaDiffers(m.T, "the fault costs no record")
	}
}

// loseQuorumAndDataDisk leaves node 3 its metadata log. Kafka waits for that node, although node 1 has more than remote storage.
func (m *machines) loseQuorumAndDataDisk() {
	m.powerOn()
	m.createTiered(orders, nil, 3, 1)
	m.letNode1Lag(orders)
	m.loseQuorum()
	m.replaceVolumes(twoDisks)
}

func formatsBeforeTheControllerStarts(m *machines) {
	m.loseQuorumAndDataDisk()
	m.acknowledged[orders] = m.acknowledged[orders][:fullLog] // The later records were only on the lost disk.

	o := &operator{machines: m}
	o.restore(3, 2)
	m.endLag(orders)
	o.finish()
	m.wantAllRecords()
	o.wantRound("format controller")
}

func leadsWithAnEmptyDisk(m *machines) {
	m.loseQuorumAndDataDisk()
	m.format(twoDisks)
	m.spawn(m.Node(2))
	m.StartNode(twoDisks)
	if kept := m.kept(orders); kept >= fullLog {
		stand.KafkaDiffers(m.T, "the fault costs none of the records that node 1 has")
	}
}

// formEmptyCluster starts two voters on new disks, while the intact node 1 is still down.
func (m *machines) formEmptyCluster() {
	m.replaceAllDisks(2, 3)
	m.format(2, 3)
	m.start(2, 3)
}

// prepareAsPod returns the termination message of a run.
func (m *machines) prepareAsPod(exitCode int, id int32) string {
	file := filepath.Join(m.T.TempDir(), "message")
	m.WantExit(exitCode, fmt.Sprintf("TIERGATE_POD=kafka-%d TIERGATE_NAMESPACE=kafka ", id)+m.prepareLine(id, "--protect", "--termination-log="+file))
	message, err := os.ReadFile(file)
	m.Must(err)
	return string(message)
}

func warnsOfAnEmptyCluster(m *machines) {
	m.formEmptyCluster()
	onlyOne := stand.ShellLine("tiergate", "prepare", m.Node(1).PropertiesPath(), "-b", m.Node(2).ListenerAddress(interBroker), "--protect", "--dry-run")
	m.wants(m.WantExit(2, onlyOne), "DO NOT START", strangerWarning)
	m.wants(m.WantExit(2, m.prepareLine(1)), strangerWarning, "copy its metadata directory", "If wiped nodes have formed an empty cluster")
	if a := m.prepare(1, "--restore"); a.has("start") || a.exitCode != 2 {
		m.T.Errorf("with --restore, got the steps %q and the exit code %d", a.verbs(), a.exitCode)
	}
	m.wants(m.prepareAsPod(2, 1), "HELD BACK", strangerWarning)
	m.WantExit(2, m.prepareLine(1)) // This run must not end the hold.

	// From here on, these are the steps of docs/quorum.md, to which the output refers.
	m.killAll()
	m.wants(m.WantExit(1, m.prepareLine(1, "--restore")), strangerWarning)
	m.replaceAllDisks(2, 3)
	first, second := int32(2), int32(3)
	if m.quorumState(1).LeaderID == first {
		first, second = second, first
	}
	m.format(first)
	o := &operator{machines: m}
	o.startController(stand.ShellLine("kafka-server-start.sh", m.Node(first).PropertiesPath(),
		"--override", "process.roles=controller", "--override", "listeners=CONTROLLER://"+m.Node(first).ControllerAddress()))
	m.wants(m.WantExit(2, m.prepareLine(1, "--protect", "--wait=1s")), strangerWarning, "copy its metadata directory")
	m.WantExit(0, m.prepareLine(1, "--protect", wayOut))
	m.start(1)
	o.awaitController()
	o.stopController()
	o.restore(first, second)
	o.finish()
	m.wantAllRecords()

	// The same disk gets no warning in its own cluster.
	m.StopNode(1)
	m.wants(m.WantExit(0, m.prepareLine(1)), "Nothing to do")
	m.wants(m.prepareAsPod(0, 1), "OK: ")
}

// quorumState is the last election that a node knows of.
type quorumState struct{ LeaderID, LeaderEpoch int32 }

func (m *machines) quorumState(id int32) (state quorumState) {
	text, err := os.ReadFile(filepath.Join(m.metadataLog(id), "quorum-state"))
	m.Must(err)
	m.Must(json.Unmarshal(text, &state))
	return state
}

func joinsAnEmptyCluster(m *machines) {
	m.formEmptyCluster()
	// If one epoch has two leaders, Kafka halts whichever node notices that first. Node 1 joins only a later epoch.
	for m.quorumState(2).LeaderEpoch <= m.quorumState(1).LeaderEpoch {
		m.killAll()
		m.start(2, 3)
	}
	m.spawn(m.Node(1))
	m.Await("node 1 to drop its log", func(context.Context) error {
		if _, err := os.Stat(filepath.Join(m.Node(1).DataDir(), bystander+"-0")); err == nil && m.Node(1).Running() {
			return errors.New("it has the log")
		}
		return nil
	})
	m.T.Logf("running %v\n%s", m.Node(1).Running(), m.Node(1).LogTail())
}

func startsOneWipedVoter(m *machines) {
	m.powerOn()
	m.loseQuorum()
	m.replaceAllDisks(2, 3)

	for _, id := range []int32{2, 3} {
		if a := m.prepare(id, "--restore"); !strings.HasPrefix(a.verbs(), "prepare again") || a.has("start") || a.has("format") {
			m.T.Errorf("before the other node is checked, node %d has the steps %q", id, a.verbs())
		}
	}
	var starting, yielding []int32
	for _, id := range []int32{2, 3} {
		switch a := m.prepare(id, "--restore", "--checked=2,3"); {
		case a.has("start"):
			starting = append(starting, id)
		case strings.Contains(a.verbs(), "prepare again"):
			yielding = append(yielding, id)
		}
	}
	if len(starting) != 1 || len(yielding) != 1 {
		m.T.Fatalf("the nodes %v are told to start, and %v to wait, want one each", starting, yielding)
	}

	o := &operator{machines: m}
	o.restore(yielding...)
	o.finish()
	m.wantAllRecords()
}

// undoesTheLatchOfAMigratedBroker simulates the migration, which leaves meta.properties at version 0.
func undoesTheLatchOfAMigratedBroker(m *machines) {
	meta := filepath.Join(m.Node(2).DataDir(), "meta.properties")
	text, err := os.ReadFile(meta)
	m.Must(err)
	migrated := strings.NewReplacer("node.id=", "broker.id=", "version=1", "version=0").Replace(string(text))
	m.Must(os.WriteFile(meta, []byte(migrated), 0o644))
	m.powerOn()
	m.createTiered(orders, nil, 2, 3)
	m.loseQuorum()
	m.wants(m.WantExit(2, m.replicasLine()), "lost their quorum")

	var undo []string
	for _, id := range []int32{2, 3} {
		a := m.prepare(id, "--restore")
		if a.Undo == nil {
			m.T.Fatalf("node %d is not latched", id)
		}
		undo = append(undo, a.Undo.Command)
	}

	// On another machine, the same path has another node's file.
	text, err = os.ReadFile(meta)
	m.Must(err)
	m.wants(string(text), "broker.id=2")
	m.Must(os.WriteFile(meta, []byte(strings.Replace(string(text), "broker.id=2", "broker.id=21", 1)), 0o644))
	m.wants(m.WantExit(1, undo[0]), "NOT RUN: this is not the disk of node 2")
	m.Must(os.WriteFile(meta, text, 0o644))
	m.wants(m.WantExit(1, stand.ShellLine("kafka-server-start.sh", m.Node(2).PropertiesPath())), "TIERGATE_RESTORE_IS_NOT_FINISHED")

	// After the undo, the start is that of Kafka alone.
	for _, command := range undo {
		m.WantExit(0, command)
	}
	m.start(2, 3)
	m.awaitFullISRs()
	m.wantAllRecords()
}

func (m *machines) replicasLine(flags ...string) string {
	return stand.ShellLine(append([]string{"tiergate", "replicas", "-b", m.Node(1).Address(), "--read"}, flags...)...)
}

// awaitReplicas repeats `tiergate replicas` until it has that exit code, and prints a text.
func (m *machines) awaitReplicas(code int, text string, flags ...string) (output string) {
	m.T.Helper()
	m.Await(fmt.Sprintf("the exit code %d and %q", code, text), func(context.Context) error {
		result := m.Shell(m.replicasLine(flags...))
		output = result.Stdout
		if result.ExitCode != code || !strings.Contains(output, text) {
			return errors.New(result.String())
		}
		return nil
	})
	m.T.Logf("$ %s\n%s", m.replicasLine(flags...), output)
	return output
}

func (m *machines) awaitAssignment(name string, replicas ...int32) {
	m.T.Helper()
	m.AwaitMetadata(m.runningNodes(), fmt.Sprint("the replicas ", replicas), func(resp *kmsg.MetadataResponse) error {
		i := slices.IndexFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == name })
		if got := resp.Topics[i].Partitions[0].Replicas; !slices.Equal(got, replicas) {
			return fmt.Errorf("they are %v", got)
		}
		return nil
	})
}

// saysWhichStepsRunOnce damages a replica of two topics. One is repaired, and the other is left to Kafka.
func saysWhichStepsRunOnce(m *machines) {
	const unrepaired = "unrepaired"
	m.powerOn()
	for _, name := range []string{orders, unrepaired} {
		m.createTiered(name, map[string]string{"local.retention.bytes": "1"}, 1, 2)
		m.Await("node 2 to delete its uploaded segments", func(context.Context) error {
			if log, err := m.LocalLog(2, name, 0); err != nil || log.Start == 0 {
				return fmt.Errorf("its log is %+v: %w", log, err)
			}
			return nil
		})
	}
	m.awaitReplicas(0, "intact")
	m.StopNode(2)
	for _, name := range []string{orders, unrepaired} {
		m.Must(os.Truncate(filepath.Join(m.Node(2).DataDir(), name+"-0", "leader-epoch-checkpoint"), 0))
	}
	m.start(2)
	m.awaitFullISRs()

	steps := m.StepsOf(m.awaitReplicas(2, `"damaged"`, "--topic", orders, "--json"))
	m.RunSteps(steps)
	m.awaitReplicas(0, "2 intact", "--topic", orders)

	// Every step that does not say "once" is repeated, and leaves the healthy replicas alone.
	isOnce := func(s stand.Step) bool { return strings.Contains(s.Text, "ONLY ONCE") }
	for _, s := range slices.DeleteFunc(slices.Clone(steps), isOnce) {
		if s.Command != "" {
			m.Try(s.Command)
			m.awaitAssignment(orders, 1, 2)
		}
	}
	// The warning is needed, and the remaining steps make up for the mistake.
	removal := slices.IndexFunc(steps, isOnce)
	m.RunSteps(steps[removal : removal+1])
	m.awaitAssignment(orders, 1)
	m.RunSteps(steps[removal+1:])

	m.Must(m.Elect(m.Ctx, 2, orders, unrepaired))
	m.Await("Kafka to delete the first remote segment of the unrepaired topic", func(context.Context) error {
		if first, _ := filepath.Glob(m.RemoteDir() + "/*/" + unrepaired + "-0-*/00000000000000000000-*.log"); len(first) > 0 {
			return errors.New("it exists")
		}
		return nil
	})
	delete(m.acknowledged, unrepaired)
	m.wantAllRecords()
}

// namesInternalTopicsWithoutALeader stops a broker that has no tiered partition, so the table shows no problem.
func namesInternalTopicsWithoutALeader(m *machines) {
	const offsets, group = "__consumer_offsets", "billing"
	m.powerOn()
	m.Must(m.CreateAssigned(m.Ctx, offsets, 3, []int32{2}, map[string]string{"cleanup.policy": "compact"}))
	var committed kadm.Offsets
	committed.AddOffset(bystander, 0, remoteEnd, -1)
	m.Await("the commit", func(ctx context.Context) error { return m.Admin().CommitAllOffsets(ctx, group, committed) })
	m.awaitReplicas(0, "2 intact")

	m.StopNode(2)
	m.awaitFenced()
	unavailable := m.WantExit(0, stand.ShellLine("kafka-topics.sh", "--bootstrap-server", m.Node(1).Address(), "--describe", "--unavailable-partitions"))
	if got := strings.Count(unavailable, offsets); got != 3 {
		m.T.Errorf("Kafka lists %d partitions without a leader, want 3", got)
	}
	m.wants(m.WantExit(2, m.replicasLine()), "2 intact", "no leader for 3 partitions", offsets+"-0", "Start the brokers that still have")

	m.start(2)
	m.awaitReplicas(0, "2 intact")
	m.Await("the group's offset", func(ctx context.Context) error {
		fetched, err := m.Admin().FetchOffsets(ctx, group)
		if got, _ := fetched.Lookup(bystander, 0); err == nil && got.At != remoteEnd {
			return fmt.Errorf("it is %d", got.At)
		}
		return err
	})
}
