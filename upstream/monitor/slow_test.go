// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"math"
	"testing"
	"time"

	"tiergate/upstream/monitor/overdue"
)

func smallSegments() *leader {
	return newLeader(topicConfig{segmentBytes: 2000, segmentMs: math.MaxInt64})
}

func wantOutcome(t *testing.T, what string, p *Partition, want string) {
	t.Helper()
	if got := outcome(p.Verdict()); got != want {
		t.Fatalf("%s: %s (%s), want %s", what, got, p.Verdict().Finding(), want)
	}
}

// Each replica has its own segments. The new leader has all pending records in its active one.
func TestProofEndsWithItsLeader(t *testing.T) {
	l := smallSegments()
	l.storage, l.noMetadata = hangs, true
	l.run(10, 10, 0)
	wantOutcome(t, "the first leader", l.last, "overdue")
	l.elect(false)
	l.rollSeparately(l.pending)
	wantOutcome(t, "the next leader", l.round(), "on_time")
}

func TestCopiesOverruleAProbe(t *testing.T) {
	for storage, want := range map[storage]string{fails: "overdue copies_fail", hangs: "overdue copy_hangs", works: "on_time"} {
		l := smallSegments()
		l.storage, l.lies = storage, true
		l.run(5, 10, 0)
		wantOutcome(t, "a running monitor", l.last, want)
		l.restartMonitor()
		wantOutcome(t, "a first round", l.round(), want)
		l.storage = works
		l.run(2, 1, 0)
		wantOutcome(t, "after the fault", l.last, "on_time")
	}
}

// A segment that is uploaded while a slow leader is asked has not waited until the response.
func TestWaitEndsWhenOffsetsAreRequested(t *testing.T) {
	p, config := &Partition{LatestTiered: -1, End: 10}, topicConfig{segmentMs: 1}
	p.observe(minute, minute, after)
	p.backlog.prove(minute)
	p.backlog.Wait.Due = minute
	p.observe(minute+110*second, minute+140*second, after)
	if v := p.verdictBy(config); v.State != overdue.Unknown || v.Due != 110*time.Second {
		t.Errorf("%+v, want unknown, and due for 110 s", v)
	}
}

// A broker does not delay a probe whose batch has fetch.max.bytes.
func TestBatchAboveFetchMaxBytes(t *testing.T) {
	for _, c := range []struct {
		fetchMax int64
		batches  int
		roll     bool
		want     string
	}{{2000, 2, false, "unknown"}, {9000, 2, false, "on_time"}, {9000, 2, true, "overdue"}, {2000, 9, false, "overdue"}} {
		l := newLeader(topicConfig{segmentBytes: 20_000, segmentMs: math.MaxInt64})
		l.fetchMax, l.storage, l.noMetadata = c.fetchMax, hangs, true
		for range c.batches {
			l.write(3000, l.now)
		}
		if c.roll {
			l.roll()
		}
		l.run(5, 0, 0)
		wantOutcome(t, "batches of 3,000 bytes", l.last, c.want)
	}
}

// The records that a delay holds back become more while its producers speed up, although every copy is quick.
func TestDelayIsNoSignOfSlowCopies(t *testing.T) {
	l := newLeader(topicConfig{segmentBytes: 2000, segmentMs: math.MaxInt64, canDelay: true, lag: lag{600_000, -1}})
	l.noMetadata = true
	l.run(20, 2, 0)
	l.run(9, 8, 0)
	wantOutcome(t, "quick copies", l.last, "on_time")
	l.storage = fails
	for range 30 {
		l.pass(8, hundred, 0)
		if v := l.round().Verdict(); v.Cause != "" {
			t.Fatalf("failing copies are %s", outcome(v))
		}
	}
	wantOutcome(t, "failing copies", l.last, "overdue")
}

// pool is a leader of several partitions, whose copy threads each stay with a partition until it has nothing left.
type pool struct {
	leaders []*leader
	threads int
}

func newPool(partitions, threads int, change func(i int, l *leader)) *pool {
	p := &pool{threads: threads}
	for i := range partitions {
		l := smallSegments()
		change(i, l)
		p.leaders = append(p.leaders, l)
	}
	return p
}

// round lets the time of a round pass, in which each partition gets some records.
func (p *pool) round(records int) []*Partition {
	for i := range roundMs / step {
		free := p.threads
		for _, l := range p.leaders {
			if l.copying != 0 {
				free--
			}
		}
		for _, l := range p.leaders {
			for n := 0; i == 0 && n < records; n++ {
				l.write(100, l.now)
			}
			idle := l.copying == 0
			if idle && free == 0 {
				l.nextTask = l.now + 2*step
			}
			l.tick()
			if idle && l.copying != 0 {
				free--
			}
		}
	}
	return roundOf(p.leaders)
}

// Tiering is switched on for 30 partitions. One copy hangs, and the other threads work through the rest.
func TestWaitingForAThreadIsCatchingUp(t *testing.T) {
	for _, noMetadata := range []bool{false, true} {
		p := newPool(30, 10, func(i int, l *leader) {
			l.copyTime, l.noMetadata = 10*second, noMetadata
			if i == 3 {
				l.storage = hangs
			}
			for range 25 * 20 {
				l.write(100, l.now)
			}
		})
		var all []*Partition
		queued := 0
		for round := range 50 {
			all = p.round(1)
			for i, one := range all {
				switch v := one.Verdict(); {
				case i == 3 && round > 5 && !noMetadata:
					wantOutcome(t, "the hung copy", one, "overdue copy_hangs")
				case i == 3 && round > 5 && v.State != overdue.Overdue:
					wantOutcome(t, "the hung copy without the metadata topic", one, "unknown")
				case i != 3 && v.State == overdue.Overdue:
					t.Fatalf("round %d: partition %d is overdue: %s", round, i, v.Finding())
				case v.Queued || v.Gap == overdue.MayBeQueued:
					queued++
				}
			}
		}
		if hung := all[3].Verdict(); hung.State != overdue.Overdue || queued < 100 {
			t.Errorf("in the end, the hung copy is %s, and partitions were queued %d times", outcome(hung), queued)
		}
		wantOutcome(t, "after the backlog", all[29], "on_time")
	}
}

// If the leader's backlog grows, no partition is catching up, not even the one whose own backlog falls.
func TestWaitingForAThreadInVain(t *testing.T) {
	p := newPool(10, 1, func(i int, l *leader) {
		l.copyTime = 10 * second
		for n := 0; i == 0 && n < 200*20; n++ {
			l.write(100, l.now)
		}
	})
	var all []*Partition
	for range 20 {
		all = p.round(20)
	}
	wantOutcome(t, "the partition with the thread", all[0], "overdue too_slow")
	wantOutcome(t, "another one", all[9], "overdue too_slow")

	// A partition that has only just come to this leader has waited for another reason.
	for since, want := range map[instant]string{30 * second: "overdue", 90 * second: "overdue too_slow"} {
		moved := *all[9]
		moved.backlog.Elected = moved.backlog.Seen - since
		if got := outcome(moved.verdictBy(smallSegments().config)); got != want {
			t.Errorf("%v after an election: %s, want %s", since.sub(0), got, want)
		}
	}
}

// Each partition closes a segment every 10 minutes, and its copy takes 200 s.
func TestLongCopiesDoNotHang(t *testing.T) {
	for _, limit := range []instant{after, 5 * minute} {
		p := newPool(5, 10, func(_ int, l *leader) { l.copyTime, l.overdueAfter = 200*second, limit })
		for round := range 100 {
			for _, one := range p.round(1) {
				// Before the first copy has finished, only a higher limit helps.
				if v := one.Verdict(); v.Cause != "" || v.State == overdue.Overdue && (round > 30 || limit > after) {
					t.Fatalf("round %d: %s: %s", round, outcome(v), v.Finding())
				}
			}
		}
		p.leaders[2].storage = hangs
		var all []*Partition
		for range 20 {
			all = p.round(1)
		}
		wantOutcome(t, "a copy that hangs among them", all[2], "overdue copy_hangs")
	}
}

// If no copy of a leader has ever finished, only time tells slow copies from hanging ones.
func TestAllCopiesHang(t *testing.T) {
	p := newPool(5, 10, func(_ int, l *leader) { l.storage = hangs })
	for round := range 40 {
		switch all := p.round(30); round {
		case 10:
			wantOutcome(t, "after 5 minutes", all[0], "overdue")
		case 39:
			wantOutcome(t, "after 20 minutes", all[0], "overdue copy_hangs")
		}
	}
}
