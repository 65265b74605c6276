// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/proxy/replica"
	"tiergate/upstream/lookup"
	"tiergate/upstream/survey"
)

// doubtSentences explain the states for which this command does not use survey.State.Sentence.
var doubtSentences = map[string]string{
	string(survey.Unreadable): "UNREADABLE: the broker fails to read its records from remote storage; " +
		"\"tiergate replicas --read\" shows the cause",
	string(survey.NotRead):          "it is not shown that the broker can read its records from remote storage",
	stateOffline:                    "offline: its log directory has failed",
	stateLost:                       "LOST: the broker had the only copy, and has started with an empty log",
	replica.NoEpochs.String():       "it lost its leader epochs, and tiergate kept it out of the ISR",
	replica.UncheckedStart.String(): "it began at an offset that was not checked",
	replica.Moving.String():         "its skip was neither finished nor taken back",
}

// text is the result for people.
func (res *result) text() string {
	var out strings.Builder
	if res.End == endComplete {
		fmt.Fprintf(&out, "Node %d is in sync: %s, verified, after %.1f s.\n", res.Node, program.Count(res.Replicas, "replica"), res.Seconds)
	} else {
		how := map[string]string{endInDoubt: "Ended", endTimeout: "Timed out", endStopped: "Stopped", endFailed: "Failed"}[res.End]
		fmt.Fprintf(&out, "%s after %.1f s. Node %d had %d of %s in sync.\n",
			how, res.Seconds, res.Node, res.InSync, program.Count(res.Replicas, "replica"))
	}
	if len(res.Skipped) > 0 {
		fmt.Fprintf(&out, "%s skipped: an estimated %s saved.\n", program.Count(len(res.Skipped), "partition"), output.Bytes(res.SavedBytes))
	}
	if res.Read > 0 {
		fmt.Fprintf(&out, "The broker has delivered records from remote storage for a sample of %s.\n", program.Count(res.Read, "partition"))
	}
	if res.ReceivedBytes > 0 {
		fmt.Fprintf(&out, "The leaders sent %s through tiergate.\n", output.Bytes(res.ReceivedBytes))
	}
	if len(res.Copied) > 0 {
		var why output.Groups
		for _, c := range res.Copied {
			why.Add(c.Reason.Sentence(), lookup.Partition{Topic: c.Topic, Index: c.Partition}.String())
		}
		fmt.Fprintf(&out, "%s did not skip:\n%s", program.Count(len(res.Copied), "partition"), why)
	}
	if len(res.Doubts) > 0 {
		var why output.Groups
		for _, d := range res.Doubts {
			why.Add(cmp.Or(doubtSentences[d.State], survey.State(d.State).Sentence()), d.partition().String())
		}
		fmt.Fprintf(&out, "IN DOUBT, %s:\n%s", program.Count(len(res.Doubts), "partition"), why)
	}
	if slices.ContainsFunc(res.Doubts, func(d doubt) bool { return d.State != stateOffline && d.State != stateLost }) {
		fmt.Fprintf(&out, "Do not let node %d lead them yet. "+
			"\"tiergate replicas -b %s\" shows whether they are damaged, and how to repair them.\n",
			res.Node, program.Printable(res.bootstrap))
	}
	out.WriteString("The broker replicates directly, and no rule is left.\n")
	return out.String()
}
