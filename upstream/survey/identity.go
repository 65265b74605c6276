// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"errors"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

var errOtherNode = errors.New("its address leads to another node; check advertised.listeners, and any port forward or --connect-to")

// verifyBrokers fails the nodes whose addresses lead to other brokers. Any replica responds to the lookups of a survey,
// so one intact replica could otherwise be counted twice.
func (s *survey) verifyBrokers(ctx context.Context, partitions []*Partition) {
	led := map[int32]*Partition{}
	used := map[int32]bool{}
	for _, p := range partitions {
		if p.Leader >= 0 {
			led[p.Leader] = p
		}
		for _, r := range p.Replicas {
			used[r.Node] = true
		}
	}

	var brokers sync.WaitGroup
	for id := range used {
		n := s.nodes[id]
		if n.err != nil {
			continue
		}
		brokers.Go(func() {
			n.err = lookup.InCluster(ctx, n, s.clusterID)
			if n.err == nil {
				n.err = n.verifyID(ctx, id, led)
			}
		})
	}
	brokers.Wait()
}

// verifyID is given one partition of each leader. Only the leader responds to a consumer, which shows who the broker is
// without a further permission. A broker that leads none of them is asked for its own configs, since it refuses every
// other id (ConfigHelper.describeConfigs). If that is denied, all that is known is that it is no other leader.
func (n *node) verifyID(ctx context.Context, id int32, led map[int32]*Partition) error {
	var leaders []int32
	var rows []lookup.Row
	for leader, p := range led {
		leaders = append(leaders, leader)
		rows = append(rows, p.row(codec.LatestTimestamp))
	}
	var offsets []lookup.Offset
	if len(rows) > 0 {
		offsets, _ = lookup.ListOffsets(ctx, n, lookup.Consumer, rows) // After an error, the next request fails too.
	}
	leadsOthers := false
	for i, o := range offsets {
		if o.Err == nil && leaders[i] == id {
			return nil
		}
		leadsOthers = leadsOthers || o.Err == nil
	}
	if leadsOthers {
		return errOtherNode
	}

	req := lookup.ConfigsRequest(kmsg.ConfigResourceTypeBroker, []string{strconv.Itoa(int(id))}, "node.id")
	resp, err := req.RequestWith(ctx, n)
	if err != nil {
		return err
	}
	if len(resp.Resources) == 1 && resp.Resources[0].ErrorCode == kerr.InvalidRequest.Code {
		return errOtherNode
	}
	return nil
}
