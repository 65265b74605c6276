// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/upstream/lookup"
)

// This file applies the rule for tiergate prepare, which writes a partition directory before the broker opens it. Such a
// replica starts at exactly the offset that was written, with the leader epochs that were written, so it can also start below X.

const (
	// rowsPerRequest bounds the partitions of one lookup.
	rowsPerRequest = 2000
	// maxEpochs bounds the leader epochs of a log.
	maxEpochs = 10_000
)

// ErrLeaderLacksEpochs is a leader that would pass its own damage on.
var ErrLeaderLacksEpochs = errors.New("the leader lacks the leader epochs of its remote log")

// Wanted is a replica that has no log yet.
type Wanted struct {
	lookup.Partition
	// Latest is the highest offset at which it may start.
	Latest int64
}

// Target is the broker whose replicas are prepared.
type Target struct {
	Node int32
	// OtherMetadataManager is set if the broker does not keep the metadata of remote segments in __remote_log_metadata.
	OtherMetadataManager bool
	// TrustMetadataManager is that of Question.
	TrustMetadataManager bool
}

// Exact is where a replica may start. Only Outcome and Err are set unless it is Skipped.
type Exact struct {
	Outcome Outcome
	// Err is the cause of Failed, Denied and Timeout.
	Err     error
	TopicID [16]byte
	// Start is above the leader's local start, and begins a batch.
	LogStart, Start int64
	// Epochs are those of the offsets from LogStart up to Start, in order.
	Epochs []lookup.EpochStart
}

// exactStart is a replica whose start is being decided.
type exactStart struct {
	Question
	topic *topic
	log   leaderLog
	// latest is Wanted.Latest.
	latest int64
	// result has the start so far. It is final once its Outcome is no longer Undecided.
	result *Exact
	// onBatch: the start is known to begin a batch. checked: no aborted transaction spans it.
	onBatch, checked bool
}

func (s *exactStart) fail(err error) { *s.result = Exact{Outcome: failure(-1, err).Outcome, Err: err} }

func (s *exactStart) refuse(why Outcome) { *s.result = Exact{Outcome: why} }

func (s *exactStart) decided() bool { return s.result.Outcome != Undecided }

// exactStarts are partitions of one leader.
type exactStarts struct {
	leaderID int32
	leader   kmsg.Requestor
	brokers  Brokers
	target   Target
	// open are the partitions that have met every condition so far.
	open []*exactStart
}

// DecideExact applies the rule to partitions of one leader, and returns the results in their order. The number of
// requests grows with the epochs of a log, and hardly with the partitions.
func DecideExact(ctx context.Context, brokers Brokers, leader int32, target Target, wanted []Wanted) []Exact {
	results := make([]Exact, len(wanted))
	for first := 0; first < len(wanted); first += rowsPerRequest {
		all := &exactStarts{leaderID: leader, leader: node{brokers, leader}, brokers: brokers, target: target}
		for i := first; i < min(first+rowsPerRequest, len(wanted)); i++ {
			q := Question{
				Leader: all.leader, Brokers: brokers, Topic: wanted[i].Topic, Partition: wanted[i].Index, Replica: target.Node,
				TrustMetadataManager: target.TrustMetadataManager,
			}
			all.open = append(all.open, &exactStart{Question: q, latest: wanted[i].Latest, result: &results[i]})
		}
		all.decide(ctx)
	}
	return results
}

// decide runs the steps of the rule. A partition skips only if no step refuses it or fails.
func (all *exactStarts) decide(ctx context.Context) {
	steps := []func(context.Context) error{
		all.describe, all.readLogs, all.readConfigs, all.checkMetadata, all.checkEpochAtPending,
		all.checkAbortedAtPending, all.moveBelowPending, all.checkOthers, all.readEpochs,
	}
	for _, step := range steps {
		err := step(ctx)
		all.open = slices.DeleteFunc(all.open, (*exactStart).decided)
		if err != nil {
			for _, s := range all.open {
				s.fail(err)
			}
			return
		}
		if len(all.open) == 0 {
			return
		}
	}
	for _, s := range all.open {
		s.result.Outcome = Skipped
	}
}

func (all *exactStarts) topics() []string {
	names := map[string]bool{}
	for _, s := range all.open {
		names[s.Topic] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// describe finds the leader epochs. All later lookups carry them, so that their responses are of one log.
func (all *exactStarts) describe(ctx context.Context) error {
	names := all.topics()
	wanted := make([]kmsg.MetadataRequestTopic, len(names))
	for i := range names {
		wanted[i].Topic = &names[i]
	}
	topics, err := describe(ctx, all.leader, wanted)
	if err != nil {
		return err
	}
	for _, s := range all.open {
		i, _ := slices.BinarySearch(names, s.Topic)
		s.topic = topics[i]
		s.result.TopicID = s.topic.id
		switch p, err := s.topic.partition(s.Partition, -1); {
		case err != nil:
			s.fail(err)
		case p.Leader != all.leaderID:
			s.fail(kerr.NotLeaderForPartition)
		default:
			s.LeaderEpoch = p.LeaderEpoch
		}
	}
	return nil
}

func (all *exactStarts) readLogs(ctx context.Context) error {
	partitions := make([]partitionAt, len(all.open))
	for i, s := range all.open {
		partitions[i] = s.at()
	}
	logs, err := lookUpLogs(ctx, all.leader, partitions)
	if err != nil {
		return err
	}
	for i, s := range all.open {
		s.log = logs[i]
		x := s.log.pending()
		s.result.LogStart = s.log.start.offset
		s.result.Start = x
		switch {
		case s.log.err != nil:
			s.fail(s.log.err)
		case min(s.latest, x) <= max(s.log.local.offset, s.log.start.offset) || x > s.log.end.offset:
			s.refuse(NothingToSkip)
		case s.log.start.epoch < 0 || s.log.tiered.epoch < s.log.start.epoch:
			s.fail(ErrLeaderLacksEpochs)
		}
	}
	return nil
}

func (all *exactStarts) readConfigs(ctx context.Context) error {
	configs, _ := lookup.TopicConfigs(ctx, all.leader, all.topics(), ConfigNames()...) // each topic has the error too
	for _, s := range all.open {
		switch against, err := ByConfig(configs[s.Topic], s.Requested); {
		case err != nil:
			s.fail(err)
		case against != Undecided:
			s.refuse(against)
		}
	}
	return nil
}

func (all *exactStarts) checkMetadata(ctx context.Context) (err error) {
	metadata := &metadataTopic{} // A topic that an earlier manager has left says nothing.
	if !all.target.OtherMetadataManager {
		if metadata, err = describeMetadataTopic(ctx, all.leader, nil); err != nil {
			return err
		}
	}
	for _, s := range all.open {
		if against := s.byMetadata(metadata, s.topic.id); against != Undecided {
			s.refuse(against)
		}
	}
	return nil
}

// checkEpochAtPending refuses a log in which a leader epoch begins at X. After an unclean election, the last remote
// segment of such a log goes on beyond X, and the next follower would start at the end of that segment.
func (all *exactStarts) checkEpochAtPending(ctx context.Context) error {
	var older []*exactStart
	var rows []lookup.Row
	for _, s := range all.open {
		if !s.log.uploadedInCurrentEpoch() {
			older = append(older, s)
			rows = append(rows, s.at().row(int64(s.log.tiered.epoch)))
		}
	}
	if len(rows) == 0 {
		return nil
	}
	ends, err := lookup.EpochEnds(ctx, all.leader, rows)
	if err != nil {
		return err
	}
	for i, s := range older {
		switch {
		case ends[i].Err != nil:
			s.fail(ends[i].Err)
		case !s.log.epochReachesPending(ends[i]):
			s.refuse(EpochBoundary)
		}
	}
	return nil
}

// checkOthers is the rule's condition on the other replicas, with two requests to each broker that has one out of sync.
func (all *exactStarts) checkOthers(ctx context.Context) error {
	behind := map[int32][]lookup.Partition{}
	for _, s := range all.open {
		p := s.topic.partitions[s.Partition]
		for _, id := range p.Replicas {
			if id != s.Replica && !slices.Contains(p.ISR, id) && slices.Contains(s.topic.brokers, id) {
				behind[id] = append(behind[id], s.at().row(0).Partition)
			}
		}
	}
	logs := map[int32]map[lookup.Partition]followerLog{}
	for id, partitions := range behind {
		logs[id] = map[lookup.Partition]followerLog{}
		for i, log := range lookUpFollower(ctx, all.brokers, id, partitions) {
			logs[id][partitions[i]] = log
		}
	}
	for _, s := range all.open {
		logOf := func(_ context.Context, id int32) followerLog { return logs[id][s.at().row(0).Partition] }
		switch lags, err := s.otherEndsBelow(ctx, s.topic, s.result.Start, logOf); {
		case err != nil:
			s.fail(err)
		case lags:
			s.refuse(LaggingReplica)
		}
	}
	return nil
}
