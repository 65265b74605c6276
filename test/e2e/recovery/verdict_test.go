// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"fmt"
	"slices"
	"strings"
)

// verdict is how a case ends.
type verdict string

const (
	recovered verdict = "recovered in full"
	// recoveredByChoice lacks only records of a disk that the operator gave up with a flag, since remote storage contradicts it.
	recoveredByChoice verdict = "recovered after a choice between histories"
	// hanging has all its records, but no disk has the marker of a transaction. The transaction stays open on every replica
	// until the operator aborts it, also if it was committed. Kafka alone has that too when such a replica leads.
	hanging      verdict = "all records, but a transaction without a marker hangs or is aborted"
	asKafkaAlone verdict = "not followed, and no worse than Kafka alone"
	// abortedByChoice is a committed transaction whose marker Kafka has truncated. With Kafka alone it hangs, which stops
	// read_committed consumers and uploads. The printed abort ends that, and hides the transaction, as the output warns.
	abortedByChoice verdict = "not followed, and a transaction that hangs with Kafka alone is aborted"
	// neverRan is a loss that Kafka alone does not have, after the start of a broker on which the command never ran.
	// Each scene has a ceiling for such cases.
	neverRan verdict = "WORSE than Kafka alone, after the start of a broker on which the command never ran"
	// overruled is such a loss after the operator started a broker that this very partition held back. It fails the test.
	overruled verdict = "WORSE than Kafka alone, after a start against DO NOT START"
	failed    verdict = "FAILED"
)

func (v verdict) fails() bool { return v == failed || v == overruled }

// tally has the verdict of each case, by its description. So a case that ran twice counts once.
type tally map[string]verdict

func (t tally) count(wanted verdict) (n int) {
	for _, v := range t {
		if v == wanted {
			n++
		}
	}
	return n
}

func (t tally) String() string {
	var parts []string
	for _, v := range []verdict{recovered, recoveredByChoice, hanging, asKafkaAlone, abortedByChoice, neverRan, overruled, failed} {
		parts = append(parts, fmt.Sprintf("%d %s", t.count(v), v))
	}
	return fmt.Sprintf("%d different cases: %s", len(t), strings.Join(parts, "; "))
}

// judgment is all that the rule needs to know of a case.
type judgment struct {
	testCase
	outcome *outcome
	// These say what the operator did for the partition.
	followed, chosen, overruled, falselyChecked, abortPrinted bool
	// control returns the outcome with Kafka alone. Its first call takes a run of the brokers.
	control func() *outcome
	// reordered is the control in the order in which the brokers came up. It is nil if Kafka's refusals did not change that.
	reordered func() *outcome
}

// verdict applies the rule. It explains a failure, and every outcome that is worse than with Kafka alone.
func (j judgment) verdict() (verdict, string) {
	faults := j.faults(j.outcome)
	if len(faults) == 0 {
		return recovered, ""
	}
	remaining := j.testCase
	if j.chosen {
		remaining = j.withoutDoubtfulReplicas()
		faults = remaining.faults(j.outcome)
	}
	switch {
	case len(faults) == 0:
		return recoveredByChoice, ""
	case j.followed && remaining.onlyHangs(faults):
		return hanging, ""
	case j.followed:
		return failed, fmt.Sprintf("The operator followed the output, but: %q\n%s", faults, j.outcome)
	}

	worse := j.beyond(faults, j.control())
	switch {
	case len(worse) == 0:
		return asKafkaAlone, ""
	case remaining.onlyHangs(worse):
		return hanging, "" // The operator has run the abort that `tiergate replicas` prints with exit code 2.
	case j.endsHang(worse, j.control()):
		return abortedByChoice, ""
	}

	comparison := fmt.Sprintf("%q\n%sKafka alone:\n%s", worse, j.outcome, j.control())
	switch {
	case j.overruled:
		return overruled, "Worse than Kafka alone, after a start against DO NOT START: " + comparison
	case j.falselyChecked:
		return neverRan, "Worse than Kafka alone, after a false --checked: " + comparison
	case j.reordered == nil:
		return failed, "Worse than Kafka alone: " + comparison
	}
	if worse = j.beyond(faults, j.reordered()); len(worse) > 0 && !remaining.onlyHangs(worse) && !j.endsHang(worse, j.reordered()) {
		return failed, fmt.Sprintf("Worse than Kafka alone in either order: %sIn the actual order:\n%s", comparison, j.reordered())
	}
	return neverRan, "Worse than Kafka alone only because the skipped broker came up first: " + comparison
}

// endsHang reports whether the printed abort explains all faults, and the transaction hangs on every leader of a control.
func (j judgment) endsHang(faults []fault, control *outcome) bool {
	hangs := !slices.ContainsFunc(control.turns, func(t turn) bool { return t.lastStable >= t.highWatermark })
	hasOtherFault := slices.ContainsFunc(faults, func(f fault) bool { return f != notCommitted(5) && f != notCommitted(6) })
	return j.abortPrinted && j.crossing == committed && hangs && !hasOtherFault
}

// beyond returns the faults that a control does not have.
func (tc testCase) beyond(faults []fault, control *outcome) []fault {
	alone := tc.faults(control)
	return slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return slices.Contains(alone, f) })
}

// withoutDoubtfulReplicas leaves out the replicas that tiergate may ask the operator to give up.
func (tc testCase) withoutDoubtfulReplicas() testCase {
	for i, st := range tc.states {
		if st == epochsRemoved || len(st.newerRecords()) > 0 {
			tc.states[i] = absent
		}
	}
	return tc
}

// onlyHangs reports whether a disk has records of a transaction whose marker no disk has, and whether that explains all faults.
func (tc testCase) onlyHangs(faults []fault) bool {
	endsInside := slices.ContainsFunc(tc.states[:], func(st state) bool { return st.originalEnd(tc.crossing) >= remoteEnd })
	if !tc.crossing.hasMarker() || !endsInside || tc.recoverableEnd() > markerOffset {
		return false
	}
	explained := []fault{stuckStable, noUpload, notCommitted(5), notCommitted(6)}
	return !slices.ContainsFunc(faults, func(f fault) bool { return !slices.Contains(explained, f) })
}
