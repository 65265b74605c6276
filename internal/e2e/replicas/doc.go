// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package replicas holds tests only: real Kafka followers that replicate through tiergate, and
// what they deliver after they become leaders. They compare 208 random histories with transactions,
// elections, DeleteRecords and writes during the rebuild. They also test reassignment, unclean
// elections, overlapping uploads, the roll-out, and SASL_SSL with PLAIN.
//
// TestFaults and TestHistoriesWithFaults add outages of remote storage, killed processes, quotas and
// unclean elections. With replica_bootstrap: off they show Kafka's own defects, for which
// docs/kafka-defects.md has recipes. Most of that runs only with -all.
//
// TestNotWorseThanKafka and TestSequencesOfFaults have slow and silent storage, missing rights and emptied epoch files.
//
// TestReplacedDisks and TestEveryDiskInTurn replace one disk after another, with tiergate prepare and without. The first
// also runs each repair that tiergate replicas prints, including that of an early start. TestRemoteLogFaults has a
// replica that was built after retention, and a topic whose tiering was turned off and on.
package replicas
