// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package follower measures what tiergate does for real Kafka followers, and what it costs them.
//
// Run starts brokers that replicate through tiergate, brings topics into the states of its cases,
// and wipes one broker. It reports where each replica starts, how many bytes it copies, and when it
// is in the ISR. Then that broker becomes the leader, and must deliver the same records as the old
// leader at both isolation levels.
//
// MeasureRebuild compares the ways to rebuild a wiped broker, and ShowPrepare shows one of them.
//
// MeasureCost compares producers with acks=all whose records are replicated through tiergate and
// directly.
//
// The deprecated names simulate a replica over the wire. Run does not use them.
package follower
