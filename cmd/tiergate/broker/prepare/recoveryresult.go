// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"slices"
	"time"

	"tiergate/cmd/tiergate/broker/recovery"
)

// judged is the JSON form of a judgment. A nil offset is unknown.
type judged struct {
	name
	Local      recovery.State  `json:"local"`
	LocalEnd   *int64          `json:"local_end"`
	RemoteEnd  *int64          `json:"remote_end"`
	Action     recovery.Action `json:"action"`
	Hold       bool            `json:"hold"`
	Reason     reason          `json:"reason,omitempty"`
	MayLead    bool            `json:"may_lead"`
	StartOrder int             `json:"start_order"`
	KeptIn     string          `json:"kept_in,omitempty"`
}

type restored struct {
	name
	// Start is the first offset that comes back, and End the one after the last.
	Start  int64      `json:"start"`
	End    int64      `json:"end"`
	Newest *time.Time `json:"newest_record"`
	// IgnoredLogStart is the log start of the old local log, if records below it come back.
	IgnoredLogStart int64 `json:"ignored_log_start,omitempty"`
	// MayLead means that Kafka may elect this broker as soon as it starts.
	MayLead     bool    `json:"may_lead"`
	Others      []int32 `json:"other_replicas"`
	MayHaveMore []int32 `json:"may_have_more"`
	HaveMore    []int32 `json:"have_more"`
}

// lost is a partition without a leader that needs a restore, or may need one, and did not get it.
type lost struct {
	name
	Reason  reason `json:"reason"`
	Detail  string `json:"detail,omitempty"`
	MayLead bool   `json:"may_lead"`
}

// sumJudgments puts the judgments into the result.
func (res *result) sumJudgments(all judgments) {
	slices.SortFunc(all, func(a, b *judgment) int { return a.Compare(b.Partition) })
	for _, j := range all {
		if j.isAbandoned() {
			j.abandon()
		}
		res.Recovery = append(res.Recovery, judgedOf(j))
		res.HeldBack = res.HeldBack || j.Hold
		res.StartOrder = recovery.BrokerOrder(res.StartOrder, j.StartOrder)
		switch {
		case j.Action == recovery.Restore:
			res.Restored = append(res.Restored, restoredOf(j))
		case j.isLost():
			res.Lost = append(res.Lost, lost{nameOf(j.Partition), j.reason(), j.detail(), j.facts.MayLead()})
		}
	}
	res.BeyondRemote = all.beyondRemote()
	res.GroupsComplete = slices.ContainsFunc(all, (*judgment).concernsGroups) && res.groupsErr == nil
}

// beyondRemote counts what only the disk has of the tiered partitions without a leader. It returns nil if that is unknown.
func (all judgments) beyondRemote() *int64 {
	var sum int64
	for _, j := range all.where((*judgment).isTieredAndLeaderless) {
		records, known := j.facts.BeyondRemote()
		if !known {
			return nil
		}
		sum += records
	}
	return &sum
}

func (j *judgment) isTieredAndLeaderless() bool { return j.leader < 0 && j.refusal != notTiered }

// abandon changes a judgment whose action the run did not get to.
func (j *judgment) abandon() {
	j.Hold = j.Hold || j.facts.MayLead() && !j.facts.AcceptLoss
	j.Action = recovery.None
	j.Problem = recovery.NoRemoteLog
	j.refusal = unfinished
	j.failed = true
}

func (j *judgment) isLost() bool {
	ownProblems := []recovery.Problem{recovery.NeedsRestore, recovery.NoRemoteLog, recovery.NeedsChoice}
	return slices.Contains(ownProblems, j.Problem) || j.State == recovery.Absent && j.Problem != recovery.NoProblem
}

func judgedOf(j *judgment) judged {
	row := judged{
		name: nameOf(j.Partition), Local: j.State, Action: j.Action, Hold: j.Hold, Reason: j.reason(),
		MayLead: j.facts.MayLead(), StartOrder: j.StartOrder,
	}
	if n := len(j.keptIn); n > 0 {
		row.KeptIn = j.keptIn[n-1]
	}
	if j.facts.Local.Presence == recovery.Found {
		row.LocalEnd = &j.facts.Local.End
	}
	if j.facts.Remote.Knowledge == recovery.Known {
		row.RemoteEnd = &j.facts.Remote.End
	}
	return row
}

func restoredOf(j *judgment) restored {
	row := restored{
		name: nameOf(j.Partition), Start: j.facts.RestoredStart(), End: j.remote.End, MayLead: j.facts.MayLead(),
		Others: []int32{}, MayHaveMore: []int32{}, HaveMore: []int32{},
	}
	if logStart := j.facts.LocalLogStart(); logStart > row.Start {
		row.IgnoredLogStart = logStart
	}
	// Producers choose timestamps, and JSON has no year above 9999.
	if newest := time.UnixMilli(j.remote.MaxTimestamp).UTC(); j.remote.MaxTimestamp >= 0 && newest.Year() <= 9999 {
		row.Newest = &newest
	}
	for _, other := range j.facts.Others {
		row.Others = append(row.Others, other.Node)
		if !other.Responded {
			row.MayHaveMore = append(row.MayHaveMore, other.Node)
		} else if other.End > row.End {
			row.HaveMore = append(row.HaveMore, other.Node)
		}
	}
	return row
}
