// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package reactor moves bytes between sockets without a goroutine for each: event loops,
// their poller, connections with TLS, and pipes in the kernel. It knows nothing of Kafka.
//
// # How it is used
//
// A Loop is one goroutine around a Poller. Its owner makes it with NewLoop and calls Run in a
// goroutine. Other goroutines reach it by Post, and end it by Stop.
//
// A connection begins in package net, on any goroutine: accepted or dialed, then a TLS Handshake
// where it has one. Detach takes the Socket out of it, and Post brings that to a loop. There
// Conn.Open and Conn.Start register it.
//
//	net.Conn ──► Handshake ──► Detach ──► Post ──► Conn.Open, Start ──► Owner.Event ... Close
//	any goroutine                         │ the loop's goroutine
//
// Events are edge-triggered. In Event the owner reads until Read returns 0 bytes, or until it
// has done enough and calls Schedule to go on after the events of other connections. Not
// reading is the back-pressure: the kernel's window closes and the sender waits. Afterwards the
// owner calls Watch, or Pause if it cannot use more bytes now.
//
// # Who owns the bytes
//
// Read fills the caller's slice. Write keeps a copy of what the socket does not take;
// WriteOwned keeps the slice itself, which is the connection's from then on. Splice leaves it in
// a pipe. An owner that stops reading from one side while HasUnsent is true for the other thus
// bounds the memory of both: what one Read brings, each way.
//
// # Which goroutine
//
// Loop.Post, Loop.Stop, Handshake, Detach and Socket.Reset may be called by any goroutine,
// everything else by the loop's only. So there are no locks. The package starts no goroutine, and
// has no ticker: the owner calls Tick about once a second. A connection moves to another loop by
// Conn.Leave on the one, and Conn.Join on the other.
//
// # Errors
//
// Writing does not fail: when the peer is gone, bytes are dropped, and reading tells why. Errors
// of Start, Watch and Pause mean that this machine lacks something; the owner closes the
// connection then.
package reactor
