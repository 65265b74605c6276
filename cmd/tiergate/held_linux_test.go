// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net"
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/test/kit/bounded"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
)

// nextPort returns the address with the next port.
func nextPort(t *testing.T, address string) string {
	t.Helper()
	addr, err := netip.ParseAddrPort(address)
	if err != nil {
		t.Fatal(err)
	}
	return netip.AddrPortFrom(addr.Addr(), addr.Port()+1).String()
}

// holdPort opens a connection from an address. Its port is free at once when it is closed.
func holdPort(t *testing.T, from string) net.Conn {
	t.Helper()
	somewhere, err := net.Listen("tcp", reserved.Address(t))
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, func() { _ = somewhere.Close() })
	dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(from))}
	c, err := dialer.DialContext(t.Context(), "tcp", somewhere.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, func() { _ = c.Close() })
	if err := c.(*net.TCPConn).SetLinger(0); err != nil { // no TIME_WAIT after it
		t.Fatal(err)
	}
	return c
}

// An outgoing connection uses a node's port: the other ports are served, /readyz names the
// port, and tiergate listens on it once it is free.
func TestPortHeldByConnection(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	s := newServing(t)
	node := nextPort(t, s.bootstrap)
	outgoing := holdPort(t, node)
	// Another address of the machine has the port too, and is not in the way.
	_, port, _ := net.SplitHostPort(node)
	other, err := net.Listen("tcp", "127.0.0.2:"+port)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	s.launch(t)
	fixture.Await(t, "/readyz to name the port", func() bool {
		return s.get(t, "/readyz") == "503 not ready: not listening on "+node+" yet: an outgoing connection holds the port\n"
	})
	if got := s.metric(t, "tiergate_unbound_ports"); got != "1" {
		t.Errorf("tiergate_unbound_ports is %q while the port is held, want 1", got)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(s.bootstrap))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.Ping(within(t)); err != nil {
		t.Error("the bootstrap address does not serve:", err)
	}
	// Another program could get the port, so it is not advertised.
	stays := session(t, s.bootstrap)
	if got := advertisedPorts(t, stays)[0]; got != 12 {
		t.Errorf("node 0 is advertised at port %d while its port is held, want 12", got)
	}
	if got := s.awaitLines(t, 1, "an outgoing connection of this machine holds this port"); len(got) != 1 || !strings.Contains(got[0], "level=WARN") {
		t.Errorf("warnings: %q", got)
	}
	_ = outgoing.Close()
	fixture.Await(t, "readiness", func() bool { return s.get(t, "/readyz") == "200 ready\n" })
	if got := s.metric(t, "tiergate_unbound_ports"); got != "0" {
		t.Errorf("tiergate_unbound_ports is %q, want 0", got)
	}
	if got := advertisedPorts(t, stays)[0]; strconv.Itoa(got) != port {
		t.Errorf("node 0 is advertised at port %d, want %s", got, port)
	}
	direct, err := kgo.NewClient(kgo.SeedBrokers(node))
	if err != nil {
		t.Fatal(err)
	}
	defer direct.Close()
	if err := direct.Ping(within(t)); err != nil {
		t.Error("the node's address does not serve:", err)
	}
	s.wantServed(t)
	s.wantEnd(t)
}

// The process ends while the port is still in use.
func TestPortHeldUntilTheEnd(t *testing.T) {
	s := newServing(t)
	holdPort(t, s.bootstrap)
	s.launch(t)
	fixture.Await(t, "/readyz to name the port", func() bool {
		return strings.HasPrefix(s.get(t, "/readyz"), "503 not ready: not listening on "+s.bootstrap)
	})
	s.wantEnd(t)
}
