// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/internal/placement"
	"tiergate/cmd/tiergate/internal/policy"
	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/lookup"
	"tiergate/internal/number"
	"tiergate/internal/program"
	"tiergate/internal/replica"
	"tiergate/internal/survey"
)

// How a run ends.
const (
	endComplete = "complete"
	endInDoubt  = "in_doubt"
	endTimeout  = "timeout"
	endStopped  = "stopped"
	endFailed   = "failed"
)

// lastLookTimeout bounds the lookups after tiergate has stepped out.
const lastLookTimeout = 10 * time.Second

// result is the last line of --json.
type result struct {
	Event    string  `json:"event"`
	End      string  `json:"end"`
	Node     int32   `json:"node"`
	Replicas int     `json:"replicas"`
	InSync   int     `json:"in_sync"`
	Seconds  float64 `json:"seconds"`
	// ReceivedBytes is counted. The other two are estimates.
	ReceivedBytes int64    `json:"received_bytes"`
	SavedBytes    int64    `json:"estimated_saved_bytes"`
	DroppedBytes  int64    `json:"estimated_dropped_bytes"`
	Skipped       []skip   `json:"skipped"`
	Copied        []copied `json:"not_skipped"`
	Doubts        []doubt  `json:"in_doubt"`

	// bootstrap is an address for the commands that it suggests.
	bootstrap string
	// current: the numbers of replicas are from the end of the run.
	current bool
}

type skip struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Start     int64  `json:"start"`
}

type copied struct {
	Topic     string        `json:"topic"`
	Partition int32         `json:"partition"`
	Reason    policy.Reason `json:"reason"`
}

// doubt is a replica that is not proven whole. State is a survey.State or a replica.Reason.
type doubt struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	State     string `json:"state"`
}

var doubtSentences = map[string]string{
	string(survey.Damaged):          "DAMAGED: as leader it would delete remote data",
	string(survey.Suspect):          "its log start is above the leader's",
	string(survey.Building):         "it has not read its leader epochs from remote storage",
	string(survey.Unknown):          "its state could not be read",
	replica.NoEpochs.String():       "it lost its leader epochs, and tiergate kept it out of the ISR",
	replica.UncheckedStart.String(): "it began at an offset that was not checked",
	replica.Moving.String():         "its skip was neither finished nor taken back",
}

// result collects what has become of the replicas. Without findings it makes a last survey.
func (r *run) result(ctx context.Context, found *findings, unfinished []replica.Status) *result {
	ctx, cancel := context.WithTimeout(ctx, lastLookTimeout)
	defer cancel()
	res := &result{Event: "result", Node: r.broker.ID, Skipped: []skip{}, Copied: []copied{}, Doubts: []doubt{}, current: found != nil}
	fates := r.mover.snapshot()
	if found == nil {
		if v, err := r.cluster.Describe(ctx, r.cluster.Client, nil); err == nil {
			r.view, res.current = v, true
		}
		// Of a broker that is down, only what tiergate has touched is in doubt.
		found = r.survey(ctx, slices.DeleteFunc(slices.Clone(r.view.Replicas), func(a placement.Assigned) bool {
			return !a.InSync && !r.view.Lists(r.broker.ID) && !fates[a.Partition].chosen
		}))
	}
	res.Replicas, res.InSync = len(r.view.Replicas), len(r.view.Replicas)-len(r.view.Behind())
	for _, n := range r.view.Brokers {
		res.bootstrap = cmp.Or(res.bootstrap, n.Address())
	}

	doubts := map[lookup.Partition]doubt{}
	for _, d := range found.open {
		doubts[lookup.Partition{Topic: d.Topic, Index: d.Partition}] = d
	}
	for _, s := range unfinished {
		// The proxy may have missed how a replica went on. The survey has checked one that is in sync, but not its start.
		p := lookup.Partition{Topic: s.Topic, Index: s.Partition}
		i, has := slices.BinarySearchFunc(r.view.Replicas, p, placement.Assigned.Compare)
		if has && (!r.view.Replicas[i].InSync || s.Reason == replica.UncheckedStart) {
			doubts[p] = doubt{s.Topic, s.Partition, s.Reason.String()}
		}
	}
	for _, d := range found.damaged {
		doubts[lookup.Partition{Topic: d.Topic, Index: d.Partition}] = d
	}
	for _, p := range slices.SortedFunc(maps.Keys(doubts), lookup.Partition.Compare) {
		res.Doubts = append(res.Doubts, doubts[p])
	}

	configs := r.cluster.Configs(ctx, placement.TopicsOf(r.view.Replicas))
	for _, a := range r.view.Replicas {
		f, config := fates[a.Partition], configs[a.Topic]
		res.SavedBytes, res.DroppedBytes = res.SavedBytes+f.total.saved, res.DroppedBytes+f.total.dropped
		switch {
		case f.start > 0:
			res.Skipped = append(res.Skipped, skip{a.Topic, a.Index, f.start})
		case r.wasBehind[a.Partition].since.IsZero():
		case config.Err == nil && !config.Tiered:
			res.Copied = append(res.Copied, copied{a.Topic, a.Index, policy.NotTiered})
		default:
			res.Copied = append(res.Copied, copied{a.Topic, a.Index, cmp.Or(f.why, policy.NotSeen)})
		}
	}
	return res
}

func (res *result) whole() bool {
	return res.current && res.Replicas > 0 && res.InSync == res.Replicas && len(res.Doubts) == 0
}

func (res *result) exitCode() int {
	switch {
	case res.End == endComplete:
		return program.ExitOK
	case res.End == endFailed:
		return program.ExitFault
	case res.End == endStopped && len(res.Doubts) == 0:
		return program.ExitCutShort
	}
	return program.ExitIncomplete
}

func (res *result) text() string {
	var out strings.Builder
	if res.End == endComplete {
		fmt.Fprintf(&out, "Node %d is in sync: %s, proven whole, after %.1f s.\n", res.Node, program.Count(res.Replicas, "replica"), res.Seconds)
	} else {
		how := map[string]string{endInDoubt: "Ended", endTimeout: "Timed out", endStopped: "Stopped", endFailed: "Failed"}[res.End]
		fmt.Fprintf(&out, "%s after %.1f s. Node %d had %d of %s in sync.\n", how, res.Seconds, res.Node, res.InSync, program.Count(res.Replicas, "replica"))
	}
	if len(res.Skipped) > 0 {
		fmt.Fprintf(&out, "%s skipped: an estimated %s saved", program.Count(len(res.Skipped), "partition"), number.Bytes(res.SavedBytes))
		if res.DroppedBytes > 0 {
			fmt.Fprintf(&out, ", and %s dropped locally", number.Bytes(res.DroppedBytes))
		}
		out.WriteString(".\n")
	}
	if res.ReceivedBytes > 0 {
		fmt.Fprintf(&out, "The leaders sent %s through tiergate.\n", number.Bytes(res.ReceivedBytes))
	}
	if len(res.Copied) > 0 {
		var why terminal.Groups
		for _, c := range res.Copied {
			why.Add(c.Reason.Sentence(), lookup.Partition{Topic: c.Topic, Index: c.Partition}.String())
		}
		fmt.Fprintf(&out, "%s did not skip:\n%s", program.Count(len(res.Copied), "partition"), why)
	}
	if len(res.Doubts) > 0 {
		var why terminal.Groups
		for _, d := range res.Doubts {
			why.Add(cmp.Or(doubtSentences[d.State], d.State), lookup.Partition{Topic: d.Topic, Index: d.Partition}.String())
		}
		fmt.Fprintf(&out, "IN DOUBT, %s:\n%s", program.Count(len(res.Doubts), "partition"), why)
		fmt.Fprintf(&out, "Do not let node %d lead them yet. \"tiergate replicas -b %s\" shows whether they are damaged, and how to repair them.\n",
			res.Node, program.Printable(res.bootstrap))
	}
	out.WriteString("The broker replicates directly, and no rule is left.\n")
	return out.String()
}
