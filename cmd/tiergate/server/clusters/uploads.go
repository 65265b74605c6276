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
	"tiergate/upstream/remotemetadata"
)

// currentUploadsTimeout is how long a -6 request waits for the reader of the metadata topic
// if the reader is behind. A reader usually lags by milliseconds.
const currentUploadsTimeout = time.Second

// tieredOffsets is the part of remotemetadata.Consumer that uploads uses.
type tieredOffsets interface {
	Highest(p remotemetadata.ID) (tiered.Highest, bool)
	Await(ctx context.Context, partitions []remotemetadata.ID) error
	Ready() error
	Known() bool
	Needed() bool
	Need(ctx context.Context)
}

// uploads implements proxy.Uploads with a cluster's metadata topic.
type uploads struct {
	storage func(ctx context.Context, topics []string) map[string]codec.RemoteStorage
	of      func() tieredOffsets
}

// UploadsOf returns the uploads of a cluster, or nil if its mode is PendingUploadOff. A reload may change what current returns.
func UploadsOf(mode rewrite.PendingUpload, current func() *upstream.Cluster) proxy.Uploads {
	if mode == rewrite.PendingUploadOff {
		return nil
	}
	storage := func(ctx context.Context, topics []string) map[string]codec.RemoteStorage {
		return current().Storage.ResolveRemoteStorage(ctx, topics)
	}
	return uploads{storage, func() tieredOffsets { return current().Tiered }}
}

// UploadsReady is false while the metadata topic is needed, and has never been read. It ignores later outages.
func (u uploads) UploadsReady() bool { return !u.of().Needed() || u.of().Known() }

// ResolveUploads returns the uploaded offsets of partitions.
func (u uploads) ResolveUploads(ctx context.Context, of []pendingupload.Partition) []pendingupload.Uploaded {
	storage := u.storage(ctx, topicsOf(of))
	if slices.ContainsFunc(of, func(p pendingupload.Partition) bool { return storage[p.Topic] == codec.RemoteStorageEnabled }) {
		u.of().Need(ctx)
	}
	readyBefore := u.of().Ready() == nil
	known := make([]pendingupload.Uploaded, len(of))
	for i, p := range of {
		known[i] = u.uploaded(p, storage, readyBefore)
	}
	return known
}

// ResolveCurrentUploads waits until the reader has caught up. After the timeout all partitions
// are unavailable.
func (u uploads) ResolveCurrentUploads(ctx context.Context, of []pendingupload.Partition) []pendingupload.Uploaded {
	if !u.of().Needed() {
		return u.ResolveUploads(ctx, of) // No topic was tiered, so no reader is behind.
	}
	waiting, cancel := context.WithTimeout(ctx, currentUploadsTimeout)
	defer cancel()
	partitions := make([]remotemetadata.ID, len(of))
	for i, p := range of {
		partitions[i] = remotemetadata.ID{Topic: p.TopicID, Partition: p.Partition}
	}
	if err := u.of().Await(waiting, partitions); err != nil {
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
	highest, known := u.of().Highest(remotemetadata.ID{Topic: p.TopicID, Partition: p.Partition})
	if !known {
		err := u.of().Ready()
		return pendingupload.Uploaded{Unavailable: (!readyBefore || err != nil) && !remotemetadata.IsUnreadable(err)}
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
