// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package monitor reads at an interval how far uploads to remote storage are, and exports it as
// metrics for each partition: the earliest pending upload (-6), the latest tiered offset (-5),
// the end of the log (-1), the number of pending records, and the age of the first of them.
//
// # One round
//
//	Metadata               of the monitored topics, from any broker
//	from each leader, one request after the other:
//	  ListOffsets -4, -5, -6, -1   for all of its partitions
//	  ListOffsets -2               where -6 has no offset although -5 is not at the end
//	  DescribeLogDirs              for all of its partitions; other brokers get it too, for their space
//	  Fetch                        one batch, for each partition whose -6 has changed
//	  Fetch, ListOffsets           which pending segments are closed, and since when (see backlog.go)
//
// A survey of replicas follows, of some topics at a time (replicas.go), and now and then a search for
// topics that the service client may not describe (hidden.go).
//
// Offsets only grow, and each of -5, -6 and -1 is at most the next one, so the number of pending
// records is never negative. Where a broker does not support -6, it is composed as for clients: a
// rewrite.Conversation decides what the broker lacks, and its pendingupload.Machine makes the
// response from lookups. Only the transport differs: here requests are sent by a Kafka client
// that waits for each response (see broker.go).
//
// # The age
//
// ListOffsets finds offsets for timestamps, not the reverse. So the record at -6 is fetched. A
// broker responds with the whole batch that contains it, however small the limit of the request.
// The timestamp of a record never changes, so it is fetched once for each upload of a segment,
// and never from remote storage.
package monitor
