// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"tiergate/codec"
	"tiergate/rewrite"
)

const (
	requested = rewrite.ReplicaBootstrapRequested
	everyone  = rewrite.ReplicaBootstrapAlways
)

func (w *world) steps(n int) {
	for range n {
		w.step()
	}
}

func TestStories(t *testing.T) {
	outageAndElection := func(w *world) {
		w.noStorage = true
		w.steps(2)
		w.elect()
		w.steps(3)
		w.noStorage = false
	}
	for name, c := range map[string]struct {
		mode  rewrite.ReplicaBootstrap
		mover Mover
		fault func(w *world)
		base  int64
		want  string
	}{
		"healthy":                 {everyone, nil, func(*world) {}, 400, "skipped 400, built 400"},
		"outage and election":     {everyone, nil, outageAndElection, 400, "skipped 400, held no_epochs, skipped 400, built 400, released"},
		"the same without a skip": {requested, nil, outageAndElection, 100, "held no_epochs, released"},
		"the same on Kafka 3.8":   {everyone, nil, func(w *world) { w.highest = 8; outageAndElection(w) }, 100, "held no_epochs, released"},
		"truncated below its first segment, all local": {requested, nil, func(w *world) {
			w.local, w.tiered = 0, -1
			w.dropLog(220)
			w.reread()
		}, 0, "held no_epochs, released"},
		"empty at the log start": {requested, nil, func(w *world) { w.start = 100 }, 100, ""},
		"records without epochs": {everyone, nil, func(w *world) { w.local, w.tiered, w.oldFormat = 0, -1, true }, 0, ""},
		"empty at the log start, and soon above it": {requested, nil, func(w *world) {
			w.start = 100
			w.steps(2)
			w.dropLog(220)
			w.reread()
		}, 100, "held no_epochs, released"},
		"the lookups fail": {requested, nil, func(w *world) {
			w.dropLog(400)
			w.reread()
			changes(func(r *kmsg.MetadataResponse) { r.Topics[0].ErrorCode = kerr.UnknownServerError.Code })(w.leader)
			w.steps(3)
			changes(func(r *kmsg.ListOffsetsResponse) { r.Topics[0].Partitions[0].ErrorCode = -1 })(w.leader)
			w.steps(10)
			w.change = nil
		}, 100, "held unknown, held no_epochs, released"},
		"the uploads are seen late": {everyone, nil, func(w *world) {
			w.blind = true
			w.steps(5)
			w.tiered, w.end, w.blind = 499, 550, false
		}, 400, "skipped 400, built 400"},
		"X is in no segment": {everyone, nil, func(w *world) { w.remote = w.remote[:2] }, 100, "skipped 400, not_built 100, skipped 400, not_built 100"},
		"ready just when it gets L": {everyone, nil, func(w *world) {
			w.blind = true
			w.steps(10)
			w.blind = false
		}, 400, "skipped 400, not_built 100, skipped 400, built 400"},
		"a long start": {everyone, nil, func(w *world) {
			w.blind = true
			w.steps(25)
			w.blind = false
		}, 400, "skipped 400, not_built 100, skipped 400, built 400"},
		"an overlapping upload after the decision": {everyone, nil, func(w *world) {
			w.blind = true
			w.step()
			w.remote, w.tiered, w.blind = append(w.remote, span{350, 419}), 419, false
		}, 420, "skipped 400, held unchecked_start, skipped 420, built 420, released"},
		"an overlapping upload that the leader does not know": {
			everyone, nil, func(w *world) { w.remote = append(w.remote, span{350, 419}) }, 100,
			"skipped 400, held unchecked_start, skipped 400, segment_overlap 100, released",
		},
		"KIP-1023 without a safe segment": {requested, nil, func(w *world) {
			w.lastTiered, w.start, w.aborted = true, 100, []span{{390, 410}}
		}, 100, "aborted_transaction 100"},
		"moved":                                             {requested, &always{Move}, func(*world) {}, 400, "skipped 400, built 400"},
		"moved from below the log start":                    {requested, &always{Move}, func(w *world) { w.start = 50 }, 400, "skipped 400, built 400"},
		"chosen in the middle of a copy":                    {requested, &always{Move}, func(w *world) { w.holds(150) }, 0, ""},
		"chosen, but the leader has all":                    {requested, &always{Move}, func(w *world) { w.local = 0 }, 0, ""},
		"chosen, but the leader has all from its log start": {requested, &always{Move}, func(w *world) { w.start = 100 }, 100, ""},
		"chosen, but at X already": {requested, &always{Move}, func(w *world) {
			w.local, w.logEnd, w.epochsFrom = 0, 400, 0
			w.reread()
		}, 0, ""},
		"not chosen": {requested, &always{Copy}, func(*world) {}, 100, ""},
		"a move is taken back after a failed download": {requested, &always{Move}, func(w *world) {
			w.noStorage = true
			w.steps(3)
			w.mover.(*always).choice, w.noStorage = Copy, false
		}, 100, "skipped 400"},
		"a move is taken back on a new connection": {requested, &always{Move}, func(w *world) {
			w.noStorage = true
			w.step()
			w.mover.(*always).choice, w.noStorage = Copy, false
			w.connect()
		}, 100, "skipped 400"},
		"a move with an outage and an election": {requested, &always{Move}, outageAndElection, 400, "skipped 400, held no_epochs, skipped 400, released, built 400"},
		"a move with KIP-1023 whose X is in no segment": {requested, &always{Move}, func(w *world) {
			w.lastTiered, w.remote = true, w.remote[:2]
		}, 100, "skipped 400, not_built 100, skipped 400, not_built 100, skipped 400, not_built 100"},
		"KIP-1023 without a move, and X in no segment": {requested, &always{Copy}, func(w *world) {
			w.lastTiered, w.remote = true, w.remote[:2]
		}, 100, "skipped 400, not_built 100, skipped 400, not_built 100"},
		"a move whose X is in no segment": {requested, &always{Move}, func(w *world) { w.remote = w.remote[:2] }, 100, "skipped 400, not_built 100"},
	} {
		w := newWorld(usualLeader(), c.mode, c.mover)
		c.fault(w)
		n := w.run(60)
		if got := strings.Join(w.story(), ", "); n < 0 || w.harm != "" || w.base != c.base || got != c.want || len(w.board.List(w.now)) > 0 {
			t.Errorf("%s: in sync after %d steps from %d on, harm %q, board %v\n got %s\nwant %s, from %d on", name, n, w.base, w.harm, w.board.List(w.now), got, c.want, c.base)
		}
	}
}

// The simulation has Kafka's defect, so the other tests can fail.
func TestSimulatedKafkaLosesEpochsAlone(t *testing.T) {
	w := newWorld(usualLeader(), rewrite.ReplicaBootstrapOff, nil)
	w.noStorage = true
	w.step()
	w.elect()
	if w.run(20); w.harm == "" {
		t.Error("no harm without tiergate")
	}
}

func TestEmptyReplicaInTheISRStays(t *testing.T) {
	w := newWorld(usualLeader(), everyone, nil)
	w.isr = append(w.isr, self)
	w.dropLog(450)
	w.reread()
	if w.steps(5); w.logEnd != 450 || w.sent[kmsg.Metadata] != 1 {
		t.Errorf("its log ends at %d after the lookups %v, want 450 after one round", w.logEnd, w.sent)
	}
}

// A log start without an epoch means old message formats only where nothing is tiered.
func TestLeaderWithoutEpochsExemptsNoTieredReplica(t *testing.T) {
	for _, c := range []struct{ local, tiered, wantEnd int64 }{{0, -1, 270}, {100, -1, 0}, {0, 399, 0}} {
		w := newWorld(usualLeader(), requested, nil)
		w.local, w.tiered, w.oldFormat = c.local, c.tiered, true
		w.dropLog(220)
		w.reread()
		if w.step(); w.logEnd != c.wantEnd {
			t.Errorf("%+v: its log ends at %d", c, w.logEnd)
		}
	}
}

func TestRetriesCostNoLookups(t *testing.T) {
	for _, aborted := range [][]span{nil, {{390, 410}}} {
		w := newWorld(usualLeader(), everyone, nil)
		w.blind, w.aborted = true, aborted
		if w.steps(5); w.builds != 5 || w.sent[kmsg.Fetch] != 1 || w.sent[kmsg.ListOffsets] != 5+4 || w.sent[kmsg.Metadata] != 2 {
			t.Errorf("%d tries cost %v", w.builds, w.sent)
		}
	}
}

// A follower that loses its epochs at each build is rewound at a pace.
func TestRewindsArePaced(t *testing.T) {
	w := newWorld(usualLeader(), requested, nil)
	rewinds := 0
	for range 20 {
		w.dropLog(220)
		w.reread()
		if w.step(); w.logEnd == 0 {
			rewinds++
		}
	}
	if rewinds != 4 || w.harm != "" {
		t.Errorf("%d rewinds in 20 s, want 4; harm %q", rewinds, w.harm)
	}
}

// Only the request that follows the error gets the end 0.
func TestRewindEndsWithTheNextFetch(t *testing.T) {
	w := newWorld(usualLeader(), requested, nil)
	w.dropLog(220)
	w.reread()
	w.steps(2)
	if end, _ := w.listOffset(codec.LatestTimestamp); end != 450 {
		t.Errorf("the end is %d, want 450", end)
	}
}

// Without a Fetch between them, two requests may be about two topics of one name.
func TestDecisionIsNotKeptByNameAlone(t *testing.T) {
	w := newWorld(usualLeader(), everyone, nil)
	w.listOffset(codec.EarliestLocalTimestamp)
	w.aborted = []span{{390, 410}}
	if got, _ := w.listOffset(codec.EarliestLocalTimestamp); got != 100 {
		t.Errorf("got %d, want 100", got)
	}
}

// Whatever happens, the leader counts no replica without epochs, and the replica gets in sync afterwards.
func TestRandomFaults(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l, mover := usualLeader(), &always{Move}
		l.local = rapid.SampledFrom([]int64{0, 100, 400}).Draw(t, "local")
		l.start = min(l.local, rapid.SampledFrom([]int64{0, 100}).Draw(t, "start"))
		l.highest = rapid.SampledFrom([]int16{9, 10}).Draw(t, "version")
		w := newWorld(l, rapid.SampledFrom([]rewrite.ReplicaBootstrap{requested, everyone}).Draw(t, "mode"), nil)
		if rapid.Bool().Draw(t, "moves") {
			w = newWorld(l, requested, mover)
		}
		w.lastTiered = rapid.Bool().Draw(t, "KIP-1023")
		faults := []func(){
			w.step, w.step, w.step, w.elect, w.connect,
			func() { w.noStorage = !w.noStorage },
			func() { w.blind = !w.blind },
			func() { w.aborted = []span{{390, 410}} },
			func() { w.remote = append(w.remote, span{350, 419}) },
			func() {
				w.remote = slices.DeleteFunc(w.remote, func(s span) bool { return s.first >= 200 && l.local < 400 })
			},
			func() { mover.choice = (mover.choice + 1) % 3 },
			func() { // an unclean election
				w.isr = []int32{1, third}
				w.truncate(min(w.logEnd, 220))
				w.elect()
			},
		}
		for _, i := range rapid.SliceOfN(rapid.IntRange(0, len(faults)-1), 0, 60).Draw(t, "faults") {
			faults[i]()
		}
		w.noStorage, w.blind, mover.choice = false, false, mover.choice%Wait
		if n := w.run(300); n < 0 || w.harm != "" {
			t.Fatalf("in sync after %d steps, harm %q: %q", n, w.harm, w.story())
		}
	})
}

// Any client can claim to be a replica with any number of partitions. Those beyond the limit do not pass unchecked.
func TestOneFetchCostsBoundedMemory(t *testing.T) {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaState.ID, req.Topics = 17, self, []kmsg.FetchRequestTopic{{TopicID: [16]byte{'u'}}}
	for i := range int32(3 * maxChecks) {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.FetchRequestTopicPartition{Partition: i, FetchOffset: 400, LastFetchedEpoch: -1})
	}
	w, frame := newWorld(usualLeader(), everyone, nil), kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
	_, _ = w.follower.Fetch(t.Context(), w.roundTrip, frame)
	passed := 0
	eachRow(frame, func(r row) {
		if r.leaderEpoch() == 0 {
			passed++
		}
	})
	if size := w.follower.Size(); passed > 0 || size != maxChecks*partitionSize {
		t.Errorf("%d partitions pass, and the state has %d bytes", passed, size)
	}
}

func TestFollowerInSyncCostsNoAllocation(t *testing.T) {
	w := newWorld(usualLeader(), everyone, nil)
	w.run(10)
	frame := w.frame()
	if n := testing.AllocsPerRun(100, func() {
		if !w.follower.Passes(frame) {
			t.Fatal("the Fetch does not pass")
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// Whatever a Fetch holds, only the leader epochs of its partitions change.
func FuzzFetch(f *testing.F) {
	w := newWorld(usualLeader(), everyone, nil)
	w.offset = 400
	f.Add(w.frame()[codec.RequestFixedLen:], uint8(5))
	f.Fuzz(func(t *testing.T, rest []byte, version uint8) {
		frame := append(w.frame()[:codec.RequestFixedLen], rest...)
		codec.PutRequestVersion(frame, FirstFetch+int16(version)%(LastFetch-FirstFetch+1))
		w, sent := newWorld(usualLeader(), everyone, nil), slices.Clone(frame)
		if !w.follower.Passes(frame) {
			_, _ = w.follower.Fetch(t.Context(), w.roundTrip, frame)
		}
		eachRow(frame, row.hide)
		if eachRow(sent, row.hide); !slices.Equal(frame, sent) {
			t.Errorf("got %x, want %x", frame, sent)
		}
	})
}
