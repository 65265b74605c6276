// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package stand

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"testing"
)

// A Level is a tier of tests. Each includes the ones before it.
type Level int

// These are the tiers.
const (
	// Quick is for `make test`.
	Quick Level = iota
	// CI is for `make check`.
	CI
	// Release is for `make release-check`.
	Release
	// Suite is for `make suite-NAME`.
	Suite
	// Night only adds repeats, so no test names it: see Repeats.
	Night
	// KafkaAlone is for tests that assert how Kafka behaves without tiergate. Only `make suite-kafka` includes it, and
	// their names begin with TestKafkaAlone.
	KafkaAlone
)

var tierNames = []string{"quick", "ci", "release", "suite", "night", "kafka"}

// Tier skips a test or subtest unless this run includes its tier. Outside test/e2e, a test without it is Quick.
func Tier(tb testing.TB, tier Level) {
	tb.Helper()
	if !Includes(tier) {
		tb.Skipf("runs with TEST_TIER=%s", tierNames[tier])
	}
}

// Includes reports whether this run includes a tier. TEST_TIER names the last one. Without it, that is Release.
// It panics for an unknown name, since a typo must not leave tests out.
func Includes(tier Level) bool {
	name := cmp.Or(os.Getenv("TEST_TIER"), tierNames[Release])
	last := slices.Index(tierNames, name)
	if last < 0 {
		panic(fmt.Sprintf("TEST_TIER is %q, want one of %q", name, tierNames))
	}
	return tier <= Level(last)
}

// Repeats returns the versions, seeds or sizes with which a test runs: all of them at night, and otherwise the first.
func Repeats[T any](all ...T) []T {
	if Includes(Night) && !Includes(KafkaAlone) {
		return all
	}
	return all[:1]
}
