// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package rebuild

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/rebuildlab"
	"tiergate/test/kit/stand"
)

const (
	mib = 1 << 20
	// slow is a rate at which the copy of a test's topics is still under way when tiergate steps in.
	slow = mib
)

func TestMain(m *testing.M) {
	if err := rebuildlab.Check(); err != nil && stand.BrokersWanted() {
		fmt.Println("the tests of tiergate rebuild are left out:", err)
		if os.Getenv("CI") == "true" {
			os.Exit(1)
		}
		return
	}
	os.Exit(stand.Main(m, []string{kafka.Kafka41}))
}

// namespaceLab is a cluster whose brokers have their own network namespaces. One node is rebuilt.
type namespaceLab struct {
	stand.Lab
	rig  *rebuildlab.Lab
	node int32
}

func launch(t *testing.T, o rebuildlab.Options) *namespaceLab {
	t.Helper()
	l := &namespaceLab{Lab: stand.NewLab(t)}
	o.Binary = stand.Binary()
	var err error
	l.rig, err = rebuildlab.Launch(l.Ctx, o)
	l.Must(err)
	t.Cleanup(l.rig.Close)
	l.Cluster = l.rig.Cluster
	l.node = int32(len(l.Brokers()))
	return l
}

// run runs a subtest, unless an earlier one has left the cluster in an unknown state.
func (l *namespaceLab) run(name string, test func(*namespaceLab)) {
	if l.T.Failed() {
		return
	}
	stand.Subtest(l, name, func(sub *namespaceLab) {
		t := sub.T
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(l.Node(l.node).LogTail())
			}
		})
		test(sub)
	})
}

// topics returns one topic that is wholly local, and one whose first segments are only remote.
func topics(name string, replicas ...int32) []rebuildlab.Topic {
	return []rebuildlab.Topic{
		{Name: name + "-local", Partitions: 3, Replicas: replicas, Bytes: 8*mib + mib/4},
		{Name: name + "-remote", Partitions: 3, Replicas: replicas, Bytes: 10*mib + mib/4, LocalBytes: 8 * mib},
	}
}

// fill fills topics, and produces to them until the result is called.
func (l *namespaceLab) fill(topics ...rebuildlab.Topic) (stop func()) {
	l.T.Helper()
	l.Must(l.rig.Fill(l.Ctx, topics...))
	return l.produce(topics...)
}

// produce produces to topics until the result is called.
func (l *namespaceLab) produce(topics ...rebuildlab.Topic) (stop func()) {
	stopProducer := l.rig.Produce(l.Ctx, topics...)
	l.T.Cleanup(func() { stopProducer() })
	return func() { l.T.Helper(); l.Must(stopProducer()) }
}

// limit limits what the rebuilt node receives; 0: no limit.
func (l *namespaceLab) limit(rate int) { l.T.Helper(); l.Must(l.rig.Host(l.node).Limit(rate)) }

// add begins a slow reassignment to the rebuilt node, and waits until it has copied some records.
func (l *namespaceLab) add(topics ...rebuildlab.Topic) {
	l.T.Helper()
	l.limit(slow)
	l.Must(l.rig.Reassign(l.Ctx, []int32{l.node}, topics...))
	l.awaitTrue("the first records", func() bool {
		return slices.ContainsFunc(topics, func(t rebuildlab.Topic) bool {
			for p := range int32(t.Partitions) {
				if log, _ := l.LocalLog(l.node, t.Name, p); log.Bytes > 0 {
					return true
				}
			}
			return false
		})
	})
}

func (l *namespaceLab) awaitTrue(what string, done func() bool) {
	l.T.Helper()
	stand.AwaitTrue(l.T, l.Ctx, what, done)
}

func (l *namespaceLab) started(p *cluster.Command, err error) *cluster.Command {
	l.T.Helper()
	l.Must(err)
	t := l.T
	t.Cleanup(func() {
		if p.Kill(); t.Failed() || testing.Verbose() {
			t.Log("tiergate printed:\n" + p.Output())
		}
	})
	return p
}

func (l *namespaceLab) rebuild(flags ...string) *cluster.Command {
	l.T.Helper()
	return l.started(l.rig.Rebuild(l.node, flags...))
}

// ends waits for an exit code, and checks that no rule is left.
func (l *namespaceLab) ends(p *cluster.Command, codes ...int) {
	l.T.Helper()
	code, err := p.Wait(l.Ctx)
	if l.Must(err); !slices.Contains(codes, code) {
		l.T.Fatalf("exit code %d, want %v", code, codes)
	}
	if rules := l.rules(); strings.Contains(rules, "tiergate") {
		l.T.Fatalf("rules are left:\n%s", rules)
	}
}

func (l *namespaceLab) rules() string {
	l.T.Helper()
	rules, err := l.rig.Rules(l.node)
	l.Must(err)
	return rules
}

func (l *namespaceLab) result(p *cluster.Command) rebuildlab.Result {
	l.T.Helper()
	var r rebuildlab.Result
	l.Must(p.ReadResult(&r))
	return r
}

// pending returns the first offsets that are not uploaded, by topic.
func (l *namespaceLab) pending(topics ...rebuildlab.Topic) map[string][]int64 {
	l.T.Helper()
	all := map[string][]int64{}
	for _, t := range topics {
		first, err := l.rig.Pending(l.Ctx, t)
		l.Must(err)
		all[t.Name] = first
	}
	return all
}

// skipped checks that the result lists every partition, and that the broker's first segment begins
// at the listed offset, which is not below what was uploaded before.
func (l *namespaceLab) skipped(r rebuildlab.Result, pending map[string][]int64) {
	l.T.Helper()
	for topic, offsets := range pending {
		for p, first := range offsets {
			i := slices.IndexFunc(r.Skipped, func(s rebuildlab.Partition) bool { return s.Topic == topic && int(s.Partition) == p })
			log, err := l.LocalLog(l.node, topic, int32(p))
			if l.Must(err); i < 0 || log.Start < first || log.Start != r.Skipped[i].Start {
				l.T.Errorf("%s-%d begins at %d, want %d or more, and that in %+v", topic, p, log.Start, first, r.Skipped)
			}
		}
	}
}

// finish waits until the rebuilt node is in sync, verifies it as leader, and deletes the topics.
func (l *namespaceLab) finish(stop func(), topics ...rebuildlab.Topic) {
	l.T.Helper()
	l.limit(0)
	names := rebuildlab.Names(topics...)
	l.Must(l.AwaitISR(l.Ctx, l.node, names...))
	stop()
	survey, err := l.rig.Tiergate(l.node, "replicas", "-b", l.Node(1).Address())
	l.Must(err)
	if code, err := survey.Wait(l.Ctx); code != 0 {
		l.T.Errorf("tiergate replicas has the exit code %d (%v):\n%s", code, err, survey.Output())
	}
	l.Must(l.rig.Verify(l.Ctx, l.node, topics...))
	l.drop(topics...)
}

// says checks that tiergate has printed some texts.
func (l *namespaceLab) says(p *cluster.Command, texts ...string) {
	l.T.Helper()
	for _, text := range texts {
		if !strings.Contains(p.Output(), text) {
			l.T.Errorf("want %q in the output", text)
		}
	}
}

// stepIn starts a tiergate that stays, and waits until the broker replicates through it.
func (l *namespaceLab) stepIn(flags ...string) *cluster.Command {
	l.T.Helper()
	p := l.rebuild(append(flags, "--json", "--keep-waiting")...)
	l.Must(p.Await(l.Ctx, "Redirecting"))
	for _, t := range bystanders { // the acknowledgement needs a new Fetch
		l.Must(l.AwaitISR(l.Ctx, l.node, t.Name))
		l.Must(l.rig.Write(l.Ctx, t, 1))
	}
	return p
}

// redirected is stepIn for a cluster without bystanders.
func (l *namespaceLab) redirected() *cluster.Command {
	l.T.Helper()
	p := l.rebuild("--json", "--keep-waiting")
	l.Must(p.Await(l.Ctx, "Redirecting"))
	return p
}

// stepOut sends one Ctrl-C.
func (l *namespaceLab) stepOut(p *cluster.Command, codes ...int) rebuildlab.Result {
	l.T.Helper()
	p.Signal(syscall.SIGINT)
	l.ends(p, codes...)
	return l.result(p)
}

// bystanders is a topic whose writes need the rebuilt node, as a follower of each other one.
var bystanders = []rebuildlab.Topic{{Name: "bystander-1", Partitions: 1, Replicas: []int32{1, 3}}, {Name: "bystander-2", Partitions: 1, Replicas: []int32{2, 3}}}

// launchWatched starts three brokers that have the bystanders.
func launchWatched(t *testing.T, o rebuildlab.Options) *namespaceLab {
	t.Helper()
	o.Version = cmp.Or(o.Version, kafka.Kafka41)
	l := launch(t, o)
	l.Must(l.rig.Fill(l.Ctx, bystanders...))
	return l
}

// unharmed writes to the bystanders until the result is called. No write may fail, and no ISR shrink.
func (l *namespaceLab) unharmed() (stop func()) {
	l.T.Helper()
	l.Must(l.AwaitISR(l.Ctx, l.node, rebuildlab.Names(bystanders...)...))
	b, err := l.rig.Bystander(l.Ctx, bystanders...)
	l.Must(err)
	l.T.Cleanup(func() { b.Stop() })
	return func() {
		l.T.Helper()
		harm := b.Stop()
		if l.T.Log(harm); harm.Failed > 0 || harm.Shrinks > 0 {
			l.T.Error("want no failed write, and no ISR that shrinks")
		}
	}
}

// compare runs a test with tiergate or, in `make suite-kafka`, with Kafka alone. name is for its topics.
func (l *namespaceLab) compare(what string, test func(l *namespaceLab, name string, with bool)) {
	name := strings.ToLower(strings.NewReplacer(" ", "-", ",", "").Replace(what))
	l.run(what, func(l *namespaceLab) { test(l, name, !stand.Includes(stand.KafkaAlone)) })
}

// small returns a topic of the nodes 1 and 2 with one segment that is only remote, and two to skip.
func small(name string, partitions int) rebuildlab.Topic {
	return rebuildlab.Topic{Name: name, Partitions: partitions, Replicas: []int32{1, 2}, Bytes: 3*mib + mib/8, LocalBytes: 2 * mib}
}

// allLocal returns a topic of the nodes 1 and 2 that is wholly local, with two segments uploaded.
func allLocal(name string, partitions int) rebuildlab.Topic {
	return rebuildlab.Topic{Name: name, Partitions: partitions, Replicas: []int32{1, 2}, Bytes: 2*mib + mib/8}
}

// ready fills topics, and waits until their leaders know the uploads.
func (l *namespaceLab) ready(topics ...rebuildlab.Topic) {
	l.T.Helper()
	l.Must(l.rig.Fill(l.Ctx, topics...))
	l.pending(topics...)
}

// move adds the rebuilt node to topics, and waits until it is in sync.
func (l *namespaceLab) move(topics ...rebuildlab.Topic) {
	l.T.Helper()
	l.Must(l.rig.Reassign(l.Ctx, []int32{l.node}, topics...))
	l.Must(l.AwaitISR(l.Ctx, l.node, rebuildlab.Names(topics...)...))
}

// restart stops a node, calls a function, and starts the node.
func (l *namespaceLab) restart(node int32, meanwhile func(*kafka.Node)) {
	l.T.Helper()
	l.StopNode(node)
	meanwhile(l.Node(node))
	l.StartNode(node)
}

func (l *namespaceLab) drop(topics ...rebuildlab.Topic) {
	l.T.Helper()
	_, err := l.Admin().DeleteTopics(l.Ctx, rebuildlab.Names(topics...)...)
	l.Must(err)
}
