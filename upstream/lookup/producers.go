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

// OpenTransactions returns the ongoing transactions of some producers, as far as their coordinators respond and the
// principal may describe their transactional ids. cluster must send each request to the brokers that it concerns.
func OpenTransactions(ctx context.Context, cluster kmsg.Requestor, producerIDs []int64) (open []kmsg.DescribeTransactionsResponseTransactionState) {
	const ongoing = "Ongoing"
	if len(producerIDs) == 0 {
		return nil // An empty filter would list all transactions.
	}
	list := kmsg.NewPtrListTransactionsRequest()
	list.ProducerIDFilters = producerIDs
	list.StateFilters = []string{ongoing}
	listed, _ := list.RequestWith(ctx, cluster) // It has the other brokers' part if one fails.
	if listed == nil || len(listed.TransactionStates) == 0 {
		return nil
	}
	describe := kmsg.NewPtrDescribeTransactionsRequest()
	for _, t := range listed.TransactionStates {
		describe.TransactionalIDs = append(describe.TransactionalIDs, t.TransactionalID)
	}
	described, _ := describe.RequestWith(ctx, cluster)
	if described == nil {
		return nil
	}
	for _, t := range described.TransactionStates {
		if t.ErrorCode == 0 && t.State == ongoing && t.StartTimestamp > 0 {
			open = append(open, t)
		}
	}
	return open
}
