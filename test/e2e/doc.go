// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package e2e holds tests only: they build the tiergate binary, run it as its users
// do, with a configuration file, before real Kafka brokers, and look at it from the
// outside: through Java tools, franz-go clients, raw connections, and recorders on both
// sides of it.
//
// Each test of a version, such as TestKafka43, starts one broker, brings its logs into
// every state of docs/earliest-pending-upload.md, and shares both among its
// subtests. TestSeveralBrokers has a cluster of its own.
//
// The subtests "any version" compare the versions 1 to 10 of ListOffsets with version 11. The release check has every version in
// every log state, and two versions in the other comparisons. The suite tier adds the rest.
package e2e
