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

	"tiergate/internal/lookup"
)

// groupsPerRequest bounds one OffsetFetch.
const groupsPerRequest = 100

// groupAhead is a committed offset beyond the end of a restored partition. The group would miss the next records.
type groupAhead struct {
	Group string `json:"group"`
	name
	Committed int64 `json:"committed"`
	End       int64 `json:"end"`
}

// groupsAhead returns those that it can find. With an error there may be more.
func (r *run) groupsAhead(ctx context.Context) ([]groupAhead, error) {
	ends := map[lookup.Partition]int64{}
	var topics []kmsg.OffsetFetchRequestGroupTopic
	for _, p := range r.result.Restored { // sorted
		if n := len(topics); n == 0 || topics[n-1].Topic != p.Topic {
			topics = append(topics, kmsg.OffsetFetchRequestGroupTopic{Topic: p.Topic, TopicID: r.metadata.partitions[p.id()].topicID})
		}
		t := &topics[len(topics)-1]
		t.Partitions, ends[p.id()] = append(t.Partitions, p.Partition), p.End
	}
	groups, failed := r.listGroups(ctx)
	ahead := []groupAhead{}
	for some := range slices.Chunk(groups, groupsPerRequest) {
		req := kmsg.NewPtrOffsetFetchRequest()
		for _, group := range some {
			req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: group, MemberEpoch: -1, Topics: topics})
		}
		resp, err := req.RequestWith(ctx, r.cluster.Client) // both, if only some coordinators respond
		if failed = cmp.Or(failed, err); resp == nil {
			continue
		}
		for _, g := range resp.Groups {
			failed = cmp.Or(failed, kerr.ErrorForCode(g.ErrorCode))
			for _, t := range g.Topics {
				if i := slices.IndexFunc(topics, func(w kmsg.OffsetFetchRequestGroupTopic) bool { return w.TopicID == t.TopicID }); t.Topic == "" && i >= 0 {
					t.Topic = topics[i].Topic // version 10 has only the id
				}
				for _, p := range t.Partitions {
					id := lookup.Partition{Topic: t.Topic, Index: p.Partition}
					if failed = cmp.Or(failed, kerr.ErrorForCode(p.ErrorCode)); p.Offset > ends[id] {
						ahead = append(ahead, groupAhead{g.Group, nameOf(id), p.Offset, ends[id]})
					}
				}
			}
		}
	}
	slices.SortFunc(ahead, func(a, b groupAhead) int { return cmp.Or(strings.Compare(a.Group, b.Group), a.id().Compare(b.id())) })
	return ahead, failed
}

func (r *run) listGroups(ctx context.Context) (groups []string, failed error) {
	if offline := r.metadata.where(func(p *partition) bool { return p.Topic == "__consumer_offsets" && p.leader < 0 }); len(offline) > 0 {
		failed = fmt.Errorf("%s has no leader", offline[0])
	}
	for _, n := range r.metadata.brokers {
		resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, r.cluster.Client.Broker(int(n.NodeID)))
		if err != nil {
			failed = cmp.Or(failed, err)
			continue
		}
		failed = cmp.Or(failed, kerr.ErrorForCode(resp.ErrorCode))
		for _, g := range resp.Groups {
			if g.ProtocolType == "" || g.ProtocolType == "consumer" {
				groups = append(groups, g.Group)
			}
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups), failed
}
