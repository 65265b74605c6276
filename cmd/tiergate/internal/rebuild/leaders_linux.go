// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"tiergate/cmd/tiergate/internal/placement"
	"tiergate/codec"
	"tiergate/internal/redirect"
	"tiergate/proxy"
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
	probeTimeout = 5 * time.Second
)

// errUnreachable is a broker from which the rebuilt one cannot copy either.
var errUnreachable = errors.New("it cannot be reached")

// leader is one address of another broker.
type leader struct {
	node     codec.Node
	listener *redirect.Listener
	endpoint proxy.Endpoint
	seen     time.Time
}

// follow keeps the redirect on the addresses of the other brokers, until ctx ends.
func (p *redirection) follow(ctx context.Context) {
	for sleep(ctx, followEvery) {
		limited, cancel := context.WithTimeout(ctx, placement.RequestTimeout)
		if v, err := p.cluster.Describe(limited, p.cluster.Client, []string{}); err == nil {
			for _, err := range p.route(limited, v.Brokers) {
				if ctx.Err() == nil {
					p.display.noteOnce(err.Error())
				}
			}
		}
		cancel()
	}
}

// route redirects the addresses of brokers, and returns why it leaves some of them alone.
func (p *redirection) route(ctx context.Context, brokers []codec.Node) (faults []error) {
	now, changed := time.Now(), false
	maps.DeleteFunc(p.resolved, func(_ codec.Node, at time.Time) bool { return now.Sub(at) >= resolveEvery })
	var due []codec.Node
	for _, n := range brokers {
		if _, fresh := p.resolved[n]; !fresh && n.NodeID != p.broker.ID {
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
			faults = append(faults, fmt.Errorf("node %d at %s is not redirected: %w", n.NodeID, n.Address(), errs[i]))
		}
		for to, l := range found[i] {
			l.seen, changed = now, changed || p.leaders[to] != l
			p.leaders[to] = l
		}
	}
	before := len(p.leaders)
	maps.DeleteFunc(p.leaders, func(_ netip.AddrPort, l *leader) bool { return now.Sub(l.seen) > forgetAfter && len(p.leaders) > 1 })
	if changed || len(p.leaders) != before {
		if err := p.apply(); err != nil {
			p.fail(err)
			return append(faults, err)
		}
	}
	return faults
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
			if l, err = p.newLeader(ctx, n, to); errors.Is(err, errUnreachable) {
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

// newLeader proves that tiergate can stand in for a broker, and opens a port for it.
func (p *redirection) newLeader(ctx context.Context, n codec.Node, to netip.AddrPort) (*leader, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := redirect.Dial(ctx, to)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUnreachable, err)
	}
	defer conn.Close()
	l := &leader{node: n, endpoint: proxy.Endpoint{
		Listener: "rebuild", Broker: fmt.Sprintf("node %d", n.NodeID),
		Rules:         &rewrite.Rules{ReplicaBootstrap: rewrite.ReplicaBootstrapRequested},
		RemoteStorage: p.cluster.Cluster, Brokers: p.cluster.Cluster, Mover: p.mover,
		Dial: func(ctx context.Context) (net.Conn, error) {
			conn, err := redirect.Dial(ctx, to)
			if err != nil {
				return nil, err
			}
			return namedConn{conn, n.Host}, nil
		},
	}}
	if p.broker.TLS != nil {
		if err := p.secure(ctx, &l.endpoint, conn, n.Host); err != nil {
			return nil, err
		}
	}
	if l.listener, err = redirect.Listen(to, p.process.Load); err != nil {
		return nil, err
	}
	l.endpoint.Address, l.endpoint.Listen = l.listener.Addr().String(), func() (net.Listener, error) { return l.listener, nil }
	return l, nil
}

// secure gives an endpoint its TLS. A handshake over conn shows whether the leader wants the broker's
// key. If so, a session gets it only after a handshake with that same subject; if not, none does.
func (p *redirection) secure(ctx context.Context, e *proxy.Endpoint, conn net.Conn, host string) error {
	own := p.broker.TLS
	anonymous := func(name string) *tls.Config {
		c := own.Config()
		c.ServerName, c.Certificates, c.GetClientCertificate = name, nil, nil
		return c
	}
	var key *tls.Certificate
	probe := anonymous(host)
	probe.GetClientCertificate = func(request *tls.CertificateRequestInfo) (chosen *tls.Certificate, err error) {
		if choose := own.Config().GetClientCertificate; choose != nil {
			chosen, err = choose(request)
		} else if own.Certificate != nil && request.SupportsCertificate(own.Certificate) == nil {
			chosen = own.Certificate
		}
		if chosen == nil || len(chosen.Certificate) == 0 {
			return &tls.Certificate{}, err
		}
		key = chosen
		return key, nil
	}
	if err := tls.Client(conn, probe).HandshakeContext(ctx); err != nil {
		return fmt.Errorf("TLS handshake: %w", proxy.ExplainTLS(proxy.PeerBroker, err))
	}
	shown, err := p.certificates.forHost(own, host)
	if err != nil {
		return err
	}
	front := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{*shown}, SessionTicketsDisabled: true}
	if key != nil {
		front.ClientAuth, front.ClientCAs = tls.RequireAndVerifyClientCert, probe.RootCAs
		e.Identities, err = onlyFor(key, probe.RootCAs)
	}
	e.TLS, e.BrokerTLS = func() *tls.Config { return front }, anonymous
	return err
}

// apply gives the proxy and the table the current leaders.
func (p *redirection) apply() error {
	options := proxy.Options{Loops: 1, Logger: p.display.logger(), Registerer: p.metrics}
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
	p.destinations.Store(new(slices.Collect(maps.Keys(p.leaders))))
	return p.table.Route(listeners)
}
