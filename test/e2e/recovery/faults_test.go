// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// fault is one way in which an outcome falls short of a full recovery. Two outcomes are compared by their sets of faults.
type fault string

const (
	newerDropped fault = "records of the newer history are gone"
	unreadable   fault = "a read fails"
	stuckStable  fault = "the last stable offset is stuck"
	noWrite      fault = "a write fails"
	writeLost    fault = "a new record is lost"
	noUpload     fault = "uploads stop"
	cannotLead   fault = "a replica cannot lead"
)

func notCommitted(offset int64) fault {
	return fault(fmt.Sprint("read_committed lacks offset ", offset))
}

func abortedDelivered(offset int64) fault {
	return fault(fmt.Sprint("read_committed gets the aborted offset ", offset))
}

// recoverableEnd is the offset up to which a disk or remote storage has the original history.
func (tc testCase) recoverableEnd() int64 {
	end := int64(remoteEnd)
	for _, st := range tc.states {
		end = max(end, st.originalEnd(tc.crossing))
	}
	return end
}

// abortedRecord reports whether the record at an offset was aborted, and whether Kafka can still know that.
func (tc testCase) abortedRecord(offset int64) (isAborted, knowable bool) {
	if tc.crossing == aborted && (offset == 5 || offset == 6) {
		return true, tc.recoverableEnd() > markerOffset
	}
	return tc.crossing == open && offset >= remoteEnd, true
}

func (tc testCase) faults(o *outcome) []fault {
	found := map[fault]bool{}
	leaders := map[int32]bool{}
	for number, t := range o.turns {
		leaders[t.leader] = true
		for _, f := range slices.Concat(tc.recordFaults(t.reading), t.serviceFaults()) {
			found[f] = true
		}
		for earlier, e := range o.turns[:number+1] {
			if e.written >= 0 && t.uncommitted[e.written] != turnLabel(earlier) {
				found[writeLost] = true
			}
		}
	}
	if len(leaders) < len(replicaNodes) {
		found[cannotLead] = true
	}
	for base := int64(0); base < remoteEnd; base += 2 {
		if !slices.Contains(o.segments, base) {
			found[fault(fmt.Sprintf("remote segment %d is deleted", base))] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

func (tc testCase) recordFaults(r reading) (found []fault) {
	for offset := range tc.recoverableEnd() {
		if tc.crossing.hasMarker() && offset == markerOffset {
			continue
		}
		want := label(originalLabel, offset)
		if r.uncommitted[offset] != want {
			found = append(found, fault(fmt.Sprintf("offset %d is lost", offset)))
		}
		switch isAborted, knowable := tc.abortedRecord(offset); {
		case !isAborted && r.committed[offset] != want:
			found = append(found, notCommitted(offset))
		case isAborted && knowable && r.committed[offset] == want:
			found = append(found, abortedDelivered(offset))
		}
	}
	delivered := slices.Collect(maps.Values(r.uncommitted))
	for _, st := range tc.states {
		if slices.ContainsFunc(st.newerRecords(), func(label string) bool { return !slices.Contains(delivered, label) }) {
			found = append(found, newerDropped)
		}
	}
	return found
}

func (t turn) serviceFaults() (found []fault) {
	if t.err != nil {
		found = append(found, unreadable)
	}
	if t.lastStable < t.highWatermark {
		found = append(found, stuckStable)
	}
	if t.written < 0 {
		found = append(found, noWrite)
	}
	if !t.uploaded {
		found = append(found, noUpload)
	}
	return found
}

func (o *outcome) String() string {
	var text strings.Builder
	for _, t := range o.turns {
		fmt.Fprintf(&text, "  leader %d: log start %d, last stable %d, end %d, uploads %t; %s",
			t.leader, t.logStart, t.lastStable, t.highWatermark, t.uploaded, t.records())
		if t.err != nil {
			fmt.Fprintf(&text, "; %v", t.err)
		}
		text.WriteString("\n")
	}
	return text.String() + fmt.Sprintf("  original remote segments: %v\n", o.segments)
}

// records lists the labels. Those that read_committed does not get are in parentheses.
func (r reading) records() string {
	var labels []string
	for _, offset := range slices.Sorted(maps.Keys(r.uncommitted)) {
		label := strings.TrimPrefix(r.uncommitted[offset], originalLabel+"@")
		if r.committed[offset] == "" {
			label = "(" + label + ")"
		}
		labels = append(labels, label)
	}
	return "records " + strings.Join(labels, " ")
}
