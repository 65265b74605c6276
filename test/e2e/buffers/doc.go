// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package buffers tests what happens in the kernel when a peer of tiergate pauses, and what the limit of socket
// buffers costs. It needs Linux and root, because it runs in network namespaces of its own.
//
// By default it runs one short test with a real broker: a consumer or a broker that pauses must stop its sender
// by the TCP window, without a dropped packet. The suite tier also compares tiergate with direct connections
// and with HAProxy: pauses of up to a minute, socket memory, and CPU time. That is `make suite-buffers`:
//
//	TEST_TIER=suite go test ./test/e2e/buffers -v -args -baseline /path/to/an/older/tiergate
//
// BenchmarkLongLink measures what the limit costs on a long link. Only this benchmark has a simulated broker:
//
//	go test ./test/e2e/buffers -v -run '^$' -bench LongLink -benchtime 10x
package buffers
