// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package rebuild is `tiergate rebuild`: it leads the replication of one local broker through the
// proxy, until all of its replicas are in sync.
//
//	the checks beforehand       options.go, preflight.go
//	which replicas skip         mover.go, facts.go; internal/replica decides whether that is safe
//	the redirect                path.go, path_linux.go, leaders_linux.go, internal/redirect
//	TLS in a leader's place     keys.go, certificates.go
//	whether tiergate does harm  watch.go
//	the run and its end         run.go, verify.go, lost.go; dryrun.go for --dry-run
//	the result                  collect.go, result.go
//	what people see             display.go, text.go
package rebuild
