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
// A fault that chooses connections at random has a seed. With the same seed and the same number of connections, it
// makes the same choice.
//
// A relay handles streams of bytes and not packets. It cannot lose, duplicate or reorder a
// packet, and its kernel acknowledges the bytes that it discards. Use netem(8) for such faults.
//
// # Why not toxiproxy
//
// Shopify's toxiproxy 2.5.0 does not work as a library here:
//
//   - If a client does not read (a slow consumer), Toxics.AddToxicJson blocks forever. It holds a lock meanwhile, so
//     every new connection blocks too. The cause is that a toxic is inserted between two goroutines while one is
//     blocked in a send to the other (link.go, AddToxic and InterruptToxic). Removing a toxic gives up after 5 s and
//     drops bytes, which leaves a hole in the stream (RemoveToxic, WriteOutput).
//   - Cutting a connection with bytes in flight leaks a goroutine, because nothing drains the channels after
//     ToxicLink.write has ended.
//   - reset_peer affects only later connections, because it is ToxicLink.Start that calls SetLinger(0). Existing
//     connections end with FIN at their next byte.
//   - The end of one direction closes both (ToxicLink.write closes its output), so a response after a half-close is
//     lost.
//   - Jitter uses the global source of randomness, so it cannot be seeded.
package fault
