// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"fmt"
	"slices"

	"tiergate/cmd/tiergate/broker/logdir"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/recovery"
)

// This file gives recovery.DecideStart its facts, and carries out its decision on the disk.

func (o *Options) startFlags() recovery.StartFlags {
	return recovery.StartFlags{
		Restore: o.Restore, Protect: o.Protect, BestEffort: o.BestEffort, DryRun: o.DryRun,
		AcceptsEveryLoss: o.acceptsEveryLoss(), AcceptsMetadataLoss: o.acceptsMetadataLoss(),
	}
}

// startFacts returns what the run knows so far.
func (r *run) startFacts(work recovery.Work) recovery.StartFacts {
	return recovery.StartFacts{
		StartFlags: r.options.startFlags(),
		Stopped:    r.isStopped(),
		Mark:       r.disk.mark,
		WasLatched: r.disk.latched,
		IsLatched:  r.dirs != nil && r.dirs.Latched(),
		Cluster:    r.found,
		Work:       work,
		Judged:     r.judged,
		Holds:      slices.ContainsFunc(r.judgments, (*judgment).holds),
		Postponed:  r.postponed,
		Abandoned:  slices.ContainsFunc(r.judgments, (*judgment).isAbandoned),
	}
}

func (j *judgment) holds() bool { return j.Hold }

// workOf translates a result of endOf.
func workOf(end string) recovery.Work {
	switch end {
	case outcome.EndComplete:
		return recovery.WorkComplete
	case outcome.EndStopped:
		return recovery.WorkInterrupted
	}
	return recovery.WorkFailed
}

// lastStartFacts completes the judgments of a run that was cut short, and returns the facts for the decision.
func (r *run) lastStartFacts(end string, err error) recovery.StartFacts {
	facts := r.startFacts(workOf(end))
	if facts.Protect && facts.Stopped && !facts.Judged {
		facts.LacksBroker = r.mustAwaitBroker(err)
		if r.result != nil {
			r.holdMissingLogs()
		}
	}
	for _, j := range r.judgments.where((*judgment).isAbandoned) {
		j.abandon()
	}
	facts.Holds = slices.ContainsFunc(r.judgments, (*judgment).holds)
	return facts
}

// findLatch notes the latch of an earlier run.
func (r *run) findLatch() error {
	r.disk.latched = r.dirs.Latched()
	if r.disk.latched && r.dirs.Running {
		return fmt.Errorf("node %d is being started, but Kafka will exit, because a restore on its disk is not finished. "+
			"Turn off whatever restarts the broker, and run this command again\n"+
			"If the node runs as a controller only, stop it first", r.broker.ID)
	}
	return nil
}

// latchForWriting keeps Kafka from starting on what a failed or killed run has left of a restore.
func (r *run) latchForWriting(all judgments) error {
	writes := slices.ContainsFunc(all, (*judgment).writes)
	if !writes || !r.options.startFlags().MayLatch() {
		return nil
	}
	_ = r.dirs.LatchMetadata() // The other latches suffice to protect the logs, so a failure must not stop the restore.
	return r.dirs.Latch()
}

// removeLatch ends a restore, if that is over.
func (r *run) removeLatch(start recovery.StartDecision) error {
	if start.Latch != recovery.Remove || r.options.DryRun {
		return nil
	}
	return r.dirs.Unlatch()
}

// writeLatch latches the disk of a restore that is held back, and puts the disk's latches into the result.
func (r *run) writeLatch(start recovery.StartDecision) {
	res := r.result
	if !r.isStopped() {
		return
	}
	switch start.Latch {
	case recovery.Remove:
		res.Unlatched = r.disk.latched
		return
	case recovery.Write:
		res.LatchErr = cmp.Or(r.dirs.LatchMetadata(), r.dirs.Latch())
	case recovery.Keep:
	}
	res.LatchDirs, res.LatchFiles = r.dirs.Latches()
	res.Latched = r.dirs.Latched()
	res.RisksCleanShutdown = len(res.LatchFiles) == 0 && !r.dirs.Crashed()
}

// changeMark records a hold on the disk, or its end.
func (r *run) changeMark(start recovery.StartDecision) {
	var err error
	switch {
	case r.options.DryRun, start.Mark == recovery.Keep:
	case start.Mark == recovery.Remove:
		err = r.dirs.ClearHeldBack()
	case start.State == recovery.EmptyCluster:
		err = r.markStranger()
	default:
		err = r.dirs.MarkHeldBack(logdir.Hold{OlderVariables: r.options.stale})
	}
	if err != nil {
		r.display.note(fmt.Sprintf("The log directory does not record whether the broker is held back: %v", err))
	}
}
