// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/redirect"
	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/proxy"
	"tiergate/proxy/replica"
	"tiergate/rewrite"
)

const (
	// followEvery is the time between two broker lists, and resolveEvery that between two lookups of a name.
	followEvery  = 2 * time.Second
	resolveEvery = 10 * time.Second
	// forgetAfter is how long an address stays redirected after its broker has left the list. One that
	// is restarted should not be dialed directly, and the broker's Java caches names.
	forgetAfter = 10 * time.Minute
	// maxAddresses bounds the addresses of one name.
	maxAddresses = 16
)

// leader is one address of another broker. It is the replica.Mover of its sessions, to count their requests.
type leader struct {
	replica.Mover
	node     codec.Node
	to       netip.AddrPort
	listener *redirect.Listener

	connecting, fetches atomic.Int64

	// The rest belongs to route. keys are those that the endpoint has, and expires is when they stop working.
	endpoint      proxy.Endpoint
	keys          *keys
	seen, expires time.Time
}

func (l *leader) Observe(e replica.Event) {
	if e.Kind == replica.Fetched {
		l.fetches.Add(1)
	} else {
		l.Mover.Observe(e)
	}
}

// follow keeps the redirect on the addresses of the other brokers and its keys current, until ctx ends.
func (p *redirection) follow(ctx context.Context) error {
	var brokers []codec.Node
	for program.Sleep(ctx, followEvery) == nil {
		renewed, err := p.keys.renew(ctx)
		if renewed {
			clear(p.resolved)
			p.display.note("A file with certificates has changed, and was read again.")
		}
		if err != nil {
			p.display.noteOnce("The earlier certificates stay in use: " + err.Error())
		}
		limited, cancel := context.WithTimeout(ctx, probeTimeout)
		if v, err := p.cluster.Describe(limited, p.cluster.Client, []string{}); err == nil {
			brokers = v.Brokers
		}
		cancel()
		if err := p.update(ctx, brokers); err != nil {
			return err
		}
	}
	return nil
}

// update is route, with the checks that were made before the redirect began.
func (p *redirection) update(ctx context.Context, brokers []codec.Node) error {
	limited, cancel := context.WithTimeout(ctx, placement.RequestTimeout)
	defer cancel()
	faults, err := p.route(limited, brokers)
	if err != nil || ctx.Err() != nil {
		return err
	}
	for _, fault := range faults {
		p.display.noteOnce(fault.Error())
	}
	var some *leader // another one at each call
	for _, some = range p.leaders {
		if err := checkExpiry(some.expires); err != nil && slices.Contains(brokers, some.node) {
			return err
		}
	}
	if err := p.probe(ctx, some); err != nil {
		return fmt.Errorf("the broker does not get through tiergate to node %d: %w", some.node.NodeID, err)
	}
	return nil
}

// route redirects the addresses of brokers, and returns why it leaves some of them alone.
func (p *redirection) route(ctx context.Context, brokers []codec.Node) (faults []error, _ error) {
	now, changed, used := time.Now(), false, map[*leader]*keys{}
	for _, l := range p.leaders {
		used[l] = l.keys
	}
	maps.DeleteFunc(p.resolved, func(_ codec.Node, at time.Time) bool { return now.Sub(at) >= resolveEvery })
	var due []codec.Node
	for _, n := range brokers {
		if _, fresh := p.resolved[n]; !fresh && n.NodeID != p.node {
			due, p.resolved[n] = append(due, n), now
		}
	}
	found, errs := make([]map[netip.AddrPort]*leader, len(due)), make([]error, len(due))
	var all sync.WaitGroup
	for i, n := range due {
		all.Go(func() { found[i], errs[i] = p.addressesOf(ctx, n) })
	}
	all.Wait()
	for i, n := range due {
		if errs[i] != nil {
			faults = append(faults, notRedirected(n, errs[i]))
		}
		for to, l := range found[i] {
			l.seen, changed = now, changed || used[l] != l.keys
			p.leaders[to] = l
		}
	}
	before := len(p.leaders)
	maps.DeleteFunc(p.leaders, func(_ netip.AddrPort, l *leader) bool { return now.Sub(l.seen) > forgetAfter && len(p.leaders) > 1 })
	if changed || len(p.leaders) != before {
		return faults, p.apply()
	}
	return faults, nil
}

// addressesOf returns a leader for each address of a broker: the one there is, or a new one.
func (p *redirection) addressesOf(ctx context.Context, n codec.Node) (map[netip.AddrPort]*leader, error) {
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", n.Host)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUnreachable, err)
	}
	found := map[netip.AddrPort]*leader{}
	for _, ip := range ips[:min(len(ips), maxAddresses)] {
		to := netip.AddrPortFrom(ip.Unmap().WithZone(""), uint16(n.Port)) //nolint:gosec // a port
		l := p.leaders[to]
		if l == nil || l.node != n {
			l = &leader{Mover: p.mover, node: n, to: to}
		}
		if k := p.keys.Load(); l.keys != k {
			if err = p.standIn(ctx, l, k); errors.Is(err, errUnreachable) {
				continue // such as the IPv6 address of a broker that listens for IPv4
			} else if err != nil {
				return found, err
			}
		}
		found[to] = l
	}
	if len(found) > 0 {
		return found, nil
	}
	return nil, err
}

// namedConn is a proxy.NamedConn.
type namedConn struct {
	*net.TCPConn
	name string
}

func (c namedConn) ServerName() string { return c.name }

// standIn checks that tiergate can stand in for a leader with some keys, and gives it an endpoint with a port.
func (p *redirection) standIn(ctx context.Context, l *leader, k *keys) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := redirect.Dial(ctx, l.to)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnreachable, err)
	}
	defer conn.Close()
	e := proxy.Endpoint{
		Listener: "rebuild", Broker: fmt.Sprintf("node %d", l.node.NodeID),
		Rules:         &rewrite.Rules{ReplicaBootstrap: rewrite.ReplicaBootstrapRequested, TrustMetadataManager: p.trustMetadataManager},
		RemoteStorage: p.cluster.Storage, Brokers: p.cluster.Cluster, Mover: l,
		Dial: func(ctx context.Context) (net.Conn, error) {
			conn, err := redirect.Dial(ctx, l.to)
			if err != nil {
				return nil, err
			}
			return namedConn{conn, l.node.Host}, nil
		},
	}
	var expires time.Time
	if k.own != nil {
		if expires, err = k.secure(ctx, &e, conn, l.node.Host); err != nil {
			return err
		}
	}
	if l.listener == nil {
		if l.listener, err = redirect.Listen(l.to, p.process.Load); err != nil {
			return err
		}
	}
	e.Address, e.Listen = l.listener.Addr().String(), func() (net.Listener, error) { return l.listener, nil }
	l.endpoint = e
	l.keys = k
	l.expires = expires
	return nil
}

// apply gives the proxy and the table the current leaders.
func (p *redirection) apply() error {
	options := proxy.Options{Loops: 1, Logger: p.display.logger()}
	var listeners []*redirect.Listener
	for _, to := range slices.SortedFunc(maps.Keys(p.leaders), netip.AddrPort.Compare) {
		options.Endpoints, listeners = append(options.Endpoints, p.leaders[to].endpoint), append(listeners, p.leaders[to].listener)
	}
	var err error
	if p.server != nil {
		err = p.server.Reconfigure(options)
	} else if p.server, err = proxy.New(options); err == nil {
		err = p.server.Start()
	}
	if err != nil {
		return err
	}
	p.routed.Store(new(maps.Clone(p.leaders)))
	return p.table.Route(listeners)
}
