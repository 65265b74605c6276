// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/upload"
)

// offsets requests -4, -5, -6 and -1 of partitions, in this order (see the package documentation).
func (b *broker) offsets(ctx context.Context, partitions []*Partition) error {
	for _, of := range []struct {
		timestamp int64
		offset    func(p *Partition) *int64
	}{
		{codec.EarliestLocalTimestamp, func(p *Partition) *int64 { return &p.LocalLogStart }},
		{codec.LatestTieredTimestamp, func(p *Partition) *int64 { return &p.LatestTiered }},
		{codec.EarliestPendingUploadTimestamp, func(p *Partition) *int64 { return &p.PendingUpload }},
		{codec.LatestTimestamp, func(p *Partition) *int64 { return &p.End }},
	} {
		if err := b.offset(ctx, partitions, of.timestamp, of.offset); err != nil {
			return err
		}
	}
	return b.explainNone(ctx, partitions)
}

// explainNone finds out why partitions have no offset for -6 although -5 is not at their end.
func (b *broker) explainNone(ctx context.Context, partitions []*Partition) error {
	open := slices.DeleteFunc(slices.Clone(partitions), func(p *Partition) bool {
		return p.Err != nil || p.PendingUpload >= 0 || p.LatestTiered+1 >= p.End
	})
	if len(open) == 0 {
		return nil
	}
	if err := b.offset(ctx, open, codec.EarliestTimestamp, func(p *Partition) *int64 { return &p.logStart }); err != nil {
		return err
	}
	open = slices.DeleteFunc(open, func(p *Partition) bool { return p.Err != nil || !p.offsets().NeedsTopic() })
	var topics []string
	for _, p := range open {
		topics = append(topics, p.Topic)
	}
	storage := b.storage.ResolveRemoteStorage(ctx, slices.Compact(topics))
	for _, p := range open {
		p.config = upload.Topic{RemoteStorage: storage[p.Topic], CopyDisabled: b.configs[p.Topic].copyDisabled}
		if why := p.Progress().Unknown(); why != "" {
			p.Err = why
		}
	}
	return nil
}

// offset requests one timestamp of partitions. The error of a partition is set in it.
func (b *broker) offset(ctx context.Context, partitions []*Partition, timestamp int64, into func(p *Partition) *int64) error {
	resp, err := b.listOffsets(ctx, requestOf(partitions, timestamp))
	if err != nil {
		return err
	}
	found := make(map[topicPartition]*kmsg.ListOffsetsResponseTopicPartition, len(partitions))
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			p := &resp.Topics[i].Partitions[j]
			found[topicPartition{resp.Topics[i].Topic, p.Partition}] = p
		}
	}
	for _, p := range partitions {
		got := found[topicPartition{p.Topic, p.Partition}]
		switch {
		case p.Err != nil:
		case got == nil:
			p.Err = fmt.Errorf("the response to ListOffsets (%d) does not have the partition", timestamp)
		default:
			*into(p), p.Err = got.Offset, kerr.ErrorForCode(got.ErrorCode)
		}
	}
	return nil
}

type topicPartition struct {
	topic     string
	partition int32
}

// requestOf requests one timestamp of partitions, which are sorted by topic.
func requestOf(partitions []*Partition, timestamp int64) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	for _, p := range partitions {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.Topic {
			t := kmsg.NewListOffsetsRequestTopic()
			t.Topic = p.Topic
			req.Topics = append(req.Topics, t)
		}
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Partition = p.Partition
		rp.Timestamp = timestamp
		rp.CurrentLeaderEpoch = -1
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, rp)
	}
	return req
}
