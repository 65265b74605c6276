// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package survey reads the state of every replica of tiered partitions, as any Kafka client could,
// and finds the damaged ones: those that would delete remote data as leader.
//
// A leader deletes the remote segments whose leader epochs are older than the first one that it
// knows, and those below its log start (RemoteLogManager.cleanupExpiredRemoteLogSegments). Every
// replica responds to ListOffsets with the replica id -2, and that shows both kinds of damage:
//
//   - NoEpochs: the log start has no leader epoch, and the local log begins above it.
//     TierStateMachine.buildRemoteLogAuxState truncates the log before it downloads the epochs.
//   - StartAboveLeader: the log start is above the leader's. UnifiedLog.truncateTo below the first
//     local segment raises it to the offset at which the logs diverged.
//
// Healthy replicas can look like that. Each case has its guard:
//
//	the log start moves meanwhile        the leader's is read last, and in the same leader epoch
//	a replica is between two steps       a finding counts if it is repeated after a pause
//	a new replica waits for its epochs   it is empty and not in sync: Building
//	a new leader has an old log start    the leader must have an unexpired record below the follower's
//	                                     log start, and a leader epoch that begins there (start.go)
//
// A leader without epochs is found like a follower. A leader whose log start is too high is not:
// its followers adopt that log start with their next Fetch, and it then looks like DeleteRecords.
//
// Offsets do not show everything. Options.Read finds a broker that cannot read the remote log (remote.go), and
// Options.Transactions finds replicas that disagree about a transaction (transactions.go). Options.RemoteLog finds remote
// segments that Kafka counts as uploaded although they are gone (uploads.go, gaps.go). repair.go has the remedies.
//
// Options.Probe is the cheapest form of Options.Read (probe.go), and Options.Patience lets both outlast a broker's start
// (patience.go). Options.Elections judges partitions without a leader (leaderless.go), and Options.Repeats outlasts leader
// changes (again.go). Without options, a survey reads no record.
package survey
