// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package follower measures what tiergate does for real Kafka followers, and what it costs them.
//
// Run starts brokers that replicate through tiergate, creates a topic in the log state of each test case, and wipes one
// broker. It reports where each replica starts, how many bytes it copies, and when it joins the ISR. Then the wiped
// broker becomes the leader, and must deliver the same records as the old leader at both isolation levels.
//
// MeasureRebuild compares the ways to rebuild a wiped broker. ShowPrepare demonstrates one of them, tiergate prepare.
//
// MeasureCost measures producers with acks=all, with and without tiergate on the replication path.
package follower
