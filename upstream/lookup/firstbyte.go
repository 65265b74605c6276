// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"tiergate/codec"
)

// This file measures how long a broker has held a Fetch: the time from the write of the request to the first byte
// of the response. The time of a whole call to kgo also contains a new connection, the pause after a throttled response,
// and the download of the records.
//
// As with net/http/httptrace, a context leads from the caller to the connection. kgo dials with the context of the request
// that needs the connection, so every Fetch to a broker must have the same FetchClock in its context.

// FetchClock times the Fetch requests to one broker, which must not overlap. The zero value is ready, and the methods are safe
// for concurrent use.
type FetchClock struct {
	mu             sync.Mutex
	sent, received time.Time
}

type clockKey struct{}

// In returns a context whose connections report to the clock.
func (c *FetchClock) In(ctx context.Context) context.Context {
	return context.WithValue(ctx, clockKey{}, c)
}

// Split divides a call that began at a time, and has just returned, into the broker's wait and the transfer of the response.
// If the client's dialer does not use WatchFetches, the whole call counts as the wait.
func (c *FetchClock) Split(began time.Time) (wait, transfer time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sent.Before(began) || c.received.Before(c.sent) {
		return time.Since(began), 0
	}
	return c.received.Sub(c.sent), time.Since(c.received)
}

func (c *FetchClock) mark(at *time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*at = time.Now()
}

// WatchFetches returns a connection that reports to the clock of a dial's context, if it has one. conn carries Kafka's frames, so
// it is the one above TLS.
func WatchFetches(ctx context.Context, conn net.Conn) net.Conn {
	if clock, ok := ctx.Value(clockKey{}).(*FetchClock); ok {
		return &watched{Conn: conn, clock: clock}
	}
	return conn
}

type watched struct {
	net.Conn
	clock *FetchClock
	// waiting is true from the write of a Fetch to the first byte of its response.
	waiting atomic.Bool
}

// Write relies on kgo, which writes each request in one call.
func (w *watched) Write(b []byte) (int, error) {
	if len(b) >= codec.RequestFixedLen && codec.RequestKey(b) == codec.KeyFetch {
		w.clock.mark(&w.clock.sent)
		w.waiting.Store(true)
	}
	return w.Conn.Write(b)
}

func (w *watched) Read(b []byte) (int, error) {
	n, err := w.Conn.Read(b)
	if n > 0 && w.waiting.Swap(false) {
		w.clock.mark(&w.clock.received)
	}
	return n, err
}
