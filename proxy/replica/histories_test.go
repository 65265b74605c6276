// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/rewrite"
)

var historiesFlag = flag.Int("histories", 100, "how many random histories TestHistories runs with each setup")

// setup is what is between a follower and its leader.
type setup struct {
	name string
	mode rewrite.ReplicaBootstrap
	// moves: it has a Mover, and leaves the path when it dies. second: the leader has a tiergate with the mode always.
	moves, second bool
}

var setups = []setup{
	{name: "requested", mode: requested},
	{name: "always", mode: everyone},
	{name: "rebuild", mode: requested, moves: true},
	{name: "rebuild and always", mode: requested, moves: true, second: true},
}

// history is one run of a fetcher with a replica that is in sync, and four that are not.
type history struct {
	*fetcher
	bystander *world
	// steps are the faults, with their times.
	steps []step
	// cut were being built when a tiergate with a Mover died.
	cut map[*world]bool
	// longestBuild is the most that storage has taken for one replica.
	longestBuild time.Duration
	// frozen: a connection broke in a download, so the rest of that burst came on one that had seen no Fetch.
	frozen bool
}

type step struct {
	at   time.Duration
	name string
	take func()
}

const historyLength = 40 * time.Second

// newHistory draws the same settings, logs and faults for each setup.
func newHistory(seed uint64, s setup) *history {
	random := rand.New(rand.NewPCG(seed, 0))
	var mover Mover
	if s.moves {
		mover = &always{Move}
	}
	h := &history{cut: map[*world]bool{}}
	if h.fetcher, h.bystander = crowd(s.mode, mover, 0, nil); s.second {
		h.addGate(everyone, nil)
	}
	h.backoff = pick(random, 0, 250*time.Millisecond, time.Second, time.Second, 5*time.Second)
	h.sessions, h.lastTiered = random.IntN(5) > 0, random.IntN(4) == 0
	if h.old = random.IntN(10) == 0; h.old {
		h.lastTiered = false
	}
	h.steps = []step{{0, fmt.Sprintf("backoff %v, sessions %t, KIP-1023 %t, old %t", h.backoff, h.sessions, h.lastTiered, h.old), h.connect}}
	for range 4 {
		l := pick(random, usualLeader, usualLeader, localLeader, localLeader, plainLeader)()
		if random.IntN(4) == 0 {
			l.start, l.local = 100, max(100, l.local)
		}
		end := pick[int64](random, 0, 0, 150, 447)
		h.at(random, fmt.Sprintf("add %d..%d untiered %t, from %d", l.start, l.local, l.untiered, end), func() {
			if w := h.add(l); end > 0 {
				w.holds(end)
			}
		})
	}
	h.drawFaults(random)
	slices.SortStableFunc(h.steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	return h
}

func pick[T any](random *rand.Rand, of ...T) T { return of[random.IntN(len(of))] }

func (h *history) at(random *rand.Rand, name string, take func()) time.Duration {
	at := time.Duration(random.Int64N(int64(historyLength / 2))).Round(100 * time.Millisecond)
	h.steps = append(h.steps, step{at, name, take})
	return at
}

// drawFaults draws each kind on its own.
func (h *history) drawFaults(random *rand.Rand) {
	once := func(name string, take func()) {
		for random.IntN(3) == 0 {
			h.at(random, name, take)
		}
	}
	lasting := func(name string, begin, end func()) {
		if random.IntN(3) == 0 {
			lasts := time.Duration(random.Int64N(int64(historyLength / 2))).Round(100 * time.Millisecond)
			at := h.at(random, name, begin)
			h.steps = append(h.steps, step{at + lasts, "end of " + name, end})
		}
	}
	each := func(change func(*world)) func() {
		return func() {
			for _, w := range h.replicas[1:] {
				change(w)
			}
		}
	}
	download, timeout := pick(random, 600*time.Millisecond, 3*time.Second), pick(random, 0, 10*time.Second)
	lasting(fmt.Sprint("downloads of ", download), func() { h.download, h.longestBuild = download, max(h.longestBuild, download) }, func() { h.download = 0 })
	lasting(fmt.Sprint("failures after ", timeout), func() { h.noStorage, h.timeout, h.longestBuild = true, timeout, max(h.longestBuild, timeout) }, func() { h.noStorage = false })
	lasting("no metadata of segments", func() { h.blind = true }, func() { h.blind = false })
	lasting("fenced", func() { h.fenced = true }, func() { h.fenced = false })
	denies := pick(random, allLookups, []kmsg.Key{kmsg.Fetch}, []kmsg.Key{kmsg.DescribeConfigs})
	lasting(fmt.Sprint("denied ", denies), each(func(w *world) { w.denies = denies }), each(func(w *world) { w.denies = nil }))
	ownErr := pick[error](random, kerr.TopicAuthorizationFailed, context.DeadlineExceeded)
	lasting(fmt.Sprint("own client: ", ownErr), func() { h.ownErr = ownErr }, func() { h.ownErr = nil })
	once("elections", each((*world).elect))
	once("a new connection", h.connect)
	which := 1 + random.IntN(4)
	once(fmt.Sprint("a restart with an emptied epoch file ", which), func() {
		h.connect()
		if each((*world).reread)(); which < len(h.replicas) {
			w := h.replicas[which]
			w.isr = []int32{1, third}
			w.emptyEpochFile()
		}
	})
	once("tiergate is killed", h.kill)
	once("tiergate freezes in the next download", func() {
		h.downloading = func() bool {
			h.downloading, h.frozen = nil, true
			h.kill()
			return true
		}
	})
}

// kill restarts the nearest tiergate. One with a Mover is gone for good.
func (h *history) kill() {
	if h.mover != nil && slices.Contains(h.gates, h.gate) {
		for _, status := range h.board.List(h.now) {
			if w := h.find(&status.Topic, topicID); w != nil {
				h.cut[w] = true
			}
		}
		h.gates = h.gates[1:]
	}
	h.board = Board{}
	h.connect()
}

func (h *history) run() {
	began := h.now
	for _, s := range h.steps {
		h.runFor(began.Add(s.at).Sub(h.now), nil)
		s.take()
	}
	h.runFor(5*time.Minute, func() bool {
		return h.count(func(w *world) bool { return !w.inSync() && !w.stopped && !h.hopeless(w) }) == 0
	})
}

// hopeless reports whether a replica needs a build, which an old metadata.version does not allow.
func (h *history) hopeless(w *world) bool {
	return h.old && w.offset < w.local && w.offset >= w.start && w.local > w.start
}

func (h *history) String() string {
	var lines []string
	for _, s := range h.steps {
		lines = append(lines, fmt.Sprint(s.at, " ", s.name))
	}
	return strings.Join(lines, "; ")
}

func (h *history) had(w *world, such func(Event) bool) bool {
	gates := append([]*gate{h.gate}, h.gates...)
	return slices.ContainsFunc(gates, func(g *gate) bool {
		return slices.ContainsFunc(g.events, func(e Event) bool { return such(e) && (e.Topic == w.name || h.find(&e.Topic, topicID) == nil) })
	})
}

// judge returns what has become of a replica: nothing, a price that the docs state, or a fault of tiergate.
func (h *history) judge(w, alone *world) (price string, fault error) {
	moved := h.mover != nil && h.had(w, func(e Event) bool { return e.Kind == Decided && e.Decision.Outcome == Skipped })
	gone := h.mover != nil && !slices.Contains(h.gates, h.gate)
	switch {
	case !w.inSync() && alone.inSync():
		return "", fmt.Errorf("it is stuck at %d, harm %q", w.offset, w.harm)
	case w.dropped > 0:
		return "", fmt.Errorf("it has dropped %d records", w.dropped)
	case w.builds > 0 && w.local == w.start && !h.lastTiered:
		return "", errors.New("it has downloaded, although its leader has every record")
	case w.harm == "":
		return "", nil
	case alone.harm != "":
		return "without epochs, as with Kafka alone", nil
	case h.had(w, func(e Event) bool { return e.Kind == Unchecked }):
		return "without epochs, with a warning", nil
	case h.cut[w]:
		return "without epochs, since rebuild died during its build", nil
	case gone && !moved:
		return "without epochs by Kafka's own build, after rebuild had died", nil
	}
	return "", fmt.Errorf("harm %q", w.harm)
}

// TestHistories runs each random history with Kafka alone, and then with each setup. All of it is simulated.
func TestHistories(t *testing.T) {
	different, prices := map[string]bool{}, map[string]int{}
	for seed := range uint64(*historiesFlag) {
		alone := newHistory(seed, setup{mode: off})
		alone.run()
		different[alone.String()] = true
		prices["Kafka alone: without epochs"] += alone.count(func(w *world) bool { return w.harm != "" })
		for _, s := range setups {
			h := newHistory(seed, s)
			h.run()
			for i, w := range h.replicas {
				if price, err := h.judge(w, alone.replicas[i]); err != nil {
					t.Errorf("history %d, %s, %s: %v\n%v\n%q", seed, s.name, w.name, err, h, h.story())
				} else if price != "" {
					prices[s.name+": "+price]++
				}
			}
			// Without a tiergate that paces them, the builds are Kafka's own.
			paced := len(h.gates) > 0 && !h.frozen && (s.moves || s.mode == everyone)
			most := max(burst+h.longestBuild+2*ownTimeout+time.Second, alone.bystander.longestWait)
			if !paced {
				most += 3 * h.longestBuild
			}
			if h.bystander.longestWait > most {
				t.Errorf("history %d, %s: a replica in sync has waited for %v, and with Kafka alone for %v\n%v", seed, s.name, h.bystander.longestWait, alone.bystander.longestWait, h)
			}
		}
	}
	t.Logf("%d different histories of 4 replicas, each with Kafka alone and %d setups", len(different), len(setups))
	for _, price := range slices.Sorted(maps.Keys(prices)) {
		t.Logf("%5d %s", prices[price], price)
	}
}
