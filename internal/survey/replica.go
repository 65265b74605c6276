// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"cmp"
	"slices"
)

// State says whether a replica keeps the remote log when it leads. It is a label of metrics.
type State string

const (
	// Damaged: as leader it deletes remote data.
	Damaged State = "damaged"
	// Suspect: its log start is above the leader's, and the cause is not known. It is damaged if that lasts.
	Suspect State = "suspect"
	// Unknown: it, or the leader to compare it with, returned no offsets.
	Unknown State = "unknown"
	// Building: it is empty, not in sync, and has not downloaded the leader epochs yet.
	Building State = "building"
	// Intact: it has the leader epochs of the whole log.
	Intact State = "intact"
)

// States returns all states, the worst first.
func States() []State { return []State{Damaged, Suspect, Unknown, Building, Intact} }

// Reason is why a replica is not Intact.
type Reason string

const (
	// NoEpochs: it lacks the leader epochs of the remote log.
	NoEpochs Reason = "no_epochs"
	// StartAboveLeader: its log start is above the leader's.
	StartAboveLeader Reason = "start_above_leader"
	// NoOffsets: its broker is down, does not respond, or returns an error.
	NoOffsets Reason = "no_offsets"
	// NoLeader: there is no log start of a leader to compare with.
	NoLeader Reason = "no_leader"
	// Changing: it looked damaged once, and the survey ended before that was confirmed.
	Changing Reason = "changing"
)

// Replica is the log of a partition on one broker.
type Replica struct {
	Node int32
	// InSync: it is in the ISR.
	InSync bool
	// LogStart, LocalStart and End are its offsets for -2, -4 and -1. Lag is the number of
	// records up to the end of the leader. -1: unknown.
	LogStart, LocalStart, End, Lag int64

	State State
	// Reason is empty if it is Intact.
	Reason Reason
	// Err is the error of a request, for NoOffsets and some Suspect replicas.
	Err error

	// startEpoch is the leader epoch of LogStart; -1: it knows none.
	startEpoch int32
	// confirmed: two readings in a row had this State.
	confirmed bool
}

// Partition is a partition with its replicas.
type Partition struct {
	Topic     string
	Partition int32
	// Leader is a node id; -1: none.
	Leader, LeaderEpoch int32
	// Replicas are in the order of the assignment.
	Replicas []*Replica
}

// Replica returns the replica on a node, or nil.
func (p *Partition) Replica(node int32) *Replica {
	if i := slices.IndexFunc(p.Replicas, func(r *Replica) bool { return r.Node == node }); i >= 0 {
		return p.Replicas[i]
	}
	return nil
}

// classify sets what the offsets of one reading show. A Damaged or Suspect replica needs a second one.
func (p *Partition) classify() {
	leader := p.Replica(p.Leader)
	if leader == nil || leader.Err != nil {
		leader = &Replica{LogStart: -1, End: -1}
	}
	for _, r := range p.Replicas {
		if r.Err != nil {
			r.LogStart, r.LocalStart, r.End, r.State, r.Reason = -1, -1, -1, Unknown, NoOffsets
			continue
		}
		if leader.End >= 0 {
			r.Lag = max(leader.End-r.End, 0)
		}
		// An empty log has no epochs either, and a log start that lags is about to rise.
		noEpochs := r.startEpoch < 0 && r.LocalStart > max(r.LogStart, leader.LogStart)
		switch {
		case noEpochs && !r.InSync && r.End <= r.LocalStart:
			r.State, r.Reason = Building, NoEpochs
		case noEpochs:
			r.State, r.Reason = Damaged, NoEpochs
		case r.LogStart <= max(leader.LogStart, 0):
			r.State = Intact
		case leader.LogStart < 0:
			r.State, r.Reason = Unknown, NoLeader
		default:
			r.State, r.Reason = Suspect, StartAboveLeader
		}
	}
}

// Repair is two reassignments that rebuild the damaged replicas of a partition. A broker deletes
// its log when it loses the replica, and builds it from remote storage when it gets it back.
type Repair struct {
	// Without has the replicas that are in sync and not damaged: a reassignment ends only when all
	// of its replicas are in sync. The first is Intact, and leads if the leader is removed.
	Without []int32
	// Restored has all replicas. The damaged ones are last, so that none is the preferred leader.
	Restored []int32
}

// Repair returns the repair. ok is false if no replica is damaged, or if none is both intact and in sync.
func (p *Partition) Repair() (_ Repair, ok bool) {
	rank := func(r *Replica) int {
		switch {
		case r.State == Damaged:
			return 3
		case !r.InSync:
			return 2
		case r.State != Intact:
			return 1
		}
		return 0
	}
	ranked := slices.SortedStableFunc(slices.Values(p.Replicas), func(a, b *Replica) int { return cmp.Compare(rank(a), rank(b)) })
	if len(ranked) == 0 || rank(ranked[0]) != 0 || ranked[len(ranked)-1].State != Damaged {
		return Repair{}, false
	}
	var repair Repair
	for _, r := range ranked {
		if r.InSync && r.State != Damaged {
			repair.Without = append(repair.Without, r.Node)
		}
		repair.Restored = append(repair.Restored, r.Node)
	}
	return repair, true
}
