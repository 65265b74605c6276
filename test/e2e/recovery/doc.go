// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package recovery is the table of cases for `tiergate prepare --restore`, on real brokers.
//
// Each partition is one case. Brokers write its history once, and the test copies a replica's directory at several moments.
// Then its three brokers stop, and the test takes a snapshot of the cluster. A scene returns to that snapshot, puts each
// replica into a state that it makes from the copies, and has an operator bring the brokers back. The operator follows
// the output of tiergate and runs the commands in it, or makes a mistake. Afterwards each replica leads in turn.
//
// An operator who follows the output must get every record that a disk or remote storage had. An operator who does not
// must be no worse off than in the control, which is the same run without tiergate. The only exception is
// a loss by a broker on which the command never ran: each scene has a ceiling for those, which is 0 unless a comment gives
// the reason. Two known limits about transactions are counted apart: see the verdicts. Kafka alone does not always
// lose the same records, so a case that is worse than the control is compared with a second run of the control.
//
// In the suite tier, six groups have offsets in every partition: they have read one of three histories, and commit with or
// without a leader epoch. If the operator has followed the output, a group that was reset, or whose partition came back
// from remote storage, must skip no record. No other group may skip a record that it gets in the control.
//
// TestCrashesUnderLoad loses no disk. TestCombinedNodes has three nodes that are brokers and controllers, and loses the quorum.
// The other tests have one or two partitions, on a smaller cluster.
//
// If the operator leaves a broker out, 12 % of the 371 cases on Kafka 4.1.1 end worse off than with Kafka alone, unless that
// broker stops within seconds. If it is falsely listed in --checked, 20 % do. That predicts nothing for a real cluster.
//
// On a busy machine, a case can fail because Kafka 4.4.0 loses a new upload, as it does without tiergate.
//
// The release check has two scenes with the cases in knownLosses. The suite tier runs all scenes with 371 partitions each, and the night
// adds two versions. This runs one piece:
//
//	TEST_TIER=suite go test ./test/e2e/recovery -timeout 1h -v -run 'TestTable/4.1.1/^skips-2$'
package recovery
