// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"slices"
	"sync"
	"time"

	"tiergate/loadtest/report"
)

// loop says from when the latency of an operation is measured.
type loop uint8

const (
	// closedLoop measures from when the client sends the operation. Operations that end outside the measured time are
	// not counted.
	closedLoop loop = iota
	// openLoop measures from when the operation was due. All operations that were due in the measured time are counted,
	// however late they end.
	openLoop
)

// meter measures one workload in one turn. It keeps one point for each second, and one histogram of all latencies. Each
// client records into its own gauge.
type meter struct {
	loop loop
	// source is the meter of the producers whose records this meter's consumers read, or nil.
	source *meter
	// backlog is set for consumers that are slow on purpose. Their latency is the age of a record in their backlog, which
	// grows without any fault. So only the time that they have waited counts as a pause.
	backlog bool

	mu     sync.Mutex
	gauges []*gauge
	start  time.Time // zero: the warm-up is not over
	end    time.Time // zero: the measured time is not over
	points []report.Point
	total  *report.Histogram
	second *report.Histogram // scratch
}

// gauge records the operations of one client. It is safe for concurrent use.
type gauge struct {
	loop loop

	mu         sync.Mutex
	start, end time.Time
	now        *report.Histogram // of this second
	bytes      int64
	operations int64
	errors     int64
	retriable  int64
	throttled  int64
	late       int64 // operations that were due in the measured time, and succeeded after it
	traffic    traffic
	longest    time.Duration // see waited
	begun      bool          // an operation has ended, possibly in the warm-up
	succeeded  bool          // an operation has ended without an error
}

// traffic counts bytes as the network carries them.
type traffic struct {
	// wire is the size of requests and responses.
	wire int64
	// uncompressed and compressed are the sizes of the produced batches.
	uncompressed, compressed int64
}

func (t *traffic) add(other traffic) {
	t.wire += other.wire
	t.uncompressed += other.uncompressed
	t.compressed += other.compressed
}

func newMeter(l loop) *meter {
	return &meter{loop: l, total: report.NewHistogram(), second: report.NewHistogram()}
}

// gauge returns a new gauge. It must be called before begin.
func (m *meter) gauge() *gauge {
	g := &gauge{loop: m.loop, now: report.NewHistogram()}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.gauges = append(m.gauges, g)
	return g
}

// counts reports whether an operation belongs to the measured time. The caller holds g.mu.
func (g *gauge) counts(from, to time.Time) bool {
	at := to
	if g.loop == openLoop {
		at = from
	}
	return !g.start.IsZero() && !at.Before(g.start) && (g.end.IsZero() || at.Before(g.end))
}

// record records a successful operation.
func (g *gauge) record(from, to time.Time, bytes int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.begun, g.succeeded = true, true
	if g.counts(from, to) {
		g.now.Record(to.Sub(from))
		g.bytes += int64(bytes)
		g.operations++
		if !g.end.IsZero() && to.After(g.end) {
			g.late++
		}
	}
}

// add records operations without latencies.
func (g *gauge) add(at time.Time, operations, bytes int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.begun = g.begun || operations > 0
	if g.counts(at, at) {
		g.bytes += int64(bytes)
		g.operations += int64(operations)
	}
}

// fail records a failed operation. It counts as an operation too.
func (g *gauge) fail(from, to time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.begun = true
	if g.counts(from, to) {
		g.operations++
		g.errors++
	}
}

// miss records operations that were due and never started, as failed.
func (g *gauge) miss(p *pace) {
	for _, due := range p.missed() {
		g.fail(due, time.Now())
	}
}

// retry records a failed request that the client retries.
func (g *gauge) retry() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.retriable++
}

// throttle records a response with a throttle time. One in the warm-up counts too, because it delays later requests.
func (g *gauge) throttle() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.throttled++
}

// transferred records traffic. Batches always count, because only the ratio of their sizes is reported.
func (g *gauge) transferred(at time.Time, t traffic) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.counts(at, at) {
		t.wire = 0
	}
	g.traffic.add(t)
}

// waited records how long a client has been trying an operation, for workloads whose latency does not show that.
// Time in the warm-up does not count.
func (g *gauge) waited(from, to time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.start.IsZero() {
		g.longest = max(g.longest, min(to.Sub(from), to.Sub(g.start)))
	}
}

// hasSucceeded reports whether an operation with a latency has succeeded, possibly in the warm-up.
func (g *gauge) hasSucceeded() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.succeeded
}

// begun reports whether an operation has ended. It also returns true if none can be expected, because all records of
// the source have failed so far.
func (m *meter) begun() bool {
	if m.source != nil {
		if begun, succeeded := m.source.state(); begun && !succeeded {
			return true
		}
	}
	begun, _ := m.state()
	return begun
}

// state reports whether an operation has ended, and whether one with a latency has succeeded.
func (m *meter) state() (begun, succeeded bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.each(func(g *gauge) { begun, succeeded = begun || g.begun, succeeded || g.succeeded })
	return begun, succeeded
}

// counted reports whether an operation of the measured time has ended.
func (m *meter) counted() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	counted := slices.ContainsFunc(m.points, func(p report.Point) bool { return p.Operations > 0 })
	m.each(func(g *gauge) { counted = counted || g.operations > 0 })
	return counted
}

// each runs f with every gauge, locked. The caller holds m.mu.
func (m *meter) each(f func(*gauge)) {
	for _, g := range m.gauges {
		g.mu.Lock()
		f(g)
		g.mu.Unlock()
	}
}

// begin starts the measured time.
func (m *meter) begin(at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.start = at
	m.each(func(g *gauge) { g.start = at })
}

// tick ends a second of the measured time, and returns its point.
func (m *meter) tick() report.Point {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.collect()
	p.Second = float64(len(m.points))
	m.points = append(m.points, p)
	return p
}

// collect empties the gauges. The caller holds m.mu.
func (m *meter) collect() report.Point {
	var p report.Point
	m.second.Reset()
	m.each(func(g *gauge) {
		m.second.Merge(g.now)
		g.now.Reset()
		p.Bytes += g.bytes
		p.Operations += g.operations
		p.Errors += g.errors
		g.bytes = 0
		g.operations = 0
		g.errors = 0
	})
	m.total.Merge(m.second)
	p.P50 = m.second.Quantile(0.5)
	p.P99 = m.second.Quantile(0.99)
	p.P999 = m.second.Quantile(0.999)
	p.Max = m.second.Max()
	return p
}

// finish ends the measured time. In an open loop, operations that were due before may end later.
func (m *meter) finish(at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.end = at
	m.each(func(g *gauge) { g.end = at })
}

// ended returns when the measured time ended, or the current time if it has not.
func (m *meter) ended() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.end.IsZero() {
		return time.Now()
	}
	return m.end
}

// round returns the measured round. All clients must have finished.
func (m *meter) round(number int) report.Round {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := report.Round{Round: number, Start: m.start}
	if m.start.IsZero() {
		return r
	}
	r.Seconds = m.end.Sub(m.start).Seconds()
	last := m.collect()
	switch n := len(m.points); {
	case float64(n) < r.Seconds: // a part of a second
		last.Second = float64(n)
		m.points = append(m.points, last)
	case n > 0: // operations that were due in time and ended late
		p := &m.points[n-1]
		p.Bytes += last.Bytes
		p.Operations += last.Operations
		p.Errors += last.Errors
		p.Max = max(p.Max, last.Max)
	}
	r.Series = m.points
	for _, p := range m.points {
		r.Counts.Errors += p.Errors
	}
	if r.Counts.Errors > 0 && r.Seconds > 0 { // the operations of the series include the failed ones
		setFigure(&r, report.FigureRate, float64(r.Operations()-r.Counts.Errors)/r.Seconds)
	}

	var sum traffic
	m.each(func(g *gauge) {
		r.Counts.Retriable += g.retriable
		r.Counts.Throttled += g.throttled
		sum.add(g.traffic)
	})
	if sum.wire > 0 && r.Seconds > 0 {
		setFigure(&r, report.FigureWire, float64(sum.wire)/r.Seconds)
	}
	if sum.compressed < sum.uncompressed {
		setFigure(&r, report.FigureCompression, float64(sum.uncompressed)/float64(sum.compressed))
	}
	if m.total.Count() > 0 {
		r.Latency = m.total
	}
	return r
}

// fellBehind reports whether more than a tenth of a round's operations ended after its measured time. An open loop
// counts them, so its throughput is then more than the target delivered.
func (m *meter) fellBehind(r *report.Round) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	var late int64
	m.each(func(g *gauge) { late += g.late })
	return late > r.Operations()/10
}

// addPause adds the longest pause of a client to a round with latencies.
func (m *meter) addPause(r *report.Round) {
	if r.Latency == nil {
		return
	}
	pause := r.Latency.Max()
	if m.backlog {
		pause = 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.each(func(g *gauge) { pause = max(pause, float64(g.longest.Microseconds())) })
	setFigure(r, report.FigurePause, pause)
}

func setFigure(r *report.Round, f report.Figure, value float64) {
	if r.Figures == nil {
		r.Figures = make(map[report.Figure]float64)
	}
	r.Figures[f] = value
}
