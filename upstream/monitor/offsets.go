// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/codec"
	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
)

// offsets requests -4, -5, -6 and -1 of partitions, in this order (see the package documentation).
func (b *broker) offsets(ctx context.Context, partitions []*Partition) error {
	reading := b.reader.NewReading(idsOf(partitions))
	for _, of := range []struct {
		timestamp int64
		offset    func(p *Partition) *int64
	}{
		{codec.EarliestLocalTimestamp, func(p *Partition) *int64 { return &p.LocalLogStart }},
		{codec.LatestTieredTimestamp, func(p *Partition) *int64 { return &p.LatestTiered }},
		{codec.EarliestPendingUploadTimestamp, func(p *Partition) *int64 { return &p.PendingUpload }},
		{codec.LatestTimestamp, func(p *Partition) *int64 { return &p.End }},
	} {
		offsets, err := reading.Offsets(ctx, of.timestamp)
		if err != nil {
			return err
		}
		b.setOffsets(partitions, of.timestamp, offsets, of.offset)
	}
	b.explainUnavailable(ctx, partitions)
	return b.explainNone(ctx, partitions)
}

var (
	errNoConfig       = errors.New("it is not known whether the topic is tiered: grant DESCRIBE_CONFIGS on it to the service client")
	errUploadsNotRead = errors.New("__remote_log_metadata has not been read yet; if that lasts, the log says why")
)

// explainUnavailable replaces tiergate's own errors of a computed offset, because Kafka's texts for them blame the broker.
func (b *broker) explainUnavailable(ctx context.Context, partitions []*Partition) {
	open := where(partitions, func(p *Partition) bool {
		return errors.Is(p.Err, kerr.OffsetNotAvailable) || errors.Is(p.Err, kerr.UnknownServerError)
	})
	if len(open) == 0 || !b.reader.Computes() {
		return
	}
	storage := b.storageOf(ctx, open)
	for _, p := range open {
		switch {
		case storage[p.Topic] == codec.RemoteStorageUnknown:
			p.Err = errNoConfig
		case b.reader.readsMetadataTopic() && !b.uploads.UploadsReady():
			p.Err = errUploadsNotRead
		}
	}
}

// storageOf returns the remote storage status of the partitions' topics.
func (b *broker) storageOf(ctx context.Context, partitions []*Partition) map[string]codec.RemoteStorage {
	var topics []string
	for _, p := range partitions {
		topics = append(topics, p.Topic)
	}
	return b.storage.ResolveRemoteStorage(ctx, slices.Compact(topics))
}

// explainNone finds out why partitions have no offset for -6 although -5 is not at their end.
func (b *broker) explainNone(ctx context.Context, partitions []*Partition) error {
	open := slices.DeleteFunc(slices.Clone(partitions), func(p *Partition) bool {
		return p.Err != nil || p.PendingUpload >= 0 || p.LatestTiered+1 >= p.End
	})
	if len(open) == 0 {
		return nil
	}
	starts, err := b.reader.Read(ctx, idsOf(open), codec.EarliestTimestamp)
	if err != nil {
		return err
	}
	b.setOffsets(open, codec.EarliestTimestamp, starts, func(p *Partition) *int64 { return &p.logStart })
	open = slices.DeleteFunc(open, func(p *Partition) bool { return p.Err != nil || !p.offsets().NeedsTopic() })
	storage := b.storageOf(ctx, open)
	for _, p := range open {
		p.config = overdue.Topic{RemoteStorage: storage[p.Topic], CopyDisabled: b.configs[p.Topic].copyDisabled}
		if why := p.Progress().Unknown(); why != "" {
			p.Err = why
		}
	}
	return nil
}

// setOffsets gives each partition its offset for a timestamp, or its error.
func (b *broker) setOffsets(partitions []*Partition, timestamp int64, offsets []lookup.Offset, into func(p *Partition) *int64) {
	derived := timestamp <= codec.LatestTieredTimestamp && b.reader.readsMetadataTopic() && b.uploads.UploadsReady()
	for i, p := range partitions {
		switch {
		case p.Err != nil:
		case derived && errors.Is(offsets[i].Err, kerr.UnknownServerError):
			*into(p) = -1 // The metadata topic does not show the uploads. The other offsets stay, and explainNone says why.
		default:
			*into(p), p.Err = offsets[i].Offset, offsets[i].Err
		}
	}
}

func idsOf(partitions []*Partition) []lookup.Partition {
	ids := make([]lookup.Partition, len(partitions))
	for i, p := range partitions {
		ids[i] = lookup.Partition{Topic: p.Topic, Index: p.Partition}
	}
	return ids
}

type topicPartition struct {
	topic     string
	partition int32
}
