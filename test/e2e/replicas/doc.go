// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package replicas holds tests only: real Kafka followers that replicate through tiergate, and
// what they deliver after they become leaders. They compare 208 random histories with transactions,
// elections, DeleteRecords and writes during the rebuild. They also test reassignment, unclean
// elections, overlapping uploads, the roll-out, and SASL_SSL with PLAIN.
//
// TestFaults and TestHistoriesWithFaults add outages of remote storage, killed processes, quotas and
// unclean elections. Most of that runs only in the suite tier. The tests in alone_test.go show Kafka's own defects, which
// docs/replicas.md describes.
//
// TestNotWorseThanKafka and TestSequencesOfFaults have slow and silent storage, missing rights and emptied epoch files.
//
// TestReplacedDisks and TestEveryDiskInTurn replace one disk after another, with tiergate prepare and without. The first
// also runs each repair that tiergate replicas prints, including that of an early start. TestRemoteLogFaults has a
// replica that was built after retention, and a topic whose tiering was turned off and on.
//
// TestAdviceAboutLeaders runs tiergate replicas during elections, in an outage, and after Kafka has missed elections.
// TestWrongBucket has the record that each broker reads by default, also without READ, with slow storage and with a quota.
//
// BenchmarkCostOfTheWay measures acks=all with tiergate and with HAProxy between two brokers (`make replica-cost`).
//
// # Reproducing Kafka's defects by hand
//
// Each recipe needs brokers with tiered storage, and __remote_log_metadata on a broker that stays up. Create a topic
// with one partition on the brokers 1 and 2, remote.storage.enable=true, retention.ms=-1 and segment.bytes=1048576.
// Write uncompressed batches of 100 records of 2,500 bytes, so that four batches fill a segment. Where a step says
// "delete locally", set local.retention.ms=1 until the earliest local offset is the log end, and then set it
// back to -2.
//
// The first two defects show on Kafka 3.9.1, 4.1.1 and 4.4.0, the aborted records on 4.1.1 and 4.4.0, the loss after
// turning remote storage off and on shows on 3.9.1 and 4.1.1, and the loss of a new upload on 4.4.0.
//
// A failed download loses remote data. TierStateMachine.buildRemoteLogAuxState truncates the log before it downloads the
// leader epochs. If the download fails and the fetch state is renewed, the follower goes on without them:
//
//  1. Write 1,200 records, and delete locally. Change the leader twice, and write 1,600 more.
//  2. Take remote storage away from broker 3, and add it as a replica. Wait until its log starts at 1200.
//  3. Make broker 2 the leader. Broker 3 joins the ISR.
//  4. Give broker 3 its remote storage back, and make it the leader. The log start rises, and the first remote segments
//     are deleted.
//
// A truncation loses remote data, also with KIP-1023. Below the first local segment, UnifiedLog.truncateTo clears the
// leader epochs and raises the log start, although the remote log has the records:
//
//  1. Write 1,200 records, and stop broker 2. Write 1,200 more, and delete locally.
//  2. Add broker 3 as a replica, and wait until it is in sync. Stop it, and broker 1.
//  3. Start broker 2, elect it uncleanly, and write a record. Start broker 3: it joins the ISR with the log start 1200.
//  4. Make broker 3 the leader. The records below 1200 are gone, and their remote segments are deleted.
//
// Remote reads deliver lost records. A read goes on to the end of its segment, also beyond the end of the leader epoch:
//
//  1. Write 100 records, and stop broker 2. Write 400 more, and wait until the first segment is uploaded.
//     Stop broker 1.
//  2. Start broker 2, and elect it uncleanly. Write one batch of 900 KB, which starts a segment at 100. Delete locally.
//  3. Read from offset 0: the offsets from 100 on have the lost records.
//
// Aborted records are delivered. TierStateMachine downloads the producer snapshot, and
// ProducerStateManager.truncateFullyAndReloadSnapshots deletes it again. So the replica cannot index the abort of a
// transaction that began below its first offset. On Kafka 4.1.1 that offset is the leader's local start. These steps are
// for 4.4.0 with follower.fetch.last.tiered.offset.enable=true, where it is the pending offset:
//
//  1. Write 1,200 records, and delete locally. Write 1,600 more.
//  2. Begin a transaction, write 3 small records in it, and flush. Write 200 records with the first producer, which
//     starts a segment at 2803.
//  3. Abort the transaction, and wait until the segments below 2803 are uploaded.
//  4. Stop broker 2, wipe and format its disk, and start it. When it is in the ISR, make it the leader.
//  5. Read with isolation.level=read_committed: 3,003 records instead of 3,000.
//
// Turning remote storage off and on loses local records. The metadata manager keeps the highest uploaded offset of each
// leader epoch, so the leader uploads only what is above it. The next leader moves the log start to the first remote
// segment (RemoteLogManager.findLogStartOffset):
//
//  1. Write 1,300 records, and wait until the segments below 1200 are uploaded.
//  2. Set remote.storage.enable=false and remote.log.delete.on.disable=true. Wait until the remote segments are
//     deleted.
//  3. Set remote.storage.enable=true. Write 600 more records, and wait for the next upload. All 1,900 records can still
//     be read.
//  4. Restart the leader. The log start rises to 1200.
//
// The loss of a new upload after an early start has no recipe. It shows rarely, on a busy machine with a local directory as
// remote storage, and also in clusters on which tiergate has not run.
package replicas
