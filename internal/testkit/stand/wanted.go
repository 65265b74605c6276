// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package stand

import (
	"flag"
	"os"
	"testing"
)

// LeftOut says how to run the tests that plain `go test` skips.
const LeftOut = "tests with real Kafka brokers are left out: run `make test`, or set TIERGATE_TEST_BROKERS=1 " +
	"and omit -short. They need a JDK 17+ and Maven"

// BrokersWanted reports whether this run starts real brokers. It does if TIERGATE_TEST_BROKERS is 1, as under make,
// or if -run or -bench selects tests. It never depends on what is installed, so a missing JDK cannot hide a test.
func BrokersWanted() bool {
	parseFlags()
	selected := flag.Lookup("test.run").Value.String() != "" || flag.Lookup("test.bench").Value.String() != ""
	return !testing.Short() && (selected || os.Getenv("TIERGATE_TEST_BROKERS") == "1")
}

// NeedBrokers skips a test unless this run starts real brokers.
func NeedBrokers(tb testing.TB) {
	tb.Helper()
	if !BrokersWanted() {
		tb.Skip(LeftOut)
	}
}

// All reports whether this run has the flag -all, which adds the tests that take long.
func All() bool {
	parseFlags()
	return flag.Lookup("all").Value.String() == "true"
}

// NeedAll skips a test unless this run has the flag -all.
func NeedAll(tb testing.TB) {
	tb.Helper()
	if !All() {
		tb.Skip("takes long: run with -args -all")
	}
}

// parseFlags first defines -all, unless the suite has its own.
func parseFlags() {
	if flag.Lookup("all") == nil {
		flag.Bool("all", false, "also run the tests that take long")
	}
	if !flag.Parsed() {
		flag.Parse()
	}
}
