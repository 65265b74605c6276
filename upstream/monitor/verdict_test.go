// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"tiergate/upstream/monitor/overdue"
)

// outcome is the state, and the cause if there is one.
func outcome(v overdue.Verdict) string {
	if v.Cause == "" {
		return string(v.State)
	}
	return fmt.Sprint(v.State, " ", v.Cause)
}

// A segment takes 20 records. Each scene is judged by a monitor that ran all the time, and by a first look with and without
// the metadata topic. Afterwards the fault ends, and the partition must be on time again.
func TestVerdicts(t *testing.T) {
	delayed := func(l *leader, of lag) { l.config.canDelay, l.config.lag = true, of }
	for name, c := range map[string]struct {
		scene                      func(l *leader)
		running, look, lookUnaided string
	}{
		"healthy": {func(l *leader) { l.run(12, 1, 0) }, "on_time", "on_time", "on_time"},
		"a backfill": {func(l *leader) {
			l.run(10, 30, 30*day)
			l.run(1, 0, 0)
		}, "on_time", "on_time", "on_time"},
		"copies fail": {func(l *leader) {
			l.storage = fails
			l.run(10, 10, 0)
		}, "overdue copies_fail", "overdue copies_fail", "unknown"},
		"copies fail on Kafka 3.9": {func(l *leader) {
			l.storage, l.silent = fails, true
			l.run(10, 10, 0)
		}, "overdue copies_fail", "overdue copies_fail", "unknown"},
		"a copy hangs": {func(l *leader) {
			l.storage = hangs
			l.run(10, 10, 0)
		}, "overdue copy_hangs", "overdue copy_hangs", "unknown"},
		"the last leader's copy has hung": {func(l *leader) {
			l.storage = hangs
			l.run(10, 10, 0)
			l.elect(false)
			l.nextTask = l.now + 2*minute
			l.run(1, 0, 0)
		}, "overdue", "overdue", "unknown"},
		"an open transaction": {func(l *leader) {
			l.run(1, 2, 0)
			l.open = 3
			l.run(10, 10, 0)
		}, "overdue open_transaction", "unknown", "unknown"},
		"below min.insync.replicas": {func(l *leader) {
			l.run(1, 2, 0)
			l.frozen = 4
			l.run(10, 10, 0)
		}, "overdue below_min_isr", "unknown below_min_isr", "unknown below_min_isr"},
		"the same from the first record on": {func(l *leader) {
			l.frozen = 0
			l.run(10, 10, 0)
		}, "overdue below_min_isr", "unknown below_min_isr", "unknown below_min_isr"},
		"failing copies below a frozen high watermark": {func(l *leader) {
			l.storage = fails
			l.run(5, 10, 0)
			l.frozen, l.open = 100, 90
			l.run(5, 10, 0)
		}, "overdue copies_fail", "overdue copies_fail", "unknown"},
		"too slow": {func(l *leader) {
			l.copyTime = minute
			l.run(15, 25, 0)
		}, "overdue too_slow", "unknown", "unknown"},
		"too slow, with uploads in every round": {func(l *leader) {
			l.copyTime = 15 * second
			l.run(5, 150, 0)
		}, "overdue too_slow", "unknown", "unknown"},
		"busy, with a closed segment in every round": {func(l *leader) {
			l.copyTime = 5 * second
			l.run(15, 120, 0)
		}, "on_time", "unknown", "unknown"},
		"too slow, with copies of five minutes": {func(l *leader) {
			l.copyTime = 5 * minute
			l.run(39, 8, 0)
		}, "overdue too_slow", "overdue", "unknown"},
		"a year of records under a quota": {func(l *leader) {
			l.config.copyDisabled, l.copyTime = true, 20*second
			l.run(1, 800, 365*day)
			l.config.copyDisabled = false
			l.run(15, 5, 0)
		}, "catching_up", "unknown", "unknown"},
		"a copy hangs while the backlog falls": {func(l *leader) {
			l.copyTime = 20 * second
			l.run(1, 800, 0)
			l.run(5, 0, 0)
			l.storage = hangs
			l.run(3, 0, 0)
		}, "overdue copy_hangs", "overdue copy_hangs", "unknown"},
		"a quiet segment that retention has closed": {func(l *leader) {
			l.storage = hangs
			l.run(1, 2, 0)
			l.roll()
			l.run(4, 0, 0)
		}, "overdue copy_hangs", "overdue copy_hangs", "unknown"},
		"all is uploaded and local, and the leader restarts": {func(l *leader) {
			l.run(10, 11, 5*day)
			l.run(1, 0, 0)
			l.elect(true)
		}, "on_time", "unknown", "unknown"},
		"copying is disabled": {func(l *leader) {
			l.config.copyDisabled = true
			l.run(10, 20, 0)
		}, "copy_disabled", "copy_disabled", "copy_disabled"},
		"a delay, old records and an outage": {func(l *leader) {
			delayed(l, lag{int64(day), -1})
			l.storage = fails
			l.run(10, 10, 3*day)
		}, "overdue copies_fail", "overdue copies_fail", "unknown"},
		"a delay that lasts for the end of a segment of small records": {func(l *leader) {
			delayed(l, lag{int64(day), -1})
			for i := range instant(25) {
				l.write(80, l.now-day-200*minute+i*10*minute)
			}
			l.run(10, 30, 0)
		}, "on_time", "on_time", "on_time"},
		"a delay by size": {func(l *leader) {
			delayed(l, lag{-1, 1_000_000})
			l.run(10, 30, 0)
		}, "on_time", "on_time", "on_time"},
		"a delay by size, and an outage": {func(l *leader) {
			delayed(l, lag{-1, 4000})
			l.storage = hangs
			l.run(10, 30, 0)
		}, "overdue copy_hangs", "overdue copy_hangs", "unknown"},
		"a delay of large segments": {func(l *leader) {
			delayed(l, lag{int64(day), -1})
			l.config.segmentBytes = 1 << 30
			l.write(100, l.now-2*day)
			l.write(100, l.now)
			l.roll()
			l.run(10, 1, 0)
		}, "delayed", "delayed", "delayed"},
		"no READ on the topic": {func(l *leader) {
			l.noRead, l.noMetadata, l.storage = true, true, fails
			l.run(10, 10, 0)
		}, "overdue", "overdue copies_fail", "unknown"},
	} {
		l := newLeader(topicConfig{segmentBytes: 2000, segmentMs: math.MaxInt64})
		c.scene(l)
		firstLook := func(noMetadata bool) string {
			fresh := *l
			fresh.noMetadata = noMetadata
			fresh.restartMonitor()
			return outcome(fresh.round().Verdict())
		}
		got := [...]string{outcome(l.round().Verdict()), firstLook(false), firstLook(true)}
		if want := [...]string{c.running, c.look, c.lookUnaided}; got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}

		l.storage, l.copyTime, l.frozen, l.open, l.noRead = works, 0, -1, -1, false
		l.config.copyDisabled, l.config.canDelay = false, false
		l.run(3, 1, 0)
		if got := outcome(l.last.Verdict()); got != "on_time" {
			t.Errorf("%s: %s after the fault, want on_time", name, got)
		}
	}
}

// history changes a leader at random, and knows what the monitor may say about it.
type history struct {
	*leader
	r *rand.Rand
	// writes is the most records in a round, and age that of their timestamps.
	writes int
	age    instant
	// changed is the time of the last event, and configured that of the last change of what is due.
	changed, configured instant
	// causes has the last time at which each cause may be named, and uploaded is the time of the last upload.
	causes   map[overdue.Cause]instant
	uploaded instant
	// interrupted has the times at which a restart of the leader has ended a copy.
	interrupted []instant
}

func (h *history) event(t *testing.T) {
	r := h.r
	switch r.IntN(18) {
	case 0:
		h.restartMonitor()
		// Two restarts that the monitor has not seen leave the same records as two timeouts on Kafka 3.9.
		if n := len(h.interrupted); n >= 2 && h.interrupted[n-2] > h.uploaded {
			h.causes[overdue.CopiesFail] = max(h.causes[overdue.CopiesFail], h.interrupted[n-1]+2*(h.interrupted[n-1]-h.interrupted[n-2]))
		}
	case 1:
		h.upgradeMonitor(t)
	case 2:
		h.config.segmentBytes = 500 << r.IntN(7)
		h.config.segmentMs = []int64{45_000, 200_000, 900_000, math.MaxInt64}[r.IntN(4)]
	case 3:
		h.roll() // for local retention, or a full index
	case 4:
		h.local = h.pending
	case 5:
		restart := r.IntN(2) == 0
		if restart && h.copying != 0 {
			h.interrupted = append(h.interrupted, h.now)
		}
		h.elect(restart)
		if !restart {
			h.rollSeparately(h.pending + r.IntN(len(h.segments)-h.pending))
		}
	case 6:
		h.storage = storage(r.IntN(3))
	case 7:
		h.copyTime = []instant{0, 20 * second, minute}[r.IntN(3)]
	case 8:
		h.frozen = max(h.frozen, h.end(highWatermark))
	case 9:
		h.open = h.end(lastStable)
	case 10:
		h.writes = []int{0, 1, 7, 40}[r.IntN(4)]
		h.age = []instant{0, 0, 3 * day, -50 * minute}[r.IntN(4)]
	case 11:
		h.config.canDelay = !h.silent
		h.config.lag = []lag{{}, {600_000, -1}, {-1, 20_000}}[r.IntN(3)]
		h.config.copyDisabled = r.IntN(4) == 0
		h.configured = h.now
	case 12:
		h.latency = []time.Duration{0, 100 * time.Millisecond, time.Second}[r.IntN(3)]
		h.transfer = time.Duration(r.IntN(40)) * 100 * time.Millisecond
	case 13:
		h.throttles = func() bool { return r.IntN(4) == 0 }
	default:
		h.throttles = nil
		h.storage, h.copyTime, h.frozen, h.open = works, 0, -1, -1
	}
	h.changed = h.now
}

// fault says what is wrong with a verdict, or "".
func (h *history) fault(v overdue.Verdict) string {
	// The monitor reads configs once a minute, so it can also miss a short break in the time for which a segment is due.
	if h.now-h.configured <= minute+roundMs {
		return ""
	}
	truth, cause, settled := h.truth(), h.cause(), h.now-h.changed > 6*minute
	stuck := cause != "" && cause != overdue.TooSlow && truth > 6*time.Minute && h.now-h.uploaded > 6*minute
	named := !h.noMetadata || cause == overdue.OpenTransaction || cause == overdue.BelowMinISR
	switch state := v.State; {
	case state == overdue.Overdue && h.waited() <= overdue.After && h.now-h.configured > 2*after && (h.copying == 0 || h.now-h.copying <= after):
		return "a false alarm"
	case state == overdue.OnTime && truth > overdue.After:
		return "a false all-clear"
	case state == overdue.CatchingUp && h.now-h.uploaded > 5*minute:
		return "nothing is uploaded"
	case v.Cause != "" && h.now-h.causes[v.Cause] > 3*minute:
		return "a wrong cause"
	case h.throttles != nil: // Any number of probes in a row may be throttled.
	case settled && stuck && !h.config.delays() && state != overdue.Overdue:
		return "an outage is not found"
	case settled && stuck && named && state == overdue.Overdue && v.Cause != cause:
		return "its cause is not found"
	}
	return ""
}

var seeds = flag.Uint64("seeds", 400, "how many random histories to play")

func TestRandomHistories(t *testing.T) {
	seen, healthy, healthyUnknown := map[string]int{}, 0, 0
	all := []uint64{689, 693, 916, 1390, 1497, 1511, 1610} // These change a delay or restart the leader during an outage.
	for seed := range *seeds {
		all = append(all, seed)
	}
	for _, seed := range all {
		r := rand.New(rand.NewPCG(seed, 1))
		h := &history{leader: newLeader(topicConfig{segmentBytes: 2000, segmentMs: math.MaxInt64}), r: r, writes: 7, causes: map[overdue.Cause]instant{}}
		h.silent, h.noMetadata = r.IntN(2) == 0, r.IntN(3) == 0
		var lateAt instant
		for round := range 300 {
			if r.IntN(8) == 0 {
				h.event(t)
			}
			pending := h.pending
			h.pass(r.IntN(h.writes+1), func() int64 { return 61 + r.Int64N(400) }, h.age)
			if h.pending != pending {
				h.uploaded = h.now
			}
			h.causes[h.cause()] = max(h.causes[h.cause()], h.now)
			v := h.round().Verdict()
			if fault := h.fault(v); fault != "" {
				t.Errorf("seed %d, round %d: %s: %+v\nthe truth is %v, %s; now %d\n%+v\n%+v\n%+v", seed, round, fault, v, h.truth(), h.cause(), h.now, h.config, h.last.backlog, h.last.backlog.Wait)
				break
			}
			seen[outcome(v)]++
			if h.truth() > time.Minute {
				lateAt = h.now
			}
			if h.now-lateAt > 3*minute && h.throttles == nil {
				healthy++
				if v.State == overdue.Unknown {
					healthyUnknown++
				}
			}
		}
	}
	t.Log(seen, healthy, healthyUnknown)
	for _, cause := range overdue.Causes() {
		if n := seen["overdue "+string(cause)]; n < 100 {
			t.Errorf("only %d rounds had the cause %s", n, cause)
		}
	}
	if seen["catching_up"] < 200 || healthyUnknown > healthy/50 {
		t.Errorf("%d rounds were catching up, and %d of %d healthy rounds were unknown", seen["catching_up"], healthyUnknown, healthy)
	}
}

// A busy partition has another first pending segment in every round. Its speeds stay the same for long, which they rarely
// do in TestRandomHistories. Whatever the interval is, a long wait must get a verdict, and a short one no alarm.
func TestRandomSpeeds(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 2))
		l := newLeader(topicConfig{segmentBytes: 2000, segmentMs: math.MaxInt64})
		l.copyTime, l.noMetadata = instant(r.IntN(8))*step, r.IntN(2) == 0
		interval := []instant{step, 2 * step, roundMs, minute}[r.IntN(4)]
		writes, start := 1+r.IntN(25), l.now+instant(r.IntN(2))*10*minute
		for l.now < start+20*minute {
			for range writes {
				l.write(100, l.now)
			}
			l.tick()
			if l.now < start || (l.now-start)%interval != 0 {
				continue
			}
			v, truth := l.round().Verdict(), l.truth()
			seen[outcome(v)]++
			watched := min(instant(truth.Milliseconds()), l.now-start)
			missed := watched > after+2*max(interval, roundMs)+step && v.State != overdue.Overdue
			if missed || v.Due > truth || v.State == overdue.OnTime && truth > overdue.After {
				t.Errorf("seed %d, after %v: %s, due for %v; the truth is %v", seed, l.now.sub(start), outcome(v), v.Due, truth)
				break
			}
		}
	}
	if seen["on_time"] < 1000 || seen["overdue too_slow"] < 1000 {
		t.Errorf("too few rounds were on time, or too slow: %v", seen)
	}
}

func hasTime(p *Partition) bool {
	_, known := p.Overdue()
	return known
}

// Where slow copies cannot be proved, the overdue time must stay absent, so that TiergateOverdueUnknown fires.
func TestUnprovedSlowCopiesGetNoAllClear(t *testing.T) {
	for name, delay := range map[string]lag{"a delay in time": {300_000, -1}, "a delay in bytes": {-1, 20_000}} {
		for _, noMetadata := range []bool{false, true} {
			l := newLeader(topicConfig{segmentBytes: 2000, segmentMs: math.MaxInt64, canDelay: true, lag: delay})
			l.copyTime, l.noMetadata = 20*second, noMetadata
			l.run(15, 90, 0)
			for range 40 {
				l.pass(90, hundred, 0)
				if p := l.round(); p.Verdict().State != overdue.Unknown || hasTime(p) {
					t.Fatalf("%s: got %+v, but the truth is %v", name, p.Verdict(), l.truth())
				}
			}
		}
	}
}

// The file is what 1.4.0 hands over after these rounds. A monitor without a history would know of no overdue time.
func TestHistoryOfAnEarlierRelease(t *testing.T) {
	l := smallSegments()
	l.storage = fails
	l.run(40, 10, 0)
	history, err := os.ReadFile("testdata/history-1.4.0.gob")
	if err != nil {
		t.Fatal(err)
	}
	next := &Monitor{prober: &Prober{}}
	if err := next.Restore(history); err != nil {
		t.Fatal(err)
	}
	l.restartMonitor()
	l.last = next.prober.restored[0]
	if got, want := l.round().Verdict().By(), 38*time.Minute+55*time.Second; got != want {
		t.Errorf("overdue by %v, want %v", got, want)
	}
}

// A reload or an upgrade in the middle of a recovery raises no alarm.
func TestPaceIsHandedOver(t *testing.T) {
	l := smallSegments()
	l.copyTime = 20 * second
	l.run(1, 800, 0)
	l.run(5, 0, 0)
	l.upgradeMonitor(t)
	l.pass(0, hundred, 0)
	wantOutcome(t, "the first round of the next process", l.round(), "catching_up")
}
