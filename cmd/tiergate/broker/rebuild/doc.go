// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package rebuild is `tiergate rebuild`: it leads the replication of one local broker through the
// proxy, until all of its replicas are in sync.
//
//	the checks beforehand       options.go, preflight.go
//	which replicas skip         mover.go, facts.go; proxy/replica decides whether that is safe
//	the redirect                path.go, path_linux.go, leaders_linux.go, cmd/tiergate/broker/redirect
//	TLS in a leader's place     keys.go, certificates.go
//	whether tiergate does harm  watch.go
//	the run and its end         run.go, verify.go, lost.go; dryrun.go for --dry-run
//	the result                  collect.go, result.go
//	what people see             display.go, text.go, advice.go
//
// A replica can skip only if its leader sends it to remote storage anyway. It then reads its leader epochs up to the first
// offset that is not uploaded yet, and copies from there. For the other replicas, the run advises prepare. It reads the
// broker list every 2 s, and resolves names every 10 s.
//
// The redirect ends with the process, because the kernel then removes the table. While the process is frozen, the table
// redirects nothing after 5 s. If the process resumes, it redirects again. A connection straight to one of its ports is reset.
//
// # When it gives up
//
// Every second, the watch compares the ends of the broker's logs with those of their leaders. A download is the
// broker's read of a replica's leader epochs from remote storage. The times are for a replica.lag.time.max.ms of 30 s,
// and scale with the leaders' value between 9 and 60 s, so that tiergate is gone before a replica would leave the ISR.
//
//   - If a failed download gets a replica held back, no replica skips for a minute. The pause doubles each time, up to
//     an hour.
//   - If a replica that is skipping or waiting to skip makes no progress for 15 s, and no other completes a skip, it is
//     left to Kafka for 15 s. If there is still no progress 5 s later, the redirect ends. A replica that has dropped
//     its log gets a minute, and those that wait for the first skip get 5 minutes.
//   - If an in-sync replica is behind for 10 s, the redirect ends, whatever the cause. It stays during a download,
//     because its end would not free the fetcher.
//   - The redirect also ends if an in-sync replica returns no offsets for 20 s, if the broker dials a leader for 3 s
//     and no Fetch gets through, if a test connection fails, after 10 failed TLS handshakes in 30 s, or if a
//     certificate is about to expire.
package rebuild
