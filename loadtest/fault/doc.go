// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package fault injects faults while load runs: brokers and proxies stop and start, leaders
// move, and connections through a Relay are delayed, limited, silent or cut.
//
//   - Fault is one fault: Begin starts it, End undoes it. Play does both and returns a mark
//     for the report.
//   - NewRestart stops and starts a broker or a proxy. NewLeaderMove moves the leaders of a topic.
//   - Relay is a TCP relay in front of one address. NewLatency, NewBandwidth and NewCut are faults
//     of one or several relays. Faults of different kinds may overlap.
//
// Faults that choose connections have a seed: the same seed and the same number of connections
// give the same choice.
//
// A relay handles streams of bytes and not packets. It cannot lose, duplicate or reorder a
// packet, and its kernel acknowledges the bytes that it discards. Use netem(8) for such faults.
//
// # Why the relay is our own
//
// Shopify's toxiproxy 2.5.0 does not work as a library here:
//
//   - A client that does not read (a slow consumer) blocks Toxics.AddToxicJson for ever, and
//     by its lock every new connection: a toxic is added between two goroutines while one
//     blocks in a send to the other (link.go, AddToxic and InterruptToxic). Removing a toxic
//     gives up after 5 s and drops bytes (RemoveToxic, WriteOutput): the stream has a hole.
//   - A connection that is cut while bytes are in flight leaks a goroutine: when the write
//     ends (ToxicLink.write) nothing drains the channels after it.
//   - reset_peer affects only later connections. Existing ones end with FIN, at the next byte,
//     because ToxicLink.Start calls SetLinger(0).
//   - The end of one direction closes both (ToxicLink.write closes its output), so a response
//     after a half-close is lost.
//   - Jitter uses the global source of randomness, without a seed.
package fault
