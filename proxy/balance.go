// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// This file adapts the number of active event loops to the load.
//
// One loop that finds several events at each wake-up is cheaper than several loops that find one each. Also, while
// one of Go's processors is idle, gnet wakes a thread before each wait (see package host). So the process runs with as
// few processors as its CPU time requires, and keeps its sessions on the same number of loops. If other goroutines
// use much of that time, such as handshakes or a large scrape, there are fewer loops than processors, so that those
// goroutines delay no loop. With all loops active, Java's default producer costs 1.4 times the CPU time.
//
// Kafka's connections last for days. So sessions move to other loops when the number of loops changes, or when a
// loop has more than its share of the work.
const (
	// balanceEvery is the interval at which the CPU time is sampled.
	balanceEvery = 100 * time.Millisecond
	// If the processors or loops are busy for more than busyShare of the time, enough are added to bring that down
	// to easyShare. So their number doubles at each sample while they are saturated.
	busyShare, easyShare = 0.7, 0.5
	// A single loop has lower thresholds, because all sessions wait while it handles a large frame or waits for a
	// core.
	busyAlone, easyAlone = 0.4, 0.3
	// calmSamples is the number of consecutive samples in which a processor or loop must be unneeded before it is
	// given up.
	calmSamples = 50
	// evenSamples is the number of samples between two attempts to even out the work of the loops.
	evenSamples = 10
	// A loop times one in every timedWork pieces of work. The number is odd because requests and responses
	// alternate.
	timedWork = 7
	// loopOverhead times the timed work is an upper bound for the CPU time of the loops, including their waits and
	// wake-ups.
	loopOverhead = 2
)

// scaler decides how many processors, or loops, there are.
type scaler struct {
	count, most int
	ofLoops     bool
	// calm counts the consecutive samples that needed fewer than count. peak is the most that one of them needed.
	calm, peak int
}

// observe takes how many cores were kept busy since the last sample.
func (s *scaler) observe(cores float64) {
	want := max(1, int(math.Ceil(cores/easyShare)))
	if s.ofLoops && cores > easyAlone {
		want = max(2, want)
	}
	if want >= s.count {
		s.calm, s.peak = 0, 0
		busy := cores > busyShare*float64(s.count)
		onlyLoopBusy := s.ofLoops && s.count == 1 && cores > busyAlone
		if busy || onlyLoopBusy {
			s.count = min(want, 2*s.count, s.most)
		}
		return
	}
	s.calm++
	s.peak = max(s.peak, want)
	if s.calm == calmSamples {
		s.count = s.peak
		s.calm = 0
		s.peak = 0
	}
}

// balance adapts the numbers of processors and loops to the load, until the server closes.
func (s *Server) balance(opts *Options) {
	ticker := time.NewTicker(balanceEvery)
	defer ticker.Stop()
	process := scaler{count: 1, most: len(s.loops)}
	loops := scaler{count: 1, most: len(s.loops), ofLoops: true}
	at, used, processors := time.Now(), s.sys.cpuTime(), 0
	for sample := 0; ; sample++ {
		// Every loop that is awake needs a processor: it keeps one while it waits for events.
		active := loops.count
		if opts.CycleLoops {
			active = 1 + sample/evenSamples%len(s.loops)
		}
		leaving := len(awake(s.loops[active:]))
		if now := max(process.count, active+leaving); now != processors {
			processors = now
			opts.SetProcessors(now)
		}
		changed := int(s.active.Swap(int32(active))) != active
		evenOut := active+leaving > 1 && sample%evenSamples == 0
		if changed || evenOut {
			s.rebalance(active)
		}
		select {
		case <-s.ctx.Done():
			return
		case <-ticker.C:
		}
		now, total := time.Now(), s.sys.cpuTime()
		// The kernel's count may lag by milliseconds, and a tick may follow a late one at once.
		period := float64(max(now.Sub(at), balanceEvery))
		process.observe(float64(total-used) / period)
		loops.observe(float64(min(total-used, loopOverhead*s.takeWorkTime())) / period)
		at, used = now, total
	}
}

// takeWorkTime returns how long all loops have worked for sessions since the last call.
func (s *Server) takeWorkTime() (sum time.Duration) {
	for _, l := range s.loops {
		sum += time.Duration(l.workTime.Swap(0))
	}
	return sum
}

// timeWork counts a timed piece of work for the untimed ones too. began is the result of age.
func (l *loop) timeWork(began time.Duration) { l.workTime.Add(int64(timedWork * (l.age() - began))) }

// age returns the time since the server was made. It reads only the monotonic clock, whereas time.Now reads two.
func (l *loop) age() time.Duration { return time.Since(l.server.made) }

// awake returns the loops that are not parked.
func awake(loops []*loop) (some []*loop) {
	for _, l := range loops {
		if !l.parked.Load() {
			some = append(some, l)
		}
	}
	return some
}

// rebalance spreads the sessions over the first loops.
func (s *Server) rebalance(active int) {
	if s.loopFailed() {
		return
	}
	loads := make([][]load, len(s.loops))
	err := s.on(s.ctx, func(l *loop) {
		own := make([]load, 0, len(l.sessions))
		for se := range l.sessions {
			own = append(own, load{se, se.recentCost()})
		}
		loads[slices.Index(s.loops, l)] = own
	}, awake(s.loops)...)
	if err != nil {
		return // the server closes
	}
	for from, moves := range plan(loads, active) {
		s.moveSessions(s.loops[from], moves)
	}
}

// load is a session with its recentCost.
type load struct {
	session *session
	cost    uint64
}

// plan returns, for each loop, the sessions that move away from it. An inactive loop loses all its sessions. An
// active loop with an eighth more than its share of the work gives away sessions, the most costly first, if that
// clearly helps.
func plan(loads [][]load, active int) [][]move {
	totals, all := make([]uint64, len(loads)), uint64(0)
	for i := range loads {
		for _, l := range loads[i] {
			totals[i] += l.cost
		}
		all += totals[i]
	}
	most := all / uint64(active) * 9 / 8
	moves := make([][]move, len(loads))
	for from := len(loads) - 1; from >= 0; from-- {
		if from < active && totals[from] <= most {
			continue
		}
		before := slices.Clone(totals)
		slices.SortFunc(loads[from], func(a, b load) int { return cmp.Compare(b.cost, a.cost) })
		for _, l := range loads[from] {
			to := slices.Index(totals, slices.Min(totals[:active]))
			helps := totals[from] > most && 4*l.cost <= 3*(totals[from]-totals[to])
			if from >= active || helps {
				moves[from] = append(moves[from], move{l.session, to})
				totals[from] -= l.cost
				totals[to] += l.cost
			}
		}
		// Skip moves that shift little work. Otherwise, next to a few busy sessions, thousands of idle ones would
		// move back and forth.
		if from < active && before[from]-totals[from] < before[from]/16 {
			moves[from], totals = nil, before
		}
	}
	return moves
}

// recentCost estimates the session's CPU time in the last seconds, in microseconds, by the figures of docs/performance.md.
// Only its ratio to that of other sessions matters. An idle session costs its tick.
func (s *session) recentCost() uint64 {
	const perFrame = 10
	bytesPerMicrosecond := uint64(4000)
	if s.requests.encrypted() {
		bytesPerMicrosecond = 1000
	}
	in, out := &s.requests.input, &s.responses.input
	return perFrame*(in.frames+out.frames) + (in.bytes+out.bytes)/bytesPerMicrosecond - s.pastCost + 1
}

// forgetCost halves the recent cost. Each tick calls it.
func (s *session) forgetCost() { s.pastCost += s.recentCost() / 2 }
