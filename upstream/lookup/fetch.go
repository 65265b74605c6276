// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

// Fetched is one partition of a Fetch response.
type Fetched struct {
	kmsg.FetchResponseTopicPartition
	// Err is the partition's error code as a *kerr.Error, or ErrOmitted.
	Err error
}

// FetchOneBatch returns the batch that has the row's offset. See Fetch.
func FetchOneBatch(ctx context.Context, broker kmsg.Requestor, topicID [16]byte, row Row) (Fetched, error) {
	all, err := Fetch(ctx, broker, func(string) [16]byte { return topicID }, []Row{row}, 1)
	if err != nil {
		return Fetched{}, err
	}
	return all[0], all[0].Err
}

// Fetch sends a consumer's read_committed Fetch outside any fetch session, and does not wait for records. It returns
// up to limit bytes from each row's offset, and none if the first batch is larger. Only the first partition with records
// gets a whole batch in any case. A response that a quota throttles omits all partitions.
func Fetch(ctx context.Context, broker kmsg.Requestor, topicID func(topic string) [16]byte, rows []Row, limit int32) ([]Fetched, error) {
	req := kmsg.NewPtrFetchRequest()
	req.Version = codec.FetchGuard
	req.ReplicaID = Consumer
	req.IsolationLevel = 1
	req.MaxBytes = limit * int32(len(rows)) //nolint:gosec // Callers with a limit above 0 pass a few dozen rows at most.
	names := map[[16]byte]string{}
	for _, topic := range byTopic(rows) {
		t := kmsg.FetchRequestTopic{Topic: topic[0].Topic, TopicID: topicID(topic[0].Topic)}
		for _, row := range topic {
			from := kmsg.NewFetchRequestTopicPartition()
			from.Partition = row.Index
			from.CurrentLeaderEpoch = row.LeaderEpoch
			from.FetchOffset = row.At
			from.PartitionMaxBytes = limit
			t.Partitions = append(t.Partitions, from)
		}
		names[t.TopicID] = t.Topic
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, broker)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	found := make(map[Partition]Fetched, len(rows))
	for _, t := range resp.Topics {
		if t.Topic == "" { // from version 13 on
			t.Topic = names[t.TopicID]
		}
		for _, p := range t.Partitions {
			found[Partition{t.Topic, p.Partition}] = Fetched{p, kerr.ErrorForCode(p.ErrorCode)}
		}
	}
	return inOrder(rows, found, Fetched{Err: ErrOmitted}), nil
}
