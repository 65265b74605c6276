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
	// overruled is a loss that Kafka alone does not have. The operator started a broker although this very partition
	// made the exit code 2. Each scene has a limit for such cases.
	overruled verdict = "WORSE than Kafka alone, after a start against exit code 2"
	failed    verdict = "FAILED"
)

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
	for _, v := range []verdict{recovered, recoveredByChoice, hanging, asKafkaAlone, overruled, failed} {
		parts = append(parts, fmt.Sprintf("%d %s", t.count(v), v))
	}
	return fmt.Sprintf("%d different cases: %s", len(t), strings.Join(parts, "; "))
}

// judgment is all that the rule needs to know of a case.
type judgment struct {
	testCase
	outcome *outcome
	// These say what the operator did for the partition.
	followed, chosen, overruled bool
	// control returns the outcome with Kafka alone. Its first call takes a run of the brokers.
	control func() *outcome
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

	alone := j.faults(j.control())
	worse := slices.DeleteFunc(faults, func(f fault) bool { return slices.Contains(alone, f) })
	switch {
	case len(worse) == 0:
		return asKafkaAlone, ""
	case j.onlyHangs(worse):
		return hanging, "" // The operator has run the abort that `tiergate replicas` prints with exit code 2.
	}

	comparison := fmt.Sprintf("%q\n%sKafka alone:\n%s", worse, j.outcome, j.control())
	if j.overruled {
		return overruled, "Worse than Kafka alone, after a start against exit code 2: " + comparison
	}
	return failed, "Worse than Kafka alone, without exit code 2: " + comparison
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
