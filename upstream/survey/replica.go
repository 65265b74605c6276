// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"cmp"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/upstream/lookup"
)

// State says whether a replica keeps the remote log when it leads. It is a label of metrics.
type State string

const (
	// Damaged: as leader it deletes remote data.
	Damaged State = "damaged"
	// Unreadable: its broker fails to read its remote log, or a part of that log is gone. Only some options find that.
	Unreadable State = "unreadable"
	// Inconsistent: as leader it gives read_committed consumers too few records, or aborted ones.
	// Only Options.Transactions finds that.
	Inconsistent State = "inconsistent"
	// Suspect: its log start is above the leader's, and the cause is not known. As leader it drops the records between.
	// Options.RemoteLog also finds StaleRemoteEnd and OlderHistory.
	Suspect State = "suspect"
	// Unknown: it could not be checked.
	Unknown State = "unknown"
	// Building: it is empty, not in sync, and has not downloaded the leader epochs yet.
	Building State = "building"
	// Intact: it has the leader epochs of the whole log.
	Intact State = "intact"
)

var stateSentences = map[State]string{
	Damaged:  "DAMAGED: as leader it would delete remote data",
	Suspect:  "its log start is above the leader's",
	Building: "it has not read its leader epochs from remote storage",
	Unknown:  "its state could not be read",
}

// Sentence says why a replica in this state is not verified. For a state without a sentence, it returns the name.
func (s State) Sentence() string { return cmp.Or(stateSentences[s], string(s)) }

// States returns the states of a survey without Options.Transactions, the worst first.
func States() []State { return []State{Damaged, Unreadable, Suspect, Unknown, Building, Intact} }

// Reason is why a replica is not Intact.
type Reason string

const (
	// NoEpochs: it lacks the leader epochs of the remote log.
	NoEpochs Reason = "no_epochs"
	// StartAboveLeader: its log start is above the leader's.
	StartAboveLeader Reason = "start_above_leader"
	// NoOffsets: its broker is down, does not respond, or returns an error.
	NoOffsets Reason = "no_offsets"
	// Offline: its broker runs, and its log directory has failed.
	Offline Reason = "offline"
	// NoLeader: there is no log start of a leader to compare with.
	NoLeader Reason = "no_leader"
	// Changing: it looked damaged once, and the survey ended before that was confirmed.
	Changing Reason = "changing"
	// NoConfig: it lacks leader epochs, and it is not known whether the topic has remote storage.
	NoConfig Reason = "no_config"
	// RemoteReadFails: each try to read a batch through its broker returned an error of remote storage.
	RemoteReadFails Reason = "read_fails"
	// NoMetadata: its broker knows of no remote segment for records that the replica does not have locally.
	NoMetadata Reason = "no_metadata"
	// SegmentsDeleted: the remote segments at the log start are deleted, and Kafka still counts them as uploaded.
	SegmentsDeleted Reason = "segments_deleted"
	// RemoteGap: other remote segments are deleted, so the remote log has a gap that no move of the log start repairs without a loss.
	RemoteGap Reason = "remote_gap"
	// RemoteLogUnread: its offsets are sound, but the comparison with __remote_log_metadata has failed.
	RemoteLogUnread Reason = "remote_log_unread"
	// StaleRemoteEnd: it counts offsets as uploaded whose records a truncation has removed, until its broker restarts.
	StaleRemoteEnd Reason = "stale_remote_end"
	// OlderHistory: it counts an offset as uploaded that remote storage has in a newer leader epoch.
	OlderHistory Reason = "older_history"
	// MetadataOffline: the read failed, and the partition of __remote_log_metadata that describes the segments has no leader.
	MetadataOffline Reason = "metadata_offline"
	// NotRead: the read failed for another cause, such as a missing permission, or returned no records.
	NotRead Reason = "not_read"
	// StuckTransaction: its last stable offset stays at a transaction that has ended on another replica.
	StuckTransaction Reason = "stuck_transaction"
	// HangingTransaction: its last stable offset stays at a transaction that the coordinator has completed, as on all replicas.
	HangingTransaction Reason = "hanging_transaction"
	// DeliversAborted: it does not know that a transaction was aborted, so it delivers the records of that transaction.
	DeliversAborted Reason = "delivers_aborted"
)

// Read is the outcome of Options.Read or Options.Probe for an otherwise intact replica with records that are only remote.
// It is empty for all others.
type Read string

const (
	// ReadOK: its broker returned the batches.
	ReadOK Read = "ok"
	// ReadFailed: it is Unreadable, or Unknown for NotRead.
	ReadFailed Read = "failed"
	// ReadUnknown: Options.Probe got no batch, for a cause that says nothing about the plug-in. After a denial or with a
	// quota the replica stays Intact, and otherwise it is Unknown for NotRead.
	ReadUnknown Read = "unknown"
	// ReadSkipped: it is not in the sample.
	ReadSkipped Read = "skipped"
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
	// Err is the error of the request that is the Reason, if there is one.
	Err  error
	Read Read
	// ReadErr is the cause of ReadUnknown.
	ReadErr error
	// Transaction is the first offset of the transaction that makes it Inconsistent.
	Transaction int64
	// TransactionsErr is why Options.Transactions could not check it.
	TransactionsErr error

	// startEpoch and localEpoch are the leader epochs of LogStart and LocalStart; -1: it knows none.
	startEpoch, localEpoch int32
	// offline: the metadata says so, although its broker is in the broker list.
	offline bool
	// fenced: its broker is not in the broker list.
	fenced bool
	// confirmed: two readings in a row had this State. unconfirmed: the last reading had a finding that the one before had not.
	confirmed, unconfirmed bool
	// tiered is its offset for -5. stale means that the offset is from a history that the replica no longer has.
	tiered lookup.Offset
	stale  bool
	// superseded means that it is stale, and that an upload has a newer leader epoch at that offset.
	superseded bool
}

// Partition is a partition with its replicas.
type Partition struct {
	Topic     string
	Partition int32
	TopicID   [16]byte
	// Leader is a node id; -1: none.
	Leader, LeaderEpoch int32
	// Replicas are in the order of the assignment.
	Replicas []*Replica
	// Leaderless is valid if there is no leader.
	Leaderless Leaderless

	// RemoteLogChecked means that Options.RemoteLog has a result. RemoteLogErr says why it has none.
	RemoteLogChecked bool
	RemoteLogErr     error
	// Deleted has the offsets of SegmentsDeleted, or is nil.
	Deleted *Gap
	// Gap has the offsets of RemoteGap, or is nil.
	Gap *Gap
	// CopyDisabled means that the topic is known to have remote.log.copy.disable=true. It is set only with Options.RemoteLog.
	CopyDisabled bool
	// Lost has the uploaded offsets beyond the leader's log end, or is nil.
	Lost *Loss
	// MayElectUncleanly means that a replica is not in sync, and that unclean elections are not known to be off. A stop of
	// the other brokers can then elect that replica. It is set only with Options.RemoteLog, whose repairs stop brokers.
	MayElectUncleanly bool

	// gaps are those of the leader's remote log, in order.
	gaps []Gap
}

func (p *Partition) id() lookup.Partition {
	return lookup.Partition{Topic: p.Topic, Index: p.Partition}
}

func (p *Partition) row(at int64) lookup.Row {
	return lookup.Row{Partition: p.id(), LeaderEpoch: p.LeaderEpoch, At: at}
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
			r.LogStart = -1
			r.LocalStart = -1
			r.End = -1
			r.State = Unknown
			r.Reason = NoOffsets
			if r.offline || errors.Is(r.Err, kerr.KafkaStorageError) {
				r.Reason = Offline
			}
			continue
		}
		if leader.End >= 0 {
			r.Lag = max(leader.End-r.End, 0)
		}
		// An empty log has no epochs either, and a log start that lags is about to rise.
		start := max(r.LogStart, leader.LogStart)
		noEpochs := r.startEpoch < 0 && max(r.LocalStart, r.End) > start && (r.LocalStart > start || r.localEpoch < 0)
		switch {
		case noEpochs && !r.InSync && r.End <= r.LocalStart:
			r.State, r.Reason = Building, NoEpochs
		case noEpochs && r.LogStart < start && r.LocalStart < start: // its epochs may begin at the leader's log start
			r.State, r.Reason = Unknown, Changing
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
