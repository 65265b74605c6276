// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package rebuild

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/rebuildlab"
	"tiergate/test/kit/stand"
)

var (
	kills     = flag.Int("kills", 30, "the number of kills and freezes of TestStorage")
	histories = flag.Int("histories", 10, "the number of random histories of TestStorage")
	seed      = flag.Uint64("seed", 1, "that of the first history")
)

// TestStorage has a broker whose downloads from remote storage are slow, or fail after a while.
func TestStorage(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launchWithFaultyStorage(t, kafka.Kafka41)
	l.run("many partitions", func(l *namespaceLab) {
		many := small("many", 100)
		l.ready(many)
		l.run("slow", func(l *namespaceLab) { slowStorage(l, many) })
		l.run("Ctrl-C", func(l *namespaceLab) { interrupted(l, many) })
		l.move(many)
		l.finish(func() {}, many)
	})
	l.compare("silent", silentStorage)
	l.run("kills", killsAndFreezes)
	l.run("histories", randomHistories)
}

func launchWithFaultyStorage(t *testing.T, version string) *namespaceLab {
	return launchWatched(t, rebuildlab.Options{Version: version, FaultyStorage: true, Properties: map[string]string{
		"remote.log.manager.task.interval.ms": "2000", "log.retention.check.interval.ms": "2000",
	}})
}

// storage gives the broker's downloads a fault, until the test ends.
func (l *namespaceLab) storage(f cluster.CopyFault) {
	l.T.Helper()
	l.Must(l.rig.Storage.SetDownloads(l.node, f))
	l.T.Cleanup(func() { l.rig.Storage.SetDownloads(l.node, cluster.CopyFault{}) })
}

func (l *namespaceLab) downloads() int {
	l.T.Helper()
	n, err := l.rig.Storage.Downloads(l.node)
	l.Must(err)
	return n
}

// remove takes the topics from the rebuilt node, so that they can be moved there again.
func (l *namespaceLab) remove(topics ...rebuildlab.Topic) {
	l.T.Helper()
	l.Must(l.rig.Reassign(l.Ctx, nil, topics...))
	l.awaitTrue("the broker to delete its replicas", func() bool {
		return !slices.ContainsFunc(topics, func(t rebuildlab.Topic) bool {
			for p := range int32(t.Partitions) {
				if _, err := l.LocalLog(l.node, t.Name, p); err == nil {
					return true
				}
			}
			return false
		})
	})
	l.pending(topics...)
}

// slowStorage has no twin, since Kafka alone makes all downloads in one go, and the bystanders wait for them.
func slowStorage(l *namespaceLab, many rebuildlab.Topic) {
	l.storage(cluster.CopyFault{Delay: 300 * time.Millisecond})
	p := l.stepIn()
	stop := l.unharmed()
	l.move(many)
	stop()
	l.storage(cluster.CopyFault{})
	l.skips(l.stepOut(p, 0), many.Partitions*9/10)
	l.remove(many)
}

// interrupted sends one Ctrl-C while replicas skip.
func interrupted(l *namespaceLab, many rebuildlab.Topic) {
	l.storage(cluster.CopyFault{Delay: 400 * time.Millisecond})
	p, before := l.stepIn(), l.downloads()
	stop := l.unharmed()
	l.Must(l.rig.Reassign(l.Ctx, []int32{l.node}, many))
	l.awaitTrue("some skips", func() bool { return l.downloads() > before+12 })
	p.Signal(syscall.SIGINT)
	l.storage(cluster.CopyFault{}) // Kafka's own downloads follow, which nobody spaces out.
	l.ends(p, 0, 2, 3)
	r := l.result(p)
	l.T.Logf("%d skipped, %d in doubt", len(r.Skipped), len(r.InDoubt))
	l.Must(l.AwaitISR(l.Ctx, l.node, many.Name))
	stop()
}

// silentStorage lets each download fail after 10 s, as a plug-in's timeout does. The leaders have every record, so there is none.
func silentStorage(l *namespaceLab, name string, with bool) {
	moved := allLocal(name, 8)
	l.ready(moved)
	var p *cluster.Command
	if with {
		p = l.stepIn()
	}
	l.storage(cluster.CopyFault{Delay: 10 * time.Second, Fails: true})
	before, stop := l.downloads(), l.unharmed()
	l.move(moved)
	if stop(); l.downloads() > before {
		l.T.Errorf("%d downloads, want none", l.downloads()-before)
	}
	l.storage(cluster.CopyFault{})
	if with {
		l.stepOut(p, 0)
	}
	l.finish(func() {}, moved)
}

// kinds returns ready topics whose leader's local log begins at 0, at a log start above that, and above the log start.
func (l *namespaceLab) kinds(name string) []rebuildlab.Topic {
	l.T.Helper()
	all := []rebuildlab.Topic{allLocal(name+"-from-zero", 1), allLocal(name+"-trimmed", 1), small(name+"-remote", 1)}
	all[1].Bytes, all[1].Replicas = 3*mib+mib/8, []int32{2, 1}
	all[2].Bytes, all[2].LocalBytes = 5*mib+mib/8, 3*mib
	l.ready(all...)
	l.Must(l.rig.Trim(l.Ctx, all[1], 40))
	return all
}

// killsAndFreezes sends each signal during one of the six downloads of three skips, or just after it.
func killsAndFreezes(l *namespaceLab) {
	const delay = 200 * time.Millisecond
	moved := []rebuildlab.Topic{small("kills", 3)}
	l.ready(moved...)
	l.storage(cluster.CopyFault{Delay: delay})
	for i := range *kills {
		signal := []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP}[i%2]
		p, nth := l.stepIn(), l.downloads()+1+i/2%6
		l.Must(l.rig.Reassign(l.Ctx, []int32{l.node}, moved...))
		//nolint:forbidigo // kafka.Poll is too slow to catch the moment.
		for deadline := time.Now().Add(time.Minute); l.downloads() < nth; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				l.T.Fatal("not all replicas skip")
			}
		}
		time.Sleep(rand.N(delay + 30*time.Millisecond)) //nolint:forbidigo // The fault comes at a random moment.
		p.Signal(signal)
		l.Must(l.AwaitISR(l.Ctx, l.node, rebuildlab.Names(moved...)...))
		p.Kill()
		l.intact()
		l.remove(moved...)
	}
	l.move(moved...)
	l.finish(func() {}, moved...)
}

// intact checks that no replica is damaged.
func (l *namespaceLab) intact() {
	l.T.Helper()
	p, err := l.rig.Tiergate(l.node, "replicas", "-b", l.Node(1).Address(), "--json")
	l.Must(err)
	if _, err := p.Wait(l.Ctx); err != nil || !strings.Contains(p.Output(), `"intact"`) || strings.Contains(p.Output(), `"state":"damaged"`) {
		l.T.Errorf("tiergate replicas (%v):\n%s", err, p.Output())
	}
}

// event is a fault of a history, some time after its reassignment.
type event struct {
	after time.Duration
	name  string
	do    func(l *namespaceLab, p *cluster.Command)
}

// draw returns each kind of fault with a chance of its own. p is nil with Kafka alone.
func draw(seed uint64, moved []rebuildlab.Topic) (events []event) {
	random := rand.New(rand.NewPCG(seed, 0))
	maybe := func(name string, do func(*namespaceLab, *cluster.Command)) {
		if after := time.Duration(random.IntN(4000)) * time.Millisecond; random.IntN(5) < 2 {
			events = append(events, event{after, name, do})
		}
	}
	maybe("slow storage", func(l *namespaceLab, _ *cluster.Command) { l.storage(cluster.CopyFault{Delay: 700 * time.Millisecond}) })
	maybe("silent storage", func(l *namespaceLab, _ *cluster.Command) {
		l.storage(cluster.CopyFault{Delay: 3 * time.Second, Fails: true})
	})
	leader, fetchers := int32(1+random.IntN(2)), strconv.Itoa(1+int(seed%2))
	maybe("election", func(l *namespaceLab, _ *cluster.Command) {
		l.Must(l.Elect(l.Ctx, leader, rebuildlab.Names(moved...)...))
	})
	maybe(fetchers+" fetchers", func(l *namespaceLab, _ *cluster.Command) {
		l.Must(l.rig.Configure(l.Ctx, l.node, "num.replica.fetchers", fetchers))
	})
	maybe("firewall", func(l *namespaceLab, _ *cluster.Command) { l.closeFirewall() })
	maybe("resets", func(l *namespaceLab, _ *cluster.Command) { l.resetConnections(leader) })
	signal := []syscall.Signal{syscall.SIGINT, syscall.SIGKILL, syscall.SIGSTOP}[random.IntN(3)]
	maybe(signal.String(), func(_ *namespaceLab, p *cluster.Command) {
		if p != nil {
			p.Signal(signal)
		}
	})
	slices.SortFunc(events, func(a, b event) int { return cmp.Compare(a.after, b.after) })
	return events
}

// randomHistories move tiered topics and a plain one while they are written, and faults come. No write may fail, no
// replica be damaged, and no record be lost.
func randomHistories(l *namespaceLab) {
	tiered := l.kinds("history")
	plain := rebuildlab.Topic{Name: "history-plain", Partitions: 1, Replicas: []int32{1, 2}, Configs: map[string]string{"remote.storage.enable": "false"}}
	l.Must(l.rig.Fill(l.Ctx, plain))
	stop, moved := l.rig.Produce(l.Ctx, plain), append(slices.Clone(tiered), plain)
	l.T.Cleanup(func() { stop() })
	for s := *seed; s < *seed+uint64(*histories); s++ {
		l.compare(fmt.Sprint("seed ", s), func(l *namespaceLab, _ string, with bool) {
			history(l, draw(s, moved), moved, with)
			if log, err := l.LocalLog(l.node, plain.Name, 0); err != nil || log.Start != 0 {
				l.T.Errorf("the plain topic begins at %d (%v), want 0", log.Start, err)
			}
			l.intact()
			l.Must(l.rig.Reassign(l.Ctx, nil, plain))
			l.remove(tiered...)
		})
	}
	l.move(moved...)
	l.finish(func() { l.Must(stop()) }, moved...)
}

func history(l *namespaceLab, events []event, moved []rebuildlab.Topic, with bool) {
	var p *cluster.Command
	if with {
		p = l.stepIn()
	}
	l.storage(cluster.CopyFault{Delay: 200 * time.Millisecond})
	stop := l.unharmed()
	l.Must(l.rig.Reassign(l.Ctx, []int32{l.node}, moved...))
	began := time.Now()
	for _, e := range events {
		time.Sleep(time.Until(began.Add(e.after))) //nolint:forbidigo // The events follow a schedule.
		l.T.Log(e.after, e.name)
		e.do(l, p)
	}
	time.Sleep(time.Until(began.Add(5 * time.Second))) //nolint:forbidigo // The storage stays slow for a fixed time.
	l.storage(cluster.CopyFault{})
	l.Must(l.AwaitISR(l.Ctx, l.node, rebuildlab.Names(moved...)...))
	if stop(); with {
		p.Signal(syscall.SIGINT)
		p.Signal(syscall.SIGCONT)
		code, err := p.Wait(l.Ctx)
		l.Must(err)
		l.T.Logf("exit code %d", code)
	}
}
