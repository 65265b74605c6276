// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package load is the load-test harness: it reads a scenario, starts clusters and proxies,
// puts load on them and verifies every record.
//
//   - Scenario is the YAML file, parsed strictly (Parse). Scenarios lists the built-in ones.
//   - Run runs a scenario: its phases in order, and the rounds of each phase. In a round every
//     target has a turn, in rotated order, so that a noisy minute affects all targets. The
//     result is a report.Run.
//   - A turn has a new topic for each workload, new clients, a warm-up that is not measured,
//     the measured time with its faults, and the verification: producers stop, and every
//     record is read back through the target.
//
// Why the figures are meaningful:
//
//   - Open loop: a record is due at its time even if the target does not keep up, and its
//     latency counts from then. A stall of the target delays every record that is due
//     meanwhile, not only those in flight (coordinated omission).
//   - Records are numbered per producer and partition and have a checksum (see stamp). An
//     acknowledged record that is not read back is lost. Duplicates, reordered and corrupt
//     records are counted too.
//   - -6 offsets are compared with lookups on the brokers themselves before and after: see
//     bounds.go.
//
// The harness is a client of the product, like its users: of its packages it imports only
// codec and upstream/login, and it starts the binary.
package load
