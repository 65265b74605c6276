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
	hanging verdict = "all records, but a transaction without a marker hangs or is aborted"
	// warned is a loss that tiergate announced with exit code 2, for an operator who did not follow the output.
	warned       verdict = "not followed, and told with exit code 2"
	asKafkaAlone verdict = "not followed, and no worse than Kafka alone"
	// markerUnseen is a known limit. Only the broker that the operator skipped had the marker of a transaction, so the
	// transaction ends the wrong way. With Kafka alone it hangs, or the whole remote log is deleted.
	markerUnseen verdict = "skipped the broker with a transaction's marker, without --checked"
	failed       verdict = "FAILED"
)

// tally has the verdict of each case, by its description. So a case that ran twice counts once.
type tally map[string]verdict

func (t tally) String() string {
	counts := map[verdict]int{}
	for _, v := range t {
		counts[v]++
	}
	var parts []string
	for _, v := range []verdict{recovered, recoveredByChoice, hanging, warned, asKafkaAlone, markerUnseen, failed} {
		parts = append(parts, fmt.Sprintf("%d %s", counts[v], v))
	}
	return fmt.Sprintf("%d different cases: %s", len(t), strings.Join(parts, "; "))
}

// judgment is all that the rule needs to know of a case.
type judgment struct {
	testCase
	outcome *outcome
	// These say what the operator did for the partition.
	followed, chosen, warned, omitsChecked bool
	// skipped is the node on which the operator ran nothing, or 0.
	skipped int32
	// control returns the outcome with Kafka alone. Its first call takes a run of the brokers.
	control func() *outcome
}

// verdict applies the rule. It explains a failure.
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
	case j.warned || j.chosen:
		return warned, ""
	}
	alone := j.faults(j.control())
	worse := slices.DeleteFunc(faults, func(f fault) bool { return slices.Contains(alone, f) })
	switch {
	case len(worse) == 0:
		return asKafkaAlone, ""
	case j.onlyHangs(worse):
		return hanging, "" // The operator has run the abort that `tiergate replicas` prints with exit code 2.
	case j.omitsChecked && j.onlyMissesMarker(j.skipped, worse):
		return markerUnseen, ""
	}
	return failed, fmt.Sprintf("Worse than Kafka alone, without exit code 2: %q\n%sKafka alone:\n%s", worse, j.outcome, j.control())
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

// onlyMissesMarker reports whether only the skipped node has a transaction's marker, and the only fault is that transaction's result.
func (tc testCase) onlyMissesMarker(skipped int32, faults []fault) bool {
	seen := tc
	for i, node := range replicaNodes {
		if node == skipped {
			seen.states[i] = absent
		}
	}
	isUnseen := tc.crossing.hasMarker() && tc.recoverableEnd() > markerOffset && seen.recoverableEnd() <= markerOffset
	return isUnseen && len(faults) == 1 && (faults[0] == abortedDelivered(5) || faults[0] == notCommitted(5))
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
