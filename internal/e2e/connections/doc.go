// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package connections tests the binary with many connections that are new or silent. The broker is simulated, and the
// tests need Linux.
//
// By default it shows that 10,000 silent connections reach no broker, need little memory, and are served later.
// The release tier adds a storm of TLS handshakes, which takes some minutes (`make handshake-storm`).
// The benchmarks measure what a new connection and a handshake cost (`make connection-cost`).
//
// The flag -baseline names other tiergate binaries. Their results are reported beside those of this one, and not judged.
package connections
