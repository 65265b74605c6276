// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package prepare is `tiergate prepare`. It writes the partition directories with which a broker's new replicas start
// where the upload to remote storage ends, and it keeps a broker from starting if that would lose a partition.
//
// A run opens a site, and then calls parts that each have one job. Only the run keeps their results.
//
//	Options   flags and variables          options.go, variables.go
//	run       the order of the steps       run.go, result.go, recoveryresult.go
//	          for a stopped broker         stopped.go, recover.go, latch.go, protect.go, termination.go
//	          for a plan                   planned.go, reassignment.go, leftovers.go
//	site      the disk and the cluster     site.go, open.go, await.go, metadata.go, cordon.go
//	gatherer  facts for package recovery   judge.go, remotelog.go, others.go, groups.go, coordinators.go, drops.go
//	decider   where replicas start         decide.go, keep.go; policy and internal/replica have the rules
//	writer    directories and elections    write.go, restore.go, elect.go
//	report    what to do next              report.go, steps.go, stops.go, outage.go, podsteps.go, pod.go, commands.go,
//	                                       resets.go, stranger.go
//	          what people read             text.go, recoverytext.go, reason.go
//
// The tests use simulated brokers. testdata has whole outputs, which `go test -run TestOutput -update` rewrites.
package prepare
