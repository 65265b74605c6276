// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
	"tiergate/upstream/lookup"
)

// logs have one replica on node 1, which leads, and one on node 2.
func logs() shapes {
	local := func(p *topic) *topic { return p.write(10).uploaded(9) }
	return shapes{
		"local":  local,
		"remote": func(p *topic) *topic { return p.write(7).deleteLocally(6).write(6).uploaded(12) },
		"epochs": func(p *topic) *topic { return p.write(2).newEpoch().write(3).newEpoch().write(5).uploaded(9) },
		"epoch-x": func(p *topic) *topic {
			p.write(4).newEpoch().write(5).newEpoch().write(1).uploaded(9).start = 0
			return p
		},
		"deleted": func(p *topic) *topic { return local(p).deleteRecords(2) },
		"aborted": func(p *topic) *topic {
			p.write(7).transaction(3, kgo.TryAbort).uploaded(9).start = 0
			return p
		},
		// The transaction is one record, and the last one that is uploaded.
		"aborted-last": func(p *topic) *topic {
			p.write(8).do(func() error { return p.abortAround(1) }).uploaded(9).start = 0
			return p
		},
		"committed": func(p *topic) *topic { return p.write(7).transaction(3, kgo.TryCommit).uploaded(9) },
	}
}

// abortAround aborts a transaction of one record, with n records of another producer in front of its marker.
func (p *topic) abortAround(n int) error {
	client, err := p.l.Client(kgo.ProducerLinger(0), kgo.TransactionalID(p.name), kgo.TransactionTimeout(10*time.Minute))
	if err != nil {
		return err
	}
	defer client.Close()
	err = cmp.Or(client.BeginTransaction(), p.writeWith(client, 1), p.write(n).err, client.EndTransaction(p.l.Ctx, kgo.TryAbort))
	p.end++
	return cmp.Or(err, p.reaches(codec.LatestTimestamp, p.end).err)
}

// startsAt checks the result, and what the node has made of it.
func (l *unprivilegedLab) startsAt(node int32, res stand.PrepareResult, topics map[string]*topic) {
	l.T.Helper()
	l.Must(l.AwaitISR(l.Ctx, node, names(topics)...))
	for _, p := range topics {
		if said, got := find(res.Prepared, p.name).Start, p.localStart(node); said != p.start || got != p.start {
			l.T.Errorf("%s: prepared at %d (%s), and the log starts at %d; want %d", p.name, said, find(res.NotPrepared, p.name).Reason, got, p.start)
		}
	}
}

func TestPrepare(t *testing.T) {
	stand.Tier(t, stand.CI)
	l := launch(t, kafka.Kafka41, 2)
	stand.Stage(l, "wiped", wipedDisk)
}

func TestPlan(t *testing.T) {
	stand.Tier(t, stand.Release)
	l := launch(t, kafka.Kafka41, 2)
	l.StopNode(2)
	l.twoLogDirs(2)
	l.Must(cmp.Or(l.Node(2).Wipe(l.Ctx), l.Node(2).Start(l.Ctx)))
	stand.Stage(l, "executed", planned)
	stand.Stage(l, "unused", unusedPlan)
	stand.Stage(l, "replace", replaced)
}

func TestVersions(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for _, version := range stand.Repeats(kafka.Kafka41, kafka.Kafka39, kafka.Kafka44) {
		t.Run(version, func(t *testing.T) {
			l := launch(t, version, 2)
			stand.Stage(l, "a plan", planned)
			stand.Stage(l, "killed and not formatted", unformatted)
			stand.Stage(l, "two log folders", func(l *unprivilegedLab) {
				wiped(l, func() { l.StopNode(2); l.twoLogDirs(2); l.WipeNode(2) }, func() {})
			})
			stand.Stage(l, "a plan with two log folders", planned)
			stand.Stage(l, "an unused plan", unusedPlan)
			stand.Stage(l, "replace", replaced)
			stand.Stage(l, "changes before the start", changed)
		})
	}
}

// wiped prepares node 2 after lose, and starts it after then.
func wiped(l *unprivilegedLab, lose, then func()) {
	topics := l.build(logs(), "", 1, 2)
	l.listsWithoutRecords(topics["local"], topics["aborted"])
	stop := l.traffic("busy", 1, 2)
	lose()
	l.startPrepare(2, "--dry-run").wait(0)
	if folders := l.folders(2, "local-0"); len(folders) > 0 {
		l.T.Fatalf("a dry run has written %v", folders)
	}
	res := l.prepare(2, 0)
	l.startPrepare(2).wait(0) // it finds the replicas that were left to Kafka
	then()
	l.StartNode(2)
	l.startsAt(2, res, topics)
	if topics["busy"] = stop(); find(res.Prepared, "busy").Start < 9 {
		l.T.Errorf("busy is not prepared: %+v", res)
	}
	l.leadsRight(2, topics)
	l.deleteAll(topics)
}

// listsWithoutRecords checks what lets one small Fetch serve all partitions of a leader.
func (l *unprivilegedLab) listsWithoutRecords(first, aborted *topic) {
	id := func(name string) [16]byte {
		t, err := kafka.TopicMetadata(l.Ctx, l.client, name)
		l.Must(err)
		return t.TopicID
	}
	got, err := lookup.Fetch(l.Ctx, l.client.Broker(1), id, lookup.Rows([]lookup.Partition{{Topic: first.name}, {Topic: aborted.name}}, 9), 0)
	l.Must(err)
	// The broker may read the partitions in any order. The first one gets a batch.
	if min(len(got[0].RecordBatches), len(got[1].RecordBatches)) > 0 || got[0].AbortedTransactions == nil || len(got[1].AbortedTransactions) != 1 {
		l.T.Errorf("a Fetch of 0 bytes returns %+v", got)
	}
}

// unformatted is a container whose volume is new. Node 2 is still in the broker list when tiergate starts.
func unformatted(l *unprivilegedLab) {
	n := l.Node(2)
	wiped(l, func() {
		n.Kill()
		l.Must(cmp.Or(os.RemoveAll(n.DataDir()), os.Mkdir(n.DataDir(), 0o755)))
	}, func() { l.format(2) })
}

func (l *unprivilegedLab) format(node int32) {
	r, err := l.Jars().Run(l.Ctx, kafka.Tool{Class: "kafka.tools.StorageTool", Args: []string{"format", "-t", l.ClusterID(), "-c", l.Node(node).PropertiesPath()}})
	if err != nil || r.ExitCode != 0 {
		l.T.Fatal(err, r)
	}
}

// plan writes a reassignment to nodes 1 and 2.
func (l *unprivilegedLab) plan(topics map[string]*topic) string {
	var rows []string
	for _, name := range names(topics) {
		rows = append(rows, fmt.Sprintf(`{"topic":%q,"partition":0,"replicas":[1,2],"log_dirs":["any","any"]}`, name))
	}
	return l.file("plan.json", []byte(`{"version":1,"partitions":[`+strings.Join(rows, ",")+"]}"))
}

// onNode1 builds logs, and takes them off node 2 again.
func (l *unprivilegedLab) onNode1(all shapes) map[string]*topic {
	topics := l.build(all, "planned-", 1, 2)
	for _, p := range topics {
		p.assign(1).must()
	}
	l.Await("the folders to go", func(context.Context) error {
		if left := l.folders(2, "planned-*-0"); len(left) > 0 {
			return fmt.Errorf("%v", left)
		}
		return nil
	})
	return topics
}

func planned(l *unprivilegedLab) {
	topics := l.onNode1(logs())
	plan := l.plan(topics)
	p := l.startPrepare(2, "--plan", plan, "--json")
	p.awaitOutput(`"event":"ready"`)
	r, err := l.Jars().Run(l.Ctx, kafka.Tool{
		Class: "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
		Args:  []string{"--bootstrap-server", l.Node(1).Address(), "--execute", "--reassignment-json-file", plan},
	})
	if err != nil || r.ExitCode != 0 {
		l.T.Fatal(err, r)
	}
	res := p.result(0)
	if !res.RemoteRead || len(res.Removed) > 0 {
		l.T.Errorf("got %+v, want a proof and no folder removed", res)
	}
	l.startsAt(2, res, topics)
	l.leadsRight(2, topics)
	l.deleteAll(topics)
}

// unusedPlan leaves no folder behind, however the run ends. A topic that is made again then gets in sync.
func unusedPlan(l *unprivilegedLab) {
	local := logs()["local"]
	topics := l.onNode1(shapes{"a": local, "b": local, "c": local})
	plan := l.plan(topics)
	ready := func() *process {
		p := l.startPrepare(2, "--plan", plan)
		p.awaitOutput("Execute the plan now")
		return p
	}
	have := func(want int) {
		l.T.Helper()
		if got := l.folders(2, "planned-?-0"); len(got) != want {
			l.T.Fatalf("node 2 has %v, want %d folders", got, want)
		}
	}
	p := ready()
	if out := l.startPrepare(2, "--plan", plan).wait(1); !strings.Contains(out, "another tiergate prepare") {
		l.T.Error("a second run is not refused")
	}
	p.Kill()
	p.wait(-1)
	have(3)
	l.startPrepare(2).wait(1) // the broker runs, and there is no plan
	have(0)

	p = ready()
	topics["a"].assign(1, 2).must()
	l.Must(l.AwaitISR(l.Ctx, 2, "planned-a"))
	topics["b"].delete().must()
	l.Await("the folder of the deleted topic to go", func(context.Context) error {
		if left := l.folders(2, "planned-b-0"); len(left) > 0 {
			return fmt.Errorf("%v", left)
		}
		return nil
	})
	p.Signal(os.Interrupt)
	p.wait(3)
	have(1)
	topics["b"] = l.topic("planned-b", 1).write(4).assign(1, 2).must()
	topics["c"].assign(1, 2).must()
	l.leadsRight(2, topics)
	l.deleteAll(topics)
}

// replaced: node 2 was down, and has short logs.
func replaced(l *unprivilegedLab) {
	short := func(p *topic) *topic { return p.write(2) }
	// With fewer than min.insync.replicas, Kafka may elect the replica that has left the ISR.
	elr := l.topic("eligible", 1, 2).set("min.insync.replicas", "2").write(2).must()
	topics := l.build(shapes{"far": short, "kept": short, "near": func(p *topic) *topic { return p.write(8) }}, "", 1, 2)
	l.StopNode(2)
	l.Must(l.AwaitOutOfISR(l.Ctx, 2, names(topics)...))
	// tiergate wants a saving of segment.bytes, which is at least 1 MiB from Kafka 4.1 on.
	for _, p := range []*topic{topics["far"], topics["kept"]} {
		p.set("segment.bytes", "1048576").set(l.SegmentKey(), "1048576").do(l.settle).must()
		for range 8 {
			l.Must(l.client.ProduceSync(l.Ctx, &kgo.Record{Topic: p.name, Value: make([]byte, 600_000)}).FirstErr())
		}
		p.write(1).uploaded(9).must()
	}
	topics["near"].write(1).must()
	if res := l.prepare(2, 0); len(res.Prepared) > 0 {
		l.T.Fatalf("without --replace: %+v", res)
	}
	res := l.prepare(2, 0, "--replace", "--exclude-topic", "kept", "--wait", "0s")
	if len(res.Prepared) != 1 || !find(res.Prepared, "far").Replaced {
		l.T.Fatalf("got %+v, want only far", res)
	}
	// Kafka is asked: it has no such list before 4.1, and clears it when a broker reports a replica's log folder late.
	if why, may := find(res.NotPrepared, elr.name).Reason, elr.mayElect(2); may != (why == "eligible_leader") {
		l.T.Errorf("%s: got the reason %q; Kafka may elect it: %t", elr.name, why, may)
	}
	l.StartNode(2)
	topics["kept"].start, topics["near"].start = 0, 0
	l.startsAt(2, res, topics)
	for _, p := range topics {
		p.set(l.SegmentKey(), fmt.Sprint(segmentSize)).must()
	}
	l.leadsRight(2, topics)
	l.deleteAll(topics)
	elr.delete().must()
}

// changed: the logs change between the preparation and the start.
func changed(l *unprivilegedLab) {
	local := logs()["local"]
	topics := l.build(shapes{"kept": local, "recent": local, "cut": local, "passed": local, "again": local, "moved": local}, "", 1, 2)
	since := time.Now()
	topics["recent"].write(6).uploaded(15).must()
	l.Must(l.WipeDisk(l.Ctx, 2, names(topics)...))
	res := l.prepare(2, 0, "--topic", "kept", "--keep-local", "6000B")
	res.Prepared = append(res.Prepared, l.prepare(2, 0, "--topic", "recent", "--keep-local", (time.Since(since)+time.Hour).String()).Prepared...)
	if len(res.Prepared) != 1 {
		l.T.Fatalf("got %+v, want only kept", res.Prepared)
	}
	res.Prepared = append(res.Prepared, l.prepare(2, 0).Prepared...)
	topics["kept"].start = 5
	topics["cut"].deleteRecords(2).must()
	topics["passed"].write(6).deleteLocally(15).must()
	topics["again"] = topics["again"].delete().must().l.topic("again", 1).write(4).assign(1, 2).must()
	topics["moved"].assign(1).must()
	l.StartNode(2)
	l.startsAt(2, res, map[string]*topic{"kept": topics["kept"], "cut": topics["cut"], "recent": topics["recent"]})
	topics["moved"].assign(1, 2).must()
	l.leadsRight(2, topics)
	l.deleteAll(topics)
}
