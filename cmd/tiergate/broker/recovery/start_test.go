// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import "testing"

func TestDecideStart(t *testing.T) {
	var (
		protect    = StartFlags{Protect: true}
		restore    = StartFlags{Restore: true}
		bestEffort = StartFlags{BestEffort: true}
		anyLoss    = StartFlags{AcceptsEveryLoss: true, AcceptsMetadataLoss: true}
	)
	// checked is a run that has judged every log.
	checked := func(cluster Cluster, f StartFacts) StartFacts {
		f.Cluster = cluster
		f.Judged = true
		f.Work = WorkComplete
		return f
	}
	for name, c := range map[string]struct {
		facts StartFacts
		want  StartDecision
	}{
		"an intact disk ends an earlier hold": {
			checked(OwnCluster, StartFacts{StartFlags: protect, Mark: HeldMark}),
			StartDecision{State: MayStart, Mark: Remove},
		},
		"no broker responds to a used disk": {
			StartFacts{StartFlags: protect},
			StartDecision{State: NotChecked},
		},
		"no broker responds after a hold": {
			StartFacts{StartFlags: protect, Mark: HeldMark},
			StartDecision{State: StillHeld, HeldBack: true, Mark: Write},
		},
		"no broker responds to a new disk": {
			StartFacts{StartFlags: protect, LacksBroker: true},
			StartDecision{State: AwaitsBroker, HeldBack: true, Mark: Write},
		},
		"a lost log before a start": {
			checked(OwnCluster, StartFacts{StartFlags: protect, Holds: true}),
			StartDecision{State: WouldLose, HeldBack: true, Mark: Write},
		},
		"a lost log with --best-effort": {
			checked(OwnCluster, StartFacts{StartFlags: bestEffort, Holds: true}),
			StartDecision{State: WouldLose, HeldBack: true, Mark: Remove},
		},
		"the first run of a restore": {
			checked(OwnCluster, StartFacts{StartFlags: restore, Holds: true, Postponed: true}),
			StartDecision{State: WouldLose, HeldBack: true, Latch: Write},
		},
		"the last run of a restore": {
			checked(OwnCluster, StartFacts{StartFlags: restore, WasLatched: true, IsLatched: true}),
			StartDecision{State: MayStart, Latch: Remove, Mark: Remove},
		},
		"a latch that cannot be removed": {
			checked(OwnCluster, StartFacts{StartFlags: restore, WasLatched: true, IsLatched: true, LatchIsStuck: true}),
			StartDecision{State: RestoreUnfinished, HeldBack: true},
		},
		"a latch without --restore": {
			checked(OwnCluster, StartFacts{WasLatched: true, IsLatched: true, Postponed: true}),
			StartDecision{State: RestoreUnfinished, HeldBack: true},
		},
		"every loss is accepted, and no broker responds": {
			StartFacts{StartFlags: anyLoss, Mark: HeldMark, WasLatched: true, IsLatched: true},
			StartDecision{State: NotChecked, Latch: Remove, Mark: Remove},
		},
		"every loss is accepted, after half a restore": {
			StartFacts{StartFlags: anyLoss, Cluster: OwnCluster, Judged: true, IsLatched: true, Abandoned: true},
			StartDecision{State: RestoreUnfinished, HeldBack: true},
		},
		"an empty cluster before a start": {
			checked(EmptyMajority, StartFacts{StartFlags: protect}),
			StartDecision{State: EmptyCluster, HeldBack: true, Mark: Write},
		},
		"an empty cluster in a run by hand": {
			checked(EmptyMajority, StartFacts{}),
			StartDecision{State: EmptyCluster, Mark: Write},
		},
		"the empty cluster has stopped": {
			StartFacts{StartFlags: protect, Mark: EmptyClusterMark},
			StartDecision{State: EmptyCluster, HeldBack: true, Mark: Write},
		},
		"a voter leads a small empty cluster": {
			checked(EmptyLeader, StartFacts{StartFlags: protect}),
			StartDecision{State: AwaitsStop, HeldBack: true},
		},
		"a small empty cluster begins no hold": {
			checked(EmptyMinority, StartFacts{StartFlags: protect}),
			StartDecision{State: NotChecked},
		},
		"a small empty cluster ends no hold": {
			checked(EmptyMinority, StartFacts{StartFlags: protect, Mark: HeldMark}),
			StartDecision{State: StillHeld, HeldBack: true, Mark: Write},
		},
		"all topics were deleted": {
			checked(DoubtfulCluster, StartFacts{StartFlags: protect}),
			StartDecision{State: NotChecked},
		},
	} {
		c.facts.Stopped = true
		if got := DecideStart(c.facts); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// everyStart yields all combinations of facts, also those that no run can have.
func everyStart(yield func(StartFacts) bool) {
	var f StartFacts
	switches := []*bool{
		&f.Restore, &f.Protect, &f.BestEffort, &f.DryRun, &f.AcceptsEveryLoss, &f.AcceptsMetadataLoss, &f.Stopped,
		&f.WasLatched, &f.IsLatched, &f.LatchIsStuck, &f.LacksBroker, &f.Judged, &f.Holds, &f.Postponed, &f.Abandoned,
	}
	for bits := range 1 << len(switches) {
		for i, s := range switches {
			*s = bits>>i&1 == 1
		}
		for f.Mark = range EmptyClusterMark + 1 {
			for f.Cluster = range EmptyMajority + 1 {
				for f.Work = range WorkComplete + 1 {
					if !yield(f) {
						return
					}
				}
			}
		}
	}
}

func TestEveryStart(t *testing.T) {
	for f := range everyStart {
		d := DecideStart(f)
		isChecked := f.Judged && f.Cluster == OwnCluster
		isOverruled := f.AcceptsEveryLoss || f.BestEffort
		var fault string
		switch {
		case d.State == MayStart && (!isChecked || f.Holds):
			fault = "a start without a complete check"
		case f.Stopped && f.IsLatched && d.Latch != Remove && !d.HeldBack:
			fault = "a latch that is not reported"
		case d.Mark == Remove && d.State != MayStart && !isOverruled:
			fault = "a hold ends without a check or a flag"
		case d.Latch == Remove && !f.AcceptsEveryLoss && (!isChecked || !f.Restore):
			fault = "a restore ends without its comparisons"
		case !f.Stopped && (d.Latch != Keep || d.Mark != Keep):
			fault = "a running broker's disk is changed"
		}
		if fault != "" {
			t.Fatalf("%s: %+v gives %+v", fault, f, d)
		}
	}
}
