// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package recovery decides what happens to one replica of a stopped broker: whether it is restored from remote storage,
// and whether the broker may start. It has no I/O. This comment is the whole argument for its safety.
// DecideStart sums up the replicas, the disk's marks and the flags in one state of the broker: see Start.
//
// X is the offset after the last upload. The local log is what Kafka will have after it has loaded the directory. For example,
// Kafka ignores a directory with another topic's id, and after an unclean shutdown it truncates a log at the first damaged batch.
//
// The remote log consists of the segments in __remote_log_metadata whose copy has finished, and whose deletion has not
// begun. tiered.Segments.Log follows their newest leader epoch back, which leaves out a history that an unclean election
// has lost.
//
// # How a start loses records
//
//  1. A leader deletes the remote segments that are older than its first leader epoch, or below its log start. A leader
//     that ends below X hides the rest of the remote log, and gives its offsets out again.
//  2. Followers truncate what the leader lacks.
//  3. A follower that truncates below its first segment loses all leader epochs, and causes (1) when it leads. A restored
//     log has its first segment at X, so it must never follow a leader that ends below X.
//  4. A restored log knows no transaction that is open at X. If it follows a leader that has the abort marker, it does not
//     note the abort, and delivers the aborted records when it leads. So a replica is restored only while that is needed.
//
// So nothing is lost if the first leader has the whole remote history, and no other replica has more.
//
// # Who leads first
//
// Kafka elects a member of the ISR; if that is empty, an eligible leader replica (ELR); if there is none, the last known
// leader. A broker that did not stop cleanly leaves the ELR when it registers, so its start can elect another replica, and
// it can lead only if it is the last known leader. A wiped broker is such a broker.
// An unclean election takes the first live replica of the assignment, not the longest. Kafka never compares the logs.
//
// # The rules for a partition without a leader (Decide)
//
//   - A log that lacks a part of the remote history is restored, or else it must not be elected: the broker is held back.
//   - A log with records that remote storage lacks is never replaced, unless the operator says so.
//   - A broker that can be elected is held back while a running replica has more, or does not say what it has. The advice
//     is to elect that replica, but only if its end was read and it has the whole remote history.
//   - In a restore, it is also held back while a running replica has other records at the same offsets. That includes
//     partitions without a remote log, since an early leader deletes the remote segments, and may then take writes.
//   - A broker is held back while Kafka could elect a running replica in its place that has less.
//   - A broker that no partition needs is held back while it would be restored and the last leader is stopped, because of (3).
//     To leave its log empty is no alternative: that causes (1) if the last leader never returns, and this replica is elected.
//     A broker that another partition needs cannot wait, since two such brokers would wait for each other. A partition
//     without another replica holds no other broker back, so it stays offline meanwhile, unless it is of the metadata topic.
//   - A restore judges a log that was set aside as if it had never been moved, and puts it back (PrefersKept).
//   - Nothing is known of a stopped replica. So the broker with most records beyond X starts first: it either leads, or
//     can be asked. With unclean elections, whichever broker starts would lead, so a restore requires that they are off.
//     If partitions disagree on that broker, the rule below holds back the next one, which has more.
//
// An action is safe only if the broker may start: a restored log that follows a short leader causes (3). So the caller
// carries out no action of a restore while any partition holds the broker back. It latches the disk instead. The latch
// includes an empty file in __cluster_metadata-0, which makes Kafka exit before it registers, so an intact broker stays in the ELR.
//
// # Start orders
//
//  1. Kafka cannot elect the broker, and its log is kept. Once it runs, the others can compare their logs with it.
//  2. Kafka can elect it, and its log has more than remote storage, or could not be compared.
//  3. Kafka can elect it, and its log has only what remote storage has.
//  4. Kafka cannot elect it, and its log has only what remote storage has.
//
// # The rule for a partition with a leader (Follow)
//
// If the leader lacks the end of the local log, a log without records is removed, because of (3). During a restore, a log
// with records holds the broker back, because of (2), and a restored log gives way to a leader that has more, because of (4).
// A log that has records but no leader epochs holds the broker back too. Outside a restore, every run sets aside
// the tiered logs that the leader would truncate below their first segment, because of (3). Kafka then builds those replicas anew.
//
// That trades one risk for another: if the leader fails first, the emptied replica causes (1), where the old log would have
// kept everything. So the caller makes that trade only where a skip can have added the first risk, and where only a person
// can bring about the second. It leaves the log to Kafka if the topic allows unclean elections, if the topic's settings rule
// a skip out or are unknown, or if the disk lacks room for both logs.
//
// Without a quorum, an in-sync follower that will lead cannot be asked yet. It has all committed records, so the caller
// does not wait for its response.
//
// # An uncommitted tail
//
// Neither rule protects records above a replica's high watermark, once a later leader has written at their offsets.
// Until then they are protected: the mark on the disk lags, and no request shows whether an election was clean, so they look
// like committed records that the leader has lost.
// After an unclean election, the records of the last 5 seconds before the crash can pass for such a tail.
// Kafka may have acknowledged a tail with acks=1, so the caller reports it (Drop). The number of records is an upper bound if
// they are on another broker, if it is not certain where the logs part, or if counting fails or takes more than 5 seconds in all.
//
// If the later leader is down too, and its uploads have replaced the tail, the crashed broker's log counts as a short one.
// It is restored, the tail is reported, and the old directory is kept.
//
// # What the output counts
//
// The records that a broker has beyond remote storage are summed over its partitions. If a partition has no remote segment,
// all its offsets count. If a log could not be compared, the broker may have most.
//
// The records that a start drops include aborted ones, but no markers of transactions. Only logs that were compared with the
// next leader's log count. The others are reported as not compared.
//
// # A healthy cluster always starts
//
// When a whole cluster starts, partitions have no leader, and the metadata of remote segments cannot be read yet. Outside
// a restore, a log with records is then trusted, as Kafka trusts it. On a disk that Kafka has used (Facts.Trusted), so is
// an empty or absent log, unless remote storage or a running replica is known to have more. So an intact broker waits for
// no other. On any other disk, such a log waits for the metadata, unless the metadata waits for this broker.
//
// # What is not covered
//
// Kafka may elect a stopped in-sync replica whose disk was wiped or rolled back. Only a run on that broker can see that.
// So a restore holds the broker back until the operator has listed every stopped replica as checked.
//
// Sources: PartitionChangeBuilder, ReplicationControlManager.handleBrokerShutdown, UnifiedLog.truncateTo,
// RemoteLogManager.cleanupExpiredRemoteLogSegments.
package recovery
