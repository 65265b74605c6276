// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package load is the load-test harness: it reads a scenario, starts clusters and proxies,
// puts load on them and verifies every record.
//
//   - Scenario is the content of a YAML file, which Parse checks strictly. Scenarios lists the built-in ones.
//   - Run runs the phases of a scenario in order, and returns a report.Run. A phase has several rounds. In each round,
//     every target (a proxy, or the direct connection) has one turn. The order of the targets rotates, so that a noisy
//     minute affects all of them.
//   - A turn starts with new clients and a new topic for each workload. A warm-up that is not measured is followed by
//     the measured time, with its faults. Then the producers stop, and every record is read back through the target.
//
// Three rules make the figures meaningful:
//
//   - The load is an open loop. A record is due at a fixed time even if the target does not keep up, and its latency
//     counts from that time. So a stall of the target shows in every record that is due meanwhile, and not only in
//     those in flight. This avoids coordinated omission.
//   - Records are numbered per producer and partition, and have a checksum (see stamp). An acknowledged record that is
//     not read back counts as lost. Duplicated, reordered and corrupt records are counted too.
//   - The offsets for -6 are compared with offsets that the brokers themselves returned before and after the request
//     (see upstream/oracle). They are read once a second. The offset and its leader epoch must lie between the two.
//     Responses during an election do not count as compared, and the partition is compared again afterwards.
//
// On an existing cluster, every write is taken from a budget first. demand.go plans the writes, and allowance.go divides
// the rest of the budget among the turns of producers without a fixed rate. reuse.go plans a run that is long enough to
// use the room of its deleted topics again. A deleted topic counts until its file.delete.delay.ms has passed, and the
// brokers' free space shows that its files are gone. The free space is read once a second. The level at which a run stops
// leaves a further tenth of it to other writers.
//
// Before it creates a topic, the run adapts to the cluster. It uses smaller batches if max.message.bytes requires that,
// tries three replicas if a policy refuses the default replication factor, and sets cleanup.policy=delete if topics are
// compacted by default. It does not start if an advertised address leads to another cluster, or if a topic exists already.
//
// Options.Through replaces the tiergate that the run would start by one that is deployed. gateway.go checks that clients
// reach the cluster through it, and adminport.go takes its CPU time and memory from its metrics, at the start and the end
// of a turn and every 10 s. So the CPU time of a turn includes that of about one scrape.
//
// A run passes only if it has done all that its scenario says. schedule.go counts the faults that were played, and
// account.go compares each turn with its plan. A repetition of a fault may begin up to 10 s after the planned end of the
// turn. If no occurrence of a cut has found an open connection, the last one waits 30 s for a connection.
//
// The harness uses tiergate from the outside, as users do. It starts the binary. Of the proxy's packages, it imports
// only codec, upstream/login, config/loginconfig, upstream/lookup, upstream/oracle and the parsers in internal/input.
package load
