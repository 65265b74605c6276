// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package tiered derives the highest tiered offset of partitions from the records of
// Kafka's topic __remote_log_metadata, which the default RemoteLogMetadataManager writes
// (KIP-405). It has no socket, goroutine, lock or clock: records go in, offsets come out.
//
// Brokers of Kafka 3.6 to 3.8 have tiered storage, but support neither of the ListOffsets timestamps that show what is
// uploaded (-5 of KIP-1005, -6 of KIP-1023). An Index computes what such a broker computes when it becomes leader: the
// highest uploaded offset of each leader epoch. The result for the partition is the offset of the newest epoch that
// belongs to the leader's log (RemoteLogManager.findHighestRemoteOffset).
//
// Segments reads the same records for a restore. It keeps all segments of a few partitions, and finds the log that they
// form.
//
// # Rules
//
//   - Everything is keyed by topic id and partition, never by name. A topic that is deleted and created again has a
//     new id.
//   - A segment's first record (COPY_SEGMENT_STARTED) has its leader epochs and its end. The segment counts as
//     uploaded, for each of these epochs, only once its COPY_SEGMENT_FINISHED record has been read.
//   - The highest offset of an epoch never goes down, even if all segments of the epoch are deleted. Kafka's
//     RemoteLogLeaderEpochState.highestLogOffset behaves the same.
//   - A record that cannot be understood makes every partition unknown that it may concern. That applies to an
//     unknown frame or message version, a malformed record, and a record in the wrong partition of the metadata topic.
//
// # Memory
//
// An Index keeps nothing of a segment that is finished or deleted. It needs 16 bytes for each epoch with an upload, and
// about 100 bytes for each partition.
//
// A segment is "in flight" from the start of its copy until it is finished or deleted. The number of such segments is
// bounded. At the limit, a partition's oldest segment in flight is evicted, because its copy has most likely failed. If
// an evicted segment is finished after all, its partition is unknown until later uploads have reached the ends of all
// evicted segments.
package tiered
