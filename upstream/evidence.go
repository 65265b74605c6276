// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache"
	"tiergate/codec"
)

// evidence is what tiergate finds out on its own about the brokers of sessions that wait. All sessions share the
// results for a second, so the cost depends on the number of brokers, not on the number of clients.
type evidence struct {
	// names says where an address leads now.
	names *cache.Loading[string, []netip.AddrPort]
	// running says whether the broker at a node's address lists that node there.
	running *cache.Loading[codec.Node, bool]
	// probes says whether the broker of a route responds on a new connection.
	probes *cache.Loading[route, bool]
}

func newEvidence(r *router) evidence {
	return evidence{names: shared(r, r.loadName), running: shared(r, r.loadRunning), probes: shared(r, r.probe)}
}

func (e evidence) close() {
	e.names.Close()
	e.running.Close()
	e.probes.Close()
}

// shared returns a cache for use with get.
func shared[K comparable, V any](r *router, load func(context.Context, K) V) *cache.Loading[K, V] {
	return cache.NewLoading(func(ctx context.Context, keys []K) map[K]cache.Loaded[V] {
		return map[K]cache.Loaded[V]{keys[0]: {Value: load(ctx, keys[0]), TTL: time.Second}}
	}, cache.Options{MaxEntries: maxRoutes, LoadTimeout: r.opts.DialTimeout + r.opts.RequestTimeout, Now: r.now})
}

// get returns the value of a key. If ctx ends first, it returns the zero value, which proves nothing.
func get[K comparable, V any](ctx context.Context, from *cache.Loading[K, V], key K) V {
	values, _ := from.Load(ctx, []K{key})
	return values[key]
}

func (c *connector) loadName(ctx context.Context, address string) []netip.AddrPort {
	found, _ := c.dialer.resolve(ctx, address) // A name that cannot be resolved leads nowhere.
	return found
}

func (r *router) loadRunning(ctx context.Context, node codec.Node) bool {
	list, err := r.brokerListOf(ctx, node.Address())
	return err == nil && !r.identity.isForeign(list) && list.verdict(node.NodeID, node.Address()) == isNode
}

// probe sends ApiVersions, which needs no login.
func (c *connector) probe(ctx context.Context, way route) bool {
	conn, err := c.dialer.dialResolved(ctx, way, c.opts.Own)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	secured, err := c.dialer.secure(ctx, conn)
	if err == nil {
		// If the write fails, the read says why.
		_, _ = secured.Write(c.formatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0))
		_, err = secured.Read(make([]byte, 1))
	}
	return err == nil && c.health.serving(way) || isTLSAlert(err)
}

func (c *connector) formatter() *kmsg.RequestFormatter {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.opts.ClientID))
}
