// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import "slices"

// Action is what tiergate does to the partition directory.
type Action string

// The values are those of the JSON output.
const (
	None Action = "none"
	// Restore puts a log that ends at X in the place of the local log.
	Restore Action = "restore"
	// SetAside removes the local log from Kafka's sight, so that the replica is copied from its leader.
	SetAside Action = "set_aside"
)

// Problem is what is wrong with a partition.
type Problem uint8

// Each problem has one remedy.
const (
	NoProblem Problem = iota
	// NeedsRestore means that the local log lacks a part of the remote log, and no restore was requested.
	NeedsRestore
	// NoRemoteLog means that the local log is missing or doubtful, and that the remote log is unknown or has no segments.
	NoRemoteLog
	// NeedsChoice means that a restore would drop records that only this disk has.
	NeedsChoice
	// LongerReplica means that the running replica in Nodes has more records, and should be elected.
	LongerReplica
	// BadReplica means that the running replicas in Nodes must be stopped and restored: Kafka may elect them although
	// they have less than remote storage or this broker, or they have another history than remote storage.
	BadReplica
	// ForkedReplica means that the running replicas in Nodes have other records than this broker, which remote storage lacks.
	ForkedReplica
	// SilentReplica means that the running replicas in Nodes did not say what they have.
	SilentReplica
	// UncleanElection means that Kafka would elect whichever stopped replica starts first.
	UncleanElection
	// LeaderBehind means that the leader lacks the end of the local log.
	LeaderBehind
	// UncheckedReplica means that tiergate has not run on the stopped brokers in Nodes, so any of them may lead with a short log.
	UncheckedReplica
	// StoppedLeader means that the log must not be restored before the last leader, which is in Nodes, runs again.
	StoppedLeader
)

// The start orders. Pods go by them. On machines, it is enough to begin with the broker that has most beyond X.
const (
	// StartToBeAsked is for a broker that Kafka cannot elect, and that has a log.
	StartToBeAsked = 1
	// StartToLead is for a broker that can be elected, and has more than remote storage.
	StartToLead = 2
	// StartRestored is for any other broker that can be elected.
	StartRestored = 3
	// StartToFollow is for a broker that Kafka cannot elect, and that has nothing of its own.
	StartToFollow = 4
)

// BrokerOrder combines the start orders of two partitions of a broker. 0 stands for none. A start that is too early can
// lose records, except for StartToFollow, whose broker merely need not hurry.
func BrokerOrder(a, b int) int {
	if min(a, b) > 0 && max(a, b) == StartToFollow {
		return min(a, b)
	}
	return max(a, b)
}

// Decision is the action and the advice for one replica.
type Decision struct {
	State   State
	Action  Action
	Problem Problem
	// Hold means that the broker must not start. A problem without it is only reported.
	Hold bool
	// Nodes are the other brokers that the problem is about.
	Nodes      []int32
	StartOrder int
}

// Decide returns the decision for a partition without a leader.
func Decide(f Facts) Decision {
	d := Decision{State: f.State(), Action: None, StartOrder: f.startOrder()}
	_, hasBetterSource := f.longestReplica()
	switch {
	case !f.restores():
		d.Problem, d.Hold = f.ownProblem()
	case f.MayLead() || !hasBetterSource:
		d.Action = Restore
	case f.Local.Unused || f.hasOwnRecords():
		d.Action = SetAside // A copy of the longer replica knows the transactions across X, and a restored log does not.
	}
	// Another replica matters if the local log is fine, or if its election is the remedy for the local log.
	problem, nodes := f.problemOfOthers()
	electionHelps := problem == LongerReplica && (d.Problem == NeedsRestore || d.Problem == NoRemoteLog)
	if problem != NoProblem && (!d.Hold || electionHelps) {
		d.Problem = problem
		d.Nodes = nodes
		d.Hold = true
	}
	if f.AcceptLoss {
		d.Problem = NoProblem
		d.Nodes = nil
		d.Hold = false
	}
	return d
}

// AwaitLeader revises a decision for a broker whose start order is StartToFollow. No partition needs that broker, so it can
// wait until the last leader runs, and can be compared with that leader.
func AwaitLeader(f Facts, d Decision) Decision {
	if nodes := f.StoppedLeaders(); d.Action == Restore && !d.Hold && !f.AcceptLoss && len(nodes) > 0 {
		d.Problem = StoppedLeader
		d.Nodes = nodes
		d.Hold = true
	}
	return d
}

// StoppedLeaders returns the stopped brokers that Kafka can elect whatever their disks have, if it cannot elect this one.
// Their start order is never StartToFollow, so brokers that wait for them form no circle.
func (f Facts) StoppedLeaders() []int32 {
	if f.MayLead() {
		return nil
	}
	return f.others(func(r Replica) bool { return !r.Running && (r.Claim == InSync || r.LedLast) })
}

// Lacking returns the running replicas that are not known to serve the whole remote log as leader.
func (f Facts) Lacking() []int32 {
	return f.running(func(r Replica) bool { return !r.Responded || !f.hasRemoteLog(r) })
}

// Unblock is for a broker that is held back until this partition has a leader. If the last leader runs, Kafka may only
// be waiting for this broker to register. An election of the returned replica ends that circle.
func Unblock(f Facts) (node int32, found bool) {
	lastLeader := f.running(func(r Replica) bool { return r.Claim == LastKnownLeader })
	if len(lastLeader) == 0 {
		return 0, false // It may return with more records.
	}
	return f.longestReplica()
}

func (f Facts) startOrder() int {
	if f.Restore && f.Remote.Knowledge == Known {
		f.Unclean = false // Unclean elections are turned off before any broker starts.
	}
	switch state := f.State(); {
	case !f.MayLead() && (f.restores() || state == Absent || state == Empty):
		return StartToFollow
	case !f.MayLead():
		return StartToBeAsked
	case state == Longer || state == Unverified:
		return StartToLead
	}
	return StartRestored
}

// ownProblem judges a local log that stays as it is.
func (f Facts) ownProblem() (problem Problem, hold bool) {
	state := f.State()
	switch {
	case state == Complete || state == Longer:
		return NoProblem, false
	case state != Absent && !f.Restore && !f.MayLead():
		return NoProblem, false // It will follow a leader, as with Kafka alone.
	case f.Remote.Knowledge != Known:
		return f.problemWithoutRemoteLog()
	case f.Restore:
		return NeedsChoice, true
	case f.clusterHasMovedOn(), f.hasForgottenLogStart():
		return NoProblem, false
	}
	return NeedsRestore, f.MayLead()
}

func (f Facts) problemWithoutRemoteLog() (problem Problem, hold bool) {
	mayPass := f.Remote.Knowledge == Unavailable
	switch state := f.State(); {
	case f.Trusted:
		return NoProblem, false
	case state == Absent && f.IsEmptyEverywhere():
		return NoProblem, false
	case state == Absent && f.Remote.Knowledge == NoSegments:
		// Only another disk can have records, and that chance is not worth an outage of the whole cluster.
		return NoRemoteLog, f.MayLead() && len(f.Others) > 0 && !f.QuorumWaits
	case state == Absent:
		return NoRemoteLog, f.MayLead()
	case f.Remote.Knowledge == NoSegments:
		return NoProblem, false
	case state == Empty && mayPass:
		return NoRemoteLog, f.MayLead() && !f.LeadsMetadata
	case state == Empty:
		return NoRemoteLog, f.MayLead() && f.Restore
	case f.Restore:
		return NoRemoteLog, f.MayLead() && mayPass && !f.HasMetadata
	}
	return NoProblem, false
}

// IsEmptyEverywhere reports whether remote storage and all other replicas, at least one, are known never to have had a record.
func (f Facts) IsEmptyEverywhere() bool {
	empty := f.running(func(r Replica) bool { return r.Responded && r.End == 0 })
	return f.Remote.Knowledge == NoSegments && len(empty) > 0 && len(empty) == len(f.Others)
}

// clusterHasMovedOn reports whether a local log differs from the remote log because of something that Kafka has done
// already, so that a start loses nothing more.
func (f Facts) clusterHasMovedOn() bool {
	local, remote := f.Local, f.Remote
	if local.Presence != Found || f.Claim == NoClaim {
		return false
	}
	if local.LogStart >= remote.End {
		return true // All uploaded records have expired, and their segments are about to be deleted.
	}
	// After an unclean election, the newer history continues a part of the remote log.
	offset, forked := local.Fork(remote.History)
	return forked && offset > max(local.Start(), remote.Start()) && local.epochAt(offset) > remote.epochAt(offset)
}

// hasForgottenLogStart reports whether a leader crashed soon after DeleteRecords or retention had raised its log start.
// Kafka cuts the leader epochs at once, but writes the log start only once a minute.
func (f Facts) hasForgottenLogStart() bool {
	_, forked := f.Local.Fork(f.Remote.History)
	hasRemoteEnd := !forked && f.Local.End >= f.Remote.End
	crashedAsLeader := f.Crashed && f.Claim != NoClaim && !f.OtherLedLast
	return f.Trusted && crashedAsLeader && hasRemoteEnd && f.Local.EpochsFrom > f.Local.LogStart
}

// problemOfOthers returns what makes a start harmful because of other replicas. Each such problem holds the broker back.
func (f Facts) problemOfOthers() (Problem, []int32) {
	if nodes := f.others(func(r Replica) bool { return r.Unchecked }); len(nodes) > 0 {
		return UncheckedReplica, nodes
	}
	if nodes := f.running(f.wouldLeadBadly); len(nodes) > 0 {
		return BadReplica, nodes
	}
	if !f.MayLead() || f.electionStands() {
		return NoProblem, nil
	}

	if nodes := f.running(func(r Replica) bool { return !r.Responded }); len(nodes) > 0 && f.Restore {
		return SilentReplica, nodes
	}
	restoring := f.Restore && f.Remote.Knowledge == Known
	if nodes := f.running(f.contradictsRemote); restoring && len(nodes) > 0 {
		return BadReplica, nodes
	}
	if node, found := f.longestReplica(); found {
		return LongerReplica, []int32{node}
	}
	if restoring && f.Unclean && len(f.Stopped()) > 0 {
		return UncleanElection, nil
	}
	// This comes last, because its only remedy, to accept the loss, also overrides all other problems.
	if nodes := f.running(f.hasForked); f.Restore && len(nodes) > 0 {
		return ForkedReplica, nodes
	}
	return NoProblem, nil
}

// electionStands reports whether Kafka's choice of this log is accepted, since what others have beyond it was not
// committed.
func (f Facts) electionStands() bool {
	if f.Restore || f.State() == Short {
		return false
	}
	isAllUploaded := f.Trusted && f.Local.End > 0 && !f.Local.Unused
	return f.Local.hasRecords() || isAllUploaded || f.Local.Presence == CannotRead
}

// Stopped returns the other brokers that do not run.
func (f Facts) Stopped() []int32 {
	return f.others(func(r Replica) bool { return !r.Running })
}

func (f Facts) running(matches func(Replica) bool) []int32 {
	return f.others(func(r Replica) bool { return r.Running && matches(r) })
}

func (f Facts) others(matches func(Replica) bool) []int32 {
	var nodes []int32
	for _, r := range f.Others {
		if matches(r) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// wouldLeadBadly reports whether Kafka may elect a replica that lacks records, in place of this broker.
func (f Facts) wouldLeadBadly(r Replica) bool {
	if f.Remote.Knowledge != Known || r.Claim == NoClaim && !f.Unclean {
		return false
	}
	if !r.Responded {
		return f.Restore && f.Claim != InSync
	}
	if f.hasRemoteLog(r) {
		// If this broker leaves the eligible leader replicas at its start, the last known leader is elected.
		return f.Restore && f.Claim == Eligible && r.Claim != NoClaim && r.End < f.Result().End
	}
	startElectsIt := f.Claim == Eligible && f.Crashed
	switch {
	case f.Unclean:
		return f.Restore // Kafka's next periodic election takes it, whether or not this broker starts.
	case f.Claim == InSync:
		return false
	}
	return f.Restore || startElectsIt && r.End < f.Remote.End
}

// hasRemoteLog reports whether a replica, as leader, would serve the whole remote log.
func (f Facts) hasRemoteLog(r Replica) bool {
	if f.Remote.Knowledge != Known {
		return true
	}
	return r.HasEpochs && r.LogStart < f.Remote.FirstSegmentEnd && f.Result().sharedWith(r.EpochEnd) >= f.Remote.End
}

// contradictsRemote reports whether a replica has records of its own, but cannot lead because it lacks the remote log.
func (f Facts) contradictsRemote(r Replica) bool {
	hasOwnRecords := r.End > max(r.LogStart, f.Result().sharedWith(r.EpochEnd)) && !f.hasAbandonedTail(r)
	return r.Responded && !f.hasRemoteLog(r) && hasOwnRecords
}

// hasForked reports whether a replica and this broker each have records that the other lacks.
func (f Facts) hasForked(r Replica) bool {
	if f.Remote.Knowledge != Known && !r.Compared {
		return false // The replica may only have records that have expired here.
	}
	own := f.Result()
	shared := own.sharedWith(r.EpochEnd)
	return r.Responded && shared < own.End && max(shared, r.LogStart) < r.End && !f.hasAbandonedTail(r)
}

// longestReplica returns the running replica that has all that this broker will have, and most beyond that.
func (f Facts) longestReplica() (node int32, found bool) {
	if f.Remote.Knowledge == Unavailable {
		return 0, false // It may end below X.
	}
	own := f.Result()
	longest := f.Local.End
	if f.restores() {
		longest = f.Remote.End
	}
	for _, r := range f.Others {
		continues := len(own.Epochs) == 0 || own.sharedWith(r.EpochEnd) >= own.End
		if r.Running && r.Responded && r.End > longest && continues && f.hasRemoteLog(r) {
			node = r.Node
			longest = r.End
			found = true
		}
	}
	return node, found
}

// Leader is what a leader has said of its log.
type Leader struct {
	// EpochEnd is its response for the last epoch of the local log.
	EpochEnd
	// Earlier are its responses for the epochs that Local.NextEpoch has named.
	Earlier []EpochEnd
	// FirstRecord is the first offset on its disk. It is needed only in a restore.
	FirstRecord int64
	// HasWritten means that it is known to have records after that epoch. It is needed only in a restore.
	HasWritten bool
}

// NextEpoch returns the leader epoch whose end Kafka would request next. A follower that lacks the epoch of a response
// truncates that far, and repeats the request with its own epoch below. Source: AbstractFetcherThread.getOffsetTruncationState.
func (l Local) NextEpoch(leader *Leader) (epoch int32, needed bool) {
	latest := leader.EpochEnd
	if n := len(leader.Earlier); n > 0 {
		latest = leader.Earlier[n-1]
	}
	epoch = -1
	for _, e := range l.Epochs {
		if e.Epoch <= latest.Epoch {
			epoch = e.Epoch
		}
	}
	return epoch, epoch >= 0 && epoch < latest.Epoch && !l.IsTruncatedFully(leader)
}

// IsTruncatedFully reports whether the log, as a follower, is truncated below its first segment. Kafka then deletes all
// segments and leader epochs, and moves the log start. Source: UnifiedLog.truncateTo.
func (l Local) IsTruncatedFully(leader *Leader) bool {
	isBelow := func(response EpochEnd) bool { return l.sharedWith(response) < l.FirstRecord }
	return leader != nil && (isBelow(leader.EpochEnd) || slices.ContainsFunc(leader.Earlier, isBelow))
}

// Follow returns the decision for a partition whose leader is another broker. leader is nil if it did not respond.
func Follow(flags Flags, local Local, leader *Leader) Decision {
	d := Decision{State: Longer, Action: None}
	protectsRecords := flags.Restore && !flags.AcceptLoss
	// A log whose records are all below its start, as after DeleteRecords, needs no epochs.
	lacksEpochs := len(local.Epochs) == 0 && local.hasRecords() && local.LogStart < local.End
	switch {
	case flags.Restore && lacksEpochs:
		// It cannot be compared, and it would delete the remote log as a later leader.
		d.State = EpochsMissing
		if flags.DiscardLocal {
			d.Action = SetAside
		} else if protectsRecords {
			d.Problem = NeedsChoice
			d.Hold = true
		}
	case local.Presence != Found || len(local.Epochs) == 0:
	case leader == nil:
		if protectsRecords {
			d.State = Unverified
			d.Problem = SilentReplica
			d.Hold = true
		}
	case local.sharedWith(leader.EpochEnd) >= local.End && !local.IsTruncatedFully(leader):
		// A leader that was not restored itself knows the transactions across X.
		if flags.Restore && local.Unused && (leader.End > local.End || leader.FirstRecord < local.End) {
			d.State = Complete
			d.Action = SetAside
		}
	case !local.hasRecords(), flags.Restore && flags.DiscardLocal:
		d.Action = SetAside
	case local.hasAbandonedTail(leader):
	case protectsRecords:
		d.Problem = LeaderBehind
		d.Hold = true
	case local.IsTruncatedFully(leader):
		d.Action = SetAside // Kafka would drop the records anyway, and the replica's leader epochs with them.
	}
	return d
}
