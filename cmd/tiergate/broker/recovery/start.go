// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

// Start says whether a broker may start, and if not, why. Decide judges one replica, and DecideStart the whole broker.
type Start uint8

const (
	// NotChecked means that nothing speaks against a start, but that some logs were not compared with the disk's own
	// cluster. Without proof the broker starts, as it would with Kafka alone. The mark of an earlier hold stays.
	NotChecked Start = iota
	// MayStart means that every log was judged, and that none holds the broker back. That ends an earlier hold.
	MayStart
	// WouldLose means that the judgment of a log holds the broker back.
	WouldLose
	// RestoreUnfinished means that the disk keeps its latch, with which Kafka cannot start.
	RestoreUnfinished
	// StillHeld means that an earlier run has held the broker back, and that this run could not check the logs.
	// A supervisor retries a broker for hours, and one failed attempt must not let it start.
	StillHeld
	// AwaitsBroker means that the disk is new, and that the cluster exists, but that none of its brokers has responded.
	AwaitsBroker
	// AwaitsStop means that a voter leads a small empty cluster. The danger ends when that voter stops, so it gets no mark.
	AwaitsStop
	// EmptyCluster means that the node would join an empty cluster, and lose its copy of the metadata and its partitions.
	EmptyCluster
)

// Mark is what a disk records of a hold.
type Mark uint8

const (
	// NoMark is a disk without a hold.
	NoMark Mark = iota
	// HeldMark records a hold for the broker's partitions.
	HeldMark
	// EmptyClusterMark records that the node must stay out of an empty cluster.
	EmptyClusterMark
)

// Cluster is how the cluster that has responded relates to the disk.
type Cluster uint8

const (
	// SilentCluster means that no broker has responded, and that the controllers have not shown a new cluster.
	SilentCluster Cluster = iota
	// OwnCluster means that nothing suggests another cluster.
	OwnCluster
	// DoubtfulCluster knows none of the disk's topics. That is no proof of another cluster, or the operator accepts it.
	DoubtfulCluster
	// EmptyMinority is another cluster, with so few of the voters that the others can go on without it.
	EmptyMinority
	// EmptyLeader is an EmptyMinority that one of the disk's voters leads.
	EmptyLeader
	// EmptyMajority is another cluster that has most of the voters, or had them in an earlier run.
	EmptyMajority
)

// Work says how the checks and writes of a run have ended.
type Work uint8

const (
	// WorkFailed is an error or a timeout.
	WorkFailed Work = iota
	// WorkInterrupted is a signal.
	WorkInterrupted
	// WorkComplete is work without an error.
	WorkComplete
)

// StartFlags are the flags of a run that concern the whole broker.
type StartFlags struct {
	Restore, Protect, BestEffort, DryRun bool
	// AcceptsEveryLoss is --accept-loss '*'. AcceptsMetadataLoss is that, or the name of the cluster's metadata log.
	AcceptsEveryLoss, AcceptsMetadataLoss bool
}

// MayLatch is false for a run before every start, whose exit code holds the broker back.
func (f StartFlags) MayLatch() bool { return f.Restore && !f.Protect && !f.BestEffort && !f.DryRun }

// StartFacts are all that the start of a broker depends on.
type StartFacts struct {
	StartFlags
	// Stopped means that the log directories are open, and that no broker runs on them.
	Stopped bool
	Mark    Mark
	// WasLatched means that the run has found a latch. IsLatched means that there is one now, which may be the run's own.
	WasLatched, IsLatched bool
	// LatchIsStuck means that the run has failed to remove the latch.
	LatchIsStuck bool

	Cluster Cluster
	// LacksBroker means that the disk is new, and that the controllers show a cluster of which no broker responds.
	LacksBroker bool

	Work Work
	// Judged means that no judgment is missing, and Holds that one of them holds the broker back.
	Judged, Holds bool
	// Postponed means that the run has changed no log: see MustPostpone.
	Postponed bool
	// Abandoned means that the run did not get to an action that it had decided on.
	Abandoned bool
}

// Change is what becomes of a latch or a mark. A dry run carries out none.
type Change uint8

const (
	// Keep changes nothing.
	Keep Change = iota
	// Write makes the latch, or the mark of the decision's state.
	Write
	// Remove ends the restore or the hold.
	Remove
)

// StartDecision is the state of a broker after a run, and what follows from that state.
type StartDecision struct {
	State Start
	// HeldBack means that the run reports a hold. If Kafka itself would start, a run by hand only warns of an EmptyCluster.
	HeldBack    bool
	Latch, Mark Change
}

// DecideStart says whether the broker may start after a run.
func DecideStart(f StartFacts) StartDecision {
	d := StartDecision{State: f.state()}
	switch d.State {
	case NotChecked, MayStart:
	case EmptyCluster:
		d.HeldBack = f.Protect || f.keepsLatch()
	case WouldLose, RestoreUnfinished, StillHeld, AwaitsBroker, AwaitsStop:
		d.HeldBack = true
	}
	if f.Stopped {
		d.Latch = f.latchChange(d.State)
		d.Mark = f.markChange(d.State)
	}
	return d
}

// state returns the first state that applies. Only --protect holds a broker back for what it could not check.
func (f StartFacts) state() Start {
	isOtherCluster := f.Cluster == EmptyMinority || f.Cluster == EmptyLeader
	isUnguarded := f.Protect && f.Stopped && !f.Judged && !f.AcceptsEveryLoss
	switch {
	case f.Cluster == EmptyMajority:
		return EmptyCluster
	case f.Cluster == SilentCluster && f.Mark == EmptyClusterMark && f.Stopped && !f.AcceptsMetadataLoss:
		return EmptyCluster
	case f.Holds:
		return WouldLose
	case f.Mark != NoMark && (isUnguarded || f.Protect && isOtherCluster):
		return StillHeld
	case f.Protect && f.Cluster == EmptyLeader:
		return AwaitsStop
	case isUnguarded && f.LacksBroker:
		return AwaitsBroker
	case f.keepsLatch():
		return RestoreUnfinished
	case f.Judged && f.Cluster == OwnCluster:
		return MayStart
	}
	return NotChecked
}

// A start in the middle of a restore can lose more than Kafka alone would. So a restore that holds the broker back changes
// no log, and leaves a latch with which Kafka cannot start. The run that lets the broker start decides anew, writes the
// logs, and removes the latch.
func (f StartFacts) latchChange(state Start) Change {
	switch {
	case state == WouldLose && f.MayLatch():
		return Write
	case f.IsLatched && !f.keepsLatch():
		return Remove
	}
	return Keep
}

func (f StartFacts) keepsLatch() bool {
	return f.Stopped && f.IsLatched && (f.LatchIsStuck || !f.endsRestore())
}

func (f StartFacts) endsRestore() bool {
	if f.AcceptsEveryLoss {
		// The flag ends every hold, even if no broker responds. But half a restore is worse than none, so it needs another run.
		return f.Protect || f.Work != WorkInterrupted && !f.Abandoned
	}
	// An empty cluster has nothing to restore, which does not finish the restore.
	return f.Restore && f.Work == WorkComplete && f.Cluster == OwnCluster && f.Judged && !f.Postponed
}

// A mark keeps a hold in force for later runs that cannot reach the cluster.
func (f StartFacts) markChange(state Start) Change {
	switch {
	case state == EmptyCluster && (!f.BestEffort || f.keepsLatch()): // Kafka refuses a latch, also after --best-effort.
		return Write
	case f.BestEffort, state == MayStart, state == NotChecked && f.AcceptsEveryLoss:
		return Remove
	case f.Protect && state != NotChecked && state != AwaitsStop:
		return Write
	}
	return Keep
}

// MustPostpone reports whether the logs must stay as they are, given the judgments so far.
func (f StartFacts) MustPostpone() bool {
	if f.WasLatched {
		// Only --restore makes all the comparisons for which the latch was set.
		return f.Holds || !f.Restore && !f.AcceptsEveryLoss
	}
	return f.Holds && f.Restore && !f.BestEffort // With --best-effort, the broker starts in any case.
}

// MaySetAside reports whether endangered logs may be set aside. That needs the certainty that a start follows the run.
func (f StartFacts) MaySetAside() bool {
	switch {
	case !f.Judged, f.Postponed, f.WasLatched && f.Work != WorkComplete:
		return false
	case f.BestEffort:
		return true
	case f.Holds, f.Abandoned:
		return false
	}
	return f.Work == WorkComplete || f.Protect
}
