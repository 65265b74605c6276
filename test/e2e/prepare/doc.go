// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package prepare tests `tiergate prepare` with real brokers, as a user without privileges. A topic whose name begins
// with "alone-" is left out of each run, and shows what Kafka does alone.
//
// The suite tier adds other protocols, faults, and Aiven's plug-in, and the night adds other versions.
//
// TestHistoriesBesideKafka prints the steps of each history that ends worse than its twin. This runs fewer, or other ones:
//
//	TEST_TIER=suite go test ./test/e2e/prepare -timeout 1h -v -run TestHistoriesBesideKafka -histories 40 -seed 2
//
// TestSecondFailuresBesideKafka takes the same flags. In its histories, a leader dies between prepare and the broker's start.
package prepare
