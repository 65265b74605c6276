// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package dialed has what package upstream offers on the broker connection of a session, beyond net.Conn. Package
// proxy finds these methods at run time, and upstream asserts them, so that a changed method cannot switch a
// protection off.
package dialed

import (
	"context"
	"net"
	"time"
)

// Func opens the broker connection of a session.
type Func = func(context.Context) (net.Conn, error)

// RoundTrip sends a request frame on a session's broker connection, and returns the response frame.
type RoundTrip = func(context.Context, []byte) ([]byte, error)

// Watched is a connection whose dialer wants to know how the broker behaves. No method blocks.
type Watched interface {
	// Responded reports that Kafka frames have arrived.
	Responded()
	// ClosedAtOnce reports that the connection has ended before its first frame. It returns err with what the dialer
	// knows about that.
	ClosedAtOnce(err error) error
}

// Replaceable is a connection for which any broker will do. Both methods block.
type Replaceable interface {
	// Redial opens another connection after ClosedAtOnce.
	Redial(ctx context.Context) (net.Conn, error)
	// AwaitFrozen returns the way to another broker once this one is known to be frozen, or nil when ctx ends.
	AwaitFrozen(ctx context.Context) Func
}

// Node is a connection for one node, which may have reached another broker. A session calls one method at a time.
type Node interface {
	// Doubted reports whether the broker should be asked who it is. It never blocks.
	Doubted(now time.Time) bool
	// Verify asks the broker, and blocks. It returns why the session must end, or "". metadataVersion is the highest
	// version of Metadata that the broker has offered to the client, or 0 if that is unknown.
	Verify(ctx context.Context, send RoundTrip, metadataVersion int16) (cause string)
	// Moved is for a broker that does not respond. If the node has another address now, it returns a function that
	// blocks, and whose result is that of Verify. Otherwise it returns nil.
	Moved() func(context.Context) (cause string)
	// Node returns the node id and the dialed address.
	Node() (int32, string)
}

// SparePortError is the failed dial of a node that may not exist. Load balancers check the ports of such nodes like
// all others, so the failure matters only if the client sends a request.
type SparePortError interface {
	error
	// Requested reports that the client has done so.
	Requested()
}
