// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/prepare/render"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
)

const (
	// stepTimeout bounds the lookups for all partitions, once.
	stepTimeout = 2 * time.Minute
	// lookEvery is the time between two looks at the cluster.
	lookEvery = 500 * time.Millisecond
)

// run is one call of the command. It has the order of the steps, and their results.
type run struct {
	*site
	gatherer gatherer
	decider  decider
	writer   writer

	// candidates are the replicas for which it has been decided whether they skip.
	candidates []*candidate
	// judgments are the replicas that could lose records at the broker's start. judged means that none is missing.
	judgments judgments
	judged    bool
	// earlierDrops are those of the judgments that a second look at the cluster has superseded.
	earlierDrops []outcome.Dropped
	// groups would miss records of a restored partition.
	groups []groupAhead
	// found is how the cluster relates to the disk.
	found recovery.Cluster
	// postponed means that the run changes no log, because a restore holds the broker back.
	postponed bool
	// result is nil until the broker is open. summary is its text, and wayOut the part that ends a hold.
	result          *outcome.Outcome
	summary, wayOut string
}

func newRun(s *site) *run {
	return &run{site: s, gatherer: gatherer{site: s, unread: map[lookup.Partition]*judgment{}}, decider: decider{s}, writer: writer{site: s}}
}

// run returns the exit code, and an error that has not been printed yet.
func (r *run) run(stop program.Stop) (code int, err error) {
	defer r.close()
	failure := r.work(stop)
	end, err := endOf(stop.Soon, failure)
	facts := r.lastStartFacts(end, err)
	start := recovery.DecideStart(facts)
	if latchErr := r.removeLatch(start); latchErr != nil {
		end, err = endOf(stop.Soon, errors.Join(failure, latchErr))
		facts.IsLatched = r.dirs.Latched() // Only the last sync may have failed.
		facts.LatchIsStuck = true
		start = recovery.DecideStart(facts)
	}
	defer r.changeMark(start)

	// A latch or an empty cluster outlasts a failure, so the operator must learn of it, and of the ways out.
	outlasts := start.State == recovery.EmptyCluster || facts.WasLatched && facts.Stopped
	hasNews := outlasts || r.result != nil && (end != outcome.EndFailed || len(r.candidates)+len(r.judgments)+len(r.result.Removed) > 0)
	if !hasNews && !r.options.Protect {
		return exitCodes[end], err
	}
	r.finish(end, start)
	return exitCodes[r.result.End], err
}

func (r *run) work(stop program.Stop) error {
	var plan []move
	if len(r.options.Plan) > 0 {
		var err error
		if plan, err = program.Read(stop.Soon, func() ([]move, error) { return readPlans(r.options.Plan) }); err != nil {
			return err
		}
	}
	if err := r.open(stop.Soon); err != nil {
		return err
	}
	if err := r.findLatch(); err != nil {
		return err
	}
	r.releaseStranger()
	if err := r.awaitBroker(stop.Soon); err != nil {
		if r.disk.latched && r.quorum == nil && !r.options.acceptsEveryLoss() {
			r.askControllers(stop.Soon) // The steps depend on whether the latch keeps the quorum down.
		}
		return err
	}

	r.result = newResult(r.broker.ID)
	r.found = r.findStranger(stop.Soon)
	if r.metadata == nil {
		r.judged = true // The cluster is new, or another one.
		return nil
	}
	if len(r.options.Plan) > 0 {
		return r.planned(stop, plan)
	}
	failure := r.stopped(stop.Soon)
	end, _ := endOf(stop.Soon, failure)
	if !r.startFacts(workOf(end)).MaySetAside() {
		return failure
	}
	return errors.Join(failure, r.setAsideEndangered(stop.Soon))
}

// endOf returns how a run has ended, and the error to print.
func endOf(ctx context.Context, err error) (string, error) {
	switch cause := context.Cause(ctx); {
	case err == nil:
		return outcome.EndComplete, nil
	case errors.Is(cause, errTimeout):
		return outcome.EndTimeout, errors.Join(cause, uncanceled(err))
	case cause != nil:
		return outcome.EndStopped, uncanceled(err)
	}
	return outcome.EndFailed, err
}

// withSpareTime limits work that only informs. That work gets at most a quarter of what is left of --timeout, whose end
// would hold the broker back.
func withSpareTime(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if deadline, exists := ctx.Deadline(); exists {
		limit = min(limit, time.Until(deadline)/4)
	}
	return context.WithTimeout(ctx, limit)
}

// uncanceled drops an error that only repeats that the run was stopped.
func uncanceled(err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	return err
}

// prepareAll decides and writes. Partitions that may be ready soon are looked up again until --wait is over.
// place may change a candidate before it is decided.
func (r *run) prepareAll(ctx context.Context, partitions []*partition, place func(*candidate) error) error {
	if r.postponed {
		return nil
	}
	deadline := time.Now().Add(r.options.Wait)
	// A shorter copy is not worth a longer outage.
	if r.options.Protect && slices.ContainsFunc(r.judgments, (*judgment).awaitsBroker) {
		deadline = time.Now()
	}

	for len(partitions) > 0 {
		all, err := r.decider.decide(ctx, partitions, place)
		if err != nil {
			return err
		}
		var final, again []*candidate
		for _, c := range all {
			if c.again && time.Now().Before(deadline) {
				again = append(again, c)
			} else {
				final = append(final, c)
			}
		}
		r.candidates = append(r.candidates, final...)
		if err := r.writer.write(ctx, final); err != nil || len(again) == 0 {
			return err
		}
		r.display.progress("waiting", len(r.candidates), len(r.candidates)+len(again),
			fmt.Sprintf("Waiting up to %s for %s: %s.", output.Duration(r.options.Wait), program.Count(len(again), "partition"),
				render.Sentence(again[0].why)))
		if err := cmp.Or(program.Sleep(ctx, 2*lookEvery), r.look(ctx)); err != nil {
			return err
		}
		partitions = partitions[:0:0]
		for _, c := range again {
			if p := r.metadata.partitions[c.Partition]; p != nil {
				partitions = append(partitions, p)
			}
		}
	}
	return nil
}
