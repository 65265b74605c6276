// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache"
	"tiergate/codec"
)

// evidence holds what tiergate finds out on its own about the brokers of sessions. All sessions share the results,
// so the cost depends on the number of brokers, not on the number of clients.
type evidence struct {
	// names says where an address leads now.
	names *cache.Loading[nameQuery, []netip.AddrPort]
	// identities says whether the broker of a route is a certain node.
	identities *cache.Loading[nodeRoute, identity]
	// running says whether the broker at a node's address lists that node there.
	running *cache.Loading[codec.Node, bool]
	// responding says whether the broker of a route responds on a new connection.
	responding *cache.Loading[route, bool]
}

// nameQuery is an address to resolve, and for how long the result is shared.
type nameQuery struct {
	address string
	ttl     time.Duration
}

func newEvidence(c *Cluster) evidence {
	return evidence{
		names:      oneByOne(c, c.loadName),
		identities: oneByOne(c, c.loadIdentity),
		running:    oneByOne(c, c.loadRunning),
		responding: oneByOne(c, c.loadResponding),
	}
}

func (e evidence) close() {
	e.names.Close()
	e.identities.Close()
	e.running.Close()
	e.responding.Close()
}

// oneByOne returns a cache for use with get. load returns a value and its time to live.
func oneByOne[K comparable, V any](c *Cluster, load func(context.Context, K) (V, time.Duration)) *cache.Loading[K, V] {
	return cache.NewLoading(func(ctx context.Context, keys []K) map[K]cache.Loaded[V] {
		value, ttl := load(ctx, keys[0])
		return map[K]cache.Loaded[V]{keys[0]: {Value: value, TTL: ttl}}
	}, cache.Options{MaxEntries: maxRoutes, LoadTimeout: c.opts.DialTimeout + c.opts.RequestTimeout, Now: c.now})
}

// get returns the value of a key. If ctx ends first, it returns the zero value, which proves nothing.
func get[K comparable, V any](ctx context.Context, from *cache.Loading[K, V], key K) V {
	values, _ := from.Load(ctx, []K{key})
	return values[key]
}

func (c *Cluster) loadName(ctx context.Context, query nameQuery) ([]netip.AddrPort, time.Duration) {
	found, _ := c.dialer.resolve(ctx, query.address) // Connections outlive an outage of the name servers.
	return found, query.ttl
}

func (c *Cluster) loadIdentity(ctx context.Context, way nodeRoute) (identity, time.Duration) {
	opts, err := c.serviceOptions(way.address)
	if err != nil {
		return identity{}, maxLookInterval
	}
	client, err := kgo.NewClient(append(opts, kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := c.dialer.dialExtra(ctx, way.route)
		if err == nil {
			conn, err = c.dialer.secure(ctx, conn, way.address)
		}
		if err != nil {
			return nil, err
		}
		return c.opts.logins.dialed(conn, way.address), nil
	}))...)
	if err != nil {
		return identity{}, maxLookInterval
	}
	defer client.Close()

	asked := time.Now()
	return identity{verdict: askNodeID(ctx, client.SeedBrokers()[0], way.nodeID), asked: asked}, maxLookInterval
}

func (c *Cluster) loadRunning(ctx context.Context, node codec.Node) (bool, time.Duration) {
	list, err := c.brokerListOf(ctx, node.Address())
	return err == nil && !c.isForeign(list) && list.verdict(node.NodeID, node.Address()) == isNode, minRefresh
}

// loadResponding needs no login. Any byte counts as a response, even a TLS alert about a missing certificate.
func (c *Cluster) loadResponding(ctx context.Context, way route) (bool, time.Duration) {
	conn, err := c.dialer.dialExtra(ctx, way)
	if err != nil {
		return false, minRefresh
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	secured, err := c.dialer.secure(ctx, conn, way.address)
	if err == nil {
		// If the write fails, the read says why.
		_, _ = secured.Write(c.formatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0))
		_, err = secured.Read(make([]byte, 1))
	}
	return err == nil || isTLSAlert(err), minRefresh
}

func (c *Cluster) formatter() *kmsg.RequestFormatter {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.opts.ClientID))
}
