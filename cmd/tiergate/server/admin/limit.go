// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Limits of the admin server. Health checks need no password, and the server shares the
// process's descriptors with Kafka clients.
const (
	// MaxConnections leaves room for several Prometheus servers, health checks and people.
	MaxConnections = 64
	// maxHeader bounds the headers of a request, in bytes.
	maxHeader = 16 << 10
	// ReadTimeout bounds receiving a request: it has no body.
	ReadTimeout = 5 * time.Second
	// writeTimeout bounds a response. /metrics of many listeners has some MB.
	writeTimeout = time.Minute
	// idleTimeout is above the usual scrape intervals, so that a connection is used again.
	idleTimeout = 2 * time.Minute
)

// limitedListener keeps at most MaxConnections open. At the limit, a new connection replaces the connection that has
// been idle the longest. If none is idle, it replaces the connection whose request began first. So neither idle
// connections nor endless requests can block health checks.
type limitedListener struct {
	net.Listener
	closed prometheus.Counter

	mu sync.Mutex
	// idle holds the connections without a request, and active holds the others. Both lists have the oldest first.
	idle, active []net.Conn
}

func newLimitedListener(l net.Listener, metrics prometheus.Registerer) *limitedListener {
	return &limitedListener{Listener: l, closed: promauto.With(metrics).NewCounter(prometheus.CounterOpts{
		Namespace: "tiergate", Name: "admin_connections_closed_total",
		Help: "Connections to the admin port that were closed because too many were open.",
	})}
}

// Accept returns the next connection, and closes another one if there are too many.
func (l *limitedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if surplus := l.admit(c); surplus != nil {
		l.closed.Inc()
		_ = surplus.Close()
	}
	return c, nil
}

// admit adds c and returns the connection to close for it, or nil below the limit.
func (l *limitedListener) admit(c net.Conn) (surplus net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.idle)+len(l.active) >= MaxConnections {
		from := &l.idle
		if len(l.idle) == 0 {
			from = &l.active
		}
		surplus = (*from)[0]
		*from = (*from)[1:]
	}
	l.idle = append(l.idle, c)
	return surplus
}

// open returns the number of connections.
func (l *limitedListener) open() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.idle) + len(l.active)
}

// changed is the ConnState hook of the http.Server.
func (l *limitedListener) changed(c net.Conn, state http.ConnState) {
	c = belowTLS(c)
	l.mu.Lock()
	defer l.mu.Unlock()
	if !remove(&l.idle, c) && !remove(&l.active, c) {
		return // the connection was closed to make room for another
	}
	switch state {
	case http.StateNew, http.StateIdle:
		l.idle = append(l.idle, c)
	case http.StateActive:
		l.active = append(l.active, c)
	case http.StateClosed, http.StateHijacked:
	}
}

// remove removes c from a list, and reports whether it was there.
func remove(from *[]net.Conn, c net.Conn) bool {
	i := slices.Index(*from, c)
	if i >= 0 {
		*from = slices.Delete(*from, i, i+1)
	}
	return i >= 0
}
