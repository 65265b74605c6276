// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package rebuild is `tiergate rebuild`: it leads the replication of one local broker through the
// proxy, until all of its replicas are in sync.
//
//	what the broker is          options.go, package brokerfile
//	what the cluster says       package placement
//	which replicas skip         package policy, mover.go; internal/replica decides whether that is safe
//	stepping in and out         path_linux.go, leaders_linux.go, certificates.go, internal/redirect
//	the run and its end         run.go, verify.go; plan.go for --dry-run
//	what people see             display.go, result.go
package rebuild
