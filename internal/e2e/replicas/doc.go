// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package replicas holds tests only: real Kafka followers that replicate through tiergate, and
// what they deliver after they become leaders. They compare 208 random histories with transactions,
// elections, DeleteRecords and writes during the rebuild. They also test reassignment, unclean
// elections, overlapping uploads, the roll-out, and SASL_SSL with PLAIN.
//
// # Aborted records with Kafka 4.4.0 alone
//
// These steps reproduce the defect that docs/follower.md describes. Behind tiergate the replica
// starts at 1200, and delivers 3,000 records.
//
//  1. Start two brokers with tiered storage, follower.fetch.last.tiered.offset.enable=true, and
//     __remote_log_metadata with 2 replicas and a minimum ISR of 1. Create a topic with one
//     partition, replicas 1 and 2, remote.storage.enable=true and segment.bytes=1048576. Write
//     uncompressed batches of 100 records of 2,500 bytes: four fill a segment.
//  2. Write 1,200 records. Set local.retention.ms=1 until the earliest local offset is 1200, then
//     set it back to -2.
//  3. Write 1,600 records. Begin a transaction, write 3 small records in it, and flush.
//  4. Write 200 records with the first producer, which starts a new segment at 2803. Abort the
//     transaction, and wait until -6 is 2803.
//  5. Stop broker 2, wipe and format its disk, and start it. Its log starts at 2803. When it is in
//     the ISR, make it the leader.
//  6. Read the partition with isolation.level=read_committed: 3,003 records instead of 3,000.
package replicas
