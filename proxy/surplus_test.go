// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
)

// An address loses only its newest silent connections, and only with max_sessions_per_client. A neighbour in the same /64
// and a connection that has just arrived lose nothing.
func TestSurplusOfSilentConnections(t *testing.T) {
	const perClient, allowed = 10, 10 + silentAllowance
	p, now := pendingOf(1), time.Now()
	silent := func(address string, since time.Time) *arrival {
		v := newVisitor(0)
		v.peer, v.ready = &net.TCPAddr{IP: net.ParseIP(address)}, since
		if err := p.enter(t.Context(), v.arrival); err != nil {
			t.Fatal(err)
		}
		p.expectRequest(v.arrival)
		p.update(v.arrival, func(w *wait) { w.since = since })
		return v.arrival
	}
	for range allowed {
		silent("2001:db8::1", now.Add(-time.Minute))
		silent("2001:db8::2", now.Add(-time.Minute))
	}
	newest := silent("2001:db8::1", now.Add(-minWait))
	silent("2001:db8::1", now)

	if got := p.surplus(now, perClient); len(got) != 1 || got[0] != newest {
		t.Errorf("%d connections are surplus, want only the newest silent one of the first address", len(got))
	}
	if got := p.surplus(now, 0); len(got) > 0 {
		t.Errorf("%d connections are surplus without a limit", len(got))
	}
}

// The surplus is reset and counted, and the address still has its first connection and gets new sessions.
func TestMaxSessionsPerClientBoundsALeak(t *testing.T) {
	const perClient = 2
	j := &journal{}
	point := silentPoint{greet: func(_ *testing.T, c net.Conn) net.Conn { return c }, ready: true}
	s := point.server(t, newEcho(t).dial, loggingTo(j), func(o *Options) { o.MaxSessionsPerClient = perClient })
	first := point.open(t, s, "127.0.0.1")
	for range perClient + silentAllowance - 1 {
		point.open(t, s, "127.0.0.1")
	}
	last := point.open(t, s, "127.0.0.1")
	tickAfter(t, s, minWait)

	if err := ending(t, last); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the last connection saw %v, want a reset", err)
	}
	j.awaitLine(t, "WARN client connection refused", "more than max_sessions_per_client")
	if got := testutil.ToFloat64(s.metrics.refused.WithLabelValues(refusalClient)); got != 1 {
		t.Errorf("%v refusals are counted, want 1", got)
	}
	waiting(t, s, perClient+silentAllowance)
	served(t, first)
	served(t, dialFrom(t, s, "127.0.0.1"))
}
