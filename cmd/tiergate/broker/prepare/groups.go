// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/upstream/lookup"
)

const (
	// groupsPerRequest bounds one OffsetFetch.
	groupsPerRequest = 100
	// shorterResetTimeout bounds the search for another history, by which a shorter reset prolongs the outage.
	shorterResetTimeout = 30 * time.Second
)

// groupAhead is an outcome.GroupAhead with the judgment of its partition.
type groupAhead struct {
	outcome.GroupAhead
	of *judgment
	// epoch is that of recovery.Commit.
	epoch int32
}

// withHistory returns the group for the result. It is called at the end, since a judgment can be abandoned until then.
func (g groupAhead) withHistory() outcome.GroupAhead {
	g.Replays = g.Target() <= g.of.facts.Remote.Start()
	g.HasBranches = len(g.of.branches) > 0
	g.MayKeepOtherHistory = g.of.mayKeepOtherHistory()
	g.Successors = g.of.facts.Successors()
	return g.GroupAhead
}

func (g groupAhead) commit() recovery.Commit {
	return recovery.Commit{Offset: g.Committed, Epoch: g.epoch}
}

// lacksBranches reports whether the reset depends on uploads that have not been read.
func (g groupAhead) lacksBranches() bool {
	return g.of.branches == nil && g.of.facts.Remote.NeedsBranches(g.commit())
}

// mayResumeAtEnd reports whether the group gets a shorter reset, provided that the partition has no branches. The tool
// for share groups cannot set an offset.
func (g groupAhead) mayResumeAtEnd() bool {
	return g.Type != outcome.ShareGroup && !g.of.mayKeepOtherHistory() && g.of.facts.Remote.MayHaveReadAll(g.commit())
}

// awaitsShorterReset reports whether a shorter reset depends on uploads that have not been read. A run that holds the
// broker back prints no resets.
func (g groupAhead) awaitsShorterReset() bool {
	return g.of.branches == nil && !g.of.postponed && g.mayResumeAtEnd()
}

// withReset completes a group that must resume at an offset.
func (g groupAhead) withReset(resume int64) groupAhead {
	g.MaxRepeated = g.of.facts.Remote.Repeats(g.commit(), resume)
	switch {
	case g.of.mayKeepOtherHistory():
		g.ResetTo = new(int64(0))
		g.MaxRepeated = g.Committed // The log that will lead is unknown, and so are its start and its end.
	case len(g.of.facts.Successors()) == 0:
		g.ResetTo = &resume
	default:
		g.FallbackTo = &resume
	}
	if hasOneHistory := g.of.branches != nil && len(g.of.branches) == 0; hasOneHistory && g.mayResumeAtEnd() {
		g.ShorterTo = new(g.End)
	}
	return g
}

// mayKeepOtherHistory reports whether --accept-loss lets Kafka elect a log that contradicts remote storage: the local
// one, or that of another replica, which a restore then no longer waits for.
func (j *judgment) mayKeepOtherHistory() bool {
	f := j.facts
	if !f.Restore || !f.AcceptLoss || f.Remote.Knowledge != recovery.Known {
		return false
	}
	if j.Action == recovery.Restore {
		return len(f.Others) > 0
	}
	lacksRemoteLog := []recovery.State{recovery.Short, recovery.Diverged, recovery.EpochsMissing, recovery.Unreadable}
	return j.Action == recovery.None && slices.Contains(lacksRemoteLog, j.State)
}

// concernsGroups reports whether the groups of a partition are checked. If another history is kept, the resets that
// other runs have printed must be replaced.
func (j *judgment) concernsGroups() bool {
	return j.Action == recovery.Restore && !j.isAbandoned() || j.mayKeepOtherHistory()
}

// groupSearch collects the offsets of all groups in the restored partitions. It goes on after an error.
type groupSearch struct {
	*site
	// topics and restored are the restored partitions.
	topics   []kmsg.OffsetFetchRequestGroupTopic
	restored map[lookup.Partition]*judgment
	// types has the type of each group.
	types   map[string]string
	commits []groupAhead
	err     error
}

// groupsAhead returns the groups that would miss records of a restored partition.
func (g *gatherer) groupsAhead(ctx context.Context, all judgments) ([]groupAhead, error) {
	commits, err := g.commits(ctx, all)
	err = cmp.Or(err, g.addBranches(ctx, commits, groupAhead.lacksBranches))

	optional, cancel := withSpareTime(ctx, shorterResetTimeout)
	defer cancel()
	_ = g.addBranches(optional, commits, groupAhead.awaitsShorterReset) // Without a shorter reset, the check is still complete.

	ahead := []groupAhead{}
	for _, c := range commits {
		if resume := c.of.facts.Remote.Resume(c.commit(), c.of.branches); resume != c.Committed {
			ahead = append(ahead, c.withReset(resume))
		}
	}
	return ahead, err
}

// addBranches reads the earlier uploads of the partitions in which a commit needs them.
func (g *gatherer) addBranches(ctx context.Context, commits []groupAhead, needs func(groupAhead) bool) error {
	unread := map[*judgment]bool{}
	for _, c := range commits {
		if needs(c) {
			unread[c.of] = true
		}
	}
	if len(unread) == 0 {
		return nil
	}
	reader := &metadataReader{site: g.site, maxSegments: maxSegments, own: g.own}
	return reader.readBranches(ctx, slices.Collect(maps.Keys(unread)))
}

// commits returns the offsets of all groups in the restored partitions, in order.
func (g *gatherer) commits(ctx context.Context, all judgments) ([]groupAhead, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	s := &groupSearch{site: g.site, restored: map[lookup.Partition]*judgment{}, types: map[string]string{}}
	for _, j := range all.where((*judgment).concernsGroups) {
		if n := len(s.topics); n == 0 || s.topics[n-1].Topic != j.Topic {
			s.topics = append(s.topics, kmsg.OffsetFetchRequestGroupTopic{Topic: j.Topic, TopicID: j.topicID})
		}
		topic := &s.topics[len(s.topics)-1]
		topic.Partitions = append(topic.Partitions, j.Index)
		s.restored[j.Partition] = j
	}
	s.checkCoordinators(ctx)
	s.listGroups(ctx)
	var committing []string
	for group, groupType := range s.types {
		if groupType == outcome.ShareGroup {
			s.readShareOffsets(ctx, group)
		} else {
			committing = append(committing, group)
		}
	}
	for some := range slices.Chunk(committing, groupsPerRequest) {
		s.readOffsets(ctx, some)
	}
	slices.SortFunc(s.commits, func(a, b groupAhead) int { return cmp.Or(strings.Compare(a.Group, b.Group), a.ID().Compare(b.ID())) })
	return s.commits, s.err
}

// fail keeps the first error, but prefers one that waiting ends.
func (s *groupSearch) fail(err error) {
	if s.err == nil || isLoading(err) && !isLoading(s.err) {
		s.err = err
	}
}

func (s *groupSearch) listGroups(ctx context.Context) {
	for _, n := range s.metadata.brokers {
		resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, s.cluster.Client.Broker(int(n.NodeID)))
		if err != nil {
			s.fail(err)
			continue
		}
		s.fail(kerr.ErrorForCode(resp.ErrorCode))
		for _, g := range resp.Groups {
			// A group that only commits offsets has no protocol.
			if groupType := cmp.Or(g.ProtocolType, outcome.ConsumerGroup); slices.Contains([]string{outcome.ConsumerGroup, outcome.ShareGroup, outcome.StreamsGroup}, groupType) {
				s.types[g.Group] = groupType
			}
		}
	}
}

func (s *groupSearch) readOffsets(ctx context.Context, groups []string) {
	req := kmsg.NewPtrOffsetFetchRequest()
	for _, group := range groups {
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: group, MemberEpoch: -1, Topics: s.topics})
	}
	resp, err := req.RequestWith(ctx, s.cluster.Client) // If only some coordinators respond, there is both a response and an error.
	s.fail(err)
	if resp == nil {
		return
	}
	for _, g := range resp.Groups {
		s.fail(kerr.ErrorForCode(g.ErrorCode))
		for _, t := range g.Topics {
			topic := cmp.Or(t.Topic, s.topicWithID(t.TopicID)) // Version 10 has only the id.
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					s.fail(kerr.ErrorForCode(p.ErrorCode))
					continue
				}
				id := lookup.Partition{Topic: topic, Index: p.Partition}
				s.add(g.Group, id, recovery.Commit{Offset: p.Offset, Epoch: p.LeaderEpoch})
			}
		}
	}
}

func (s *groupSearch) topicWithID(id [16]byte) string {
	for _, t := range s.topics {
		if t.TopicID == id {
			return t.Topic
		}
	}
	return ""
}

// readShareOffsets asks the share coordinators, as a broker does. DescribeShareGroupOffsets cannot be used: it also computes
// the lag, and so fails for a partition without a leader. Each partition of a group has its own coordinator, and one request
// to every broker is simpler than finding them.
func (s *groupSearch) readShareOffsets(ctx context.Context, group string) {
	req := kmsg.NewPtrReadShareGroupStateSummaryRequest()
	req.GroupID = group
	for _, t := range s.topics {
		topic := kmsg.ReadShareGroupStateSummaryRequestTopic{TopicID: t.TopicID}
		for _, index := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.ReadShareGroupStateSummaryRequestTopicPartition{Partition: index, LeaderEpoch: -1})
		}
		req.Topics = append(req.Topics, topic)
	}
	read := map[lookup.Partition]bool{}
	var cause error
	for _, n := range s.metadata.brokers {
		resp, err := req.RequestWith(ctx, s.cluster.Client.Broker(int(n.NodeID)))
		if err != nil {
			cause = err
			continue
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				id := lookup.Partition{Topic: s.topicWithID(t.TopicID), Index: p.Partition}
				if p.ErrorCode == 0 && !read[id] {
					read[id] = true
					// The stored start offset lags behind the records that were acknowledged after it.
					reached := p.StartOffset + int64(max(p.DeliveryCompleteCount, 0))
					s.add(group, id, recovery.Commit{Offset: reached, Epoch: -1})
				} else if p.ErrorCode != kerr.NotCoordinator.Code {
					cause = cmp.Or(cause, kerr.ErrorForCode(p.ErrorCode))
				}
			}
		}
	}
	if len(read) == len(s.restored) {
		return
	}
	if offline := s.metadata.where(func(p *partition) bool { return p.Topic == shareStateTopic && p.leader < 0 }); len(offline) > 0 {
		cause = cmp.Or(cause, fmt.Errorf("%s has no leader", offline[0]))
	}
	s.fail(fmt.Errorf("share group %s: %w", group, cmp.Or[error](cause, kerr.CoordinatorNotAvailable)))
}

// add keeps a commit in a restored partition. A group without an offset in a partition has -1.
func (s *groupSearch) add(group string, p lookup.Partition, c recovery.Commit) {
	j := s.restored[p]
	if j == nil || c.Offset < 0 {
		return
	}
	row := outcome.GroupAhead{Group: group, Type: s.types[group], Name: outcome.NameOf(p), Committed: c.Offset, End: j.remote.End}
	s.commits = append(s.commits, groupAhead{GroupAhead: row, of: j, epoch: c.Epoch})
}
