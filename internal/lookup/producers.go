// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ProducerState has the producers that a replica knows.
type ProducerState struct {
	Active []kmsg.DescribeProducersResponseTopicPartitionActiveProducer
	// Err is the partition's error code as a *kerr.Error, ErrOmitted, or the error of the request.
	Err error
}

// Producers returns the state of each partition on one broker, in the order of the partitions. It needs READ on the topics.
func Producers(ctx context.Context, broker kmsg.Requestor, partitions []Partition) []ProducerState {
	rows := Rows(partitions, 0)
	req := kmsg.NewPtrDescribeProducersRequest()
	for _, topic := range byTopic(rows) {
		t := kmsg.DescribeProducersRequestTopic{Topic: topic[0].Topic}
		for _, row := range topic {
			t.Partitions = append(t.Partitions, row.Index)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return inOrder(rows, nil, ProducerState{Err: err})
	}
	found := make(map[Partition]ProducerState, len(rows))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			found[Partition{t.Topic, p.Partition}] = ProducerState{p.ActiveProducers, kerr.ErrorForCode(p.ErrorCode)}
		}
	}
	return inOrder(rows, found, ProducerState{Err: ErrOmitted})
}
