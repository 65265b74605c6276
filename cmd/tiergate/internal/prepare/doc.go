// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package prepare is `tiergate prepare`: it writes the folders with which a broker's new replicas start where the
// upload to remote storage ends.
//
//	flags, and what every run does   options.go, run.go, metadata.go
//	where replicas start             decide.go, keep.go; package policy and internal/replica have the rules
//	a stopped broker                 stopped.go
//	a running broker and a plan      reassignment.go, planned.go, leftovers.go
//	partitions without a leader      restore.go, remotelog.go, groups.go; cache/tiered finds their logs
//	the folders                      write.go, internal/logdir
//	what people see                  display.go, result.go
package prepare
