// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clusters

import (
	"context"
	"slices"
	"time"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/proxy"
	"tiergate/rewrite"
	"tiergate/rewrite/pendingupload"
	"tiergate/upstream"
)

// currentUploadsTimeout is how long a -6 request waits for the reader of the metadata topic
// if the reader is behind. A reader usually lags by milliseconds.
const currentUploadsTimeout = time.Second

// tieredOffsets is the part of upstream.Cluster that uploads uses.
type tieredOffsets interface {
	ResolveRemoteStorage(ctx context.Context, topics []string) map[string]codec.RemoteStorage
	HighestTiered(p upstream.TopicPartition) (tiered.Highest, bool)
	AwaitTiered(ctx context.Context, partitions []upstream.TopicPartition) error
	TieredOffsetsReady() error
	TieredOffsetsKnown() bool
	TieredOffsetsNeeded() bool
	NeedTieredOffsets(ctx context.Context)
}

// uploads implements proxy.Uploads with a cluster's metadata topic.
type uploads struct{ of tieredOffsets }

// UploadsOf returns the uploads of a cluster, or nil if its mode is PendingUploadOff.
func UploadsOf(mode rewrite.PendingUpload, to tieredOffsets) proxy.Uploads {
	if mode == rewrite.PendingUploadOff {
		return nil
	}
	return uploads{to}
}

// UploadsReady is false while the metadata topic is needed, and has never been read. It ignores later outages.
func (u uploads) UploadsReady() bool { return !u.of.TieredOffsetsNeeded() || u.of.TieredOffsetsKnown() }

// ResolveUploads returns the uploaded offsets of partitions.
func (u uploads) ResolveUploads(ctx context.Context, of []pendingupload.Partition) []pendingupload.Uploaded {
	storage := u.of.ResolveRemoteStorage(ctx, topicsOf(of))
	if slices.ContainsFunc(of, func(p pendingupload.Partition) bool { return storage[p.Topic] == codec.RemoteStorageEnabled }) {
		u.of.NeedTieredOffsets(ctx)
	}
	readyBefore := u.of.TieredOffsetsReady() == nil
	known := make([]pendingupload.Uploaded, len(of))
	for i, p := range of {
		known[i] = u.uploaded(p, storage, readyBefore)
	}
	return known
}

// ResolveCurrentUploads waits until the reader has caught up. After the timeout all partitions
// are unavailable.
func (u uploads) ResolveCurrentUploads(ctx context.Context, of []pendingupload.Partition) []pendingupload.Uploaded {
	if !u.of.TieredOffsetsNeeded() {
		return u.ResolveUploads(ctx, of) // No topic was tiered, so no reader is behind.
	}
	waiting, cancel := context.WithTimeout(ctx, currentUploadsTimeout)
	defer cancel()
	partitions := make([]upstream.TopicPartition, len(of))
	for i, p := range of {
		partitions[i] = upstream.TopicPartition{TopicID: p.TopicID, Partition: p.Partition}
	}
	if err := u.of.AwaitTiered(waiting, partitions); err != nil {
		return slices.Repeat([]pendingupload.Uploaded{{Unavailable: true}}, len(of))
	}
	return u.ResolveUploads(ctx, of)
}

// uploaded returns what one partition has uploaded. As for -5, a topic without remote storage has nothing uploaded,
// even if it had remote storage before. If the metadata topic was unread at any time during the request, an unknown
// partition is reported as unavailable, because a retry may find it, unless the topic cannot be read at all.
func (u uploads) uploaded(p pendingupload.Partition, storage map[string]codec.RemoteStorage, readyBefore bool) pendingupload.Uploaded {
	if status := storage[p.Topic]; status != codec.RemoteStorageEnabled {
		return pendingupload.Uploaded{
			Known: status.Known(), Unavailable: status == codec.RemoteStorageUnavailable,
			UnknownRemoteStorage: status == codec.RemoteStorageUnknown,
		}
	}
	highest, known := u.of.HighestTiered(upstream.TopicPartition{TopicID: p.TopicID, Partition: p.Partition})
	if !known {
		err := u.of.TieredOffsetsReady()
		return pendingupload.Uploaded{Unavailable: (!readyBefore || err != nil) && !upstream.IsUnreadable(err)}
	}
	result := pendingupload.Uploaded{Known: true, Cut: highest.Cut, Epochs: make([]pendingupload.EpochOffset, len(highest.Epochs))}
	for i, e := range highest.Epochs {
		result.Epochs[i] = pendingupload.EpochOffset(e)
	}
	return result
}

// topicsOf returns the topics of partitions, without consecutive duplicates.
func topicsOf(partitions []pendingupload.Partition) []string {
	var topics []string
	for _, p := range partitions {
		topics = append(topics, p.Topic)
	}
	return slices.Compact(topics)
}
