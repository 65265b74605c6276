// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/rewrite"
	"tiergate/upstream/lookup"
)

// Reading reads several offsets of the same partitions, and requests each of them once. If the broker has -5 but lacks -6,
// the lookups for -6 are the other offsets, so -6 costs the broker no further ListOffsets request.
type Reading struct {
	reader     *Reader
	partitions []lookup.Partition
	// offsets has the results so far, by timestamp.
	offsets map[int64][]lookup.Offset
	latency time.Duration
}

// NewReading returns a reading that has sent nothing yet.
func (r *Reader) NewReading(partitions []lookup.Partition) *Reading {
	return &Reading{reader: r, partitions: partitions, offsets: map[int64][]lookup.Offset{}}
}

// Latency returns how long the broker took to return the ends of the partitions.
func (r *Reading) Latency() time.Duration { return r.latency }

// Offsets is Reader.Read. Callers must request -5, -6 and -1 in this order, and must not change the result.
func (r *Reading) Offsets(ctx context.Context, timestamp int64) ([]lookup.Offset, error) {
	if err := r.reader.learn(ctx); err != nil {
		return nil, err
	}
	if r.reader.talk.Support() != rewrite.SupportSynthesised {
		return r.readOnce(ctx, timestamp)
	}
	// Package pendingupload explains why its lookups need this order.
	for _, next := range []int64{codec.EarliestLocalTimestamp, codec.EarliestTimestamp, codec.LatestTieredTimestamp, codec.LatestTimestamp} {
		if offsets, err := r.readOnce(ctx, next); err != nil || next == timestamp {
			return offsets, err
		}
	}
	r.reader.replay = r.replayer()
	defer func() { r.reader.replay = nil }()
	return r.readOnce(ctx, timestamp)
}

func (r *Reading) readOnce(ctx context.Context, timestamp int64) ([]lookup.Offset, error) {
	if offsets, done := r.offsets[timestamp]; done {
		return offsets, nil
	}
	began := time.Now()
	offsets, err := r.reader.Read(ctx, r.partitions, timestamp)
	if err != nil {
		return nil, err
	}
	if timestamp == codec.LatestTimestamp {
		r.latency = time.Since(began)
	}
	r.offsets[timestamp] = offsets
	return offsets, nil
}

// replayer returns a function that responds to a lookup as the broker has done.
func (r *Reading) replayer() func(*kmsg.ListOffsetsRequest) kmsg.Response {
	places := make(map[lookup.Partition]int, len(r.partitions))
	for i, p := range r.partitions {
		places[p] = i
	}
	return func(req *kmsg.ListOffsetsRequest) kmsg.Response {
		resp := &kmsg.ListOffsetsResponse{Version: req.Version, Topics: make([]kmsg.ListOffsetsResponseTopic, len(req.Topics))}
		for i, t := range req.Topics {
			topic := &resp.Topics[i]
			topic.Topic = t.Topic
			topic.Partitions = slices.Grow(topic.Partitions, len(t.Partitions))
			for _, p := range t.Partitions {
				got := r.offsets[p.Timestamp][places[lookup.Partition{Topic: t.Topic, Index: p.Partition}]]
				one := kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, Timestamp: -1, Offset: got.Offset, LeaderEpoch: got.Epoch}
				if code, failed := errors.AsType[*kerr.Error](got.Err); failed {
					one.ErrorCode = code.Code
				}
				if !errors.Is(got.Err, lookup.ErrOmitted) {
					topic.Partitions = append(topic.Partitions, one)
				}
			}
		}
		return resp
	}
}
