// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

var (
	kills = flag.Int("kills", 30, "how often tiergate is killed")
	seed  = flag.Uint64("seed", 1, "of the random histories")
)

// wide creates a topic whose partitions each have one uploaded segment.
func (l *unprivilegedLab) wide(name string, partitions int32, replicas ...int32) {
	l.Must(l.CreateAssigned(l.Ctx, name, partitions, replicas, l.configs()))
	for range 4 {
		var records []*kgo.Record
		for i := range partitions {
			records = append(records, record(name, i))
		}
		l.Must(l.client.ProduceSync(l.Ctx, records...).FirstErr())
	}
	l.Await("the uploads", func(ctx context.Context) error {
		all, err := kafka.LookUp(ctx, l.client, name, int(partitions))
		if i := slices.IndexFunc(all, func(k kafka.Lookups) bool { return k.Tiered.Offset < 2 }); i >= 0 {
			return fmt.Errorf("partition %d: %v", i, all[i])
		}
		return err
	})
}

func TestKills(t *testing.T) {
	stand.Tier(t, stand.Suite)
	const partitions = 60
	l := launch(t, kafka.Kafka41, 2)
	l.wide("wide", partitions, 1, 2)
	halfway := 0
	for range *kills {
		l.Must(l.WipeTopics(l.Ctx, 2, "wide"))
		// A moment of the run is a number of folders, since writing them takes a small part of its time.
		p, after := l.startPrepare(2), 1+rand.IntN(partitions)
		for len(l.folders(2, "wide-*")) < after && !strings.Contains(p.Output(), "\n    tiergate") && !strings.Contains(p.Output(), "tiergate: ") {
			runtime.Gosched()
		}
		p.Kill()
		if len(l.folders(2, "wide.tiergate-*-delete")) > 0 {
			halfway++
		}
		l.Must(cmp.Or(l.Node(2).Start(l.Ctx), l.AwaitISR(l.Ctx, 2, "wide")))
		l.intact(2, "wide")
		l.Await("Kafka to delete what was half written", func(context.Context) error {
			if left := l.folders(2, "wide.tiergate-*-delete"); len(left) > 0 {
				return fmt.Errorf("%v", left)
			}
			return nil
		})
	}
	if t.Logf("%d of %d kills left a folder half written", halfway, *kills); halfway == 0 {
		t.Error("no kill came while a folder was written")
	}
}

func TestFaults(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launch(t, kafka.Kafka41, 4)
	stand.Stage(l, "a full disk", fullDisk)
	stand.Stage(l, "elections before the start", elections)
}

func fullDisk(l *unprivilegedLab) {
	if os.Geteuid() != 0 {
		l.T.Skip("only root can mount a small disk")
	}
	mount := func(args ...string) {
		if out, err := exec.Command(args[0], append(args[1:], l.Node(2).DataDir())...).CombinedOutput(); err != nil {
			l.T.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	l.wide("full", 60, 1, 2)
	l.StopNode(2)
	mount("mount", "-t", "tmpfs", "-o", "size=300k", "tmpfs")
	l.T.Cleanup(func() {
		l.StopNode(2)
		mount("umount", "-l")
		l.Must(cmp.Or(l.Node(2).Wipe(l.Ctx), l.Node(2).Start(l.Ctx)))
	})
	if out := l.startPrepare(2).wait(1); !strings.Contains(out, "no space left") {
		l.T.Error("the cause is not named")
	}
	if n := len(l.folders(2, "full-*")); n == 60 || len(l.folders(2, "*-delete")) > 0 {
		l.T.Errorf("%d folders, and these half written: %v", n, l.folders(2, "*-delete"))
	}
	mount("mount", "-o", "remount,size=1g") // Kafka needs room too
	l.format(2)
	l.Must(cmp.Or(l.Node(2).Start(l.Ctx), l.AwaitISR(l.Ctx, 2, "full")))
	l.intact(2, "full")
	_, err := l.Admin().DeleteTopic(l.Ctx, "full")
	l.Must(cmp.Or(err, l.settle()))
}

// elections: node 2 is prepared, and each topic has a twin that Kafka rebuilds alone.
func elections(l *unprivilegedLab) {
	local := logs()["local"]
	all := shapes{"clean": local, "deleted": local, "unclean": local, "empty": local}
	prepared, alone := l.build(all, "", 3, 4, 2), l.build(all, "alone-", 3, 4, 2)
	both := func(name string, f func(*topic) *topic) {
		f(prepared[name]).must()
		f(alone[name]).must()
	}
	both("empty", func(p *topic) *topic { return p.assign(3, 2) })
	l.Must(l.WipeDisk(l.Ctx, 2, names(prepared)...))
	if res := l.prepare(2, 0); len(res.Prepared) != len(all) {
		l.T.Fatalf("got %+v", res)
	}
	both("clean", func(p *topic) *topic { return p.elect(4).write(5) })
	both("deleted", (*topic).delete)
	l.StopNode(4)
	both("unclean", func(p *topic) *topic { return p.write(8).uploaded(15) })
	both("empty", func(p *topic) *topic { return p.assign(3, 2, 4) }) // node 4 will lead without having copied it
	l.Must(cmp.Or(l.Node(3).Stop(l.Ctx), l.Node(4).Start(l.Ctx)))
	for _, name := range []string{"clean", "unclean", "empty"} {
		both(name, func(p *topic) *topic { return p.electUncleanly(4).write(7) })
	}
	l.Must(l.StartNodes(l.Ctx))
	delete(prepared, "deleted")
	delete(alone, "deleted")
	for _, topics := range []map[string]*topic{prepared, alone} {
		l.Must(l.AwaitISR(l.Ctx, 2, names(topics)...))
		l.intact(2, topics["clean"].name, topics["unclean"].name)
		l.intactAfterLoss(2, topics["empty"].name)
		l.Must(l.Elect(l.Ctx, 2, names(topics)...))
	}
	for name, p := range prepared {
		count := func(p *topic) int { return len(p.reaches(codec.LatestTimestamp, p.end).must().read().Committed) }
		if got, want := count(p), count(alone[name]); got != want || got != int(p.end) {
			l.T.Errorf("%s: node 2 delivers %d records, and with Kafka alone %d", name, got, want)
		}
	}
	if left := l.folders(2, "deleted-0"); len(left) > 0 {
		l.T.Errorf("the broker has kept %v", left)
	}
}

// intactAfterLoss is intact for a topic whose leader ends below the last upload, which the check must report too.
func (l *unprivilegedLab) intactAfterLoss(node int32, topic string) {
	l.T.Helper()
	l.Await("an intact replica, and the loss", func(context.Context) error {
		p := l.start("replicas", "-b", l.Node(1).Address(), "--node", fmt.Sprint(node), "--read", "--topic", topic)
		code, err := p.Wait(l.Ctx)
		if err == nil && (code != 2 || !strings.Contains(p.Output(), "1 intact; 0 not in sync. LOST UPLOADED RECORDS: 1 partition.")) {
			err = fmt.Errorf("exit code %d:\n%s", code, p.Output())
		}
		return err
	})
}

// TestRandomHistories draws logs and faults independently. Each topic has a twin that Kafka rebuilds alone. The cluster
// has the metadata.version of 3.9, and runs 4.1.
func TestRandomHistories(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launch(t, kafka.Kafka39, 3, func(_ *unprivilegedLab, o *kafka.Options) {
		for i := range o.Nodes {
			o.Nodes[i].Version = kafka.Kafka41
		}
	})
	random := rand.New(rand.NewPCG(*seed, 0))
	draw := func(n int, steps ...func(*topic) *topic) func(*topic) *topic {
		var chosen []func(*topic) *topic
		for range n {
			chosen = append(chosen, steps[random.IntN(len(steps))])
		}
		return func(p *topic) *topic {
			for _, step := range chosen {
				step(p)
			}
			return p
		}
	}
	write := func(p *topic) *topic { return p.write(4) }
	cut := func(p *topic) *topic {
		// After an epoch without records, its leader is told to truncate, and ignores the log start in that response.
		// Its fetch session does not repeat the log start before the next write, so DeleteRecords would time out.
		if p.elected {
			p.write(1)
		}
		return p.deleteRecords(2)
	}
	for round := range 4 {
		all, later := shapes{}, shapes{}
		for i := range 6 {
			before := draw(4, write, cut, (*topic).newEpoch,
				func(p *topic) *topic { return p.transaction(3, kgo.TryAbort) }, func(p *topic) *topic { return p.transaction(2, kgo.TryCommit) })
			name := fmt.Sprint(round, "-", i)
			all[name] = func(p *topic) *topic { return before(p.write(5)).uploaded(3) }
			later[name] = draw(2, write, cut, func(p *topic) *topic { return p.elect(1) }, func(p *topic) *topic { return p })
		}
		prepared, alone := l.build(all, "r", 3, 1, 2), l.build(all, "alone-", 3, 1, 2)
		plain := fmt.Sprint("plain-", round)
		l.Must(l.CreateAssigned(l.Ctx, plain, 1, []int32{3, 2}, nil))
		l.Must(l.WipeDisk(l.Ctx, 2, names(prepared)...))
		l.Must(cmp.Or(
			l.Node(2).SetProperty("replica.fetch.backoff.ms", []string{"0", "1000"}[random.IntN(2)]),
			l.Node(2).SetProperty("num.replica.fetchers", fmt.Sprint(1+random.IntN(3))),
			l.Node(2).SetProperty("replica.fetch.max.bytes", []string{"1", "1048576"}[random.IntN(2)]),
		))
		res := l.prepare(2, 0, "--wait", "5s", "--keep-local", []string{"0", "5000B"}[random.IntN(2)])
		t.Logf("round %d: %d of %d prepared", round, len(res.Prepared), len(all))
		for name, change := range later {
			change(prepared[name]).must()
			change(alone[name]).must()
		}
		l.Must(cmp.Or(l.Node(2).Start(l.Ctx), l.AwaitISR(l.Ctx, 2, plain)))
		for name, p := range alone {
			prepared["alone-"+name] = p
		}
		l.leadsRight(2, prepared)
		l.deleteAll(prepared)
	}
}

// TestThousandPartitions logs the time, and does not judge it.
func TestThousandPartitions(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launch(t, kafka.Kafka41, 2, func(_ *unprivilegedLab, o *kafka.Options) {
		o.HeapMiB, o.Properties["remote.log.manager.task.interval.ms"] = 1024, "5000"
		o.Properties["remote.log.manager.copier.thread.pool.size"] = "64"
	})
	l.wide("wide", 1000, 1, 2)
	l.Must(l.WipeDisk(l.Ctx, 2, "wide"))
	res := l.prepare(2, 0)
	if t.Logf("%d partitions were prepared in %.1f s", len(res.Prepared), res.Seconds); len(res.Prepared) != 1000 {
		t.Errorf("not prepared: %+v", res.NotPrepared)
	}
	l.Must(cmp.Or(l.Node(2).Start(l.Ctx), l.AwaitISR(l.Ctx, 2, "wide")))
	l.intact(2, "wide")

	l.StopNode(2)
	res = l.prepare(2, 0, "--protect")
	t.Logf("a start with nothing to do took %.2f s", res.Seconds)
	if len(res.Prepared) != 0 || res.HeldBack {
		t.Errorf("an ordinary restart: %+v", res)
	}
}
