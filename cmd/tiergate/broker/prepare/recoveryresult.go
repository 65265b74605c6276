// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"slices"
	"time"

	"tiergate/cmd/tiergate/broker/prepare/advice"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/recovery"
)

// sumJudgments puts the judgments into the result.
func sumJudgments(res *outcome.Outcome, all judgments) {
	slices.SortFunc(all, func(a, b *judgment) int { return a.Compare(b.Partition) })
	for _, j := range all {
		res.Judgments = append(res.Judgments, judgmentOf(j))
		switch {
		case j.Action == recovery.Restore:
			res.Restored = append(res.Restored, restoredOf(j))
		case j.isLost():
			res.Lost = append(res.Lost, outcome.Lost{Name: outcome.NameOf(j.Partition), Reason: j.reason(), Detail: j.detail(), MayLead: j.facts.MayLead()})
		}
	}
	res.StartOrder = all.startOrder()
	res.BeyondRemote = all.beyondRemote()
	res.GroupsComplete = slices.ContainsFunc(all, (*judgment).concernsGroups) && res.GroupsErr == nil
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

func (j *judgment) isTieredAndLeaderless() bool {
	return j.leader < 0 && j.refusal != outcome.NotTiered
}

// abandon changes a judgment whose action the run did not get to.
func (j *judgment) abandon() {
	j.Hold = j.Hold || j.facts.MayLead() && !j.facts.AcceptLoss
	j.Action = recovery.None
	j.kept = nil
	j.Problem = recovery.NoRemoteLog
	j.refusal = outcome.Unfinished
	j.failed = true
}

func (j *judgment) isLost() bool {
	ownProblems := []recovery.Problem{recovery.NeedsRestore, recovery.NoRemoteLog, recovery.NeedsChoice}
	return slices.Contains(ownProblems, j.Problem) || j.State == recovery.Absent && j.Problem != recovery.NoProblem
}

func judgmentOf(j *judgment) *outcome.Judgment {
	row := &outcome.Judgment{
		Name: outcome.NameOf(j.Partition), State: j.State, Action: j.Action, Hold: j.Hold, Reason: j.reason(),
		MayLead: j.facts.MayLead(), StartOrder: j.StartOrder,
		Facts: j.facts, Problem: j.Problem, Nodes: j.Nodes, Detail: j.detail(), Leader: j.leader, ISR: j.isr,
		LeaderHasWritten: j.leaderSays.hasWritten, AllowsUnclean: j.allowsUnclean, IsTieredAndLeaderless: j.isTieredAndLeaderless(),
		Failed: j.failed, IsLeftToKafka: j.isLeftToKafka(), OldDirs: j.keptIn,
		Unprotected: j.unprotected, IsEndangered: j.isEndangered(), IsPostponed: j.postponed, NeedsKeptLog: j.needsKeptLog(),
	}
	if j.kept != nil {
		row.PutBackFrom = j.kept.Path()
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

func restoredOf(j *judgment) outcome.Restored {
	row := outcome.Restored{
		Name: outcome.NameOf(j.Partition), Start: j.facts.RestoredStart(), End: j.remote.End, MayLead: j.facts.MayLead(),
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

// reason names the problem of a judgment, or returns "".
func (j *judgment) reason() outcome.Reason {
	switch j.Problem {
	case recovery.NoProblem:
		return ""
	case recovery.NoRemoteLog:
		return j.refusal
	case recovery.NeedsRestore:
		return j.unrequested
	case recovery.NeedsChoice:
		return choiceReason(j.State)
	case recovery.LongerReplica:
		return outcome.LongerReplica
	case recovery.BadReplica:
		return outcome.ShortReplica
	case recovery.ForkedReplica:
		return outcome.DivergedReplica
	case recovery.SilentReplica:
		return outcome.UnknownReplica
	case recovery.UncleanElection:
		return outcome.UncleanElection
	case recovery.LeaderBehind:
		return outcome.LeaderBehind
	case recovery.UncheckedReplica:
		return outcome.UncheckedReplica
	case recovery.StoppedLeader:
		return outcome.LeaderStopped
	}
	return outcome.Unfinished
}

func choiceReason(state recovery.State) outcome.Reason {
	if state == recovery.Unreadable {
		return outcome.UnreadableLog
	}
	if state == recovery.EpochsMissing {
		return outcome.EpochsMissing
	}
	return outcome.Diverged
}

// detail returns the error or the offsets behind the problem of a judgment, or "".
func (j *judgment) detail() string {
	switch {
	case j.Problem == recovery.NoRemoteLog && j.remote.err != nil:
		return j.remote.err.Error()
	case j.Problem == recovery.LeaderBehind:
		return fmt.Sprintf("%s ends at offset %d here, and node %d has that history up to %d",
			j.Partition, j.facts.Local.End, j.leader, j.leaderSays.leader.End)
	case j.Problem == recovery.LongerReplica:
		longest := slices.IndexFunc(j.facts.Others, func(other recovery.Replica) bool { return other.Node == j.Nodes[0] })
		return fmt.Sprintf("The last offset of %s on node %d is %d", j.Partition, j.Nodes[0], j.facts.Others[longest].End-1)
	case j.Problem == recovery.ForkedReplica:
		return fmt.Sprintf("%s has another history on %s", j.Partition, advice.NodeNames(j.Nodes))
	case j.Problem != recovery.NoProblem && j.loadErr != nil:
		return j.loadErr.Error()
	}
	return ""
}
