// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/test/kit/stand"
)

func TestRestore(t *testing.T) {
	stand.Tier(t, stand.CI)
	l := launch(t, kafka.Kafka41, 3)
	stand.Stage(l, "all replicas are lost", func(l *unprivilegedLab) { allLost(l, 2, 3) })
}

// TestKafkaAloneLosesWhatIsNotRestored also looks at the one topic of that scene which tiergate leaves out.
func TestKafkaAloneLosesWhatIsNotRestored(t *testing.T) {
	stand.Tier(t, stand.KafkaAlone)
	allLost(launch(t, stand.KafkaVersion(kafka.Kafka41), 3), 2, 3)
}

func TestRestoreVersions(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for _, version := range stand.Repeats(kafka.Kafka41, kafka.Kafka39, kafka.Kafka44) {
		t.Run(version, func(t *testing.T) {
			l := launch(t, version, 4)
			stand.Stage(l, "all replicas are lost", func(l *unprivilegedLab) { allLost(l, 2, 3, 4) })
			stand.Stage(l, "another replica is only down", onlyDown)
			stand.Stage(l, "two histories", twoHistories)
			stand.Stage(l, "Java clients", javaClients)
		})
	}
}

// lose stops nodes in order, and wipes them.
func (l *unprivilegedLab) lose(nodes ...int32) {
	for _, node := range nodes {
		l.Must(l.WipeDisk(l.Ctx, node))
	}
}

// uploadedPart returns what is delivered below an offset. No abort marker from there on is left.
func uploadedPart(d cluster.Delivered, end int64) cluster.Delivered {
	beyond := func(r cluster.Record) bool { return r.Offset >= end }
	return cluster.Delivered{Uncommitted: slices.DeleteFunc(slices.Clone(d.Uncommitted), beyond), Committed: slices.DeleteFunc(slices.Clone(d.Committed), beyond)}
}

func (l *unprivilegedLab) delivers(p *topic, want cluster.Delivered) {
	l.T.Helper()
	if got := p.reaches(codec.LatestTimestamp, p.start).must().read(); len(want.Uncommitted) == 0 || !reflect.DeepEqual(got, want) {
		l.T.Errorf("%s delivers\n%v\nwant\n%v", p.name, got, want)
	}
}

// beginCopy simulates a copy that is under way: it writes the record with which a leader begins one.
func (p *topic) beginCopy() *topic {
	return p.do(func() error {
		t, err := kafka.TopicMetadata(p.l.Ctx, p.l.client, p.name)
		epoch, _, epochErr := p.l.LeaderEpoch(p.l.Ctx, p.name)
		segment := tierlog.RemoteSegment{
			Topic: p.name, TopicID: t.TopicID, ID: [16]byte{1}, Start: p.start, End: p.end - 1, Epochs: []tierlog.EpochStart{{Epoch: epoch, Offset: p.start}},
		}
		record := &kgo.Record{Topic: codec.RemoteLogMetadata, Partition: tiered.MetadataPartition(t.TopicID, 0, 3), Value: segment.Record()}
		return cmp.Or(err, epochErr, p.l.client.ProduceSync(p.l.Ctx, record).FirstErr())
	})
}

func allLost(l *unprivilegedLab, nodes ...int32) {
	all, local := logs(), logs()["local"]
	delete(all, "aborted-last")
	all["aborted-below"] = func(p *topic) *topic { return p.write(1).transaction(2, kgo.TryAbort).write(7).uploaded(10) }
	all["deleted"] = func(p *topic) *topic { return local(p).deleteRecords(3).remoteCount(2) }
	all["expired"] = func(p *topic) *topic {
		return local(p).set("retention.bytes", "8000").reaches(codec.EarliestTimestamp, 3).remoteCount(2)
	}
	all["copying"] = func(p *topic) *topic { return local(p).beginCopy() }
	all["again"] = func(p *topic) *topic {
		if p.write(16).uploaded(15).delete().err != nil {
			return p
		}
		return local(l.topic(p.name, nodes...))
	}
	topics := l.build(all, "", nodes...)
	// These would be left to Kafka if they had a leader.
	topics["aborted"].start = 9
	topics["epoch-x"].start = 9
	topics["single"] = local(l.topic("single", nodes[0])).must()
	alone := local(l.topic("alone-lost", nodes...)).must()
	unsent := l.topic("no-upload", nodes[0]).write(2).must()
	offsets := kadm.Offsets{}
	offsets.AddOffset("local", 0, 10, -1)
	offsets.AddOffset("single", 0, 9, -1)
	l.Await("a committed offset", func(ctx context.Context) error { return l.Admin().CommitAllOffsets(ctx, "ahead", offsets) })
	want := map[string]cluster.Delivered{}
	for name, p := range topics {
		want[name] = uploadedPart(p.read(), p.start)
	}
	// Its marker was not uploaded.
	want["aborted"] = cluster.Delivered{Uncommitted: want["aborted"].Uncommitted, Committed: want["aborted"].Uncommitted}

	l.lose(nodes...)
	if out := l.startPrepare(nodes[0]).wait(2); !strings.Contains(out, "A START WOULD LOSE") || !strings.Contains(out, "--restore") {
		l.T.Error("no warning")
	}
	l.startPrepare(nodes[0], "--restore", "--dry-run").wait(2)
	for _, node := range nodes {
		res := l.prepare(node, 2, "--restore") // alone-lost is left out
		for name, p := range topics {
			got := find(res.Restored, p.name)
			if slices.Contains(p.replicas, node) && (got.End != p.start || got.Start != want[name].Uncommitted[0].Offset || got.Newest == nil || len(got.Others) != len(p.replicas)-1) {
				l.T.Errorf("node %d: %s is %+v, %+v", node, name, got, find(res.NotRestored, p.name))
			}
		}
		if why := find(res.NotRestored, unsent.name).Reason; node == nodes[0] && why != "no_segment" {
			l.T.Errorf("%s: got the reason %q", unsent.name, why)
		}
		if len(res.Groups) != 1 || res.Groups[0].Group != "ahead" || res.Groups[0].Topic != "local" {
			l.T.Errorf("groups: %+v", res.Groups)
		}
	}
	// The runs above have changed no log. Nothing can bring these two topics back.
	flags := []string{"--restore", "--checked=2,3,4", "--accept-loss=" + alone.name + "," + unsent.name}
	last := nodes[len(nodes)-1]
	followers := nodes[:len(nodes)-1]
	l.prepare(last, 0, flags...)
	for _, node := range followers { // They wait for the last leader, also the one that has the only replica of some topics.
		l.prepare(node, 2, flags...)
	}
	l.StartNode(last)
	for _, node := range followers {
		l.prepare(node, 0, flags...)
	}
	l.Must(l.StartNodes(l.Ctx))
	for name, p := range topics {
		l.delivers(p, want[name])
	}
	topics["expired"].set("retention.bytes", "-1").must()
	l.goesOn(topics)
	for name, p := range topics {
		if got := uploadedPart(p.read(), p.start); name != "expired" && !reflect.DeepEqual(got, want[name]) {
			l.T.Errorf("after more uploads, %s delivers\n%v\nwant\n%v", name, got, want[name])
		}
	}
	withoutMarker := []string{"aborted", "committed"}
	for _, node := range nodes {
		l.Must(l.AwaitISR(l.Ctx, node, "local"))
		l.intact(node, slices.DeleteFunc(names(topics), func(name string) bool { return slices.Contains(withoutMarker, name) })...)
	}
	for _, name := range withoutMarker {
		l.namesLostMarker(name)
	}
	if stand.Includes(stand.KafkaAlone) {
		if got := alone.remoteCount(0).must().read(); len(got.Uncommitted) > 0 {
			stand.KafkaDiffers(l.T, "a partition without a restore delivers %v", got)
		}
	}
	topics["alone"], topics["unsent"] = alone, unsent
	l.deleteAll(topics)
}

// remoteCount waits until remote storage has so many segments.
func (p *topic) remoteCount(want int) *topic {
	return p.do(func() error {
		return cluster.Poll(p.l.Ctx, "remote segments to be deleted", func(context.Context) error {
			if got := p.remoteSegments(); len(got) != want {
				return fmt.Errorf("%v", got)
			}
			return nil
		})
	})
}

// onlyDown: node 2 is wiped, and node 3 returns with its disk.
func onlyDown(l *unprivilegedLab) {
	for _, last := range []int32{3, 2} {
		p := logs()["local"](l.topic(fmt.Sprint("down-", last), 2, 3)).must()
		want := p.read()
		l.Must(cmp.Or(l.Node(5-last).Stop(l.Ctx), l.AwaitOutOfISR(l.Ctx, 5-last, p.name), l.Node(last).Stop(l.Ctx), l.Node(2).Wipe(l.Ctx)))
		got := find(l.prepare(2, map[int32]int{2: 0, 3: 2}[last], "--restore", "--checked=2,3").Restored, p.name)
		if !slices.Equal(got.MayHaveMore, []int32{3}) || got.MayLead != (last == 2) {
			l.T.Errorf("got %+v", got)
		}
		if last == 2 { // as the output says
			l.StartNode(3)
			if out := l.startPrepare(2, "--restore").wait(2); !strings.Contains(out, "HAVE MORE RECORDS") {
				l.T.Error("no warning")
			}
			p.electUncleanly(3).must()
			l.prepare(2, 0, "--restore") // The run above has latched the disk.
		} else {
			l.StartNode(3)
			l.prepare(2, 0, "--restore")
		}
		l.Must(l.StartNodes(l.Ctx))
		p.start = p.end
		l.delivers(p, want)
		l.leadsRight(2, map[string]*topic{"": p})
		p.delete().must()
	}
}

// twoHistories: an unclean election has lost the offsets 4 to 15, and their segments are still in remote storage.
func twoHistories(l *unprivilegedLab) {
	p := l.topic("histories", 2, 3).write(4).must()
	l.Must(cmp.Or(l.Node(3).Stop(l.Ctx), l.AwaitOutOfISR(l.Ctx, 3, p.name)))
	p.write(12).uploaded(15).must()
	l.Must(cmp.Or(l.Node(2).Stop(l.Ctx), l.Node(3).Start(l.Ctx)))
	want := uploadedPart(p.electUncleanly(3).write(6).uploaded(9).remoteCount(7).must().read(), 9)
	l.WipeNode(2)
	l.lose(3)
	l.prepare(2, 2, "--restore", "--checked=2,3") // It waits for the last leader.
	if got := find(l.prepare(3, 0, "--restore", "--checked=2,3").Restored, p.name); got.End != 9 {
		l.T.Errorf("got %+v", got)
	}
	l.StartNode(3)
	l.prepare(2, 0, "--restore")
	l.Must(l.StartNodes(l.Ctx))
	l.delivers(p, want)
	l.goesOn(map[string]*topic{"": p})
	l.Must(l.AwaitISR(l.Ctx, 2, p.name))
	l.intact(2, p.name)
	p.delete().must()
}

// javaClients run through the loss and the restore, without an error. The consumer gets every record that is written afterwards.
func javaClients(l *unprivilegedLab) {
	p := l.topic("java", 2).must()
	source, err := filepath.Abs("testdata/Clients.java")
	l.Must(err)
	java, err := cluster.StartCommand(l.Jars().Command(kafka.Tool{Class: source, Args: []string{l.Node(1).Address(), p.name}}, l.dir), l.dir)
	l.Must(err)
	defer java.Kill()
	clients := &process{Command: java, l: l}
	clients.awaitOutput("read 10 ")
	p.uploaded(9).must()
	l.lose(2)
	end, before := find(l.prepare(2, 0, "--restore").Restored, p.name).End, len(clients.Output())
	l.StartNode(2)
	p.reaches(codec.LatestTimestamp, end).must()
	clients.awaitOutput(fmt.Sprintf("read %d ", end+60))
	for offset, after := end, clients.Output()[before:]; offset < end+50; offset++ {
		written := regexp.MustCompile(fmt.Sprintf(`(?m)^wrote (%d \d+)$`, offset)).FindStringSubmatch(after)
		if written == nil || !strings.Contains(after, "read "+written[1]+"\n") || strings.Contains(after, "failed") {
			l.T.Fatalf("offset %d, after a restore up to %d:\n%s", offset, end, after)
		}
	}
	p.delete().must()
}
