// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package connections tests the binary with many connections that are new or silent. The tests need Linux. The broker is
// simulated, except in TestNewConnectionsToKafka.
//
// By default it shows that 10,000 silent connections reach no broker, need little memory, and are served later.
// The suite tier adds a storm of TLS handshakes, which takes some minutes (`make suite-connections RUN=Storm`). It also compares
// tiergate with direct clients in bursts at slow, paused and dead brokers, for silent connections that speak together, and
// for clients that write and leave at once. Two of those clients are kafka-python and KafkaJS, which need Python and Node.js.
// The benchmarks measure what a new connection and a handshake cost (`make connection-cost`).
//
// The flag -baseline names other tiergate binaries. Their results are reported beside those of this one, and not judged.
package connections
