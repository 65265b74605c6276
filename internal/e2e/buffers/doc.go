// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package buffers measures what the kernel buffers for tiergate's sessions, beside HAProxy, and what the
// limit costs in CPU time and throughput. Its broker and clients are simulated; the kernel is real.
//
// It runs only with -rounds, as root, in a network namespace of its own:
//
//	go test ./internal/e2e/buffers -v -args -rounds 10 -baseline /path/to/an/older/tiergate
package buffers
