// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"slices"
	"time"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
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
	endComplete:   program.ExitOK,
	endFailed:     program.ExitFault,
	endStopped:    program.ExitCutShort,
	endWouldLose:  program.ExitIncomplete,
	endInDoubt:    program.ExitIncomplete,
	endIncomplete: program.ExitIncomplete,
	endTimeout:    program.ExitIncomplete,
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

	// HeldBack means that a start would lose records. Excused means that only a flag makes the exit code 0.
	HeldBack bool         `json:"held_back"`
	Excused  bool         `json:"excused"`
	Next     []shell.Step `json:"next"`
	// Optional are the steps that need a person's decision, so a script that takes all of Next must not meet them.
	Optional []shell.Step `json:"optional_steps"`
	// steps are those of both lists, in the order of the text.
	steps []shell.Step
	// Release ends a hold in every state, whatever that loses. It is nil without a hold.
	Release *shell.Step  `json:"release"`
	Disk    string       `json:"disk,omitempty"`
	Cluster clusterState `json:"cluster,omitempty"`
	// Latched means that Kafka cannot start on the disk. Undo removes the latches, and is nil without one.
	Latched bool        `json:"latched"`
	Undo    *shell.Step `json:"undo"`
	// latchDirs and latchFiles are their paths.
	latchDirs, latchFiles []string
	// risksCleanShutdown means that a refused start would delete the proof of a clean shutdown.
	risksCleanShutdown bool
	// latchErr says why a latch could not be made, and unlatched that the run has removed them, or would have.
	latchErr  error
	unlatched bool
	// postponed means that the logs of Restored are not written yet.
	postponed bool
	// isStranger means that the cluster knows none of the topics on the disk.
	isStranger bool
	// finished means that no error or signal has cut the run short.
	finished bool

	// Dropped is nil unless a restore lets the broker start. It is empty only if all logs were compared.
	Dropped []dropped `json:"dropped"`
	// NotCompared is nil unless the run has judged all logs, and lets the broker start.
	NotCompared []uncompared `json:"not_compared"`

	// These are of partitions without a leader.
	StartOrder     int          `json:"start_order"`
	BeyondRemote   *int64       `json:"records_beyond_remote"`
	Recovery       []judged     `json:"recovery"`
	Restored       []restored   `json:"restored"`
	Elected        []name       `json:"elected"`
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
	// In JSON, an empty list is [] and not null.
	return &result{
		Event: "result", Node: node, Elected: []name{},
		Recovery: []judged{}, Restored: []restored{}, Lost: []lost{}, Groups: []groupAhead{}, Doubts: []doubt{}, Removed: []name{},
	}
}

type name struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

func nameOf(p lookup.Partition) name { return name{p.Topic, p.Index} }

func (n name) id() lookup.Partition { return lookup.Partition{Topic: n.Topic, Index: n.Partition} }

// hasPrepared reports whether this run has written a directory with which the replica skips.
func (res *result) hasPrepared(p lookup.Partition) bool {
	_, found := slices.BinarySearchFunc(res.Prepared, p, func(row prepared, p lookup.Partition) int { return row.id().Compare(p) })
	return found
}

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

// doubt is a replica of a plan that is not in sync and verified. State is a survey.State, or one of the constants.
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
	res.Prepared = []prepared{}
	res.NotPrepared = []left{}
	res.SavedBytes = 0
	res.CopiedBytes = new(int64)
	plan := make([]policy.Planned, len(r.candidates))
	for i, c := range r.candidates {
		if c.why == "" && (c.dir == nil || c.partitionDir == nil && !r.options.DryRun) {
			c.why = notWritten
		}
		plan[i] = policy.Planned{Event: "plan", Topic: c.Topic, Partition: c.Index, Skips: c.why == "", Reason: c.why}
		if c.why == "" {
			plan[i].Amounts = policy.AmountsOf(c.ToGo()-c.Saved(), c.Saved(), c.OwnBytes)
			res.Prepared = append(res.Prepared, prepared{nameOf(c.Partition), c.log.End, c.dir.Path, c.old != nil})
			res.SavedBytes += c.Saved()
		} else {
			plan[i].Amounts = policy.AmountsOf(c.ToGo(), 0, 0)
			res.NotPrepared = append(res.NotPrepared, left{nameOf(c.Partition), c.why})
		}
		res.CopiedBytes = policy.Plus(res.CopiedBytes, *cmp.Or(plan[i].Copied, new(int64(placement.Unknown))))
	}
	return plan
}

// finish completes the result, and prints it. end says how the work has ended.
func (r *run) finish(end string) {
	res := r.result
	plan := r.sum()
	res.sumJudgments(r.judgments)
	if !r.options.Restore || !r.judged {
		res.BeyondRemote = nil // Not every log was compared.
	}
	res.postponed = r.postponed
	r.sumLatch()
	res.NotCompared = r.allUncompared()
	res.Dropped = r.allDropped()
	res.Cluster = r.clusterState()
	if r.disk.used {
		res.Disk = "used"
	} else if r.dirs != nil {
		res.Disk = "new"
	}
	res.DryRun = r.options.DryRun
	res.Seconds = time.Since(r.began).Round(100 * time.Millisecond).Seconds()
	res.finished = end == endComplete
	res.End = r.outcome(end)
	res.Excused = r.overridingFlag(exitCodes[res.End], nil) != ""

	report := r.report()
	res.setSteps(report.withQuorumSteps(report.nextSteps()))
	res.Release = report.releaseStep()
	res.Undo = report.undoStep()
	r.summary = report.text(plan)
	r.wayOut = report.wayOutText()
	if !r.options.JSON {
		r.display.show(r.summary)
		return
	}
	if res.DryRun {
		for _, p := range plan {
			r.display.printJSON(p)
		}
	}
	r.display.printJSON(res)
}

func (res *result) setSteps(steps []shell.Step) {
	res.steps = steps
	res.Next = []shell.Step{}
	res.Optional = []shell.Step{}
	for _, s := range steps {
		if s.Do == shell.Save || s.Do == shell.Fallback {
			res.Optional = append(res.Optional, s)
		} else {
			res.Next = append(res.Next, s)
		}
	}
}

// outcome returns the end that the result reports.
func (r *run) outcome(end string) string {
	res := r.result
	var missing, unverified bool
	for _, j := range r.judgments.where((*judgment).isLost) {
		missing = missing || j.State == recovery.Absent
		unverified = unverified || j.State != recovery.Absent
	}
	switch {
	case res.HeldBack && r.options.Protect:
		return endWouldLose
	case end != endComplete:
		return end
	// A missing log that Kafka cannot elect is worth the attention of a person, but it is no reason to delay a start.
	case res.HeldBack, missing && !r.options.Protect:
		return endWouldLose
	case unverified, len(res.Doubts) > 0, res.isStranger:
		return endInDoubt
	case res.DryRun && res.CopiedBytes == nil:
		return endIncomplete
	}
	return endComplete
}
