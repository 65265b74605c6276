// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package prepare is `tiergate prepare`. It writes the partition directories with which a broker's new replicas start
// where the upload to remote storage ends, and it keeps a broker from starting if that would lose a partition.
//
// A run opens a site, and then calls parts that each have one job. Only the run keeps their results.
//
//	Options   flags and variables          options.go, variables.go
//	run       the order of the steps       run.go, result.go, recoveryresult.go
//	          for a stopped broker         stopped.go, recover.go, start.go, protect.go, termination.go
//	          for a plan                   planned.go, reassignment.go, leftovers.go
//	site      the disk and the cluster     site.go, open.go, await.go, metadata.go, cordon.go
//	gatherer  facts for package recovery   judge.go, remotelog.go, others.go, followers.go, groups.go, coordinators.go,
//	                                       drops.go, kept.go
//	decider   where replicas start         decide.go, keep.go; policy and proxy/replica have the rules
//	writer    directories and elections    write.go, restore.go, aside.go, elect.go
//
// recovery.DecideStart alone says whether the broker may start. The exit code, the latch and the mark of a hold follow from that.
// A run ends with the data of package outcome, from which package advice chooses the steps, and package render words the text.
//
// # A prepared directory
//
// A run for a stopped broker waits until the controller has fenced it, and holds Kafka's lock. A prepared directory has an
// empty segment at the replica's start, the topic id, and the leader's epochs, by which Kafka finds the remote segments.
// A restore also sets the checkpoints of the log start and the high watermark. Other runs only lower a log start that is too
// high, which can remain after a directory was deleted by hand.
//
// If a leader has just started and knows of no upload yet, the run waits until --wait is over. With --protect it does not
// wait if another partition needs this broker to get a leader.
//
// An outdated directory does no harm. If the leader deletes its local segments past the prepared start before the broker
// fetches, Kafka builds the replica as it would alone. A broker that starts drops the directory of a topic that was
// deleted, or of a replica that was moved away.
//
// # --protect
//
// No replica skips unless --topic selects its topic. On a disk that Kafka has used, a broker that Kafka may elect is held
// back in these cases:
//
//   - Remote storage has records that the log lacks. Its metadata is read for at most 5 s.
//   - The log is empty, and a running replica has records.
//   - The log is gone, although Kafka's checkpoint says that it had records.
//
// The broker is also held back if its start would make Kafka elect a running replica that lacks uploaded records.
//
// On a new disk, a partition lets the broker start if it has a leader, or if Kafka will elect another broker. The broker
// then stops being an eligible leader replica. It also starts if all other replicas run, and neither they nor remote
// storage have records, since nothing can be saved.
//
// # An empty cluster
//
// If the first response knows none of the disk's topics, the run asks every broker and controller (census.go). The node
// is kept out only if none knows them, and most of the voters that the disk names have an empty cluster's metadata
// (stranger.go). A smaller empty cluster ends no hold, and begins one only for as long as a voter leads it.
//
// # Tests
//
// The tests use simulated brokers. testdata has whole outputs, which `go test -run TestOutput -update` rewrites.
package prepare
