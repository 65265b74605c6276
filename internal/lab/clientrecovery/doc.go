// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package clientrecovery compares how real clients recover from an event in a real cluster, directly and through tiergate.
// It is the command `tiergate-loadtest client-recovery`, which docs/loadtest.md describes.
//
// A cluster has a controller and two brokers. Each event is played in a scene of its own, with new topics, a new
// tiergate and new clients, so a client that is stuck in one event does not spoil the next one. All clients of a scene run at
// the same time, and so they see the same outage.
//
// A schedule makes one record due in each partition four times a second. Every producer sends these records to one topic. All
// consumers read another topic, which the scene fills itself, so that a slow producer does not look like a slow consumer. The
// pause of a client is the longest time from when a record was due until it was acknowledged or consumed.
//
// Wherever tiergate ends a session, abandons a connection or refuses a client, the harmless situation that looks most
// like the fault must leave clients alone. twins.go has those events.
package clientrecovery
