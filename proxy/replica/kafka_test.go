// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

// This file simulates the leader of one partition, and fetcher_test.go its follower. test/e2e/replicas has real ones.

const self, third = 2, 3

var topicID = [16]byte{'t'}

// span is an aborted transaction or a remote segment, with its first and last offset.
type span struct{ first, last int64 }

type leader struct {
	start, local, tiered, end int64
	// epoch is the leader's own, from epochStart on. Earlier records have epoch 0.
	epoch      int32
	epochStart int64
	remote     []span
	aborted    []span
	isr        []int32
	highest    int16
	// oldFormat: its records have no epochs.
	oldFormat, copyDisabled bool
	// keepsAll: the topic has the default local retention.
	keepsAll bool
	// untiered: the topic has no remote storage. denies are the requests for which the brokers lack the permission.
	untiered bool
	denies   []kmsg.Key
	// thirdLog is the log start and end of the third replica; nil while that is offline.
	thirdLog *span
	removing []int32
	// metadata is __remote_log_metadata, without its name.
	metadata kmsg.MetadataResponseTopic
	// change may alter each response, and sent counts the requests by key.
	change func(kmsg.Response)
	sent   map[kmsg.Key]int
}

// usualLeader has segments of 100 records. It is local from 100 on, uploaded up to 399, and ends at 450.
func usualLeader() *leader {
	return &leader{
		local: 100, tiered: 399, end: 450, epoch: 1, isr: []int32{1, third}, highest: 10, sent: map[kmsg.Key]int{},
		remote:   []span{{0, 99}, {100, 199}, {200, 299}, {300, 399}},
		metadata: metadataOn(1, []int32{1, third}, []int32{1, third}),
	}
}

func (l *leader) epochAt(offset int64) int32 {
	switch {
	case offset < 0, l.oldFormat:
		return -1
	case offset < l.epochStart:
		return 0
	}
	return l.epoch
}

func (l *leader) refuses(epoch int32) int16 {
	switch {
	case epoch > l.epoch:
		return kerr.UnknownLeaderEpoch.Code
	case epoch >= 0 && epoch < l.epoch:
		return kerr.FencedLeaderEpoch.Code
	}
	return 0
}

func wantsMetadataTopic(request kmsg.Request) bool {
	req, ok := request.(*kmsg.MetadataRequest)
	return ok && len(req.Topics) == 1 && req.Topics[0].Topic != nil && *req.Topics[0].Topic == codec.RemoteLogMetadata
}

// Request implements kmsg.Requestor for all but the Fetch of a follower.
func (l *leader) Request(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
	l.sent[kmsg.Key(request.Key())]++
	if wantsMetadataTopic(request) {
		topic := l.metadata
		topic.Topic = new(codec.RemoteLogMetadata)
		return &kmsg.MetadataResponse{Version: request.GetVersion(), Topics: []kmsg.MetadataResponseTopic{topic}}, nil
	}
	response := request.ResponseKind()
	switch resp := response.(type) {
	case *kmsg.ApiVersionsResponse:
		resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: codec.KeyListOffsets, MaxVersion: l.highest}}
	case *kmsg.MetadataResponse:
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new("t"), TopicID: topicID, Partitions: []kmsg.MetadataResponseTopicPartition{
			{LeaderEpoch: l.epoch, Replicas: []int32{1, self, third}, ISR: l.isr},
		}}}
		if l.thirdLog != nil {
			resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: third}}
		}
	case *kmsg.DescribeConfigsResponse:
		resp.Resources = l.configs()
	case *kmsg.OffsetForLeaderEpochResponse:
		resp.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{{
			Topic:      request.(*kmsg.OffsetForLeaderEpochRequest).Topics[0].Topic,
			Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: l.epochStart}},
		}}
	case *kmsg.ListOffsetsResponse:
		if request.GetVersion() > l.highest {
			return nil, errors.New("unsupported version")
		}
		wanted := request.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0]
		offset := map[int64]int64{-1: l.end, -2: l.start, -4: l.local, -5: l.tiered, -6: max(l.tiered+1, l.start)}[wanted.Timestamp]
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{
			{ErrorCode: l.refuses(wanted.CurrentLeaderEpoch), Offset: offset, LeaderEpoch: l.epochAt(offset)},
		}}}
	case *kmsg.FetchResponse:
		req := request.(*kmsg.FetchRequest)
		if req.ReplicaID != -1 || req.IsolationLevel != 1 || req.SessionEpoch != -1 || req.MaxBytes != 1 || req.MaxWaitMillis != 0 {
			panic(fmt.Sprintf("the lookup is %+v", req))
		}
		p := kmsg.FetchResponseTopicPartition{
			LastStableOffset: l.end, RecordBatches: make([]byte, 2*FetchFront), AbortedTransactions: []kmsg.FetchResponseTopicPartitionAbortedTransaction{},
		}
		for _, a := range l.aborted {
			if a.last >= req.Topics[0].Partitions[0].FetchOffset {
				p.AbortedTransactions = append(p.AbortedTransactions, kmsg.FetchResponseTopicPartitionAbortedTransaction{FirstOffset: a.first})
			}
		}
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: "t", Partitions: []kmsg.FetchResponseTopicPartition{p}}}
	}
	if l.change != nil {
		l.change(response)
	}
	return response, nil
}

// ownClient implements Brokers.
type ownClient struct{ *leader }

func (c ownClient) Request(_ context.Context, _ int32, request kmsg.Request) (kmsg.Response, error) {
	switch req := request.(type) {
	case *kmsg.ListOffsetsRequest:
		offset := map[int64]int64{-2: c.thirdLog.first, -1: c.thirdLog.last}[req.Topics[0].Partitions[0].Timestamp]
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: offset}}}}}, nil
	case *kmsg.ListPartitionReassignmentsRequest:
		return &kmsg.ListPartitionReassignmentsResponse{Topics: []kmsg.ListPartitionReassignmentsResponseTopic{{
			Partitions: []kmsg.ListPartitionReassignmentsResponseTopicPartition{{RemovingReplicas: c.removing}},
		}}}, nil
	}
	return &kmsg.DescribeConfigsResponse{Resources: c.configs()}, nil
}

func (l *leader) configs() []kmsg.DescribeConfigsResponseResource {
	return []kmsg.DescribeConfigsResponseResource{{ResourceName: "t", Configs: []kmsg.DescribeConfigsResponseResourceConfig{
		{Name: "remote.log.copy.disable", Value: new(fmt.Sprint(l.copyDisabled))},
		{Name: "remote.storage.enable", Value: new(fmt.Sprint(!l.untiered))},
		{Name: "retention.ms", Value: new("604800000")},
		{Name: "local.retention.ms", Value: new(map[bool]string{false: "3600000", true: "-2"}[l.keepsAll])},
		{Name: "retention.bytes", Value: new("-1")},
		{Name: "local.retention.bytes", Value: new("-2")},
	}}}
}
