// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/internal/broker/recovery"
	"tiergate/internal/lookup"
)

// groupsPerRequest bounds one OffsetFetch.
const groupsPerRequest = 100

// The types of groups that have offsets, as ListGroups names their protocols.
const (
	consumerGroup = "consumer"
	shareGroup    = "share"
	streamsGroup  = "streams"
)

// groupAhead is a committed offset beyond the end of a restored partition. The group would miss the next records.
type groupAhead struct {
	Group string `json:"group"`
	Type  string `json:"type"`
	name
	Committed int64 `json:"committed"`
	End       int64 `json:"end"`
	// newestRecord is the highest timestamp of the restored records, in milliseconds.
	newestRecord int64
}

// groupSearch collects the groups that are ahead. It goes on after an error.
type groupSearch struct {
	*site
	// topics are the restored partitions, and logs their remote logs.
	topics []kmsg.OffsetFetchRequestGroupTopic
	logs   map[lookup.Partition]remoteLog
	// types has the type of each group.
	types map[string]string
	ahead []groupAhead
	err   error
}

// groupsAhead returns the groups whose offsets are beyond the end of a restored partition.
func (g *gatherer) groupsAhead(ctx context.Context, all judgments) ([]groupAhead, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	s := &groupSearch{site: g.site, logs: map[lookup.Partition]remoteLog{}, types: map[string]string{}, ahead: []groupAhead{}}
	for _, j := range all.where(func(j *judgment) bool { return j.Action == recovery.Restore && !j.isAbandoned() }) {
		if n := len(s.topics); n == 0 || s.topics[n-1].Topic != j.Topic {
			s.topics = append(s.topics, kmsg.OffsetFetchRequestGroupTopic{Topic: j.Topic, TopicID: j.topicID})
		}
		topic := &s.topics[len(s.topics)-1]
		topic.Partitions = append(topic.Partitions, j.Index)
		s.logs[j.Partition] = j.remote
	}
	s.checkCoordinators(ctx)
	s.listGroups(ctx)
	var committing []string
	for group, groupType := range s.types {
		if groupType == shareGroup {
			s.readShareOffsets(ctx, group)
		} else {
			committing = append(committing, group)
		}
	}
	for some := range slices.Chunk(committing, groupsPerRequest) {
		s.readOffsets(ctx, some)
	}
	slices.SortFunc(s.ahead, func(a, b groupAhead) int { return cmp.Or(strings.Compare(a.Group, b.Group), a.id().Compare(b.id())) })
	return s.ahead, s.err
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
			if groupType := cmp.Or(g.ProtocolType, consumerGroup); slices.Contains([]string{consumerGroup, shareGroup, streamsGroup}, groupType) {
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
				s.compare(g.Group, lookup.Partition{Topic: topic, Index: p.Partition}, p.Offset, p.ErrorCode)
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
					s.compare(group, id, p.StartOffset+int64(max(p.DeliveryCompleteCount, 0)), 0)
				} else if p.ErrorCode != kerr.NotCoordinator.Code {
					cause = cmp.Or(cause, kerr.ErrorForCode(p.ErrorCode))
				}
			}
		}
	}
	if len(read) == len(s.logs) {
		return
	}
	if offline := s.metadata.where(func(p *partition) bool { return p.Topic == shareStateTopic && p.leader < 0 }); len(offline) > 0 {
		cause = cmp.Or(cause, fmt.Errorf("%s has no leader", offline[0]))
	}
	s.fail(fmt.Errorf("share group %s: %w", group, cmp.Or[error](cause, kerr.CoordinatorNotAvailable)))
}

func (s *groupSearch) compare(group string, p lookup.Partition, offset int64, errorCode int16) {
	s.fail(kerr.ErrorForCode(errorCode))
	if log, restored := s.logs[p]; restored && errorCode == 0 && offset > log.End {
		s.ahead = append(s.ahead, groupAhead{
			Group: group, Type: s.types[group], name: nameOf(p), Committed: offset, End: log.End, newestRecord: log.MaxTimestamp,
		})
	}
}
