// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/machine"
	"tiergate/loadtest/rig/raw"
)

// framesJob exchanges prepared frames with the server of a cluster of kind frames. The workload
// is one of three:
//
//   - frames: as many exchanges as possible, or at a rate.
//   - frames-idle: connections that do one exchange each, and then nothing.
//   - frames-stalled: clients request a frame in the warm-up, and read it in the measured time.
//
// The last two do a fixed amount of work, and end the measured time when it is done.
type framesJob struct {
	setting
	generator *raw.Generator
	gauge     *gauge
	// open is the number of descriptors that the server had open before the job.
	open int
}

// settleTime is how long idle connections stay open before memory is measured. It gives every proxy a few rounds of its
// housekeeping.
const settleTime = 3 * time.Second

// bulk reports whether the workload is measured in bytes rather than in operations.
func (w *Workload) bulk() bool {
	return w.Kind == WorkloadStalled || w.Kind == WorkloadFrames && w.Frame > 4<<10 && (w.API == "fetch" || w.API == "produce")
}

// key returns the API key of what is requested.
func (w *Workload) key() int16 {
	return map[string]int16{"fetch": codec.KeyFetch, "produce": codec.KeyProduce, "list-offsets": codec.KeyListOffsets, "metadata": codec.KeyMetadata}[w.API]
}

// exchange returns the requests and responses.
func (w *Workload) exchange() raw.Exchange { return raw.NewExchange(w.key(), int(w.Frame)) }

// framesText describes the workload in one line.
func (w *Workload) framesText() string {
	x := w.exchange()
	text := fmt.Sprintf("%s, %s requests of %s and responses of %s", program.Count(w.Clients, "connection"), kmsg.NameForKey(x.Key), Size(x.Request), Size(x.Response))
	if w.TLS {
		text += ", over TLS"
	}
	if w.Kind == WorkloadIdle {
		return text + ", one on each, which then stays open"
	}
	if w.Kind == WorkloadStalled {
		return text + ", one on each, which is read after the warm-up and compared byte for byte"
	}
	if w.Rate > 0 {
		return text + fmt.Sprintf(", %.0f requests/s in all, at most %d in flight on each", w.Rate, w.Requests)
	}
	return text + fmt.Sprintf(", %d in flight on each", w.Requests)
}

func (j *framesJob) prepare(ctx context.Context) (err error) {
	operation := "requests"
	if j.spec.bulk() {
		operation = report.OperationFrames
	}
	j.got = j.measure("", j.spec.framesText(), operation, "", closedLoop)
	j.gauge = j.got.meter.gauge()
	load := raw.Load{
		Exchange: j.spec.exchange(), Pipeline: j.spec.Requests, Rate: j.spec.Rate, Compare: j.spec.Kind == WorkloadStalled,
		Arrived: func(at time.Time, bytes int) { j.gauge.add(at, 0, bytes) },
		Done:    func(_, at time.Time, bytes int) { j.gauge.add(at, 1, bytes) },
	}
	if j.spec.TLS {
		load.TLS = j.tls
	}
	quota := int64(1)
	if j.spec.Kind == WorkloadFrames {
		j.got.workload.Latency = "from when a request was sent until the last byte of its response"
		quota, load.Done = 0, j.gauge.record
	} else {
		j.gauge.begun = true // its operations begin with the measured time
	}
	for range 3 { // The first scrapes allocate memory, which must not count as a cost of connections.
		if j.spec.Kind != WorkloadIdle || j.target.metrics == "" {
			break
		}
		if _, err = j.target.readLoops(ctx); err != nil {
			return err
		}
	}
	if j.open, err = machine.Descriptors(j.cluster.server.PID()); err != nil {
		return err
	}
	if j.generator, err = raw.New(load); err != nil || j.spec.Kind == WorkloadIdle {
		return err
	}
	return j.generator.Connect(ctx, j.target.bootstrap[0], j.spec.Clients, quota)
}

func (j *framesJob) run(ctx context.Context, stop <-chan struct{}) error {
	limited, cancel := stopContext(ctx, stop)
	defer cancel()
	if j.spec.Kind == WorkloadFrames {
		return j.generator.Run(limited)
	}
	select {
	case <-j.begun:
	case <-limited.Done():
		return nil
	}
	if j.spec.Kind == WorkloadIdle {
		return j.idle(limited)
	}
	err := j.generator.Run(limited)
	if n := j.generator.Missing(); err == nil && n > 0 {
		err = fmt.Errorf("%d of %d responses are not complete at the end of the measured time", n, j.spec.Clients)
	}
	return err
}

// idle opens the connections, in batches that are small enough for every proxy's accept queue.
func (j *framesJob) idle(ctx context.Context) error {
	for open := 0; open < j.spec.Clients; {
		n := min(100, j.spec.Clients-open)
		if err := j.generator.Connect(ctx, j.target.bootstrap[0], n, 1); err != nil {
			return err
		}
		open += n
		if err := j.generator.Run(ctx); err != nil {
			return err
		}
		if missing := j.generator.Missing(); missing > 0 {
			return fmt.Errorf("%d of %d connections have no response at the end of the measured time", missing, open)
		}
	}
	pause(ctx, nil, settleTime)
	return nil
}

// finish waits for the responses that are still on their way.
func (j *framesJob) finish(ctx context.Context) error {
	if j.spec.Kind != WorkloadFrames {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	return j.generator.Drain(ctx)
}

// close resets the connections, and waits until the server has closed its side of them.
func (j *framesJob) close(ctx context.Context) {
	if j.generator == nil {
		return
	}
	j.generator.Close()
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); {
		// The proxies' own clients may have opened a few meanwhile.
		if n, err := machine.Descriptors(j.cluster.server.PID()); err != nil || n <= j.open+3 || !pause(ctx, nil, 20*time.Millisecond) {
			return
		}
	}
}

// figures returns the figures that other workloads do not have.
func (j *framesJob) figures(w *watch, r *report.Round) map[report.Figure]float64 {
	first, last := w.initial, w.before
	f := make(map[report.Figure]float64)
	if gb := float64(r.Bytes()) / 1e9; j.spec.Kind == WorkloadFrames && j.spec.bulk() && !j.spec.TLS && gb > 0 {
		f[report.FigureCPUOfAll] = (last.CPU - first.CPU + last.harness - first.harness + last.server - first.server).Seconds() / gb
	}
	if j.target.launch == nil {
		return f
	}
	f[report.FigureRSS] = float64(last.RSS)
	if j.spec.Kind == WorkloadIdle {
		f[report.FigureRSSAtRest] = float64(first.RSS)
		f[report.FigureRSSAnonAtRest] = float64(first.RSSAnon)
		f[report.FigureRSSConnection] = float64(last.RSS-first.RSS) / float64(j.spec.Clients)
	}
	if j.spec.Kind == WorkloadStalled {
		f[report.FigureRSSStalled] = float64(first.Peak)
	}
	return f
}

// reportCounts adds the system calls, the events and the verification of a counting turn to the matching measured round.
func (u *turn) reportCounts(w *watch, t *report.Target) {
	for _, j := range u.jobs {
		for _, m := range j.measured() {
			into := t.Workload(m.workload.Name)
			if into == nil {
				continue
			}
			to, counted := into.Round(u.round-u.phase.Rounds), m.meter.round(u.round)
			units := float64(counted.Operations()) / 1e3
			if m.workload.ByBytes() {
				units = float64(counted.Bytes()) / 1e9
			}
			if to == nil {
				continue
			}
			to.Counts.Add(m.counts)
			to.Counts.Errors += counted.Counts.Errors
			u.reportFindings(m)
			if units == 0 {
				u.note(fmt.Sprintf("%s, %s: no operation ended in round %d", t.Name, m.workload.Name, u.round))
				continue
			}
			if to.Figures == nil {
				to.Figures = make(map[report.Figure]float64)
			}
			counts := maps.Clone(w.counts)
			if counts == nil {
				counts = make(map[report.Figure]float64)
			}
			u.loopsAfter.since(u.loopsBefore, counts, float64(counted.Bytes()))
			for f, n := range counts {
				to.Figures[f] = n / units
			}
		}
	}
}

// loopCounts are what tiergate's loops have counted since it started.
type loopCounts struct{ events, useless, requests, responses float64 }

// loopCounts reads the counts once they have stopped changing. Loops publish them only about once a second.
func (t *target) loopCounts(ctx context.Context) (loopCounts, error) {
	before, err := t.readLoops(ctx)
	for err == nil && pause(ctx, nil, 1500*time.Millisecond) {
		now, err := t.readLoops(ctx)
		if err != nil || now == before {
			return now, err
		}
		before = now
	}
	return before, err
}

func (t *target) readLoops(ctx context.Context) (c loopCounts, err error) {
	page, err := t.get(ctx, t.metrics)
	for name, value := range gate.Series(page) {
		switch {
		case strings.HasPrefix(name, "tiergate_loop_events_total{"):
			c.events += value
			if strings.Contains(name, `"useless"`) {
				c.useless += value
			}
		case strings.HasPrefix(name, `tiergate_received_bytes_total{direction="requests"`):
			c.requests += value
		case strings.HasPrefix(name, "tiergate_received_bytes_total{"):
			c.responses += value
		}
	}
	return c, err
}

// since stores in "into" what was counted since "before". The loops also count the warm-up, so the numbers are scaled
// to the bytes of the measured time.
func (c loopCounts) since(before loopCounts, into map[report.Figure]float64, bytes float64) {
	if all := max(c.requests-before.requests, c.responses-before.responses); all > 0 {
		into[report.FigureEvents] = (c.events - before.events) * bytes / all
		into[report.FigureUseless] = (c.useless - before.useless) * bytes / all
	}
}
