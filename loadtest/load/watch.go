// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"tiergate/internal/program"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/machine"
)

// errLoadEnded means that a job ended early, with an error of its own.
var errLoadEnded = errors.New("the load ended early")

// watch measures a turn: once a second it reads the meters and the usage of the target's
// processes. It also scrapes the target's metrics.
type watch struct {
	turnOf *turn
	meters []*meter
	names  []string
	start  time.Time
	end    time.Time
	// initial is the usage at the start of the measured time. before is the usage at the previous sample.
	initial, before used
	process         []report.ProcessPoint
	// counter counts system calls in a counting turn, and counts is its result.
	counter *machine.Counter
	counts  map[report.Figure]float64
	scraper *scraper
	// lastScrape makes the scraper end with one more scrape. stopped does so too, and also ends a profile.
	lastScrape, stopped context.CancelFunc
	scraping            sync.WaitGroup
}

func newWatch(u *turn) *watch {
	w := &watch{turnOf: u}
	for _, j := range u.jobs {
		for _, m := range j.measured() {
			w.meters, w.names = append(w.meters, m.meter), append(w.names, m.workload.Name)
		}
	}
	return w
}

// used is the usage so far of the target's processes, the harness, the server of frames, and the whole machine.
type used struct {
	machine.Usage
	harness, server, machine time.Duration
	ticks                    ticks
}

// used reads the usage from the kernel. It leaves out processes that have ended, and figures that are unknown.
func (w *watch) used() used {
	var u used
	for _, pid := range w.turnOf.target.pids() {
		if one, err := machine.Of(pid); err == nil {
			u.CPU += one.CPU
			u.RSS += one.RSS
			u.RSSAnon += one.RSSAnon
			u.Peak += one.Peak
		}
	}
	if s := w.turnOf.target.cluster.server; s != nil {
		server, _ := machine.Of(s.PID())
		u.server = server.CPU
	}
	u.harness, _ = machine.Own()
	u.machine, _ = machine.Busy()
	u.ticks = readTicks()
	return u
}

// begin starts the measured time.
func (w *watch) begin() {
	if w.turnOf.target.metrics != "" {
		ctx, cancel := context.WithCancel(w.turnOf.Now)
		w.stopped = cancel
		w.scraper = newScraper(w.turnOf.target, time.Now())
		_ = w.scraper.scrape(ctx) // a target that is down has a gap in its plots
		scrapes, lastScrape := context.WithCancel(ctx)
		w.lastScrape = lastScrape
		w.scraping.Go(func() { w.scraper.run(scrapes) })
		if w.turnOf.Profile && !w.turnOf.counting {
			w.scraping.Go(func() { w.profile(ctx) })
		}
	}
	if pids := w.turnOf.target.pids(); w.turnOf.counting && len(pids) > 0 {
		var err error
		if w.counter, err = machine.Count(pids...); err != nil {
			w.turnOf.note(oneLine("system calls are not counted: " + err.Error()))
		}
	}
	w.initial = w.used()
	w.before = w.initial
	w.start = time.Now()
	for _, m := range w.meters {
		m.begin(w.start)
	}
}

// profile records a CPU profile of tiergate, which lasts at most 30 seconds and ends before the turn does. In a phase
// with a fixed amount of work, the end of the turn is not known, so the profile may outlast it.
func (w *watch) profile(ctx context.Context) {
	u := w.turnOf
	seconds := min(30, max(1, int(time.Duration(u.phase.Duration).Seconds())-1))
	if u.phase.givenWork() {
		ctx, seconds = u.Now, min(seconds, 6)
	}
	page, err := u.target.get(ctx, fmt.Sprintf("%s/debug/pprof/profile?seconds=%d", strings.TrimSuffix(u.target.metrics, "/metrics"), seconds))
	if err == nil {
		name := fmt.Sprintf("%s-%d.pprof", u.phase.Name, u.round)
		err = os.WriteFile(filepath.Join(u.target.folder, name), []byte(page), 0o600)
	}
	if err != nil {
		u.Progress.Say("no CPU profile of phase %s, round %d: %v", u.phase.Name, u.round, err)
	}
}

// firstTimeout bounds the wait for the first operation of every workload.
const firstTimeout = 2 * time.Minute

// first waits for the first operation of every workload, so that connecting and joining groups
// is not measured, even with a short warm-up.
func (w *watch) first(ctx, running context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, firstTimeout)
	defer cancel()
	defer w.turnOf.waitingFor("the first operation of every workload")()
	for slices.ContainsFunc(w.meters, func(m *meter) bool { return !m.begun() }) {
		if !pause(ctx, running.Done(), 10*time.Millisecond) {
			break
		}
	}
	if running.Err() != nil {
		return errLoadEnded
	}
	return nil
}

// wait waits for d of the measured time, or for -d of the warm-up if d is negative. It returns
// early if ctx ends (nil) or a job ends (errLoadEnded).
func (w *watch) wait(ctx, running context.Context, d time.Duration) error {
	began := time.Now()
	for second := 1; ; second++ {
		next := time.Duration(second) * time.Second
		last := next >= d
		if d < 0 {
			last, next = next >= -d, min(next, -d)
		} else {
			next = min(next, d)
		}
		select {
		case <-time.After(time.Until(began.Add(next))):
		case <-ctx.Done():
			return nil
		case <-running.Done():
			return errLoadEnded
		}
		w.second(d, next)
		if last {
			return nil
		}
	}
}

// extend goes on measuring until done is closed, or until ctx or a job ends.
func (w *watch) extend(ctx, running context.Context, done <-chan struct{}) {
	planned := time.Duration(w.turnOf.phase.Duration)
	ctx, cancel := stopContext(ctx, done)
	defer cancel()
	for next := planned.Truncate(time.Second) + time.Second; pause(ctx, running.Done(), time.Until(w.start.Add(next))); next += time.Second {
		w.second(planned, next)
	}
}

// second is called after each second.
func (w *watch) second(d, elapsed time.Duration) {
	u := w.turnOf
	s := Second{Phase: u.phase.Name, Target: u.target.spec.Name, Round: u.round, Rounds: u.phase.Rounds, Elapsed: elapsed, Duration: d, Workloads: w.names}
	if d < 0 {
		s.Elapsed, s.Duration = d+elapsed, time.Duration(u.phase.Duration)
	} else if elapsed%time.Second == 0 {
		for _, m := range w.meters {
			s.Points = append(s.Points, m.tick())
		}
		w.sample()
	}
	u.Progress.Second(s)
}

// sample adds the usage of the processes since the previous sample.
func (w *watch) sample() {
	now := w.used()
	w.process = append(w.process, report.ProcessPoint{
		Second: time.Since(w.start).Seconds(),
		// The CPU time of a restarted process begins at 0 again.
		CPU:        max(0, (now.CPU - w.before.CPU).Seconds()),
		CPUHarness: (now.harness - w.before.harness).Seconds(),
		CPUMachine: (now.machine - w.before.machine).Seconds(),
		RSS:        now.RSS,
		Peak:       now.Peak,
	})
	w.before = now
}

// finish ends the measured time.
func (w *watch) finish() {
	if w.start.IsZero() {
		return
	}
	w.end = time.Now()
	if w.scraper != nil && w.turnOf.target.spec.gateway != nil {
		w.lastScrape() // A gateway's CPU time comes from its metrics, so they must be read before the load winds down.
	}
	if w.counter != nil {
		var err error
		if w.counts, err = w.counter.End(w.turnOf.Now); err != nil {
			w.turnOf.note(oneLine("system calls are not counted: " + err.Error()))
		}
	}
	for _, m := range w.meters {
		m.finish(w.end)
	}
	// A fixed amount of work counts in full, so all of its CPU time must be sampled too.
	if len(w.process) == 0 || w.turnOf.phase.givenWork() || w.end.Sub(w.start).Seconds() > float64(len(w.process))+0.1 {
		w.sample()
	}
}

// close stops the scraping.
func (w *watch) close() {
	if w.stopped != nil {
		w.stopped()
	}
	w.scraping.Wait()
}

// turn returns the turn for the report.
func (w *watch) turn() report.Turn {
	t := report.Turn{Phase: w.turnOf.phase.Name, Round: w.turnOf.round, Start: w.start, Seconds: w.end.Sub(w.start).Seconds()}
	t.MachineBusy = busyShare(w.initial, w.before, w.end.Sub(w.start))
	if w.turnOf.target.launch != nil && (w.before != used{}) {
		t.Process = w.process
	}
	if w.scraper != nil {
		t.Metrics = w.scraper.metrics()
		if w.turnOf.target.spec.gateway != nil {
			t.Process = w.gatewayUsage()
		}
	}
	return t
}

// scraper scrapes a Prometheus endpoint.
type scraper struct {
	target *target
	start  time.Time
	series map[string]*report.Metric
	// readings has one element for each scrape, also for a failed one.
	readings []processReading
}

func newScraper(t *target, start time.Time) *scraper {
	return &scraper{target: t, start: start, series: make(map[string]*report.Metric)}
}

// scrapeEvery is often enough for plots. More scrapes would be unfair, because the other proxies have no metrics. A
// scrape costs tiergate 5 ms of CPU time, and one every 2 seconds added 3 % to its CPU time for transferring bytes.
const scrapeEvery = 10 * time.Second

// scrapeTimeout bounds one scrape, which for a gateway may cross a slow link.
const scrapeTimeout = 3 * time.Second

func (s *scraper) run(ctx context.Context) {
	for range program.Ticks(ctx, scrapeEvery) {
		_ = s.scrape(ctx)
	}
	_ = s.scrape(context.WithoutCancel(ctx))
}

// scrape adds a point to the series of all of tiergate's own metrics, and of a few process metrics. It leaves out the
// buckets of histograms.
func (s *scraper) scrape(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, scrapeTimeout)
	defer cancel()
	page, err := s.target.get(ctx, s.target.metrics)
	s.readings = append(s.readings, processReadingOf(page))
	if err != nil {
		return err
	}
	second := time.Since(s.start).Seconds()
	for name, value := range gate.Series(page) {
		family, _, _ := strings.Cut(name, "{")
		if !wantedMetric(family) {
			continue
		}
		m := s.series[name]
		if m == nil {
			counter := strings.HasSuffix(family, "_total") || strings.HasSuffix(family, "_sum") || strings.HasSuffix(family, "_count")
			m = &report.Metric{Name: name, Counter: counter}
			s.series[name] = m
		}
		m.Points = append(m.Points, report.MetricPoint{Second: second, Value: value})
	}
	return nil
}

func wantedMetric(name string) bool {
	if strings.HasSuffix(name, "_bucket") {
		return false
	}
	return strings.HasPrefix(name, "tiergate_") || slices.Contains([]string{"process_open_fds", "go_goroutines", "go_memstats_heap_inuse_bytes"}, name)
}

// metrics returns the series that were not always 0, by name.
func (s *scraper) metrics() []report.Metric {
	var list []report.Metric
	for _, m := range s.series {
		if slices.ContainsFunc(m.Points, func(p report.MetricPoint) bool { return p.Value != 0 }) {
			list = append(list, *m)
		}
	}
	slices.SortFunc(list, func(a, b report.Metric) int { return strings.Compare(a.Name, b.Name) })
	return list
}
