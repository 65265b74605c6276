// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package outcome

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/cmd/tiergate/shell"
	"tiergate/upstream/lookup"
)

// How a run ends.
const (
	EndComplete   = "complete"
	EndWouldLose  = "would_lose"
	EndInDoubt    = "in_doubt"
	EndIncomplete = "incomplete"
	EndTimeout    = "timeout"
	EndStopped    = "stopped"
	EndFailed     = "failed"
)

// ClusterState is what the controllers have said. The values are those of the JSON output.
type ClusterState string

const (
	ClusterNew      ClusterState = "new"
	ClusterExists   ClusterState = "exists"
	ClusterNoQuorum ClusterState = "no_quorum"
	ClusterUnknown  ClusterState = "unknown"
)

// Result is the last line of --json. A nil number is unknown.
type Result struct {
	Event  string `json:"event"`
	End    string `json:"end"`
	DryRun bool   `json:"dry_run"`
	Node   int32  `json:"node"`
	// Replicas are all of the broker or, with a plan, the new ones.
	Replicas    int        `json:"replicas"`
	Seconds     float64    `json:"seconds"`
	SavedBytes  int64      `json:"estimated_saved_bytes"`
	CopiedBytes *int64     `json:"estimated_copied_bytes"`
	Prepared    []Prepared `json:"prepared"`
	NotPrepared []Left     `json:"not_prepared"`

	// HeldBack means that a start would lose records. Excused means that only a flag makes the exit code 0.
	HeldBack bool         `json:"held_back"`
	Excused  bool         `json:"excused"`
	Next     []shell.Step `json:"next"`
	// Optional are the steps that need a person's decision, so a script that takes all of Next must not meet them.
	Optional []shell.Step `json:"optional_steps"`
	// Release ends a hold in every state, whatever that loses. It is nil without a hold.
	Release *shell.Step  `json:"release"`
	Disk    string       `json:"disk,omitempty"`
	Cluster ClusterState `json:"cluster,omitempty"`
	// Latched means that Kafka cannot start on the disk. Undo removes the latches, and is nil without one.
	Latched bool        `json:"latched"`
	Undo    *shell.Step `json:"undo"`

	// Dropped is nil unless a restore lets the broker start. It is empty only if all logs were compared.
	Dropped []Dropped `json:"dropped"`
	// NotCompared is nil unless the run has judged all logs, and lets the broker start.
	NotCompared []Uncompared `json:"not_compared"`

	// These are of partitions without a leader.
	StartOrder     int          `json:"start_order"`
	BeyondRemote   *int64       `json:"records_beyond_remote"`
	Judgments      Judgments    `json:"recovery"`
	Restored       []Restored   `json:"restored"`
	Elected        []Name       `json:"elected"`
	Lost           []Lost       `json:"not_restored"`
	Groups         []GroupAhead `json:"groups_ahead"`
	GroupsComplete bool         `json:"groups_complete"`

	// These are of a plan.
	InSync     *int    `json:"in_sync"`
	RemoteRead bool    `json:"remote_read"`
	Doubts     []Doubt `json:"in_doubt"`
	Removed    []Name  `json:"removed"`
}

// Name is the JSON form of a partition.
type Name struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// NameOf returns the name of a partition.
func NameOf(p lookup.Partition) Name { return Name{p.Topic, p.Index} }

// ID returns the partition.
func (n Name) ID() lookup.Partition { return lookup.Partition{Topic: n.Topic, Index: n.Partition} }

// Pattern names a partition as Kafka's tools do. The form with a hyphen could also be the name of a topic.
func (n Name) Pattern() string { return fmt.Sprintf("%s:%d", n.Topic, n.Partition) }

// Prepared is a replica whose directory lets it skip.
type Prepared struct {
	Name
	Start    int64  `json:"start"`
	LogDir   string `json:"log_dir"`
	Replaced bool   `json:"replaced"`
}

// Left is a replica that Kafka copies in full.
type Left struct {
	Name
	Reason policy.Reason `json:"reason"`
}

// Doubt is a replica of a plan that is not in sync and verified. State is a survey.State, or one of the constants.
type Doubt struct {
	Name
	State string `json:"state"`
}

// These are the states of a Doubt that package survey does not have.
const (
	Canceled     = "canceled"
	TopicDeleted = "topic_deleted"
	WrongTopic   = "topic_recreated"
)

// Restored is a log that comes back from remote storage.
type Restored struct {
	Name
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

// Lost is a partition without a leader that needs a restore, or may need one, and did not get it.
type Lost struct {
	Name
	Reason  Reason `json:"reason"`
	Detail  string `json:"detail,omitempty"`
	MayLead bool   `json:"may_lead"`
}

// Dropped is the end of a replica's log that Kafka drops once the broker has started.
type Dropped struct {
	Name
	// Node has the replica. It is this broker, or a running one that will follow it.
	Node int32 `json:"node"`
	// Start is the first offset, and End the one after the last.
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// Records is an upper bound unless Exact is true.
	Records int64 `json:"records"`
	Exact   bool  `json:"exact"`
	// Files have the records. Those of another broker are unknown.
	Files []string `json:"files"`
}

// Uncompared is a log that the broker keeps, although the run has not compared it with that of the next leader.
type Uncompared struct {
	Name
	Reason Reason `json:"reason"`
	Detail string `json:"detail,omitempty"`
}

// The types of groups that have offsets, as ListGroups names their protocols.
const (
	ConsumerGroup = "consumer"
	ShareGroup    = "share"
	StreamsGroup  = "streams"
)

// GroupAhead is a committed offset beyond the records that a group has read of a restored partition. The group would miss
// some records.
type GroupAhead struct {
	Group string `json:"group"`
	Type  string `json:"type"`
	Name
	Committed int64 `json:"committed"`
	End       int64 `json:"end"`
	// ResetTo is the highest offset from which the group is certain to skip nothing. It is nil if that is unknown.
	ResetTo *int64 `json:"reset_to"`
	// FallbackTo takes the place of an unknown ResetTo if the stopped brokers that Kafka can elect never return.
	FallbackTo *int64 `json:"fallback_reset_to"`
	// MaxRepeated is the most records that the group reads again after that reset.
	MaxRepeated int64 `json:"max_repeated"`
	// ShorterTo repeats nothing, but skips records if the partition has had another history. It is nil unless the
	// reset goes to the log start, and nothing shows such a history.
	ShorterTo *int64 `json:"shorter_reset_to"`

	// Replays means that the group goes back to the log start. A share group always does, since it commits no leader epoch.
	Replays bool `json:"-"`
	// HasBranches means that the partition has lost another history, and MayKeepOtherHistory that Kafka may elect one.
	HasBranches, MayKeepOtherHistory bool `json:"-"`
	// Successors are those of recovery.Facts.
	Successors []int32 `json:"-"`
}

// Target returns the offset of the printed reset.
func (g GroupAhead) Target() int64 { return *cmp.Or(g.ResetTo, g.FallbackTo) }

// Judgment is what was decided of a replica that could lose records when the broker starts. A nil offset is unknown.
type Judgment struct {
	Name
	State      recovery.State  `json:"local"`
	LocalEnd   *int64          `json:"local_end"`
	RemoteEnd  *int64          `json:"remote_end"`
	Action     recovery.Action `json:"action"`
	Hold       bool            `json:"hold"`
	Reason     Reason          `json:"reason,omitempty"`
	MayLead    bool            `json:"may_lead"`
	StartOrder int             `json:"start_order"`
	KeptIn     string          `json:"kept_in,omitempty"`
	// PutBackFrom is the path of the kept log that State describes, and that the restore makes the local log again.
	PutBackFrom string `json:"put_back_from,omitempty"`
	// Unprotected says why the log is left to Kafka, although its leader would empty it.
	Unprotected policy.Reason `json:"unprotected,omitempty"`
	Grounds     `json:"-"`
}

// Grounds are the part of a judgment that --json leaves out.
type Grounds struct {
	Facts recovery.Facts
	// Problem and Nodes are those of recovery.Decision. Detail has the error or the offsets behind the problem.
	Problem recovery.Problem
	Nodes   []int32
	Detail  string
	// Leader is -1 if there is none. LeaderHasWritten means that it may have records after the local log's last epoch.
	Leader                                                 int32
	ISR                                                    []int32
	LeaderHasWritten, AllowsUnclean, IsTieredAndLeaderless bool
	// Failed means that the run ended before the action, and IsLeftToKafka that --accept-loss has replaced the rules.
	Failed, IsLeftToKafka bool
	// IsEndangered means that the log is set aside because its leader would empty it.
	IsEndangered bool
	// IsPostponed means that the action is left to a run that lets the broker start.
	IsPostponed bool
	// NeedsKeptLog means that the replica is empty, and that a restore would look at a log that was set aside.
	NeedsKeptLog bool
	// OldDirs are the new paths of the directories that were set aside.
	OldDirs []string
}

// Judgments are those of one broker, sorted by partition.
type Judgments []*Judgment

// Where returns the judgments for which keep is true.
func (all Judgments) Where(keep func(*Judgment) bool) Judgments {
	return slices.DeleteFunc(slices.Clone(all), func(j *Judgment) bool { return !keep(j) })
}

// Holding returns the judgments that hold the broker back for one of the reasons.
func (all Judgments) Holding(reasons ...Reason) Judgments {
	return all.Where(func(j *Judgment) bool { return j.Hold && slices.Contains(reasons, j.Reason) })
}

// ToRestore returns the partitions for which the order of the starts matters.
func (all Judgments) ToRestore() Judgments {
	return all.Where(func(j *Judgment) bool { return j.Facts.Restore && j.IsTieredAndLeaderless })
}

// Unprotected returns the logs that are left to Kafka, although their leaders would empty them.
func (all Judgments) Unprotected() Judgments {
	return all.Where(func(j *Judgment) bool { return j.Unprotected != "" })
}

// Stopped returns the other brokers that have a replica, and do not run.
func (all Judgments) Stopped() (nodes []int32) {
	for _, j := range all {
		nodes = append(nodes, j.Facts.Stopped()...)
	}
	return shell.SortedNodes(nodes)
}

// Reason says why a partition is not restored, or holds the broker back.
type Reason string

// These say why the remote log is not known.
const (
	NotRequested    Reason = "not_requested"
	NotTiered       Reason = "not_tiered"
	NotChosen       Reason = "not_chosen"
	NoConfig        Reason = "unknown"
	OtherManager    Reason = "other_metadata_manager"
	NoSegment       Reason = "no_segment"
	Gap             Reason = "gap"
	Ambiguous       Reason = "ambiguous_history"
	Unreadable      Reason = "unreadable_record"
	MetadataOffline Reason = "metadata_offline"
	MetadataMissing Reason = "metadata_missing"
	MetadataStalled Reason = "metadata_stalled"
	MetadataCut     Reason = "metadata_truncated"
	MetadataDenied  Reason = "metadata_denied"
	TooManySegments Reason = "too_many_segments"
	Unfinished      Reason = "not_written"
)

// These are about the local log, and about other replicas.
const (
	Diverged         Reason = "diverged"
	EpochsMissing    Reason = "epochs_missing"
	UnreadableLog    Reason = "unreadable_log"
	LongerReplica    Reason = "longer_replica"
	ShortReplica     Reason = "short_replica"
	DivergedReplica  Reason = "diverged_replica"
	UnknownReplica   Reason = "unknown_replica"
	UncleanElection  Reason = "unclean_election"
	LeaderBehind     Reason = "leader_behind"
	UncheckedReplica Reason = "unchecked_replica"
	LeaderStopped    Reason = "leader_stopped"
	LossAccepted     Reason = "loss_accepted"
)

// These say why a replica is left to Kafka. Package policy has the reasons that other commands share.
const (
	NoLeader        policy.Reason = "no_leader"
	LeaderDamaged   policy.Reason = "leader_damaged"
	NotUploaded     policy.Reason = "not_in_remote_storage"
	DivergedSegment policy.Reason = "diverged_segment"
	MetadataUnread  policy.Reason = "metadata_unread"
	OnlyProtected   policy.Reason = "only_protected"
	KeptLocal       policy.Reason = "kept_local"
	MayLead         policy.Reason = "eligible_leader"
	HasPartitionDir policy.Reason = "has_folder"
	NotWritten      policy.Reason = "not_written"
	NoLogDirChoice  policy.Reason = "log_dir_refused"
	NoRoom          policy.Reason = "no_room"
)
