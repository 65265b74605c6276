// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	offsetsTopic    = "__consumer_offsets"
	shareStateTopic = "__share_group_state"
)

// checkCoordinators fails the search unless every partition of the offsets topic is loaded. ListGroups returns an error while
// a partition is loading, but silently leaves out one whose new leader has not begun to load it. A request for a single
// group tells. Source: GroupCoordinatorService.listGroups.
func (s *groupSearch) checkCoordinators(ctx context.Context) {
	partitions := s.metadata.where(func(p *partition) bool { return p.Topic == offsetsTopic })
	names := probeGroups(len(partitions))
	byLeader := map[int32][]string{}
	for i, p := range partitions {
		if p.leader < 0 {
			s.fail(fmt.Errorf("%s has no leader", p))
		} else {
			byLeader[p.leader] = append(byLeader[p.leader], names[i])
		}
	}

	for leader, groups := range byLeader {
		req := kmsg.NewPtrDescribeGroupsRequest()
		req.Groups = groups
		resp, err := req.RequestWith(ctx, s.cluster.Client.Broker(int(leader)))
		if err != nil {
			s.fail(err)
			continue
		}
		for _, g := range resp.Groups {
			// The group does not exist, and the principal need not have a permission for it.
			if err := kerr.ErrorForCode(g.ErrorCode); isLoading(err) {
				s.fail(fmt.Errorf("node %d: %w", leader, err))
			}
		}
	}
}

// isLoading reports whether an error is that of a coordinator which has just moved.
func isLoading(err error) bool {
	return errors.Is(err, kerr.CoordinatorLoadInProgress) || errors.Is(err, kerr.NotCoordinator) ||
		errors.Is(err, kerr.CoordinatorNotAvailable)
}

// probeGroups returns a group name for each partition of the offsets topic.
func probeGroups(partitions int) []string {
	names := make([]string, partitions)
	for n, missing := 0, partitions; missing > 0; n++ {
		name := fmt.Sprint("tiergate-probe-", n)
		if index := offsetsPartition(name, partitions); names[index] == "" {
			names[index] = name
			missing--
		}
	}
	return names
}

// offsetsPartition returns the partition of a group whose name is in ASCII. Source: GroupCoordinatorService.partitionFor.
func offsetsPartition(group string, partitions int) int {
	var hash int32
	for _, c := range group {
		hash = 31*hash + c
	}
	if hash == math.MinInt32 {
		return 0
	}
	return int(max(hash, -hash)) % partitions
}
