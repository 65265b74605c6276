// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"tiergate/rewrite"
)

// lateListenEvery is the time between two tries of a lateListener.
const lateListenEvery = time.Second

// lateListener waits for a port that an outgoing connection of this machine holds. The kernel gives outgoing
// connections ports from ip_local_port_range, and a configured port may be in that range. The connection will end
// eventually, so Accept keeps trying to listen.
type lateListener struct {
	log     *slog.Logger
	address string
	closing chan struct{}
	// unbound counts the server's listeners whose port is not bound yet.
	unbound *atomic.Int32
	// bound is for event loops, which must not wait for mu.
	bound atomic.Bool

	mu     sync.Mutex
	got    net.Listener // nil: not yet
	closed bool
}

// listenTCP listens for plain TCP, as a broker does. With Go's default any client could choose
// Multipath TCP, which has other kernel code for buffers, splice and low-water marks.
func listenTCP(address string) (net.Listener, error) {
	config := net.ListenConfig{KeepAlive: -1} // Each connection gets its own values: see endpoint.admit.
	config.SetMultipathTCP(false)
	return config.Listen(context.Background(), "tcp", address)
}

// listen returns a listener at the address of e. It is a lateListener where only connections
// hold the port; a port that somebody listens on is an error.
func (s *Server) listen(e Endpoint) (net.Listener, error) {
	if e.Listen != nil {
		return e.Listen()
	}
	ln, err := listenTCP(e.Address)
	if err == nil || !errors.Is(err, syscall.EADDRINUSE) || !heldByConnections(e.Address) {
		return ln, err
	}
	log := s.log.With("listener", e.Listener, "broker", e.Broker, "address", e.Address)
	log.Warn("an outgoing connection of this machine holds this port: "+
		"tiergate tries to listen on it every second and serves its other addresses, with /readyz at 503; "+
		"keep such ports out of outgoing connections with net.ipv4.ip_local_reserved_ports", "error", err)
	late := &lateListener{log: log, address: e.Address, closing: make(chan struct{}), unbound: &s.unbound}
	s.unbound.Add(1)
	return late, nil
}

// refusingPort tells package rewrite that a node has no port yet.
const refusingPort = 1

// boundAddresses advertises a node's port only once it is bound, because another program may get the port first.
type boundAddresses struct {
	rewrite.Addresses
	late map[int32]*lateListener
}

// Advertised implements rewrite.Addresses.
func (b boundAddresses) Advertised(nodeID int32) (host string, port int32, mapped bool) {
	host, port, mapped = b.Addresses.Advertised(nodeID)
	if late := b.late[nodeID]; late != nil && !late.bound.Load() {
		port = refusingPort
	}
	return host, port, mapped
}

// withholdUnbound gives boundAddresses to the listeners that wait for a node's port.
func withholdUnbound(endpoints []*endpoint) {
	changed := map[*rewrite.Rules]*rewrite.Rules{}
	for _, e := range endpoints {
		late, isLate := e.socket.Listener.(*lateListener)
		if !isLate || e.NodeID == nil || e.Rules.Addresses == nil {
			continue
		}
		if changed[e.Rules] == nil {
			rules := *e.Rules
			rules.Addresses = boundAddresses{rules.Addresses, map[int32]*lateListener{}}
			changed[e.Rules] = &rules
		}
		changed[e.Rules].Addresses.(boundAddresses).late[*e.NodeID] = late
	}
	for _, e := range endpoints {
		e.Rules = cmp.Or(changed[e.Rules], e.Rules)
	}
}

// Ready returns nil if every endpoint is listening. Otherwise the error names the endpoints that are not. Call it
// only after Start.
func (s *Server) Ready() error {
	var errs []error
	s.changing.Lock()
	defer s.changing.Unlock()
	for _, e := range s.endpoints {
		if e.socket.Addr() == nil {
			errs = append(errs, fmt.Errorf("not listening on %s yet: an outgoing connection holds the port", e.Address))
		}
	}
	return errors.Join(errs...)
}

// Accept waits for the port first.
func (l *lateListener) Accept() (net.Conn, error) {
	for {
		ln, err := l.listen()
		if err != nil {
			return nil, err
		}
		if ln != nil {
			return ln.Accept()
		}
		select {
		case <-time.After(lateListenEvery):
		case <-l.closing:
		}
	}
}

// listen returns the listener, or nil if the port is still in use.
func (l *lateListener) listen() (net.Listener, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, net.ErrClosed
	}
	if l.got == nil {
		ln, err := listenTCP(l.address)
		if err != nil {
			return nil, nil //nolint:nilerr,nilnil // it is tried again
		}
		l.got = ln
		l.bound.Store(true)
		l.unbound.Add(-1)
		l.log.Info("the port is free: listening")
	}
	return l.got, nil
}

// Close ends Accept. Calling it again does nothing.
func (l *lateListener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	l.closed = true
	close(l.closing)
	if l.got == nil {
		l.unbound.Add(-1)
		return nil
	}
	return l.got.Close()
}

// Addr returns nil until the port is bound.
func (l *lateListener) Addr() net.Addr {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.got == nil {
		return nil
	}
	return l.got.Addr()
}

// heldByConnections reports whether there are connections from an address, and nobody listens
// there. Only Linux can tell; elsewhere the result is false.
func heldByConnections(address string) bool {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return false
	}
	wanted, err := netip.ParseAddr(host)
	if err != nil {
		wanted = netip.IPv6Unspecified() // a name: any address may be meant
	}
	found := false
	for _, file := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		connected, listening := socketsAt(file, wanted.WithZone("").Unmap(), port)
		if listening {
			return false
		}
		found = found || connected
	}
	return found
}

// socketsAt searches one of the kernel's socket tables for sockets that prevent listening at an address. Each line
// has a number, the local address and port, the remote address and port, and the state. Addresses, ports and the
// state are hexadecimal, and state 0A is LISTEN. Source: proc_net_tcp.rst in the kernel's documentation.
func socketsAt(file string, wanted netip.Addr, port uint64) (connected, listening bool) {
	table, err := os.Open(file)
	if err != nil {
		return false, false
	}
	defer func() { _ = table.Close() }()
	local := fmt.Sprintf(":%04X", port)
	for lines := bufio.NewScanner(table); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		if len(fields) < 4 {
			continue
		}
		host, found := strings.CutSuffix(fields[1], local)
		if at := kernelAddr(host); !found || at != wanted && !at.IsUnspecified() && !wanted.IsUnspecified() {
			continue
		}
		if fields[3] == "0A" {
			listening = true
		} else {
			connected = true
		}
	}
	return connected, listening
}

// kernelAddr parses an address as the kernel prints it: in words of four bytes, each in this machine's byte order.
// For invalid text it returns the unspecified address.
func kernelAddr(text string) netip.Addr {
	b, err := hex.DecodeString(text)
	if err != nil || len(b)%4 != 0 {
		return netip.IPv6Unspecified()
	}
	for i := 0; i < len(b); i += 4 {
		binary.NativeEndian.PutUint32(b[i:], binary.BigEndian.Uint32(b[i:]))
	}
	addr, ok := netip.AddrFromSlice(b)
	if !ok {
		return netip.IPv6Unspecified()
	}
	return addr.Unmap()
}
