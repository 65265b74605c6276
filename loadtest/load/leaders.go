// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/kafka"
)

// leaders returns the topic's partitions by the address of their leader, and the topic id.
func (s *setting) leaders(ctx context.Context) (leaders map[string][]int32, id [16]byte, err error) {
	req := kafka.MetadataRequest(s.spec.Topic)
	conn, err := s.dialFor(ctx, s.target.bootstrap[0], req)
	if err != nil {
		return nil, id, err
	}
	defer conn.Close()
	response, err := conn.Request(ctx, req)
	if err != nil {
		return nil, id, err
	}
	resp := response.(*kmsg.MetadataResponse)
	addresses := make(map[int32]string)
	for _, b := range resp.Brokers {
		addresses[b.NodeID] = addressOf(b)
	}
	leaders = make(map[string][]int32)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			address, ok := addresses[p.Leader]
			if p.ErrorCode != 0 || !ok {
				return nil, id, fmt.Errorf("partition %d has no leader", p.Partition)
			}
			leaders[address] = append(leaders[address], p.Partition)
		}
	}
	if len(leaders) == 0 {
		return nil, id, fmt.Errorf("topic %s has no partitions", s.spec.Topic)
	}
	return leaders, resp.Topics[0].TopicID, nil
}

// dialFor connects to an address of the target, and sets req to the newest common version.
func (s *setting) dialFor(ctx context.Context, address string, req kmsg.Request) (*kafka.Conn, error) {
	conn, err := s.target.access().dial(ctx, address)
	if err != nil {
		return nil, err
	}
	_, newest, err := kafka.Versions(ctx, conn, req.Key())
	if err != nil {
		conn.Close()
		return nil, err
	}
	req.SetVersion(min(newest, req.MaxVersion()))
	return conn, nil
}
