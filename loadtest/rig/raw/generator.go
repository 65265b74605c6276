// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package raw

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"tiergate/codec"
)

// Generator keeps requests in flight on all its connections. It is one thread, or with TLS one
// goroutine for each connection. Its methods are for one goroutine at a time.
type Generator struct {
	Load
	format *format
	conns  map[int32]*clientConn
	secure *secureConns // with TLS
	ticker *ticker      // with a rate, from the first connections on
	start  []byte       // of every request
	// missing is how many requests have no response yet.
	missing atomic.Int64
	// draining: no more requests are sent.
	draining bool
}

// clientConn is one connection of the generator.
type clientConn struct {
	peer
	generator *Generator
	// sent is the id of the next request, received that of the next response.
	sent, received int32
	// quota is how many requests may still be sent.
	quota int64
}

// New returns a generator without connections.
func New(l Load) (*Generator, error) {
	f, err := newFormat(codec.ResponseFixedLen, codec.RequestFixedLen-4)
	f.compare = l.Compare
	g := &Generator{Load: l, format: f, conns: map[int32]*clientConn{}, start: requestStart(l.Exchange)}
	if l.TLS != nil {
		g.secure = &secureConns{failed: make(chan error, 1)}
	}
	return g, err
}

// Close resets all connections. It may be called again.
func (g *Generator) Close() {
	if g.secure != nil {
		g.secure.close()
	}
	if g.conns == nil {
		return
	}
	for _, c := range g.conns {
		_ = unix.Close(c.fd)
	}
	g.conns = nil
	if g.ticker != nil {
		_ = unix.Close(g.ticker.fd)
	}
	_ = unix.Close(g.format.poll.fd)
}

// Missing is how many requests have no response yet.
func (g *Generator) Missing() int64 { return g.missing.Load() }

// Connect opens n connections that send quota requests each, or with 0 as many as they can, and
// sends the first ones. With TLS or a rate there is no quota.
func (g *Generator) Connect(ctx context.Context, address string, n int, quota int64) error {
	if quota == 0 {
		quota = 1 << 40
	}
	g.missing.Add(int64(n) * quota)
	if g.secure != nil {
		return g.secure.connect(ctx, g, address, n)
	}
	if g.Rate > 0 {
		quota = 0 // the ticker raises it
	}
	for range n {
		fd, err := dial(address)
		if err != nil {
			return err
		}
		c := g.newConn(g.format, quota)
		c.fd, c.now = fd, time.Now()
		g.conns[int32(fd)] = c
		if err = c.flush(); err != nil {
			return fmt.Errorf("send: %w", err)
		}
		if g.Rate > 0 {
			if err = g.pace(c); err != nil {
				return err
			}
		}
	}
	return nil
}

// pace gives a connection its share of the rate.
func (g *Generator) pace(c *clientConn) (err error) {
	if g.ticker == nil {
		if g.ticker, err = newTicker(g.format.poll, g.Rate); err != nil {
			return err
		}
	}
	g.ticker.conns = append(g.ticker.conns, c)
	return nil
}

// newConn returns a connection with its first requests, which are not sent.
func (g *Generator) newConn(f *format, quota int64) *clientConn {
	c := &clientConn{generator: g, quota: quota}
	c.peer = peer{side: c, format: f, since: make([]time.Time, g.Pipeline)}
	for range g.Pipeline {
		c.request()
	}
	return c
}

// Run serves the connections until ctx ends, or until every request has its response. A
// connection that ends or fails is an error. It may be called again.
func (g *Generator) Run(ctx context.Context) error {
	if g.secure != nil {
		return g.secure.run(ctx)
	}
	for g.Missing() > 0 && ctx.Err() == nil {
		events, err := g.format.poll.wait(20)
		if err != nil {
			return err
		}
		now := time.Now()
		for _, e := range events {
			if err = g.event(e, now); err != nil {
				return err
			}
		}
	}
	return nil
}

// Drain sends no more requests, and waits until those in flight have their responses. Without it, a
// dropped response would only silence a connection that has one request in flight. With TLS it does nothing.
func (g *Generator) Drain(ctx context.Context) error {
	if g.secure != nil {
		return nil
	}
	g.draining = true
	g.missing.Store(0)
	for _, c := range g.conns {
		g.missing.Add(int64(c.sent - c.received))
	}
	err := g.Run(ctx)
	if n := g.Missing(); err == nil && n > 0 {
		err = fmt.Errorf("requests without a response: %d", n)
	}
	return err
}

// event serves a connection or the ticker.
func (g *Generator) event(e unix.EpollEvent, now time.Time) error {
	c := g.conns[e.Fd]
	if c == nil {
		return g.ticker.tick(now)
	}
	c.now = now
	if err := c.event(e.Events); err != nil {
		return fmt.Errorf("after %d responses on this connection: %w", c.received, err)
	}
	return nil
}

// request adds the next request, if there may be one.
func (c *clientConn) request() {
	if c.quota > 0 && !c.generator.draining {
		c.quota--
		c.out = append(c.out, frame{c.sent, c.generator.Request, c.generator.start})
		c.sent++
	}
}

// begin checks the head of a response.
func (c *clientConn) begin(head []byte) error {
	if length, id := frameLength(head), codec.ResponseCorrelationID(head); length != c.generator.Response || id != c.received {
		return fmt.Errorf("response %d of %d bytes, want %d of %d", id, length, c.received, c.generator.Response)
	}
	return nil
}

// body counts bytes, and lets a request follow a whole response.
func (c *clientConn) body(n int, bytes []byte) error {
	g := c.generator
	if g.Compare {
		if err := c.pattern.compare(c.received, int64(g.Response-c.left), bytes); err != nil {
			return err
		}
	}
	whole := n == c.left
	if g.upload() {
		n = 0
		if whole {
			n = g.Request
		}
	}
	if !whole {
		if n > 0 {
			g.Arrived(c.now, n)
		}
		return nil
	}
	g.Done(c.since[int(c.received)%g.Pipeline], c.now, n)
	c.received++
	g.missing.Add(-1)
	c.request()
	return nil
}
