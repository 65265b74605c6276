// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cache/tiered"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/codec"
)

// reason says why a partition is not restored, or holds the broker back.
type reason string

// These say why the remote log is not known.
const (
	notRequested    reason = "not_requested"
	notTiered       reason = "not_tiered"
	notChosen       reason = "not_chosen"
	noConfig        reason = "unknown"
	otherManager    reason = "other_metadata_manager"
	noSegment       reason = "no_segment"
	gap             reason = "gap"
	ambiguous       reason = "ambiguous_history"
	unreadable      reason = "unreadable_record"
	metadataOffline reason = "metadata_offline"
	metadataMissing reason = "metadata_missing"
	metadataStalled reason = "metadata_stalled"
	metadataCut     reason = "metadata_truncated"
	metadataDenied  reason = "metadata_denied"
	tooManySegments reason = "too_many_segments"
	unfinished      reason = "not_written"
)

// These are about the local log, and about other replicas.
const (
	diverged         reason = "diverged"
	epochsMissing    reason = "epochs_missing"
	unreadableLog    reason = "unreadable_log"
	longerReplica    reason = "longer_replica"
	shortReplica     reason = "short_replica"
	divergedReplica  reason = "diverged_replica"
	unknownReplica   reason = "unknown_replica"
	uncleanElection  reason = "unclean_election"
	leaderBehind     reason = "leader_behind"
	uncheckedReplica reason = "unchecked_replica"
	leaderStopped    reason = "leader_stopped"
	lossAccepted     reason = "loss_accepted"
)

const lastResort = "Bring back a broker that still has its disk. " +
	"Before this broker starts, copy the partition's objects in remote storage elsewhere, because Kafka deletes them."

// explanations say what is wrong, and what is left to try if no step can do it.
var explanations = map[reason]string{
	notRequested: "The local log is missing or too short. A run with --restore brings back what is in remote storage.",
	notTiered:    "The topic has no remote storage. Only a broker that still has its disk can bring the partition back.",
	notChosen:    "--topic or --exclude-topic leaves the partition out.",
	noConfig:     "The topic's config could not be read.",
	otherManager: "The broker has another remote.log.metadata.manager.class.name, whose data tiergate cannot read. " + lastResort,
	noSegment:    "Only a broker that still has its disk can bring the partition back.",
	gap:          lastResort,
	ambiguous:    lastResort,
	unreadable:   "Try a newer tiergate. " + lastResort,
	metadataOffline: "Start a broker that still has its disk with that partition of " + codec.RemoteLogMetadata + ". " +
		"Do not start a wiped broker for this.",
	metadataMissing: "If the topic exists, allow DESCRIBE and READ on it.",
	metadataStalled: "Fewer replicas of " + codec.RemoteLogMetadata + " are in sync than its min.insync.replicas. " +
		"Do not start a wiped broker for this.",
	metadataCut:     lastResort,
	metadataDenied:  "Allow READ on " + codec.RemoteLogMetadata + ".",
	tooManySegments: lastResort,
	unfinished:      "The run ended before it had checked or restored the partition.",

	diverged:        "The local log has records that remote storage lacks, and lacks records that remote storage has.",
	epochsMissing:   "The local log does not know the start of the remote log, so as leader it would delete or hide remote segments.",
	unreadableLog:   "tiergate cannot tell what Kafka will make of the local log.",
	longerReplica:   "Running replicas HAVE MORE RECORDS than this broker. If this broker led, those records would be deleted.",
	shortReplica:    "A running replica lacks records that remote storage or this broker has. Kafka may elect it, or truncate it.",
	divergedReplica: "A running replica has records that this broker and remote storage lack. If this broker leads, the replica drops them.",
	unknownReplica:  "A running broker did not say what it has of the partition. It may be starting, or the principal may lack READ.",
	uncleanElection: "Unclean elections are enabled. If a shorter replica starts first, it leads, and the restored replica is damaged.",
	leaderBehind: "The leader lacks the last records of the local log. If this broker starts, it drops them. " +
		"A leader that was wiped may also have deleted remote segments already.",
	uncheckedReplica: "A stopped broker has a replica, and is not listed in --checked. " +
		"Its log may be the longest, or so short that it destroys the remote log as leader.",
	leaderStopped: "Kafka cannot elect this broker, and the last leader is stopped. If that leader returned with a short log, " +
		"the restored replica would be damaged, and would delete the remote segments as a later leader.",
}

// refusalOf returns the reason for an error of reading a remote log, or "" for nil.
func refusalOf(err error) reason {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, tiered.ErrNoSegment):
		return noSegment
	case errors.Is(err, tiered.ErrGap):
		return gap
	case errors.Is(err, tiered.ErrAmbiguous):
		return ambiguous
	case errors.Is(err, tiered.ErrFull):
		return tooManySegments
	case errors.Is(err, errUnreadable):
		return unreadable
	case errors.Is(err, errHeadLost):
		return metadataCut
	case errors.Is(err, errNoMetadataTopic):
		return metadataMissing
	case errors.Is(err, kerr.OffsetNotAvailable):
		return metadataStalled
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return metadataDenied
	}
	return metadataOffline
}

func knowledgeOf(refusal reason) recovery.Knowledge {
	lasting := []reason{otherManager, gap, ambiguous, unreadable, metadataCut, metadataMissing, tooManySegments}
	switch {
	case refusal == "":
		return recovery.Known
	case refusal == notTiered || refusal == noSegment:
		return recovery.NoSegments
	case slices.Contains(lasting, refusal):
		return recovery.Unusable
	}
	return recovery.Unavailable
}

// reason names the problem of a judgment, or returns "".
func (j *judgment) reason() reason {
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
		return longerReplica
	case recovery.BadReplica:
		return shortReplica
	case recovery.ForkedReplica:
		return divergedReplica
	case recovery.SilentReplica:
		return unknownReplica
	case recovery.UncleanElection:
		return uncleanElection
	case recovery.LeaderBehind:
		return leaderBehind
	case recovery.UncheckedReplica:
		return uncheckedReplica
	case recovery.StoppedLeader:
		return leaderStopped
	}
	return unfinished
}

func choiceReason(state recovery.State) reason {
	if state == recovery.Unreadable {
		return unreadableLog
	}
	if state == recovery.EpochsMissing {
		return epochsMissing
	}
	return diverged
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
		return fmt.Sprintf("%s has another history on %s", j.Partition, nodeNames(j.Nodes))
	case j.Problem != recovery.NoProblem && j.loadErr != nil:
		return j.loadErr.Error()
	}
	return ""
}
