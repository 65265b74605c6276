// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package monitor periodically measures the progress of uploads to remote storage, and exports it as metrics. For
// each partition it reports the earliest pending upload offset (ListOffsets timestamp -6), the latest tiered offset
// (-5), the end of the log (-1), the number of pending records, and the age of the oldest pending record.
//
// # One round
//
//	Metadata               of the monitored topics, from any broker
//	from each leader, one request after the other:
//	  ListOffsets -4, -5, -6, -1   for all of its partitions
//	  ListOffsets -2               where -6 has no offset although -5 is not at the end
//	  DescribeLogDirs              for all of its partitions; other brokers get it too, for their space
//	  ListOffsets                  the log end, where records may hide above the high watermark
//	  Fetch                        which pending segments are closed (evidence.go, inquiry.go, probe.go, pilot.go)
//	  ListOffsets, Fetch           what holds back a closed segment that may be late (delay.go, blocker.go)
//	__remote_log_metadata  what is new in it, and more while a partition may be late (attempts.go)
//	from each leader:
//	  Fetch                        one batch for its age, for each partition whose -6 has changed (oldest.go)
//
// backlog.go keeps what is proved of a partition, pace.go follows the total of its leader, and verdict.go turns both into a
// state and a cause. budget.go limits the requests, and sparing.go those that are denied.
//
// After each round, the monitor surveys the replicas of some of the topics (replicas.go). Now and then it also
// searches for topics that the service client is not allowed to describe (hidden.go). summary.go puts the results
// into words, for the status page and the log.
//
// Offsets only grow, and -5 <= -6 <= -1 always holds. The monitor requests them in that order, so the number of
// pending records is never negative. If a broker does not support -6, internal/tieredoffsets computes it.
//
// # The evidence
//
// Configs and record timestamps cannot prove that a segment is closed. A config may have changed since the segment began,
// and records may be older than their arrival. There are two other sources:
//
//   - A probe is a Fetch that the leader responds to at once if an offset is in a closed segment, and otherwise only after
//     a wait. It is timed to the first byte of the response, so that neither a download nor a throttle passes for the wait.
//     A stall can, so a partition without other evidence needs two probes.
//   - A started copy in __remote_log_metadata shows that a segment was closed and due. It overrules a probe.
//
// While segments wait, the monitor also probes a record that was the newest in an earlier round, called the mark. If its
// segment is closed, so are all before it, and their time goes on counting while copies finish.
//
// One probe clears a group of partitions, and about 8 short ones find a closed segment in it. Each partition is probed at most
// every 25 s. Those come first that have waited longest, and the cause of a late partition comes before them all.
//
// Every response has one batch, that of the first partition. If batches are large, a probe therefore begins with a small one
// in an active segment, called the pilot. If the pilot's segment closed, every probe would be early. So a closed segment
// counts only after a later probe with the pilot has taken its whole wait. Without a pilot, a group with a closed segment is
// left to later rounds for as long as it is on time, because a healthy leader uploads that segment meanwhile.
//
// # The pace
//
// While partitions are behind, the monitor adds up what their leader writes and uploads, and compares the totals after
// uploads. The total falls or grows if it has moved one way for at least a minute, and by more than one segment for each
// thread and one round's writes. That holds until uploads pause for 2 minutes, or for twice their usual distance, up to 30
// minutes. Partitions with a cause of their own do not count. If the copies of several partitions have failed before uploads
// resumed, those failures belong to an outage, and the partitions only wait for a thread.
//
// # The age
//
// ListOffsets finds the offset for a timestamp, but not the timestamp for an offset. So the monitor fetches the batch at
// -6, and reads its header. The broker returns the whole batch, however small the request's byte limit is. A batch never
// changes, so one Fetch is enough after each upload of a segment.
package monitor
