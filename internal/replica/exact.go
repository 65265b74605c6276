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

	"tiergate/internal/lookup"
)

// A replica whose folder is written before its broker opens it starts at exactly the offset in that folder, with the
// leader epochs in it. So the rule loses what only a download needs: an epoch may begin at X, and a start inside an
// aborted transaction moves back in front of it.

const (
	// rowsPerRequest bounds the partitions of one lookup.
	rowsPerRequest = 2000
	// batchesPerRequest and batchLimit bound a Fetch for records. A larger batch needs a request of its own.
	batchesPerRequest = 64
	batchLimit        = 64 << 10
	// maxStepsBack bounds how often a start moves back, and maxEpochs the leader epochs of a log.
	maxStepsBack = 100
	maxEpochs    = 10_000
)

// ErrLeaderLacksEpochs is a leader that would pass its own damage on.
var ErrLeaderLacksEpochs = errors.New("the leader lacks the leader epochs of its remote log")

// Wanted is a replica that has no log yet.
type Wanted struct {
	lookup.Partition
	// Latest is the highest offset at which it may start.
	Latest int64
}

// EpochStart is the first offset of a leader epoch.
type EpochStart struct {
	Epoch  int32
	Offset int64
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
	Epochs []EpochStart
}

// exactStart is a replica whose start is being decided.
type exactStart struct {
	Question
	topic *topic
	log   leaderLog
	// result has the start so far. It is final once its Outcome is not Skipped.
	result *Exact
	// onBatch: the start is known to begin a batch. checked: no aborted transaction spans it.
	onBatch, checked bool
}

func (s *exactStart) fail(err error) { *s.result = Exact{Outcome: failure(-1, err).Outcome, Err: err} }

func (s *exactStart) refuse(why Outcome) { *s.result = Exact{Outcome: why} }

// exactStarts are partitions of one leader.
type exactStarts struct {
	leader  kmsg.Requestor
	brokers Brokers
	open    []*exactStart
}

// DecideExact applies the rule to partitions of one leader, and returns the results in their order. The number of
// requests grows with the epochs of a log, and hardly with the partitions.
func DecideExact(ctx context.Context, brokers Brokers, leader, replica int32, wanted []Wanted) []Exact {
	results := make([]Exact, len(wanted))
	for first := 0; first < len(wanted); first += rowsPerRequest {
		all := &exactStarts{leader: node{brokers, leader}, brokers: brokers}
		for i := first; i < min(first+rowsPerRequest, len(wanted)); i++ {
			q := Question{Leader: all.leader, Brokers: brokers, Topic: wanted[i].Topic, Partition: wanted[i].Index, Replica: replica}
			results[i].Start = wanted[i].Latest
			all.open = append(all.open, &exactStart{Question: q, result: &results[i]})
		}
		for _, step := range []func(context.Context) error{
			func(ctx context.Context) error { return all.describe(ctx, leader) },
			all.readLogs, all.readConfigs, all.avoidAborted, all.checkOthers, all.readEpochs,
		} {
			if len(all.open) == 0 {
				break
			}
			err := step(ctx)
			all.open = slices.DeleteFunc(all.open, func(s *exactStart) bool {
				if err != nil && s.result.Outcome == Skipped {
					s.fail(err)
				}
				return s.result.Outcome != Skipped
			})
		}
	}
	return results
}

func (all *exactStarts) topics() []string {
	names := map[string]bool{}
	for _, s := range all.open {
		names[s.Topic] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// describe finds the leader epochs. All later lookups carry them, so that their responses are of one log.
func (all *exactStarts) describe(ctx context.Context, leader int32) error {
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
		s.topic, s.result.TopicID = topics[i], topics[i].id
		switch p, err := s.topic.partition(s.Partition, -1); {
		case err != nil:
			s.fail(err)
		case p.Leader != leader:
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
		s.result.LogStart, s.result.Start, s.onBatch = s.log.start.offset, min(s.result.Start, x), s.result.Start >= x
		switch {
		case s.log.err != nil:
			s.fail(s.log.err)
		case s.result.Start <= max(s.log.local.offset, s.log.start.offset) || x > s.log.end.offset:
			s.refuse(NothingToSkip)
		case s.log.start.epoch < 0 || s.log.tiered.epoch < s.log.start.epoch:
			s.fail(ErrLeaderLacksEpochs)
		}
	}
	return nil
}

func (all *exactStarts) readConfigs(ctx context.Context) error {
	configs, err := lookup.TopicConfigs(ctx, all.leader, all.topics(), copyDisableConfig)
	for _, s := range all.open {
		switch config := configs[s.Topic]; {
		case config.Err != nil:
			s.fail(config.Err)
		case config.Values[copyDisableConfig] == "true":
			s.refuse(CopyDisabled)
		}
	}
	return err
}

// avoidAborted moves each start back until it begins a batch, and no aborted transaction spans it. The replica reads
// its own segments from there on, so it does not help if the abort is uploaded.
func (all *exactStarts) avoidAborted(ctx context.Context) error {
	unchecked := slices.Clone(all.open)
	for range maxStepsBack {
		if err := all.checkWithoutRecords(ctx, unchecked); err != nil {
			return err
		}
		if unchecked = slices.DeleteFunc(unchecked, (*exactStart).settled); len(unchecked) == 0 {
			return nil
		}
	}
	for _, s := range unchecked {
		s.refuse(AbortedTransaction)
	}
	return nil
}

func (s *exactStart) settled() bool { return s.checked || s.result.Outcome != Skipped }

// moveTo takes the result of a check: the start itself, or the lower offset that is to be checked next.
func (s *exactStart) moveTo(offset int64, why Outcome) {
	s.checked, s.onBatch, s.result.Start = offset == s.result.Start, true, offset
	if offset <= s.log.local.offset {
		s.refuse(why)
	}
}

// checkWithoutRecords checks each start once. For a limit of 0 bytes, a broker lists the aborted transactions at an
// offset and sends no records (LocalLog.read). At the last stable offset it does not search, and the list is empty.
func (all *exactStarts) checkWithoutRecords(ctx context.Context, starts []*exactStart) error {
	var known, needRecords []*exactStart
	for _, s := range starts {
		if s.onBatch {
			known = append(known, s)
		} else {
			needRecords = append(needRecords, s)
		}
	}
	fetched, err := all.fetch(ctx, known, 0, 0)
	if err != nil {
		return err
	}
	for i, s := range known {
		first, err := firstAbortedIn(fetched[i], s.result.Start)
		switch {
		case fetched[i].Err != nil:
			s.fail(fetched[i].Err)
		case err != nil || fetched[i].LastStableOffset == s.result.Start:
			needRecords = append(needRecords, s)
		default:
			s.moveTo(first, AbortedTransaction)
		}
	}
	return all.checkWithRecords(ctx, needRecords)
}

// checkWithRecords checks each start once, with the batch that has the offset before it.
func (all *exactStarts) checkWithRecords(ctx context.Context, starts []*exactStart) error {
	for len(starts) > 0 {
		some := starts[:min(len(starts), batchesPerRequest)]
		fetched, err := all.fetch(ctx, some, -1, batchLimit)
		if err != nil {
			return err
		}
		var tooLarge []*exactStart
		for i, s := range some {
			if fetched[i].Err == nil && len(fetched[i].RecordBatches) == 0 && i > 0 {
				tooLarge = append(tooLarge, s)
			} else if err := s.checkBatch(fetched[i]); err != nil {
				s.fail(err)
			}
		}
		starts = append(tooLarge, starts[len(some):]...)
	}
	return nil
}

func (s *exactStart) checkBatch(p lookup.Fetched) error {
	if p.Err != nil {
		return p.Err
	}
	batch, ok := lookup.ReadBatchHead(p.RecordBatches)
	if !ok {
		return errNoList
	}
	if start := s.result.Start; batch.First < start && batch.Last >= start {
		s.moveTo(batch.First, NothingToSkip)
		return nil
	}
	first, err := firstAbortedIn(p, s.result.Start)
	if err == nil {
		s.moveTo(first, AbortedTransaction)
	}
	return err
}

// fetch reads at a distance from each start.
func (all *exactStarts) fetch(ctx context.Context, starts []*exactStart, distance int64, limit int32) ([]lookup.Fetched, error) {
	if len(starts) == 0 {
		return nil, nil
	}
	rows, ids := make([]lookup.Row, len(starts)), map[string][16]byte{}
	for i, s := range starts {
		rows[i], ids[s.Topic] = s.at().row(s.result.Start+distance), s.topic.id
	}
	return lookup.Fetch(ctx, all.leader, func(topic string) [16]byte { return ids[topic] }, rows, limit)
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
		if lags, err := s.otherEndsBelow(ctx, s.topic, s.result.Start, logOf); err != nil {
			s.fail(err)
		} else if lags {
			s.refuse(LaggingReplica)
		}
	}
	return nil
}
