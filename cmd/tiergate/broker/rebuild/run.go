// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"tiergate/cmd/tiergate/broker/brokerfile"
	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/proxy/replica"
	"tiergate/upstream/lookup"
)

const (
	// lookEvery is the least time between two looks at the replicas. Lookups take at most a fifth of the time.
	lookEvery = time.Second
	lookShare = 4
	// At the end, a download may take downloadPatience to finish, and anything else settlePatience to be taken back.
	// After a failure the broker may be suffering, and all gets failedPatience.
	downloadPatience = 45 * time.Second
	settlePatience   = 10 * time.Second
	failedPatience   = 2 * time.Second
	// A replica that has not advanced for stalledAfter is named, every stallNoteEvery.
	stalledAfter   = time.Minute
	stallNoteEvery = 10 * time.Minute
)

var errTimeout = errors.New("--timeout is over")

// run is one call of the command.
type run struct {
	options  *Options
	display  *display
	clock    clock
	openPath func(node int32, proc *os.Root) (_ replicationPath, control func(string, string, syscall.RawConn) error, _ error)
	policy   policy.Policy
	// These two pass in real time. surveyPause is survey.Options.Pause.
	surveyPause, factsPatience time.Duration

	// preflight sets these. proc is /proc from before --broker-pid. A dry run may have no path.
	proc    *os.Root
	broker  *brokerfile.Broker
	keys    *keyring
	cluster *placement.Cluster
	lag     lagTime
	mover   *mover
	path    replicationPath

	// view is the latest one, and failure the first cause to stop redirecting. The watch uses both beside the run.
	view    atomic.Pointer[placement.View]
	failure atomic.Pointer[error]

	// wasBehind are the replicas that were seen out of sync.
	wasBehind  map[lookup.Partition]logEnd
	lost       losses
	stallNoted time.Time
	advised    bool
}

func newRun(o *Options, out, stderr io.Writer) *run {
	return &run{
		options: o, display: newDisplay(o, out, stderr), clock: systemClock{}, openPath: openPath, policy: o.policy(),
		wasBehind: map[lookup.Partition]logEnd{}, lost: losses{}, factsPatience: factsPatience,
	}
}

// logEnd is the offset at which a replica's log ends, and the time since which it has ended there.
type logEnd struct {
	end   int64
	since time.Time
}

// do runs the command.
func (r *run) do(stop program.Stop, software string) error {
	defer r.close()
	signalled := stop.Soon
	if timeout := r.options.Timeout; timeout > 0 {
		var cancel context.CancelFunc
		stop.Soon, cancel = r.clock.withTimeout(stop.Soon, timeout, errTimeout)
		defer cancel()
	}
	err := r.preflight(stop.Soon, software)
	switch {
	case err != nil && signalled.Err() != nil:
		return &program.Exit{Code: program.ExitCutShort, Err: errors.New("stopped; nothing was changed")}
	case err != nil && stop.Soon.Err() != nil:
		return &program.Exit{Code: program.ExitIncomplete, Err: fmt.Errorf("%w, and nothing was changed: %w", errTimeout, err)}
	case err != nil:
		return err
	case r.options.DryRun:
		return r.dryRun(signalled)
	}
	return r.rebuild(stop)
}

func (r *run) closePath(ctx context.Context) {
	if r.path != nil {
		r.path.close(ctx)
		r.path = nil
	}
}

func (r *run) close() {
	r.closePath(context.Background())
	if r.cluster != nil {
		r.cluster.Close()
	}
	if r.proc != nil {
		_ = r.proc.Close()
	}
	r.display.close()
}

// rebuild starts the redirect, waits for the replicas, and ends the redirect.
func (r *run) rebuild(stop program.Stop) error {
	began := r.clock.now()
	ctx, cancel := context.WithCancelCause(stop.Soon)
	defer cancel(nil)
	if !signal.Ignored(syscall.SIGHUP) { // a terminal that closes should not leave skips half done
		var done context.CancelFunc
		ctx, done = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer done()
	}
	fail := func(err error) {
		if err != nil {
			r.failure.CompareAndSwap(nil, &err)
			cancel(err)
		}
	}
	var found *findings
	if !r.options.KeepWaiting {
		found = r.verified(ctx)
	}
	if found == nil || len(found.open) > 0 {
		r.path.startRedirect(fail)
		w := &watch{run: r}
		stopWatch := r.clock.every(watchPause, func(ctx context.Context) { fail(w.round(ctx)) })
		found = r.await(ctx)
		r.settle(stop.Now)
		stopWatch()
	}
	path := r.path
	unfinished, traffic := path.unfinished(), path.traffic()
	r.closePath(stop.Now)
	res := r.collectResult(stop.Now, found, unfinished, traffic)
	res.Seconds = r.clock.now().Sub(began).Round(100 * time.Millisecond).Seconds()
	res.ReceivedBytes = path.received()
	var failure error
	switch cause := context.Cause(ctx); {
	case r.failure.Load() != nil:
		failure = *r.failure.Load()
		res.End, res.Cause = endFailed, failure.Error()
	case res.isComplete():
		res.End = endComplete
	case found != nil:
		res.End = endInDoubt
	case errors.Is(cause, errTimeout):
		res.End = endTimeout
	default:
		res.End = endStopped
	}
	if res.End == endComplete && !r.options.KeepWaiting {
		r.display.note(fmt.Sprintf("Replicas that node %d gets later are copied as usual. "+
			"If it is filled in batches, use --keep-waiting.", r.broker.ID))
	}
	r.display.result(res)
	if code := res.exitCode(); code != program.ExitOK {
		return &program.Exit{Code: code, Err: failure}
	}
	return nil
}

// await shows the progress. It returns the findings once no replica is left to copy, or nil when ctx ends.
func (r *run) await(ctx context.Context) *findings {
	var doubtSince time.Time
	for {
		began := r.clock.now()
		r.display.progress(r.look(ctx))
		pause := max(lookEvery, lookShare*r.clock.now().Sub(began))
		r.prove(ctx)
		if !r.options.KeepWaiting {
			switch found := r.verified(ctx); {
			case found == nil || ctx.Err() != nil:
				doubtSince = time.Time{}
			case len(found.open) == 0 || !doubtSince.IsZero() && r.clock.now().Sub(doubtSince) > doubtPatience:
				return found
			default:
				doubtSince = cmp.Or(doubtSince, r.clock.now())
			}
		}
		if !r.clock.sleep(ctx, pause) {
			return nil
		}
	}
}

// look updates the view, and returns the progress.
func (r *run) look(ctx context.Context) progress {
	limited, cancel := context.WithTimeout(ctx, placement.RequestTimeout)
	defer cancel()
	if v, err := r.cluster.Describe(limited, r.cluster.Client, nil); err == nil {
		r.view.Store(v)
	} else if ctx.Err() == nil {
		r.display.noteOnce(err.Error())
	}
	v := r.view.Load()
	r.noteLosses(v, func() bool { return !r.path.brokerRuns() })
	if v.Lists(r.broker.ID) {
		r.dropRestored(limited, v)
	}
	behind := v.Behind()
	p := progress{
		Node: r.broker.ID, Replicas: len(v.Replicas), InSync: len(v.Replicas) - len(behind), BrokerRuns: r.path.brokerRuns(),
		ReceivedBytes: r.path.received(), BytesToGo: new(int64),
	}
	r.adviseOnCopies(r.mover.copying(v.Replicas))
	r.display.flush() // A copy can end during the lookups that follow.
	var stalled []string
	now, histories := r.clock.now(), r.mover.snapshot()
	for _, f := range policy.Gather(limited, r.cluster, v, behind) {
		if before, ok := r.wasBehind[f.Partition]; !ok || before.end != f.End || f.End < 0 || histories[f.Partition].held { // the watch has those
			r.wasBehind[f.Partition] = logEnd{f.End, now}
		} else if now.Sub(before.since) > stalledAfter {
			stalled = append(stalled, f.String())
		}
		if f.Offline && f.End < 0 {
			p.offline = append(p.offline, f.String())
		} else {
			p.BytesToGo = policy.Plus(p.BytesToGo, f.ToGo())
		}
	}
	if len(stalled) > 0 && now.Sub(r.stallNoted) > stallNoteEvery {
		r.stallNoted = now
		r.display.note(fmt.Sprintf("No progress for a minute in %s. That is normal under a tight throttle.", output.Listed(stalled)))
	}
	for _, h := range histories {
		p.SavedBytes += h.saved
		if h.start > 0 {
			p.Skipped++
		}
	}
	for _, s := range r.path.unfinished() {
		if s.Reason.HeldBack() {
			p.heldBack = append(p.heldBack, lookup.Partition{Topic: s.Topic, Index: s.Partition}.String())
		}
	}
	p.HeldBack, p.Offline = len(p.heldBack), len(p.offline)
	return p
}

// settle takes back the skips that are under way, since nothing watches them afterwards.
func (r *run) settle(ctx context.Context) {
	r.mover.leave()
	noted, moving := false, r.clock.now()
	for began := moving; r.path.brokerRuns(); r.display.flush() {
		now, unfinished := r.clock.now(), r.path.unfinished()
		if slices.ContainsFunc(unfinished, func(s replica.Status) bool { return s.Reason == replica.Moving }) {
			moving = now
		}
		switch {
		case len(unfinished) == 0 && !r.mover.choseWithin(time.Second): // a choice that was made just now is not listed yet
			return
		case now.Sub(began) >= downloadPatience, now.Sub(moving) >= settlePatience, r.failure.Load() != nil && now.Sub(began) >= failedPatience:
			return
		case len(unfinished) > 0 && !noted && r.failure.Load() == nil:
			noted = true
			r.display.note(fmt.Sprintf("Waiting up to %s for %s to reach a safe state. Ctrl-C again stops at once.",
				downloadPatience, program.Count(len(unfinished), "replica")))
		}
		if !r.clock.sleep(ctx, 50*time.Millisecond) {
			return
		}
	}
}
