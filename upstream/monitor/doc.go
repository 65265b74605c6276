// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package monitor periodically measures the progress of uploads to remote storage, and exports it as metrics. For
// each partition it reports the earliest pending upload offset (ListOffsets timestamp -6), the latest tiered offset
// (-5), the end of the log (-1), the number of pending records, and the age of the oldest pending record.
//
// # The types
//
// A Prober runs one round, without locks, and returns a Round, which never changes. Its catalog knows the topics, and it
// has a broker for each node. A Monitor repeats the rounds, lets its surveyor work between them, and publishes the last
// Round for the metrics and the status page. It sums up each round once, and chooses the topics that get series (digest.go).
//
// `tiergate offsets` shows each offset with its own error, also of topics without remote storage. So it requests the offsets
// itself, with Placements, a Reader and ReadTopics. If it needs verdicts, it passes the offsets to Prober.RoundOf.
//
// # One round
//
//	Metadata               of the monitored topics, from any broker
//	from each leader, one request after the other:
//	  ListOffsets -4, -5, -6, -1   for all of its partitions; Kafka 3.9 to 4.1 gets -2 in place of -6 (reading.go)
//	  ListOffsets -2               where -6 has no offset although -5 is not at the end
//	  DescribeLogDirs              for all of its partitions; other brokers get it too, for their space
//	  ListOffsets                  the log end, where records may hide above the high watermark
//	  Fetch                        which pending segments are closed (evidence.go, inquiry.go, probe.go, pilot.go)
//	  ListOffsets                  the log end and the last stable offset, of topics without READ (unread.go)
//	  ListOffsets, Fetch           what holds back a closed segment that may be late (delay.go, blocker.go)
//	__remote_log_metadata  what is new in it, and more while a partition may be late (attempts.go)
//	from each leader:
//	  Fetch                        one batch for its age, for each partition whose -6 has changed (oldest.go)
//
// Each leader gets 4 requests for offsets, or up to 14 before Kafka 3.9. A round times out after the interval or 5 s, whichever is longer, and the
// partitions of a leader that has not responded by then have no offsets. After a slow response, the following rounds may
// take 32 times as long as that response, up to 160 s. When a broker stops responding, the partitions of other leaders can
// be unknown too, for one or two rounds.
//
// backlog.go keeps what is proved of a partition, pace.go follows the total of its leader, and verdict.go turns both into a
// state and a cause. budget.go limits the requests, and sparing.go those that are denied.
//
// After each round, the monitor surveys the replicas of some of the topics (replicas.go). Now and then it also
// searches for topics that the service client is not allowed to describe (hidden.go). summary.go puts the results
// into words, for the status page and the log.
//
// The topics and their configs are listed once a minute, or every 25 s while an ACL may be missing. Hidden topics are searched
// for every 10 minutes. After a denial, that kind of request about the topic pauses, but one of these topics is tried every
// 25 s. If that works, all are tried again. The same holds for the brokers that deny DESCRIBE on the cluster. A denied
// __remote_log_metadata is tried at most every 10 minutes, and only while a partition may be late or batches are large.
//
// If -6 has no offset, a partition has 0 pending records only if -5 is at the end of the log, the log is empty, or the
// topic is not tiered. Otherwise the leader may just not know its uploads. If such a leader still has its entire log on
// disk, it returns the log start for -6, and all records count as pending.
//
// Offsets only grow, and -5 <= -6 <= -1 always holds. The monitor requests them in that order, so the number of
// pending records is never negative. If a broker does not support -6, a Reader computes it.
//
// # The evidence
//
// Configs and record timestamps cannot prove that a segment is closed. A config may have changed since the segment began,
// and records may be older than their arrival. There are two other sources:
//
//   - A probe is a Fetch that the leader responds to at once if an offset is in a closed segment, and otherwise only after
//     a wait. It is timed to the first byte of the response, so that neither a download nor a throttle passes for the wait.
//     A stall can, so a partition without other evidence needs two probes. So does one whose pending records seem
//     to be too large or too old for one segment.
//   - A started copy in __remote_log_metadata shows that a segment was closed and due. It overrules a probe.
//
// While segments wait, the monitor also probes a record that was the newest in an earlier round, called the mark. If its
// segment is closed, so are all before it, and their time goes on counting while copies finish.
//
// One probe clears a group of partitions, and about 8 short ones find a closed segment in it. Each partition is probed at most
// every 25 s. Those come first that have waited longest, and the cause of a late partition comes before them all. If a leader
// has more than 300 busy partitions, those without a sign of a closed segment take turns, and are probed in every other round
// (turns.go).
//
// Every response has one batch, that of the first partition. If batches are large, a probe therefore begins with a small one
// in an active segment, called the pilot. If the pilot's segment closed, every probe would be early. So a closed segment
// counts only after a later probe with the pilot has taken its whole wait. Without a pilot, a group with a closed segment is
// left to later rounds for as long as it is on time, because a healthy leader uploads that segment meanwhile.
//
// # Without READ
//
// A topic without READ cannot be probed (unread.go). A segment is then known to be closed once its copy has begun, or once more
// has been appended behind one of its records than segment.bytes or segment.ms allow. It is overdue 2 minutes later. A high
// watermark or a last stable offset counts as the cause if it stands still while nothing is copied.
//
// Other partitions with pending records are unknown. With Options.WithoutRead they are unverified, unless a copy has failed, the
// last stable offset has stood still for 2 minutes, or too few replicas are in sync. At first they stay unknown until the last
// stable offset has moved, and for up to 2 minutes if more than a segment seems to be pending.
//
// # What the evidence cannot show
//
// The overdue time is a lower bound. If the monitor saw the segment close, the true time is up to two intervals plus 3 %
// longer, or three if the partition has waited for its turn. If a segment was closed before the start, and no copy has been started, its partition is unknown until the segment
// is uploaded or overdue, which takes up to 3 minutes. A partition whose segments close every minute or two can be unknown
// for a round. A reload or an upgrade keeps all times, and leaves a gap in the series only if its first round takes over 15 s.
//
// If a stall passes for the wait of a probe, and neither size nor age suggests the closed segment, its partition stays on time
// for as much too long as two probes are apart.
//
// Without __remote_log_metadata, a partition can stay unknown if its first pending batch is larger than the broker's
// fetch.max.bytes, or is the only batch of its segment. Such a batch can delay the leader's other verdicts by a few minutes.
//
// The monitor starts with at most the last 20,000 records of each partition of that topic. A copy that began to hang before
// those records makes its partition overdue without a cause. If a leader of Kafka 3.9 has restarted twice during a hanging
// copy before the monitor began to watch, the copy passes for a failing one for up to 10 minutes.
//
// # Copies that fail, hang or take long
//
// A copy hangs if it has been running for more than 2 minutes, and for twice as long as the other copies of its partition
// and its leader. Until then it counts as catching up, for at most 30 minutes, if the monitor saw it begin on time. If several
// copies are long and none has finished, they count as hanging after 15 minutes. Kafka 3.9 does not record that a copy has
// failed, so a copy counts as failed when the next one starts.
//
// A partition has at most one copy thread, so its backlog can grow while the total of its leader falls. It is too slow if
// that backlog has risen after two uploads without a fall, for a minute, and by more than one upload and one round's writes.
// If a delay has held a segment back and its upload is on time, that count begins again.
//
// # Delayed uploads
//
// A delay counts from the highest timestamp in a segment, which no request returns. So the monitor reads the segment if the
// delay may be over, or if segment.bytes is at most 16 MiB. Other partitions with a closed segment are delayed, unless
// __remote_log_metadata shows a failing or hanging copy. Without that topic, an outage can stay unnoticed until about one
// more segment has passed the delay.
//
// The overdue time begins again after each upload. So if copies are too slow, but one finishes at least every 2 minutes, the
// partition is never overdue. It becomes unknown once its backlog is well beyond the delay.
//
// # The pace
//
// A broker has a pool of copy threads, and each stays with one partition for many segments. So the backlog of one partition
// can fall while that of the leader grows, and the monitor judges the leader as a whole. The pace is an estimate. It keeps
// the alerts quiet during a recovery, but it never makes a partition on time.
//
// While partitions are behind, the monitor adds up what their leader writes and uploads, and compares the totals after
// uploads. The total falls or grows if it has moved one way by more than its noise, for at least a minute, and for one upload
// of each thread. The threads are counted as the partitions whose copies are running or have finished lately. A direction
// holds until uploads pause for 2 minutes, or for twice their usual distance, up to 30 minutes.
//
// Partitions with a cause of their own do not count. If the copies of several partitions have failed before uploads resumed,
// those failures belong to an outage, and the partitions only wait for a thread. A partition's next turn shows whether its
// copies still fail. Without __remote_log_metadata, waiting and failing look the same, and both are unknown until the leader
// has caught up. If the total neither falls nor grows, late partitions are overdue.
//
// # The age
//
// ListOffsets finds the offset for a timestamp, but not the timestamp for an offset. So the monitor fetches the batch at
// -6, and reads its header. The broker returns the whole batch, however small the request's byte limit is. A batch never
// changes, so one Fetch is enough after each upload of a segment. Partitions with small batches share that Fetch.
//
// # The bytes
//
// Brokers report only the size of a whole local log, so the pending bytes are that size times the share of the local records
// that are pending. That is exact if no uploaded segment is left on the disk. If pending and uploaded records differ in size,
// batching or compression, the estimate is wrong by that factor. It is too high by the share of what DeleteRecords has left
// of the first segment, and of the records that are not replicated yet. It lacks the writes since the last round.
package monitor
