// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package matrix holds tests only: every client of test/kit/clients with every broker
// version, in front of the broker and through one tiergate whose listeners have all shapes.
// What a client gets must be the same both ways, but for -6, which older brokers do not have.
//
// The subtest clients.md runs the programs of docs/clients.md and of examples. In the suite tier, it also runs them
// without tiergate, and tries the calls that refuse -6.
//
// TestFaults has the same clients produce and consume, both ways at the same time, while leaders
// move, a broker is killed and tiergate restarts.
//
// `make matrix` runs it whole and writes bin/clients.md. Except at night, one broker
// version runs. To run a part again and keep the rest of the document:
//
//	TEST_TIER=night go test -timeout 3h -v -run 'TestMatrix/4.1.1/kafkajs' ./test/e2e/matrix -args -doc $PWD/bin/clients.md
package matrix
