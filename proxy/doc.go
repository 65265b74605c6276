// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package proxy is the data plane: listeners, sessions, and their limits.
//
// # How bytes move
//
// A session is one client connection and one broker connection on one event loop. Package
// reactor has the loops and the connections. A loop is one goroutine; it owns all state of its
// sessions, so a session has no lock. Other goroutines (accept, dial, remote storage lookups, the
// ticker) reach a session only by posting a function to its loop. Sessions move between loops
// (balance.go), so a posted function first asks whether the loop still has the session.
//
// Each session has two flows, requests (client to broker) and responses (broker to
// client). A flow is pumped: it reads a piece into the loop's one buffer, finds the frames
// in it, and writes it to the other side. What the other side does not take at once is
// unsent; while a side has unsent bytes, nothing is read for it. The kernel's window
// then closes and the sender waits, as it does for the stalls that flow.go lists. So a session's
// memory is bounded by what one read brings, twice, plus what is collected of one frame.
//
//	          socket readable                      socket writable
//	client ──► pump(requests): read ► scan ► write ──► broker
//	client ◄── pump(responses): write ◄ scan ◄ read ◄── broker
//
// The scan reads every frame's head. A request is entered in the session's exchanges, a
// FIFO of requests without a response so far (Produce with acks 0 gets none); a response
// must be the one to the oldest. Most frames are opaque and stream through. A frame that may
// change is treated whole, or as far as the change may reach: in place when it is whole in
// the buffer, else collected up to a limit.
//
// # ListOffsets -6
//
// A ListOffsets request with -6 is taken out of the flow of requests: the session stops
// reading the client, sends the lookup requests of a pendingupload.Machine on the broker
// connection, gives it the responses, and writes the response that it makes. Since the
// lookup requests are in the same FIFO as the exchanges before them, order needs no care.
//
// # Which goroutine
//
// Everything exported is safe for concurrent use unless its comment says otherwise.
// Unexported methods of loop, session and flow are for the loop's goroutine only, except
// loop.post, loop.await and loop.stop.
package proxy
