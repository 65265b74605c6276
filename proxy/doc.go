// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package proxy is the data plane. It has the listeners, the sessions and their limits.
//
// # How bytes move
//
// A session is one client connection and one broker connection on one event loop. Package
// reactor has the loops and the connections. A loop is one goroutine; it owns all state of its
// sessions, so a session has no lock. Other goroutines (accept, dial, remote storage lookups, the
// ticker) reach a session only by posting a function to its loop. Sessions move between loops
// (balance.go), so a posted function first asks whether the loop still has the session.
//
// Each session has two flows: requests (client to broker) and responses (broker to client). To pump a flow is to
// read a piece into the loop's only buffer, find the frames in it, and write it to the other side. Bytes that the
// other side does not take at once are kept as unsent bytes. While a side has unsent bytes, the proxy reads nothing
// more for it. The TCP window then closes and the sender waits. The stalls that flow.go lists have the same effect.
// So a session's memory is limited to two reads, plus the collected part of one frame.
//
//	          socket readable                      socket writable
//	client ──► pump(requests): read ► scan ► write ──► broker
//	client ◄── pump(responses): write ◄ scan ◄ read ◄── broker
//
// The scan reads the header of every frame. It adds each request to the session's exchanges, a FIFO of the requests
// that still await a response (Produce with acks 0 gets none). Each response must belong to the oldest exchange.
// Most frames are opaque and stream through. A frame that may change is handled as a whole, or up to the last byte
// that may change. If that part is already in the buffer, it is handled there. Otherwise it is collected, up to a
// limit.
//
// # ListOffsets -6
//
// A ListOffsets request with -6 is taken out of the flow of requests. The session stops reading from the client,
// and sends the lookups of a pendingupload.Machine on the broker connection. It gives the broker's responses to the
// machine, and writes the machine's response to the client. The lookups use the same FIFO as the earlier exchanges,
// so the responses stay in order.
//
// # Which goroutine
//
// Everything exported is safe for concurrent use unless its comment says otherwise.
// Unexported methods of loop, session and flow are for the loop's goroutine only, except
// loop.post, loop.await and loop.stop.
package proxy
