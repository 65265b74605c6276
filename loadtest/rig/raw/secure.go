// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package raw

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync"
	"time"
)

// suite is what both ends of every TLS connection must agree on, so that proxies are comparable.
const suite = tls.TLS_AES_128_GCM_SHA256

// secureConns are the connections of a Generator with TLS. Each has a goroutine, because
// crypto/tls blocks.
type secureConns struct {
	conns []*tls.Conn
	work  sync.WaitGroup
	// failed has the first error.
	failed chan error
}

// connect opens n connections and starts their goroutines.
func (s *secureConns) connect(ctx context.Context, g *Generator, address string, n int) error {
	dialer := tls.Dialer{Config: g.TLS}
	for range n {
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if err != nil {
			return fmt.Errorf("TLS connection to %s: %w", address, err)
		}
		c := conn.(*tls.Conn)
		s.conns = append(s.conns, c)
		if got := c.ConnectionState().CipherSuite; got != suite {
			return fmt.Errorf("%s uses %s, want %s, as all proxies that are compared", address, tls.CipherSuiteName(got), tls.CipherSuiteName(suite))
		}
	}
	for _, c := range s.conns {
		s.work.Go(func() {
			err := g.exchange(c)
			select {
			case s.failed <- err:
			default:
			}
		})
	}
	return nil
}

// close resets all connections and waits for their goroutines.
func (s *secureConns) close() {
	for _, c := range s.conns {
		raw := c.NetConn().(*net.TCPConn)
		_ = raw.SetLinger(0)
		_ = raw.Close()
	}
	s.work.Wait()
}

// run waits until ctx ends or a connection fails.
func (s *secureConns) run(ctx context.Context) error {
	select {
	case err := <-s.failed:
		return err
	case <-ctx.Done():
		return nil
	}
}

// exchange sends and receives until the connection ends.
func (g *Generator) exchange(conn *tls.Conn) error {
	buffers := *g.format
	buffers.buf = make([]byte, 0, 2*readSize)
	c := g.newConn(&buffers, 1<<40)
	for in := make([]byte, readSize); ; {
		c.now = time.Now()
		if err := c.write(conn); err != nil {
			return fmt.Errorf("write after %d requests: %w", c.sent, err)
		}
		n, err := conn.Read(in)
		if err != nil {
			return fmt.Errorf("read after %d responses: %w", c.received, err)
		}
		c.now = time.Now()
		if err = c.take(in[:n]); err != nil {
			return err
		}
	}
}

// write sends all requests, in as few writes as it can.
func (p *peer) write(to *tls.Conn) error {
	for p.first < len(p.out) {
		small, body := p.gather()
		piece := append(small, body[:min(len(body), readSize)]...)
		if _, err := to.Write(piece); err != nil {
			return err
		}
		p.advance(len(piece))
	}
	return nil
}
