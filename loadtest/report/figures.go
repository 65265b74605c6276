// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"math"
	"slices"
)

// shape is how a figure is shown.
type shape struct {
	figure Figure
	// words is the figure's name. head is the heading of its column, with %s for the name of the operations.
	words, head string
	// unit is the unit that Number shows, and scale is the divisor that converts a value to it. MB and GB are powers of
	// ten, and KiB and MiB are powers of two.
	unit  string
	scale float64
	kind  figureKind
}

// figureKind says what a figure measures.
type figureKind uint8

const (
	ofWork    figureKind = iota // more is better
	ofLatency                   // less is better, here and below
	ofUse                       // CPU and memory of the target's processes
	ofCalls                     // how often they did something
)

// shapes has all figures in display order.
func shapes() []shape {
	return []shape{
		{FigureThroughput, "throughput", "MB/s", "MB/s", 1e6, ofWork},
		{FigureWire, "throughput on the wire", "wire MB/s", "MB/s", 1e6, ofWork},
		{FigureCompression, "compression ratio", "compression ratio", "", 1, ofWork},
		{FigureRate, "operations per second", "%s/s", "/s", 1, ofWork},
		{FigureP50, "latency p50", "p50 ms", "ms", 1e3, ofLatency},
		{FigureP99, "latency p99", "p99 ms", "ms", 1e3, ofLatency},
		{FigureP999, "latency p99.9", "p99.9 ms", "ms", 1e3, ofLatency},
		{FigureMax, "longest latency", "max ms", "ms", 1e3, ofLatency},
		{FigurePause, "longest pause", "longest pause ms", "ms", 1e3, ofLatency},
		{FigureCPUPerGB, "CPU per GB", "CPU s/GB", "s", 1, ofUse},
		{FigureCPUOfAll, "CPU per GB of target, clients and server", "of all three", "s", 1, ofUse},
		{FigureCPUPerMillion, "CPU per million operations", "CPU s per million %s", "s", 1, ofUse},
		{FigureRSSAtRest, "memory at rest", "at rest MiB", "MiB", 1 << 20, ofUse},
		{FigureRSSAnonAtRest, "own memory at rest (RssAnon)", "of it own MiB", "MiB", 1 << 20, ofUse},
		{FigureRSSConnection, "memory per connection", "KiB per connection", "KiB", 1 << 10, ofUse},
		{FigureRSSStalled, "memory while clients do not read", "stalled MiB", "MiB", 1 << 20, ofUse},
		{FigureRSS, "memory at the end", "RSS MiB", "MiB", 1 << 20, ofUse},
		{FigurePeakRSS, "peak memory", "peak MiB", "MiB", 1 << 20, ofUse},
		{FigureCalls, "system calls", "system calls", "", 1, ofCalls},
		{FigureWaits, "epoll waits", "epoll waits", "", 1, ofCalls},
		{FigureBlocking, "epoll waits that may block", "of them may block", "", 1, ofCalls},
		{FigureControls, "epoll_ctl", "epoll_ctl", "", 1, ofCalls},
		{FigureSplices, "splices", "splice", "", 1, ofCalls},
		{FigureFutexes, "futexes", "futex", "", 1, ofCalls},
		{FigureSwitches, "context switches", "context switches", "", 1, ofCalls},
		{FigureEvents, "events", "events", "", 1, ofCalls},
		{FigureUseless, "useless events", "useless events", "", 1, ofCalls},
	}
}

// shape returns how the figure is shown. An unknown figure, from a later version, is shown by its own name.
func (f Figure) shape() shape {
	for _, s := range shapes() {
		if s.figure == f {
			return s
		}
	}
	return shape{figure: f, words: string(f), head: string(f), scale: 1}
}

// Figures returns all figures in display order.
func Figures() []Figure { return figuresOf(ofWork, ofLatency, ofUse, ofCalls) }

func figuresOf(kinds ...figureKind) []Figure {
	var list []Figure
	for _, s := range shapes() {
		if slices.Contains(kinds, s.kind) {
			list = append(list, s.figure)
		}
	}
	return list
}

// MoreIsBetter reports whether a higher value is better.
func (f Figure) MoreIsBetter() bool { return f.shape().kind == ofWork }

// Words is the display name of the figure.
func (f Figure) Words() string { return f.shape().words }

// Spread is a figure over the rounds. Its values are NaN if no round has the figure.
type Spread struct {
	Median, Min, Max float64
	// Rounds is how many rounds have the figure.
	Rounds int
	// Interval is the confidence interval of the median, or nil if there are too few rounds.
	Interval *Interval
}

// Known reports whether any round has the figure.
func (s Spread) Known() bool { return s.Rounds > 0 }

// NewSpread returns the spread of values.
func NewSpread(values []float64) Spread {
	if len(values) == 0 {
		return Spread{Median: math.NaN(), Min: math.NaN(), Max: math.NaN()}
	}
	values = slices.Sorted(slices.Values(values))
	n := len(values)
	return Spread{Median: (values[(n-1)/2] + values[n/2]) / 2, Min: values[0], Max: values[n-1], Rounds: n, Interval: medianInterval(values)}
}

// find returns the first element for which is returns true, or nil.
func find[T any](all []T, is func(*T) bool) *T {
	for i := range all {
		if is(&all[i]) {
			return &all[i]
		}
	}
	return nil
}

// Target returns the target of that name, or nil.
func (r *Run) Target(name string) *Target {
	return find(r.Targets, func(t *Target) bool { return t.Name == name })
}

// Workload returns the workload of that name, or nil.
func (t *Target) Workload(name string) *Workload {
	return find(t.Workloads, func(w *Workload) bool { return w.Name == name })
}

// Turn returns the turn of a round of a phase, or nil.
func (t *Target) Turn(phase string, round int) *Turn {
	return find(t.Turns, func(turn *Turn) bool { return turn.Phase == phase && turn.Round == round })
}

// Round returns the round of that number, or nil.
func (w *Workload) Round(number int) *Round {
	return find(w.Rounds, func(r *Round) bool { return r.Round == number })
}

// ByBytes reports whether the figures of the workload are per GB, and not per operation.
func (w *Workload) ByBytes() bool {
	return w.Operation == OperationRecords || w.Operation == OperationFrames
}

// work returns the figure for the work that the workload did, and the one for its CPU cost.
func (w *Workload) work() (work, cost Figure) {
	if w.ByBytes() {
		return FigureThroughput, FigureCPUPerGB
	}
	return FigureRate, FigureCPUPerMillion
}

// Merged returns the latencies of all rounds together, or an empty histogram.
func (w *Workload) Merged() *Histogram {
	all := NewHistogram()
	for i := range w.Rounds {
		all.Merge(w.Rounds[i].Latency)
	}
	return all
}

// Counts returns the sums over all rounds.
func (w *Workload) Counts() Counts {
	var all Counts
	for i := range w.Rounds {
		all.Add(w.Rounds[i].Counts)
	}
	return all
}

// Add adds other counts.
func (c *Counts) Add(other Counts) {
	for _, one := range countings() {
		*one.of(c) += *one.of(&other)
	}
}

// Bytes returns the sum over the series.
func (r *Round) Bytes() int64 {
	sum := int64(0)
	for _, p := range r.Series {
		sum += p.Bytes
	}
	return sum
}

// Operations returns the sum over the series.
func (r *Round) Operations() int64 {
	sum := int64(0)
	for _, p := range r.Series {
		sum += p.Operations
	}
	return sum
}

// length returns the length of a point's interval in seconds.
func (r *Round) length(p Point) float64 {
	return math.Min(1, r.Seconds-p.Second)
}

// CPU returns the CPU seconds of the target's processes in the turn, or NaN if unknown.
func (t *Turn) CPU() float64 {
	if len(t.Process) == 0 {
		return math.NaN()
	}
	sum := 0.0
	for _, p := range t.Process {
		sum += p.CPU
	}
	return sum
}

// PeakRSS returns the peak memory in the turn in bytes, or NaN if unknown.
func (t *Turn) PeakRSS() float64 {
	most := math.NaN()
	for _, p := range t.Process {
		if rss := float64(max(p.RSS, p.Peak)); !(most >= rss) {
			most = rss
		}
	}
	return most
}

// Value returns a figure of a workload in a round, or NaN if it is unknown. CPU and memory cannot be attributed to
// single workloads. So all workloads of a phase have the same figures for them, and the cost is relative to the bytes
// or operations of all workloads together.
func (t *Target) Value(w *Workload, round int, f Figure) float64 {
	r, turn := w.Round(round), t.Turn(w.Phase, round)
	if r == nil {
		return math.NaN()
	}
	if v, ok := r.Figures[f]; ok {
		return v
	}
	switch f.shape().kind {
	case ofWork:
		if f == FigureRate {
			return known(float64(r.Operations()) / r.Seconds)
		}
		if f == FigureThroughput {
			return known(float64(r.Bytes()) / r.Seconds)
		}
		return math.NaN() // only in Round.Figures
	case ofLatency:
		return r.latency(f)
	case ofUse, ofCalls:
	}
	return t.used(turn, f)
}

func (r *Round) latency(f Figure) float64 {
	q, ok := map[Figure]float64{FigureP50: 0.5, FigureP99: 0.99, FigureP999: 0.999, FigureMax: 1}[f]
	if !ok || r.Latency == nil || r.Latency.Count() == 0 {
		return math.NaN()
	}
	return r.Latency.Quantile(q)
}

// used returns a figure of the processes in a turn.
func (t *Target) used(turn *Turn, f Figure) float64 {
	if turn == nil || t.Kind == TargetDirect {
		return math.NaN()
	}
	if f == FigurePeakRSS {
		return turn.PeakRSS()
	}
	if f != FigureCPUPerGB && f != FigureCPUPerMillion {
		return math.NaN() // only in Round.Figures
	}
	bytes, operations := int64(0), int64(0)
	for i := range t.Workloads {
		if w := &t.Workloads[i]; w.Phase == turn.Phase {
			if r := w.Round(turn.Round); r != nil {
				bytes += r.Bytes()
				operations += r.Operations()
			}
		}
	}
	if f == FigureCPUPerGB {
		return known(turn.CPU() / (float64(bytes) / 1e9))
	}
	return known(turn.CPU() / (float64(operations) / 1e6))
}

// known replaces infinities by NaN.
func known(v float64) float64 {
	if math.IsInf(v, 0) {
		return math.NaN()
	}
	return v
}

// Spread returns a figure of a workload over the rounds. For latencies of few operations per
// round, Workload.Merged is better.
func (t *Target) Spread(workload string, f Figure) Spread { return NewSpread(t.values(workload, f)) }

// values returns a figure of a workload in each round that has it.
func (t *Target) values(workload string, f Figure) []float64 {
	w := t.Workload(workload)
	if w == nil {
		return nil
	}
	var values []float64
	for i := range w.Rounds {
		if v := t.Value(w, w.Rounds[i].Round, f); !math.IsNaN(v) {
			values = append(values, v)
		}
	}
	return values
}

// Ratio returns a figure of a target divided by that of another one in the same round, over the
// rounds. A round in which the other one has 0 does not count.
func (r *Run) Ratio(target, against, workload string, f Figure) Spread {
	return NewSpread(r.pairs(target, workload, against, workload, f, divide))
}

// Difference returns a figure of a target minus that of another one in the same round, over the
// rounds.
func (r *Run) Difference(target, against, workload string, f Figure) Spread {
	return NewSpread(r.pairs(target, workload, against, workload, f, subtract))
}

func divide(a, b float64) float64   { return a / b }
func subtract(a, b float64) float64 { return a - b }

// best returns the target with the best median in a figure of a workload, or "" if no target has the figure.
func (r *Run) best(workload string, f Figure, targets []string) string {
	best, value := "", math.NaN()
	for _, name := range targets {
		t := r.Target(name)
		if t == nil {
			continue
		}
		if s := t.Spread(workload, f); s.Known() && (best == "" || (s.Median > value) == f.MoreIsBetter()) {
			best, value = name, s.Median
		}
	}
	return best
}

// pairs compares the figures of two targets in the same round.
func (r *Run) pairs(target, workload, against, other string, f Figure, compare func(a, b float64) float64) []float64 {
	a, b := r.Target(target), r.Target(against)
	if a == nil || b == nil {
		return nil
	}
	wa, wb := a.Workload(workload), b.Workload(other)
	if wa == nil || wb == nil {
		return nil
	}
	var values []float64
	for i := range wa.Rounds {
		n := wa.Rounds[i].Round
		if v := known(compare(a.Value(wa, n, f), b.Value(wb, n, f))); !math.IsNaN(v) {
			values = append(values, v)
		}
	}
	return values
}
