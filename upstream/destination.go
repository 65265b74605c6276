// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// destination is where new connections to one address arrive.
type destination struct {
	address string
	// peers has one element for each IP address of the name, because one outdated DNS record must not speak for all.
	peers []peer
}

// peer is what a new connection finds at one IP address.
type peer struct {
	ipv6     bool
	responds bool
	// list is empty unless the broker has returned one, which may need a login.
	list listedBrokers
}

func (p peer) isListed() bool { return p.list.nodes != nil }

// isAnonymous reports whether a broker runs there, but has not told tiergate its cluster.
func (p peer) isAnonymous() bool { return p.responds && !p.isListed() }

// leadsTo reports whether all IP addresses of one family lead to a cluster. Many brokers listen on only one family.
func (d destination) leadsTo(clusterID string) bool {
	return slices.ContainsFunc(d.peers, func(one peer) bool {
		return !slices.ContainsFunc(d.peers, func(p peer) bool { return p.ipv6 == one.ipv6 && p.list.clusterID != clusterID })
	})
}

// reachesOurs reports whether any broker at the address belongs to the cluster that is served.
func (ident *identity) reachesOurs(d destination) bool {
	return slices.ContainsFunc(d.peers, func(p peer) bool { return p.isListed() && !ident.isForeign(p.list) })
}

// reachesOnlyOurs reports whether a client of our own can begin at the address.
func (ident *identity) reachesOnlyOurs(d destination) bool {
	return ident.reachesOurs(d) && !ident.reachesOther(d)
}

func (ident *identity) reachesOther(d destination) bool { return ident.otherClusterAt(d) != "" }

// otherClusterAt returns the id of another cluster that has a broker at the address, or "".
func (ident *identity) otherClusterAt(d destination) string {
	for _, p := range d.peers {
		if ident.isForeign(p.list) {
			return p.list.clusterID
		}
	}
	return ""
}

// destinationOf connects to each IP address of an address. It ignores earlier failures, which prove nothing now.
func (c *connector) destinationOf(ctx context.Context, address string) destination {
	if ctx.Err() != nil {
		return destination{address: address}
	}
	peers := each(c.loadName(ctx, address), func(at netip.AddrPort) peer { return c.peerAt(ctx, route{address: address, at: at}) })
	return destination{address, peers}
}

func (c *connector) peerAt(ctx context.Context, way route) peer {
	found := peer{ipv6: way.at.Addr().Is6()}
	probing, cancel := context.WithTimeout(ctx, c.opts.RequestTimeout)
	defer cancel()
	found.responds = c.probe(probing, way)
	if !found.responds {
		return found
	}

	listing, cancel := context.WithTimeout(ctx, c.opts.RequestTimeout)
	defer cancel()
	found.list, _ = c.brokerListAt(listing, way) // After any failure, the broker is anonymous.
	return found
}

// brokerListAt is brokerListOf for one IP address of a name.
func (c *connector) brokerListAt(ctx context.Context, way route) (listedBrokers, error) {
	if err := c.opts.logins.passOver(way.address); err != nil {
		return listedBrokers{}, err
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := c.dialer.dialResolved(ctx, way, c.opts.Own)
		if err != nil {
			return nil, err
		}
		conn, err = c.dialer.secure(ctx, conn)
		if err != nil {
			return nil, err
		}
		return c.opts.logins.dialed(conn, way.address), nil
	}
	client, err := c.newClientWith([]string{way.address}, kgo.Dialer(dial))
	if err != nil {
		return listedBrokers{}, err
	}
	defer client.Close()
	return c.listBrokers(ctx, client.SeedBrokers()[0])
}
