// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package prepare is `tiergate prepare`. It writes the partition directories with which a broker's new replicas start where
// the upload to remote storage ends, and it keeps a broker from starting if that would lose a partition.
//
//	flags, and what every run does   options.go, run.go, open.go, metadata.go
//	where replicas start             decide.go, keep.go; package policy and internal/replica have the rules
//	a stopped broker                 stopped.go; protect.go for a run before every start
//	a running broker and a plan      reassignment.go, planned.go, leftovers.go
//	whether a start loses records    judge.go, remotelog.go, others.go; package recovery has the rules and their argument
//	restoring                        restore.go, groups.go
//	the directories                  write.go, ../logdir
//	what to do next                  reason.go, steps.go
//	what people and programs see     display.go, termination.go; result.go and text.go, and for judgments recoveryresult.go and recoverytext.go
package prepare
