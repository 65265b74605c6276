// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/machine"
)

// turn is one target in one round of a phase.
type turn struct {
	*runner
	phase  *Phase
	target *target
	round  int
	jobs   []job
	faults *faults
	// counting is set if the turn counts system calls and events: see Phase.Counting.
	counting                bool
	loopsBefore, loopsAfter loopCounts
	begun                   chan struct{} // closed when the measured time begins
	began                   time.Time     // when it began; set before begun is closed
	// endWarmUp and endMeasuredTime end these parts early. They are set before the jobs run.
	endWarmUp, endMeasuredTime context.CancelFunc
	// wholeWarmUp and wholeDuration are set if these parts have lasted as long as planned.
	wholeWarmUp, wholeDuration bool
	// slowed is set if a producer has waited, so that its allowance lasts for the whole turn.
	slowed atomic.Bool
}

func (r *runner) turn(ctx context.Context, p *Phase, t *target, round int) error {
	u := &turn{runner: r, phase: p, target: t, round: round, counting: round > p.Rounds, begun: make(chan struct{})}
	r.Progress.Say("phase %s, round %d of %d, target %s", p.Name, round, p.Rounds+p.Counting, t.spec.Name)
	if err := u.awaitRoom(ctx); err != nil {
		return err
	}
	if err := u.setTarget(ctx); err != nil {
		return err
	}
	for _, w := range p.workloadsOn(t.spec.Name) {
		number := r.next()
		u.jobs = append(u.jobs, newJob(setting{
			spec: w, phase: p.Name, turn: u, target: t, cluster: t.cluster, number: number, begun: u.begun, tls: r.tls,
			topic: fmt.Sprintf("%s%s-%s-%x", r.Scenario.prefix, w.Name, t.spec.Name, number),
		}))
	}
	defer func() {
		for _, j := range u.jobs {
			j.close(r.Now)
		}
	}()
	for _, j := range u.jobs {
		if err := j.prepare(r.Now); err != nil {
			return err
		}
	}
	counts := func(into *loopCounts) (err error) {
		if round == p.Rounds+1 && t.metrics != "" { // only once: waiting for the loops' counts takes seconds
			*into, err = t.loopCounts(u.Now)
		}
		return err
	}
	if err := counts(&u.loopsBefore); err != nil {
		return err
	}
	meters, err := u.play(ctx)
	if err == nil {
		err = counts(&u.loopsAfter)
	}
	if err == nil {
		err = u.verify()
	}
	u.reportTurn(meters)
	return errors.Join(err, t.endTurn(r.Now))
}

// setTarget restarts the target, unless it is already running with the configuration for this phase's work. If the
// phase measures memory, each turn gets a new process.
func (u *turn) setTarget(ctx context.Context) error {
	t, frames := u.target, u.target.cluster.server != nil
	work, fresh := gate.Work{Small: frames, Requests: true, Spliced: t.spec.Splice}, frames && len(t.pids()) == 0
	for _, w := range u.phase.workloadsOn(t.spec.Name) {
		fresh = fresh || w.Kind == WorkloadIdle || w.Kind == WorkloadStalled
		work.Small = work.Small && !w.bulk()
		work.Requests = work.Requests && w.Kind == WorkloadProduce
		// On some machines, splice halves the throughput of Java's producer and saves HAProxy no CPU time.
		work.Buffered = w.Kind == WorkloadProducerPerfTest || w.Kind.perfTest() && w.TLS
		if w.TLS {
			work.Certificate = u.certificate
		}
	}
	if t.spec.Buffers {
		work.Small = false
		work.Buffered = true
	}
	if !fresh && work == t.work {
		return nil
	}
	if err := t.stop(ctx); err != nil {
		return err
	}
	t.work = work
	return t.start(ctx)
}

// play runs the warm-up and the measured time.
func (u *turn) play(ctx context.Context) (*watch, error) {
	stop := make(chan struct{})
	_ = machine.ResetPeak(u.target.pids()...) // unknown on some systems
	life, giveUp := context.WithCancel(u.Now)
	defer giveUp()
	warmUp, endWarmUp := context.WithCancel(ctx)
	defer endWarmUp()
	measuredTime, endMeasuredTime := context.WithCancel(ctx)
	defer endMeasuredTime()
	u.endWarmUp, u.endMeasuredTime = endWarmUp, endMeasuredTime
	g, running := errgroup.WithContext(life)
	for _, j := range u.jobs {
		g.Go(func() error { return j.run(running, stop) })
	}
	ended := make(chan error, 1) // Jobs with a fixed amount of work end before stop is closed.
	go func() { ended <- g.Wait() }()
	w := newWatch(u)
	wait := func() error {
		if u.phase.WarmUp > 0 {
			if err := w.wait(warmUp, running, -time.Duration(u.phase.WarmUp)); err != nil || ctx.Err() != nil {
				return err
			}
		}
		u.wholeWarmUp = u.phase.WarmUp == 0 || warmUp.Err() == nil
		if err := w.first(ctx, running); err != nil || ctx.Err() != nil {
			return err
		}
		w.begin()
		u.began = w.start
		close(u.begun)
		u.faults = u.startFaults(running, w.start)
		err := w.wait(measuredTime, running, time.Duration(u.phase.Duration))
		u.wholeDuration = err == nil && measuredTime.Err() == nil
		if u.wholeDuration && len(u.phase.Faults) > 0 {
			w.extend(measuredTime, running, u.faults.done)
		}
		return err
	}
	err := wait()
	w.finish()
	why := endedByLoad
	switch {
	case ctx.Err() != nil:
		why = endedByRun
	case measuredTime.Err() != nil:
		why = endedByLimit
	}
	u.faults.end()
	u.revive()
	close(stop)
	done := u.waitingFor("the operations in flight")
	jobErr := finishWithin(finishTimeout, ended, giveUp)
	done()
	w.close()
	if jobErr != nil {
		why = endedByRun
	}
	u.account(why)
	if errors.Is(err, errLoadEnded) || ctx.Err() != nil {
		err = nil // jobErr has the reason, or the run was interrupted and is reported so far
	}
	return w, errors.Join(err, jobErr)
}

// finishWithin waits for the jobs to finish what they have started, e.g. a transaction. Without a
// limit, a partition that is not available any more would keep the run waiting for ever.
func finishWithin(limit time.Duration, ended <-chan error, giveUp func()) error {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case err := <-ended:
		return err
	case <-timer.C:
		giveUp()
		return errors.Join(fmt.Errorf("the workloads did not finish within %v after the end of the measured time", limit), <-ended)
	}
}

// verify reads all records back. An error of one job does not stop the others.
func (u *turn) verify() error {
	defer u.waitingFor("the verification of this turn")()
	return kafka.Together(u.jobs, func(j job) error { return j.finish(u.Now) })
}

// reportTurn adds the turn to the report.
func (u *turn) reportTurn(w *watch) {
	if w == nil || w.start.IsZero() {
		return
	}
	t := u.report.Target(u.target.spec.Name)
	if u.counting {
		u.reportCounts(w, t)
		return
	}
	t.Turns = append(t.Turns, w.turn())
	for _, j := range u.jobs {
		for _, m := range j.measured() {
			round := m.meter.round(u.round)
			round.Counts.Add(m.counts)
			if f, ok := j.(figurer); ok {
				round.Figures = f.figures(w, &round)
			}
			switch {
			case u.report.Simulated:
			case m.meter.backlog:
				u.remark("%s is slow on purpose, so its latency is the age of its backlog, and no pause", m.workload.Name)
			case m.meter.fellBehind(&round):
				u.remark("%s fell behind its rate, so its throughput is what was offered, and its latency shows the "+
					"backlog", m.workload.Name)
			}
			if u.faults.hadEffect() {
				m.meter.addPause(&round)
			}
			if t.Workload(m.workload.Name) == nil {
				m.workload.Planned = u.phase.Rounds
				t.Workloads = append(t.Workloads, m.workload)
			}
			into := t.Workload(m.workload.Name)
			into.Rounds = append(into.Rounds, round)
			u.reportFindings(m)
		}
	}
}

// reportFindings lists the first faults that the verification of a workload has found.
func (u *turn) reportFindings(m *measured) {
	for _, note := range m.notes {
		u.Progress.Say("%s, round %d, %s: %s", u.target.spec.Name, u.round, m.workload.Name, note)
		u.found = append(u.found, []string{u.target.spec.Name, strconv.Itoa(u.round), m.workload.Name, note})
	}
}
