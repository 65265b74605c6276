// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// These tests run the commands that prepare prints, as it prints them.

// shell runs a printed command, with Kafka's scripts on the PATH.
func (l *unprivilegedLab) shell(command string) {
	l.T.Helper()
	l.Must(stand.WriteKafkaScripts(l.Jars(), l.dir))
	l.Commands = l.dir
	l.WantExit(0, command)
}

// java runs a tool, and returns its standard output.
func (l *unprivilegedLab) java(tool kafka.Tool) string {
	l.T.Helper()
	out, err := l.Jars().Command(tool, l.dir).Output()
	l.Must(err)
	return string(out)
}

// runPrinted runs the commands of a result that contain a text, and wants at least one.
func (l *unprivilegedLab) runPrinted(res stand.PrepareResult, text string) {
	l.T.Helper()
	steps := slices.DeleteFunc(slices.Clone(res.Next), func(s stand.Step) bool { return !strings.Contains(s.Command, text) })
	if len(steps) == 0 {
		l.T.Fatalf("no command has %q: %+v", text, res)
	}
	for _, s := range steps {
		l.shell(s.Command)
	}
}

func (l *unprivilegedLab) awaitFenced(nodes ...int32) {
	l.T.Helper()
	l.Must(cluster.AwaitFenced(l.Ctx, l.client.Broker(1), nodes...))
}

func (l *unprivilegedLab) committed(group, topic string) int64 {
	l.T.Helper()
	offsets, err := l.Admin().FetchOffsets(l.Ctx, group)
	l.Must(err)
	offset, _ := offsets.Lookup(topic, 0)
	return offset.At
}

// commit includes the leader epoch, as Java's consumer does. The topic must have had only one leader.
func (l *unprivilegedLab) commit(group, topic string, offset int64) {
	l.T.Helper()
	starts, err := l.Admin().ListStartOffsets(l.Ctx, topic)
	l.Must(cmp.Or(err, starts.Error()))
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, offset, starts[topic][0].LeaderEpoch)
	l.Await("a committed offset", func(ctx context.Context) error { return l.Admin().CommitAllOffsets(ctx, group, offsets) })
}

// metadataEnd returns the high watermark of the metadata topic for the replica id -1, and its log end for -2.
func (l *unprivilegedLab) metadataEnd(ctx context.Context, replica int32) (int64, error) {
	req := kafka.ListOffsetsRequest([]string{codec.RemoteLogMetadata}, []int32{0}, codec.LatestTimestamp)
	req.ReplicaID = replica
	end, err := cluster.Offset(ctx, l.client.Broker(1), req)
	return end.Offset, err
}

// loseTwoOfThree kills the nodes 2 and 3, which have the topic that it returns. Node 1 begins an upload before they are
// fenced, so the metadata topic ends above its high watermark, and has too few replicas to move it.
func loseTwoOfThree(t *testing.T, version string) (*unprivilegedLab, *topic, cluster.Delivered) {
	l := launch(t, version, 3, func(_ *unprivilegedLab, o *kafka.Options) {
		o.Properties["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
	})
	lost := l.topic("lost", 2, 3).set("min.insync.replicas", "2").write(10).uploaded(9).must()
	busy := l.topic("busy", 1).write(3).must()
	want := uploadedPart(lost.read(), 9)
	l.commit("ahead", lost.name, 10)
	l.Must(l.AlterTopicConfigs(l.Ctx, codec.RemoteLogMetadata, map[string]string{"min.insync.replicas": "2"}))
	l.Must(l.Elect(l.Ctx, 1, codec.RemoteLogMetadata))
	l.Must(l.settle())
	l.Node(2).Kill()
	l.Node(3).Kill()
	busy.write(1).must()
	l.Must(cmp.Or(l.Node(2).Wipe(l.Ctx), l.Node(3).Wipe(l.Ctx)))
	l.awaitFenced(2, 3)
	watermark, err := l.metadataEnd(l.Ctx, -1)
	l.Must(err)
	end, err := l.metadataEnd(l.Ctx, -2)
	l.Must(err)
	t.Logf("the metadata topic has the high watermark %d, and ends at %d", watermark, end)
	// Before Kafka 4.0, the high watermark moves on below the minimum ISR.
	if kafka.AtLeast(version, 4, 1) && watermark == end {
		t.Fatal("the upload has not begun in time")
	}
	return l, lost, want
}

// restoreBelowMinimumISR starts restored brokers until one leads, and resets a group while that leader has no follower.
func restoreBelowMinimumISR(t *testing.T, version string) {
	l, lost, want := loseTwoOfThree(t, version)
	held := l.startPrepare(2).wait(2)
	l.startPrepare(2, "--restore").wait(2)
	res := l.prepare(3, 0, "--restore", "--checked=2,3", "--elect")
	if got := find(res.Restored, lost.name); got.End != 9 || !strings.Contains(held, "--restore") {
		t.Fatalf("got %+v", res)
	}
	// The resets of a broker that Kafka cannot elect are only a fallback.
	if !slices.ContainsFunc(res.Next, func(s stand.Step) bool { return s.Do == "after" && strings.Contains(s.Command, "--reset-offsets") }) {
		res = l.prepare(2, 0, "--restore", "--checked=2,3")
	}
	// An election by hand lets node 3 lead alone, whichever broker was fenced last.
	l.StartNode(3)
	lost.electUncleanly(3).must()
	l.Await("the group's coordinator", func(ctx context.Context) error {
		_, err := l.Admin().FetchOffsets(ctx, "ahead")
		return err
	})
	l.runPrinted(res, "kafka-consumer-groups.sh")
	if got := l.committed("ahead", lost.name); got != 9 {
		t.Errorf("the group was reset to %d, want 9", got)
	}
	l.delivers(lost, want)
}

func TestTwoOfThreeBrokersAreLost(t *testing.T) {
	stand.Tier(t, stand.Release)
	restoreBelowMinimumISR(t, kafka.Kafka41)
}

func TestTwoOfThreeBrokersAreLostVersions(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for _, version := range stand.Repeats(kafka.Kafka39, kafka.Kafka44) {
		t.Run(version, func(t *testing.T) { restoreBelowMinimumISR(t, version) })
	}
}

// After a restart, the last broker does not know which records of the metadata topic were acknowledged.
func TestStalledMetadata(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l, lost, want := loseTwoOfThree(t, kafka.Kafka41)
	restart := func() { l.Must(cmp.Or(l.Node(1).Stop(l.Ctx), l.Node(1).Start(l.Ctx))) }
	restart()
	var stalled stand.PrepareResult
	for _, node := range []int32{2, 3} {
		if res := l.prepare(node, 2, "--restore", "--checked=2,3"); res.HeldBack {
			stalled = res
		}
	}
	if why := find(stalled.NotRestored, lost.name).Reason; why != "metadata_stalled" {
		t.Fatalf("got %+v", stalled)
	}
	l.runPrinted(stalled, "min.insync.replicas=1")
	restart()
	// Either node can be the last leader, for which the other would wait without --elect.
	l.prepare(2, 0, "--restore", "--checked=2,3", "--elect")
	l.prepare(3, 0, "--restore", "--checked=2,3", "--elect")
	l.Must(l.StartNodes(l.Ctx))
	l.delivers(lost, want)
}

// TestWholeClusterStarts runs prepare before each start, as systemd would. The brokers are the controllers too, so that at
// first no broker responds.
func TestWholeClusterStarts(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launch(t, kafka.Kafka41, 3, func(_ *unprivilegedLab, o *kafka.Options) {
		for i := range o.Nodes {
			o.Nodes[i].Role = kafka.RoleCombined
		}
	})
	written := l.topic("written", 3, 1, 2).write(10).uploaded(9).must()
	l.topic("never-written", 2, 3, 1).must()
	want := written.read()
	written.start = written.end
	for _, wiped := range []bool{false, true} {
		cluster.Kill(l.Brokers()...)
		if wiped {
			l.WipeNode(3)
		}
		l.startProtected()
		l.delivers(written, want)
		l.Must(l.AwaitISR(l.Ctx, 3, written.name))
	}
	l.leadsRight(3, map[string]*topic{"": written})
}

// startProtected starts each broker as soon as its run of prepare --protect allows that.
func (l *unprivilegedLab) startProtected() {
	protect := func(node int32) *process {
		return l.start("prepare", l.ownedBy(node), "-b", strings.Join(l.BootstrapServers(), ","), "--protect", "--json", "--wait", "2m")
	}
	var starts sync.WaitGroup
	var mu sync.Mutex
	var held []int32
	for _, n := range l.Brokers() {
		p := protect(n.NodeID())
		starts.Go(func() {
			code, err := p.Wait(l.Ctx)
			l.T.Logf("node %d: exit code %d: %s", n.NodeID(), code, p.Output())
			if err == nil && code == 0 {
				err = n.Start(l.Ctx)
			}
			if err != nil {
				l.T.Error(err)
			}
			mu.Lock()
			defer mu.Unlock()
			if code != 0 {
				held = append(held, n.NodeID())
			}
		})
	}
	starts.Wait()
	if len(held) == 0 {
		return
	}
	// If the wiped broker was fenced last, Kafka waits for it. The output then elects the others.
	if !slices.Equal(held, []int32{3}) {
		l.T.Fatalf("the nodes %v are held back", held)
	}
	for range 3 { // The metadata topic comes first.
		p := protect(3)
		if p.Err() == nil {
			break
		}
		l.runPrinted(p.result(2), "kafka-leader-election.sh")
	}
	protect(3).wait(0)
	l.StartNode(3)

	// The empty partitions still wait for node 3, and Kafka can miss the election of a new disk. If one of them belongs to
	// the metadata topic, the broker uploads nothing. The manual's remedy is one restart.
	l.Must(l.Node(3).Stop(l.Ctx))
	protect(3).wait(0)
	l.StartNode(3)
}

// TestGroupsAreReset has a share group and a streams group that have read beyond what is uploaded.
func TestGroupsAreReset(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for _, version := range stand.Repeats(kafka.Kafka43, kafka.Kafka44) {
		t.Run(version, func(t *testing.T) {
			groupsAreReset(launch(t, version, 2, func(_ *unprivilegedLab, o *kafka.Options) {
				for _, topic := range []string{"offsets.topic", "share.coordinator.state.topic"} {
					o.Properties[topic+".num.partitions"] = "1"
					o.Properties[topic+".replication.factor"] = "2"
				}
				o.Properties["share.coordinator.state.topic.min.isr"] = "1"
			}))
		})
	}
}

func groupsAreReset(l *unprivilegedLab) {
	p := l.topic("shared", 2).write(11).uploaded(9).must()
	readShared := func(records int) string {
		return l.java(kafka.Tool{Class: "org.apache.kafka.tools.consumer.ConsoleShareConsumer", Args: []string{
			"--bootstrap-server", l.Node(1).Address(), "--topic", p.name, "--group", "sharing", "--max-messages", fmt.Sprint(records),
			"--timeout-ms", "60000", "--formatter-property", "print.offset=true", "--formatter-property", "print.value=false",
		}})
	}
	l.shell("kafka-configs.sh --bootstrap-server " + l.Node(1).Address() +
		" --alter --entity-type groups --entity-name sharing --add-config share.auto.offset.reset=earliest")
	if got := readShared(11); !strings.Contains(got, "Offset:10") {
		l.T.Fatalf("the share group has read\n%s", got)
	}
	l.shell("kafka-share-groups.sh --bootstrap-server " + l.Node(1).Address() + " --describe --group sharing")
	l.joinAndLeaveAsStreams("streaming", p.name)
	l.commit("streaming", p.name, 10)
	l.lose(2)
	l.awaitFenced(2)
	var res stand.PrepareResult
	for try := 0; try < 20 && !res.GroupsComplete; try++ { // The coordinators have just moved.
		res = l.prepare(2, 0, "--restore")
	}
	l.startPrepare(2, "--restore").wait(0)
	if !res.GroupsComplete || len(res.Groups) != 2 || res.Groups[0].Type != "share" || res.Groups[1].Type != "streams" {
		l.T.Fatalf("the groups are %+v", res.Groups)
	}
	l.StartNode(2)
	p.reaches(codec.LatestTimestamp, 9).write(2).must() // Producers do not wait for the reset.
	l.runPrinted(res, "-groups.sh")
	if got := l.committed("streaming", p.name); got != 9 {
		l.T.Errorf("the streams group was reset to %d, want 9", got)
	}
	// The reset goes back to the log start, so the group reads the restored records again.
	if got := readShared(11); !strings.Contains(got, "Offset:9") || !strings.Contains(got, "Offset:10") {
		l.T.Errorf("after its reset, the share group has read\n%s\nwant the offsets 9 and 10", got)
	}
}

// joinAndLeaveAsStreams sends the first and the last heartbeat of a Kafka Streams application, which leaves an empty group.
func (l *unprivilegedLab) joinAndLeaveAsStreams(group, topic string) {
	join := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	join.Group = group
	join.MemberID = "member"
	join.ProcessID = new("process")
	join.RebalanceTimeoutMillis = 60_000
	join.ActiveTasks = []kmsg.TaskIDs{}
	join.StandbyTasks = []kmsg.TaskIDs{}
	join.WarmupTasks = []kmsg.TaskIDs{}
	join.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{topic}}},
	}
	leave := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	leave.Group = group
	leave.MemberID = join.MemberID
	leave.MemberEpoch = -1
	for _, req := range []*kmsg.StreamsGroupHeartbeatRequest{join, leave} {
		l.Await("a heartbeat", func(ctx context.Context) (err error) {
			for _, n := range l.Brokers() { // One of them is the coordinator.
				var resp *kmsg.StreamsGroupHeartbeatResponse
				if resp, err = req.RequestWith(ctx, l.client.Broker(int(n.NodeID()))); err == nil {
					err = kerr.ErrorForCode(resp.ErrorCode)
				}
				if err == nil {
					break
				}
			}
			return err
		})
	}
}

// Kafka opens a directory before it deletes it. The metrics must be those of the new log all the same.
func TestMetricsAfterReplace(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launch(t, kafka.Kafka41, 2)
	all := shapes{}
	for i := range 8 {
		all[fmt.Sprint("far", i)] = func(p *topic) *topic {
			return p.set("segment.bytes", "1048576").set(l.SegmentKey(), "1048576").write(2)
		}
	}
	topics := l.build(all, "", 1, 2)
	l.Must(cmp.Or(l.Node(2).Stop(l.Ctx), l.AwaitOutOfISR(l.Ctx, 2, names(topics)...)))
	for _, p := range topics {
		for range 8 {
			l.Must(l.client.ProduceSync(l.Ctx, &kgo.Record{Topic: p.name, Value: make([]byte, 600_000)}).FirstErr())
		}
		p.write(1).uploaded(9).must()
	}
	if res := l.prepare(2, 0, "--replace"); len(res.Prepared) != len(topics) {
		t.Fatalf("got %+v", res)
	}
	l.Must(cmp.Or(l.Node(2).Start(l.Ctx), l.AwaitISR(l.Ctx, 2, names(topics)...)))
	source, err := filepath.Abs("testdata/LogEnds.java")
	l.Must(err)
	metrics := "\n" + l.java(kafka.Tool{Class: source, Args: []string{fmt.Sprint(l.Node(2).PID())}})
	for _, p := range topics {
		if !strings.Contains(metrics, fmt.Sprintf("\n%s %d\n", p.name, p.end)) {
			t.Errorf("%s ends at %d, but the metrics are%s", p.name, p.end, metrics)
		}
	}
}

// A committed transaction spans the end of the upload. The restored replica has led and taken writes when the replica that
// kept its disk returns. If Kafka truncated that replica, it would lose the commit marker, and its last stable offset would
// never move again.
func TestAReplicaReturnsAfterARestore(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launch(t, kafka.Kafka44, 3)
	p := logs()["committed"](l.topic("returning", 2, 3)).must()
	l.Must(cmp.Or(l.Node(3).Stop(l.Ctx), l.AwaitOutOfISR(l.Ctx, 3, p.name)))
	l.lose(2)
	l.startPrepare(2, "--protect", "--wait", "20s").wait(2)
	l.startPrepare(2, "--restore", "--checked=2,3").wait(0)
	l.StartNode(2)
	p.reaches(codec.LatestTimestamp, 9).write(4).must()
	if out := l.startPrepare(3, "--restore").wait(2); !strings.Contains(out, "\n    --discard-local=returning:0\n") {
		t.Fatal("the output does not offer --discard-local")
	}
	l.startPrepare(3, "--restore", "--discard-local=returning:0").wait(0)
	l.StartNode(3)
	l.Must(l.AwaitISR(l.Ctx, 3, p.name))
	l.namesLostMarker(p.name)
	l.takesOver(3, map[string]*topic{"": p})
	if got := p.read(); len(got.Committed) != int(p.end) {
		t.Errorf("read_committed gets %d of %d records", len(got.Committed), p.end)
	}
	if kept := l.folders(3, "tiergate-kept-*/*/returning-0/*.log"); len(kept) == 0 {
		t.Error("the old log is gone")
	}
}

// A broker that is also a controller of a dynamic quorum gets a format command that works.
func TestFormatOfAController(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launch(t, kafka.Kafka41, 2)
	l.topic("formatted", 1, 2).write(10).uploaded(9).must()
	l.StopNode(2)
	dir := filepath.Join(l.dir, "new-disk")
	l.Must(errors.Join(os.Mkdir(dir, 0o777), os.Chmod(dir, 0o777)))
	file := l.file("controller.properties", fmt.Appendf(nil, "process.roles=broker,controller\nnode.id=2\nlog.dirs=%s\n"+
		"controller.quorum.bootstrap.servers=%s\ncontroller.listener.names=CONTROLLER\nremote.log.storage.system.enable=true\n"+
		"listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093\n"+
		"remote.log.storage.manager.class.name=Unused\n", dir, l.Node(1).ControllerAddress()))
	res := l.start("prepare", file, "-b", l.Node(1).Address(), "--min-saving", "1", "--json").result(0)
	l.runPrinted(res, "kafka-storage.sh")
	_, err := os.Stat(filepath.Join(dir, "meta.properties"))
	l.Must(err)
}

// One of a broker's disks is lost. Another one has the only replica of the metadata topic, which no broker can serve.
func TestMetadataOnTheSameBroker(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launch(t, kafka.Kafka39, 2)
	p := l.topic("beside", 2).write(10).uploaded(9).must()
	want := uploadedPart(p.read(), 9)
	var move kadm.AlterPartitionAssignmentsReq
	for index := range int32(3) {
		move.Assign(codec.RemoteLogMetadata, index, []int32{2})
	}
	moved, err := l.Admin().AlterPartitionAssignments(l.Ctx, move)
	l.Must(cmp.Or(err, moved.Error(), l.AwaitOutOfISR(l.Ctx, 1, codec.RemoteLogMetadata)))
	l.Must(cmp.Or(l.Node(2).Stop(l.Ctx), os.RemoveAll(l.folders(2, "beside-0")[0])))
	l.startPrepare(2, "--restore").wait(0)
	l.StartNode(2)
	l.delivers(p, want)
}

// TestTheExampleOfTheManual follows the steps of docs/restore.md, with the same three disks. An aborted transaction spans the
// end of the upload, so a replica that followed the long one with its restored directory would deliver aborted records.
func TestTheExampleOfTheManual(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launch(t, kafka.Kafka41, 4)
	stop := func(node int32) { l.Must(cmp.Or(l.Node(node).Stop(l.Ctx), l.AwaitOutOfISR(l.Ctx, node, "orders"))) }
	// A stop during the upload could leave node 4 with a record of the metadata topic that its next leader lacks.
	p := l.topic("orders", 2, 3, 4).write(4).uploaded(3).must()
	stop(4)
	want := p.write(3).transaction(3, kgo.TryAbort).uploaded(9).must().read()
	stop(3)
	l.lose(2)
	l.awaitFenced(2)
	l.startPrepare(2).wait(2)
	for _, node := range []int32{2, 3, 4} {
		l.startPrepare(node, "--restore").wait(2)
	}
	l.startPrepare(3, "--restore", "--checked", "3,4").wait(2)
	beforeStart := []string{"--restore", "--checked", "2,3,4"}
	l.startPrepare(3, beforeStart...).wait(0)
	l.StartNode(3)
	l.startPrepare(2, beforeStart...).wait(2)
	l.runPrinted(l.prepare(2, 2, beforeStart...), "kafka-leader-election.sh")
	l.startPrepare(2, beforeStart...).wait(0)
	l.StartNode(2)
	l.startPrepare(4, beforeStart...).wait(0)
	l.StartNode(4)
	p.start = p.end
	l.delivers(p, want)
	for _, node := range []int32{2, 4} {
		l.leadsRight(node, map[string]*topic{"": p})
	}
}
