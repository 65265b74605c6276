// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"slices"
	"time"

	"tiergate/cache/tiered"
	"tiergate/cmd/tiergate/internal/placement"
	"tiergate/cmd/tiergate/internal/policy"
	"tiergate/internal/lookup"
	"tiergate/internal/program"
)

// How a run ends.
const (
	endComplete   = "complete"
	endWouldLose  = "would_lose"
	endInDoubt    = "in_doubt"
	endIncomplete = "incomplete"
	endTimeout    = "timeout"
	endStopped    = "stopped"
	endFailed     = "failed"
)

var exitCodes = map[string]int{
	endComplete: program.ExitOK, endFailed: program.ExitFault, endStopped: program.ExitCutShort,
	endWouldLose: program.ExitIncomplete, endInDoubt: program.ExitIncomplete, endIncomplete: program.ExitIncomplete, endTimeout: program.ExitIncomplete,
}

// result is the last line of --json. A nil number is unknown.
type result struct {
	Event  string `json:"event"`
	End    string `json:"end"`
	DryRun bool   `json:"dry_run"`
	Node   int32  `json:"node"`
	// Replicas are all of the broker or, with a plan, the new ones.
	Replicas    int        `json:"replicas"`
	Seconds     float64    `json:"seconds"`
	SavedBytes  int64      `json:"estimated_saved_bytes"`
	CopiedBytes *int64     `json:"estimated_copied_bytes"`
	Prepared    []prepared `json:"prepared"`
	NotPrepared []left     `json:"not_prepared"`

	// These are of partitions without a leader.
	Restored       []restored   `json:"restored"`
	Lost           []lost       `json:"not_restored"`
	Groups         []groupAhead `json:"groups_ahead"`
	GroupsComplete bool         `json:"groups_complete"`
	groupsErr      error

	// These are of a plan.
	InSync     *int    `json:"in_sync"`
	RemoteRead bool    `json:"remote_read"`
	Doubts     []doubt `json:"in_doubt"`
	Removed    []name  `json:"removed"`
}

func newResult(node int32) *result {
	return &result{Event: "result", Node: node, Restored: []restored{}, Lost: []lost{}, Groups: []groupAhead{}, Doubts: []doubt{}, Removed: []name{}}
}

type name struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

func nameOf(p lookup.Partition) name { return name{p.Topic, p.Index} }

func (n name) id() lookup.Partition { return lookup.Partition{Topic: n.Topic, Index: n.Partition} }

type prepared struct {
	name
	Start    int64  `json:"start"`
	LogDir   string `json:"log_dir"`
	Replaced bool   `json:"replaced"`
}

type left struct {
	name
	Reason policy.Reason `json:"reason"`
}

type restored struct {
	name
	// Start is the first offset that comes back, and End the one after the last.
	Start  int64      `json:"start"`
	End    int64      `json:"end"`
	Newest *time.Time `json:"newest_record"`
	// MayLead: Kafka may elect this broker as soon as it starts.
	MayLead     bool    `json:"may_lead"`
	Others      []int32 `json:"other_replicas"`
	MayHaveMore []int32 `json:"may_have_more"`
	HaveMore    []int32 `json:"have_more"`
}

func restoredOf(p *partition, log tiered.Log, self int32, leads func(*partition) bool) restored {
	r := restored{
		name: nameOf(p.Partition), Start: log.Epochs[0].Offset, End: log.End, MayLead: leads(p), MayHaveMore: []int32{}, HaveMore: []int32{},
		Others: slices.DeleteFunc(slices.Clone(p.replicas), func(id int32) bool { return id == self }),
	}
	if newest := time.UnixMilli(log.MaxTimestamp).UTC(); log.MaxTimestamp >= 0 && newest.Year() <= 9999 { // producers choose it
		r.Newest = &newest
	}
	return r
}

type lost struct {
	name
	Reason  refusal `json:"reason"`
	Detail  string  `json:"detail,omitempty"`
	MayLead bool    `json:"may_lead"`
}

// doubt is a replica of a plan that is not in sync and proven. State is a survey.State, or one of the constants.
type doubt struct {
	name
	State string `json:"state"`
}

const (
	canceled     = "canceled"
	topicDeleted = "topic_deleted"
	wrongTopic   = "topic_recreated"
)

func (res *result) doubt(p lookup.Partition, state string) {
	res.Doubts = append(res.Doubts, doubt{nameOf(p), state})
}

// sum puts the candidates into the result, and returns them as a plan.
func (r *run) sum() []policy.Planned {
	slices.SortFunc(r.candidates, func(a, b *candidate) int { return a.Compare(b.Partition) })
	res := r.result
	res.Prepared, res.NotPrepared, res.SavedBytes, res.CopiedBytes = []prepared{}, []left{}, 0, new(int64)
	plan := make([]policy.Planned, len(r.candidates))
	for i, c := range r.candidates {
		if c.why == "" && (c.dir == nil || c.folder == nil && !r.options.DryRun) {
			c.why = notWritten
		}
		plan[i] = policy.Planned{Event: "plan", Topic: c.Topic, Partition: c.Index, Skips: c.why == "", Reason: c.why, Amounts: policy.AmountsOf(c.ToGo(), 0, 0)}
		if c.why == "" {
			plan[i].Amounts = policy.AmountsOf(c.ToGo()-c.Saved(), c.Saved(), c.OwnBytes)
			res.Prepared, res.SavedBytes = append(res.Prepared, prepared{nameOf(c.Partition), c.log.End, c.dir.Path, c.old != nil}), res.SavedBytes+c.Saved()
		} else {
			res.NotPrepared = append(res.NotPrepared, left{nameOf(c.Partition), c.why})
		}
		res.CopiedBytes = policy.Plus(res.CopiedBytes, *cmp.Or(plan[i].Copied, new(int64(placement.Unknown))))
	}
	return plan
}

// finish completes the result, and prints it.
func (r *run) finish(end string, took time.Duration) {
	res, plan := r.result, r.sum()
	slices.SortFunc(res.Lost, func(a, b lost) int { return a.id().Compare(b.id()) })
	res.End, res.DryRun, res.Seconds = end, r.options.DryRun, took.Round(100*time.Millisecond).Seconds()
	res.GroupsComplete = len(res.Restored) > 0 && res.groupsErr == nil
	switch {
	case end != endComplete:
	case len(res.Lost) > 0, slices.ContainsFunc(res.Restored, func(p restored) bool { return p.MayLead && len(p.HaveMore) > 0 }):
		res.End = endWouldLose
	case len(res.Doubts) > 0:
		res.End = endInDoubt
	case res.DryRun && res.CopiedBytes == nil:
		res.End = endIncomplete
	}
	if !r.options.JSON {
		r.display.show(r.text(plan))
		return
	}
	for _, p := range plan {
		if res.DryRun {
			r.display.printJSON(p)
		}
	}
	r.display.printJSON(res)
}
