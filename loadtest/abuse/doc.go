// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package abuse attacks a tiergate process while well-behaved clients use it, and does the same to HAProxy in TCP mode
// for comparison. It reports peak memory, CPU time, and how many of the well-behaved clients were served in time.
// docs/performance.md explains the results.
//
// Attacks lists the attacks. Each one gets its own broker, proxy process and directory, and ends after
// Options.Duration. All connections use loopback: well-behaved clients connect from 127.0.0.1, and the attack from
// 127.0.0.2. A few control clients connect to the broker directly. If they are not served in time either, the machine
// was too busy, and the measurement is not valid.
//
// The broker is scripted (scene.broker). It runs in this process, responds only to the requests of this package, and
// stores nothing.
package abuse
