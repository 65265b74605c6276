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

// States of a doubt that only a run knows.
const (
	stateOffline = "offline"
	stateLost    = "lost"
)

const (
	// lastLookTimeout bounds the lookups after the redirect has ended.
	lastLookTimeout = 20 * time.Second
	// lastSurveys is how often a replica is surveyed then that Kafka is building.
	lastSurveys = 3
)

// result is the last line of --json.
type result struct {
	Event string `json:"event"`
	End   string `json:"end"`
	// Cause is why a run has failed.
	Cause    string  `json:"cause,omitempty"`
	Node     int32   `json:"node"`
	Replicas int     `json:"replicas"`
	InSync   int     `json:"in_sync"`
	Seconds  float64 `json:"seconds"`
	// ReceivedBytes is counted. The other two are estimates.
	ReceivedBytes int64 `json:"received_bytes"`
	SavedBytes    int64 `json:"estimated_saved_bytes"`
	DroppedBytes  int64 `json:"estimated_dropped_bytes"`
	// Read counts the replicas whose remote records the broker has delivered.
	Read    int      `json:"read_from_remote_storage"`
	Skipped []skip   `json:"skipped"`
	Copied  []copied `json:"not_skipped"`
	Doubts  []doubt  `json:"in_doubt"`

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

// doubt is a replica that could not be verified. State is a key of doubtSentences.
type doubt struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	State     string `json:"state"`
}

var doubtSentences = map[string]string{
	string(survey.Damaged): "DAMAGED: as leader it would delete remote data",
	string(survey.Unreadable): "UNREADABLE: the broker fails to read its records from remote storage; " +
		"\"tiergate replicas --read\" shows the cause",
	string(survey.NotRead):          "it is not shown that the broker can read its records from remote storage",
	stateOffline:                    "offline: its log directory has failed",
	stateLost:                       "LOST: the broker had the only copy, and has started with an empty log",
	string(survey.Suspect):          "its log start is above the leader's",
	string(survey.Building):         "it has not read its leader epochs from remote storage",
	string(survey.Unknown):          "its state could not be read",
	replica.NoEpochs.String():       "it lost its leader epochs, and tiergate kept it out of the ISR",
	replica.UncheckedStart.String(): "it began at an offset that was not checked",
	replica.Moving.String():         "its skip was neither finished nor taken back",
}

// result collects what has become of the replicas. Without findings it makes a last survey.
func (r *run) result(ctx context.Context, found *findings, unfinished []replica.Status, counts map[int32]traffic) *result {
	ctx, cancel := context.WithTimeout(ctx, lastLookTimeout)
	defer cancel()
	res := &result{Event: "result", Node: r.broker.ID, Skipped: []skip{}, Copied: []copied{}, current: found != nil}
	v, histories := r.view.Load(), r.mover.snapshot()
	if found == nil {
		if last, err := r.cluster.Describe(ctx, r.cluster.Client, nil); err == nil {
			v, res.current = last, true
		}
		// Of a broker that is down, only what tiergate has touched is in doubt.
		found = r.lastSurvey(ctx, slices.DeleteFunc(slices.Clone(v.Replicas), func(a placement.Assigned) bool {
			return !a.InSync && !v.Lists(r.broker.ID) && !histories[a.Partition].chosen
		}))
	}
	res.Replicas = len(v.Replicas)
	res.InSync = len(v.Replicas) - len(v.Behind())
	res.Read = found.read
	res.Doubts = r.doubts(v, found, unfinished)
	for _, n := range v.Brokers {
		res.bootstrap = cmp.Or(res.bootstrap, n.Address())
	}
	configs := r.cluster.Configs(ctx, placement.TopicsOf(v.Replicas))
	for _, a := range v.Replicas {
		f := histories[a.Partition]
		res.SavedBytes, res.DroppedBytes = res.SavedBytes+f.total.saved, res.DroppedBytes+f.total.dropped
		if f.start > 0 {
			res.Skipped = append(res.Skipped, skip{a.Topic, a.Index, f.start})
		} else if _, ok := r.wasBehind[a.Partition]; ok {
			res.Copied = append(res.Copied, copied{a.Topic, a.Index, r.whyCopied(a, f, configs[a.Topic], counts)})
		}
	}
	return res
}

// lastSurvey leaves out the replicas that Kafka was just building, and has finished a moment later.
func (r *run) lastSurvey(ctx context.Context, replicas []placement.Assigned) *findings {
	found := r.survey(ctx, replicas)
	isBuilding := func(d doubt) bool { return d.State == string(survey.Building) }
	for range lastSurveys - 1 {
		var building []placement.Assigned
		for _, d := range found.open {
			if i, ok := slices.BinarySearchFunc(replicas, d.partition(), placement.Assigned.Compare); ok && isBuilding(d) {
				building = append(building, replicas[i])
			}
		}
		if len(building) == 0 || !r.clock.sleep(ctx, lookEvery) {
			break
		}
		again := r.survey(ctx, building)
		found.open, found.damaged = append(slices.DeleteFunc(found.open, isBuilding), again.open...), append(found.damaged, again.damaged...)
	}
	return found
}

func (d doubt) partition() lookup.Partition {
	return lookup.Partition{Topic: d.Topic, Index: d.Partition}
}

// doubts returns the worst that is known of each replica, sorted.
func (r *run) doubts(v *placement.View, found *findings, unfinished []replica.Status) []doubt {
	doubts := map[lookup.Partition]doubt{}
	for _, d := range found.open {
		doubts[d.partition()] = d
	}
	for _, s := range unfinished {
		// The proxy may have missed how a replica went on. The survey has checked one that is in sync, but not its start.
		d := doubt{s.Topic, s.Partition, s.Reason.String()}
		i, has := slices.BinarySearchFunc(v.Replicas, d.partition(), placement.Assigned.Compare)
		if has && (!v.Replicas[i].InSync || s.Reason == replica.UncheckedStart) {
			doubts[d.partition()] = d
		}
	}
	for _, d := range found.damaged {
		doubts[d.partition()] = d
	}
	for _, a := range v.Replicas {
		if loss, ok := r.lost[a.Partition]; ok && (loss == lossConfirmed || a.Leader == r.broker.ID && v.Lists(r.broker.ID)) {
			doubts[a.Partition] = doubt{a.Topic, a.Index, stateLost}
		}
	}
	all := []doubt{}
	for _, p := range slices.SortedFunc(maps.Keys(doubts), lookup.Partition.Compare) {
		all = append(all, doubts[p])
	}
	return all
}

// whyCopied returns the reason for a replica that was out of sync, and has not skipped.
func (r *run) whyCopied(a placement.Assigned, f history, config placement.TopicConfig, counts map[int32]traffic) policy.Reason {
	switch {
	case a.Offline:
		return policy.Offline
	case r.lost.has(a.Partition):
		return policy.OnlyReplica
	case config.Err == nil && !config.Tiered:
		return policy.NotTiered
	case f.why != "":
		return f.why
	case !r.policy.Chosen(a.Topic):
		return policy.NotChosen
	case r.mover.wasDenied():
		return policy.Reason(replica.Denied.String())
	case a.InSync && (counts[a.Leader].fetches > 0 || a.Leader == r.broker.ID):
		return policy.InSync // the mover sees each replica that lacks records
	}
	return policy.NotSeen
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
		fmt.Fprintf(&out, "%s after %.1f s. Node %d had %d of %s in sync.\n",
			how, res.Seconds, res.Node, res.InSync, program.Count(res.Replicas, "replica"))
	}
	if len(res.Skipped) > 0 {
		fmt.Fprintf(&out, "%s skipped: an estimated %s saved", program.Count(len(res.Skipped), "partition"), number.Bytes(res.SavedBytes))
		if res.DroppedBytes > 0 {
			fmt.Fprintf(&out, ", and %s dropped locally", number.Bytes(res.DroppedBytes))
		}
		out.WriteString(".\n")
	}
	if res.Read > 0 {
		fmt.Fprintf(&out, "The broker has delivered records from remote storage for a sample of %s.\n", program.Count(res.Read, "partition"))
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
			why.Add(cmp.Or(doubtSentences[d.State], d.State), d.partition().String())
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
