// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package listeners

import (
	"net"
	"net/netip"
	"sync"
	"time"

	"tiergate/config"
	"tiergate/upstream"
)

// Self is the set of addresses that a configuration listens on, resolved: tiergate does not dial them.
type Self struct {
	// binds has every address. The IP address of a wildcard is the zero Addr: Go's listeners
	// on 0.0.0.0 and on [::] accept both IPv4 and IPv6.
	binds map[netip.AddrPort]route
	// hosts are the resolved hosts.
	hosts  map[string]netip.Addr
	locals *localAddresses
}

// route is the broker that a direct listener connects all clients to. Other listeners have no broker.
type route struct {
	cluster config.Name
	broker  string
}

// NewSelf resolves what a configuration listens on, the admin port included, as
// net.Listen does.
func NewSelf(c *config.Config) *Self {
	o := &Self{binds: map[netip.AddrPort]route{}, hosts: map[string]netip.Addr{}, locals: &localAddresses{list: net.InterfaceAddrs}}
	o.add(c.Admin.Address, route{})
	for _, of := range c.All() {
		for _, l := range of.Listeners {
			for _, s := range sockets(l) {
				o.add(s.bind, route{of.Name, s.broker})
			}
		}
	}
	return o
}

func (o *Self) add(at config.HostPort, to route) {
	ip, resolved := o.hosts[at.Host]
	if !resolved {
		tcp, err := net.ResolveTCPAddr("tcp", at.String())
		if err != nil {
			return // listening fails with the same error
		}
		ip = tcp.AddrPort().Addr().Unmap().WithZone("")
		if ip.IsUnspecified() {
			ip = netip.Addr{}
		}
		o.hosts[at.Host] = ip
	}
	o.binds[netip.AddrPortFrom(ip, at.Port)] = to
}

// Of returns the upstream.Own of a cluster. A direct listener of another cluster does not count as a route to this
// cluster's brokers.
func (o *Self) Of(cluster config.Name) upstream.Own {
	return func(at netip.AddrPort) (broker string, is bool) {
		to, is := o.find(at)
		if to.cluster != cluster {
			return "", is
		}
		return to.broker, is
	}
}

func (o *Self) find(at netip.AddrPort) (route, bool) {
	ip := at.Addr().Unmap().WithZone("")
	switch { // a connection to a wildcard address goes to the loopback address
	case ip == netip.IPv4Unspecified():
		ip = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	case ip == netip.IPv6Unspecified():
		ip = netip.IPv6Loopback()
	}
	if to, ok := o.binds[netip.AddrPortFrom(ip, at.Port())]; ok {
		return to, true
	}
	to, ok := o.binds[netip.AddrPortFrom(netip.Addr{}, at.Port())]
	if ok && (ip.IsLoopback() || o.locals.has(ip)) {
		return to, true
	}
	return route{}, false
}

// localsFor is how long the addresses of the interfaces are cached: the kernel lists many
// addresses slowly, and virtual addresses come and go.
const localsFor = time.Second

// localAddresses caches the addresses of this machine's interfaces.
type localAddresses struct {
	list func() ([]net.Addr, error)

	mu    sync.Mutex
	known map[netip.Addr]struct{}
	until time.Time
}

// has reports whether an interface has the address. It is false if the kernel cannot list them.
func (l *localAddresses) has(ip netip.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.After(l.until) {
		l.until = now.Add(localsFor)
		l.known = map[netip.Addr]struct{}{}
		found, _ := l.list()
		for _, a := range found {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil {
				l.known[prefix.Addr().Unmap()] = struct{}{}
			}
		}
	}
	_, local := l.known[ip]
	return local
}
