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
//
// The routes are direct, through a nodes listener, and through an sni listener. The sni listener, the event "name" and
// the harmless events need unshare. The others run without it, with --listener nodes.
//
// A run passes if all these conditions are met:
//
//   - Every client behind tiergate catches up within a minute, and no record fails, is lost or is duplicated.
//   - The longest pause of such a client is at most 2 s longer than that of the same client on the direct route. If the
//     direct client is stuck, the slowest direct client that caught up counts instead.
//   - In the harmless events, tiergate ends no session, and the brokers get at most 1.1 times as many connections as from
//     direct clients. The event proxy-restart is exempt.
//
// Clients choose brokers at random. So if a pause is too long, the event is repeated up to three times (--extra-rounds),
// and the longest pauses of all rounds are compared.
package clientrecovery
