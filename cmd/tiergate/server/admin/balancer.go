// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"

	"github.com/pires/go-proxyproto"
)

// A load balancer that sends a PROXY protocol header to the listeners often sends it with its health checks too. The admin
// port skips that header, and never uses its addresses, because any peer can write one. The socket's address is not the
// client's either, since the balancer may run on this machine. So such a connection gets only the health checks.

// balancedListener accepts connections that may begin with a PROXY protocol header.
type balancedListener struct{ net.Listener }

// Accept does not wait for the header, so a silent peer delays nobody else.
func (l balancedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &balancedConn{Conn: c, reader: bufio.NewReader(c)}, nil
}

// balancedConn skips a header in its first Read, so the server's timeout for the request applies to the header too.
type balancedConn struct {
	net.Conn
	reader *bufio.Reader
	// begun is set by the first Read. relayed is set if that Read has found a header, even an invalid one.
	begun, relayed bool
}

// Read implements net.Conn.
func (c *balancedConn) Read(b []byte) (int, error) {
	if !c.begun {
		c.begun = true
		_, err := proxyproto.Read(c.reader)
		c.relayed = !errors.Is(err, proxyproto.ErrNoProxyProtocol)
		if err != nil && c.relayed {
			return 0, err
		}
	}
	return c.reader.Read(b)
}

// CloseWrite lets http.Server deliver its last response to a client that is still sending.
func (c *balancedConn) CloseWrite() error {
	if conn, ok := c.Conn.(*net.TCPConn); ok {
		return conn.CloseWrite()
	}
	return nil
}

type connKey struct{}

// withConn is the ConnContext hook of the http.Server.
func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, belowTLS(c))
}

// belowTLS returns the connection that the listener has accepted.
func belowTLS(c net.Conn) net.Conn {
	if secured, ok := c.(*tls.Conn); ok {
		return secured.NetConn()
	}
	return c
}

// notRelayed refuses the requests of a connection that began with a PROXY protocol header.
func notRelayed(to http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, ok := r.Context().Value(connKey{}).(*balancedConn); ok && c.relayed {
			http.Error(w, "after a PROXY protocol header, the admin port serves only /healthz and /readyz", http.StatusBadRequest)
			return
		}
		to.ServeHTTP(w, r)
	})
}
