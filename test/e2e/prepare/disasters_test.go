// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

var (
	histories = flag.Int("histories", 200, "how many histories TestHistoriesBesideKafka runs on each version")
	patience  = flag.Duration("patience", 2*time.Minute, "how long a step of such a history may take")
)

// perRound is how many histories share a cluster, and so the faults of its brokers.
const perRound = 100

// TestHistoriesBesideKafka runs random histories of twins on the nodes 2 and 3. Kafka alone is the oracle.
//
// These losses are inherent in any skip:
//
//   - The records below a skip are excused if remote storage is turned off within one local retention. If an election by
//     hand follows while it is off, so is the rest of the history.
//   - The rest of a history is excused if a disk that has skipped goes back to a snapshot that the remote log no longer
//     continues, and starts without a leader. prepare then has nothing to compare the log with.
//
// prepare runs before every start, so no other truncation is excused.
func TestHistoriesBesideKafka(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for _, version := range stand.Repeats(kafka.Kafka41, kafka.Kafka39, kafka.Kafka44) {
		for first := 0; first < *histories; first += perRound {
			t.Run(fmt.Sprintf("%s/%d", version, first/perRound), func(t *testing.T) {
				r := newRound(t, version, first, min(first+perRound, *histories))
				defer r.judge()
				r.play(first / perRound)
			})
		}
	}
}

// round is histories that have their own steps between the faults of the brokers.
type round struct {
	*unprivilegedLab
	all   []*twins
	began time.Time
}

func newRound(t *testing.T, version string, first, end int) *round {
	l := launch(t, version, 3, func(_ *unprivilegedLab, o *kafka.Options) {
		o.HeapMiB = 512
		o.Properties["remote.log.manager.task.interval.ms"] = "1000"
	})
	// An idempotent producer would fail when an election by hand has lost its records.
	producer, err := l.Client(kgo.ProducerLinger(0), kgo.DisableIdempotentWrite(), kgo.MetadataMinAge(500*time.Millisecond))
	l.Must(err)
	t.Cleanup(producer.Close)
	r := &round{unprivilegedLab: l, began: time.Now()}
	for i := first; i < end; i++ {
		name := fmt.Sprint("history", i)
		r.all = append(r.all, &twins{
			prepared: &topic{l: l, name: name, replicas: []int32{3, 2}},
			alone:    &topic{l: l, name: "alone-" + name, replicas: []int32{3, 2}},
			producer: producer, random: rand.New(rand.NewPCG(*seed, uint64(i))),
		})
	}
	return r
}

func (r *round) play(number int) {
	random := rand.New(rand.NewPCG(uint64(number), *seed))
	faults := []func(){
		func() { r.goBack(3) },
		func() { r.losePower(2 + random.Int32N(2)) },
	}
	random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	last := []func(){func() { r.replaceDisk(3) }, func() { r.goBack(2) }}[number%2]

	r.each((*twins).create)
	r.snapshot(3)
	r.each((*twins).write)
	r.steps(3)
	r.replaceDisk(2)
	for _, fault := range append(faults, last) {
		r.steps(2)
		fault()
	}
	for _, node := range []int32{2, 3} {
		r.each(func(h *twins) { h.compare(node) })
	}
}

// each returns when the brokers have applied what the histories have changed.
func (r *round) each(step func(*twins)) {
	r.Must(cluster.Together(r.all, func(h *twins) error {
		if h.hasEnded() {
			return nil
		}
		step(h)
		if !h.hasEnded() {
			return nil
		}
		// The topics may be stuck with one replica in sync, and would then hold back a broker with a new disk.
		_, err := r.Admin().DeleteTopics(r.Ctx, h.prepared.name, h.alone.name)
		return err
	}))
	r.Must(r.settle())
}

func (r *round) steps(n int) {
	for range n {
		r.each((*twins).step)
	}
}

func (r *round) note(format string, args ...any) {
	r.T.Logf("%s: %s", time.Since(r.began).Round(time.Second), fmt.Sprintf(format, args...))
	for _, h := range r.all {
		h.note(format, args...)
	}
}

func (r *round) snapshotDir(node int32) string {
	return filepath.Join(r.dir, fmt.Sprint("snapshot-", node))
}

// snapshot copies the disk of a running node.
func (r *round) snapshot(node int32) {
	r.note("SNAPSHOT OF %d", node)
	r.Must(cmp.Or(os.RemoveAll(r.snapshotDir(node)), cluster.Signal(syscall.SIGSTOP, r.Node(node))))
	r.CopyFiles(r.Node(node).DataDir(), r.snapshotDir(node))
	r.Must(cluster.Signal(syscall.SIGCONT, r.Node(node)))
	if node == 2 {
		for _, h := range r.all {
			h.snapshotSkipped = h.skippedTo > 0
			h.outdated = false
		}
	}
}

// startProtected starts a node as the drop-in for systemd does, with skips for all topics.
func (r *round) startProtected(node int32) {
	prepared := r.prepare(node, 0, "--protect", "--topic=*").Prepared
	for _, h := range r.all {
		if start := find(prepared, h.prepared.name).Start; start > 0 {
			h.note("%d skips to %d", node, start)
			h.skippedTo = max(h.skippedTo, start)
		}
	}
	r.Must(r.Node(node).Start(r.Ctx))
}

// rejoin starts a node, and compares the twins while it leads.
func (r *round) rejoin(node int32) {
	r.startProtected(node)
	r.each(func(h *twins) {
		h.awaitISR(2)
		h.awaitISR(3)
		h.compare(node)
	})
}

// stop returns when the controller has fenced the node, so that no later wait sees it in an old ISR.
func (r *round) stop(node int32) {
	r.Must(r.Node(node).Stop(r.Ctx))
	r.Must(cluster.AwaitFenced(r.Ctx, r.client.Broker(1), node))
}

func (r *round) replaceDisk(node int32) {
	r.note("NEW DISK FOR %d", node)
	r.stop(node)
	r.Must(r.Node(node).Wipe(r.Ctx))
	r.rejoin(node)
	r.snapshot(node)
}

// losePower simulates a power loss. It kills a node, and empties the active segments, which Kafka does not flush.
func (r *round) losePower(node int32) {
	r.note("POWER LOSS OF %d", node)
	r.Node(node).Kill()
	r.stop(node)
	r.each(func(h *twins) {
		h.both(func(p *topic) error {
			files := p.localFiles(node)
			return os.Truncate(files[len(files)-1], 0)
		})
	})
	r.rejoin(node)
}

// goBack stops both nodes, and starts one from its snapshot. Half of the histories elect it by hand, and the others wait.
func (r *round) goBack(node int32) {
	other := 2 + 3 - node
	r.note("%d GOES BACK TO ITS SNAPSHOT WHILE %d IS DOWN", node, other)
	r.stop(node)
	r.stop(other)
	r.Must(os.RemoveAll(r.Node(node).DataDir()))
	r.CopyFiles(r.snapshotDir(node), r.Node(node).DataDir())
	r.startProtected(node)
	r.each(func(h *twins) {
		if node == 2 && h.snapshotSkipped && h.outdated {
			h.excuse("the snapshot of a skip is outdated")
		}
		n := h.random.IntN(4)
		if n < 2 {
			h.electByHand(node)
		}
		if n == 0 {
			h.write()
		}
	})
	r.rejoin(other)
}

// judge fails for each history that is worse than its twin, and if too few histories show anything.
func (r *round) judge() {
	var skipped, excused, inherent, worse, stuck int
	for _, h := range r.all {
		if h.skippedTo > 0 {
			skipped++
		}
		if h.excusedBelow > 0 || h.inherent != "" {
			excused++
		}
		switch steps := strings.Join(h.steps, ", "); {
		case h.alone.err != nil:
			stuck++
			r.T.Logf("Kafka alone is stuck: %v\n\tafter: %s", h.alone.err, steps)
		case h.prepared.err != nil && h.inherent != "":
			inherent++
			r.T.Logf("worse, as with any skip: %v\n\tafter: %s", h.prepared.err, steps)
		case h.prepared.err != nil:
			worse++
			r.T.Errorf("%v\n\tafter: %s", h.prepared.err, steps)
			r.showLogsOf(h.prepared.name)
		case h.lostExcused:
			inherent++
			r.T.Logf("worse, as with any skip: it lacks records below %d\n\tafter: %s", h.excusedBelow, steps)
		}
	}
	r.T.Logf("-seed %d: %d histories in %s; %d with a skip, %d with an excuse, "+
		"%d worse than Kafka alone as with any skip, %d worse otherwise, %d in which Kafka alone is stuck",
		*seed, len(r.all), time.Since(r.began).Round(time.Second), skipped, excused, inherent, worse, stuck)
	if skipped < len(r.all)/5 || stuck > len(r.all)/4 {
		r.T.Error("too few histories have skipped, or have reached their end")
	}
}

// showLogsOf prints the last lines that the brokers have logged about a topic and its twin.
func (r *round) showLogsOf(topic string) {
	const last = 80
	for _, node := range []int32{2, 3} {
		log, _ := os.ReadFile(r.Node(node).LogPath())
		lines := regexp.MustCompile(`.*`+topic+`-0.*\n`).FindAll(log, -1)
		r.T.Logf("node %d:\n%s", node, slices.Concat(lines[max(0, len(lines)-last):]...))
	}
}
