// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package reactor moves bytes between sockets without a goroutine for each socket. It provides event loops, their
// poller, connections with TLS, and kernel pipes. It knows nothing of Kafka.
//
// # How it is used
//
// A Loop is one goroutine around a Poller. Its owner makes it with NewLoop and calls Run in a
// goroutine. Other goroutines reach it by Post, and end it by Stop.
//
// A connection begins in package net, on any goroutine. It is accepted or dialed there, and Handshake adds TLS if
// needed. Detach takes the Socket out of the net.Conn, and Post brings the Socket to a loop. On the loop, Conn.Open and
// Conn.Start register it.
//
//	net.Conn ──► Handshake ──► Detach ──► Post ──► Conn.Open, Start ──► Owner.Event ... Close
//	any goroutine                         │ the loop's goroutine
//
// Events are edge-triggered. In Event, the owner reads until Read returns 0 bytes. It may also stop early and call
// Schedule, to continue after the events of other connections. Afterwards the owner calls Watch, or Pause if it cannot
// use more bytes now. Back-pressure comes from not reading: the TCP window closes, and the sender waits.
//
// # Events and system calls
//
// The loops use gnet's poller on every platform, but not gnet's engine. gnet.Engine cannot stop reading a connection,
// and queues writes without limit.
//
// A loop is woken only for the events that the owner waits for. If each socket were registered once for both directions,
// the bytes that arrive from one peer would cause events while the other peer takes none.
//
// gnet registers a socket for reading, for writing or for both, and a paused socket needs neither. So on Linux, this
// package calls epoll_ctl on gnet's epoll instance itself. Without that descriptor, paused sockets cause useless events.
//
// A loop avoids system calls that would only find a socket empty or full. A peek also counts the socket's bytes
// (TCP_INQ). The count is used only if it covers the whole frame, because a low-water mark over unread bytes delays
// their ACK. After a short splice into a socket, the loop registers for writing, which makes the poller report any
// room that is left.
//
// Tests can replace the System and the Poller. The model of sessions in package proxy runs without a socket that way.
//
// # TLS
//
// crypto/tls runs over a transport in memory, whose Read returns a temporary error when it has no more bytes. So the
// loop itself decrypts and encrypts, and a connection needs no goroutine. Only handshakes run off the loop, with a
// deadline.
//
// # Who owns the bytes
//
// Read fills the caller's slice. If the socket does not take all bytes, Write keeps a copy of the rest, WriteOwned
// keeps the caller's slice itself, and Splice leaves the rest in a pipe. An owner should stop reading from one
// connection while HasUnsent is true for the other. The memory of the pair is then limited to one Read in each
// direction.
//
// # Which goroutine
//
// Any goroutine may call Loop.Post, Loop.Stop, Handshake, Detach and Socket.Reset. Everything else is for the loop's
// goroutine only, so there are no locks. The package starts no goroutine and has no ticker: the owner calls Tick about
// once a second. To move a connection to another loop, call Conn.Leave on the old loop and Conn.Join on the new one.
//
// # Errors
//
// Writes return no error. If the peer is gone, the bytes are dropped, and the next read returns the cause. An error of
// Start, Watch or Pause means that this machine is short of a resource, and the owner must close the connection.
package reactor
