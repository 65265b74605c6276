// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache"
	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/upstream/login/lockout"
	"tiergate/upstream/remotemetadata"
)

// readyRefreshes is the number of refresh intervals for which the cluster stays ready after a broker was reached.
const readyRefreshes = 2

// Cluster is one Kafka cluster as the proxy sees it. It connects its parts, each of which has its own state, and starts and
// closes them. All methods are safe for concurrent use; each says whether it blocks.
type Cluster struct {
	// Storage has the remote storage status of topics.
	Storage *Statuses
	// Tiered has the highest tiered offsets for brokers that lack timestamp -5. See Options.TieredOffsets.
	Tiered   *remotemetadata.Consumer
	Password *Password

	*connector
	client   *Client // the service client; connects when it has a request
	nodes    *nodeMap
	identity *identity
	router   *router
	metrics  *metrics

	startOnce sync.Once
	closeOnce sync.Once
	stop      context.CancelFunc // ends running, and with it everything that Start began
	loops     sync.WaitGroup
}

// New checks the options and prepares everything. It connects to nothing: a cluster
// that is down is no error here. The caller must Close it.
func New(opts Options) (*Cluster, error) {
	opts, err := opts.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("upstream: %w", err)
	}
	c := &Cluster{connector: &connector{opts: opts, now: opts.Now, health: newHealthTable(opts.Now)}}
	c.running, c.stop = context.WithCancel(context.Background())
	c.opts.SASL, c.Password = watchPassword(opts.SASL)
	c.metrics = newMetrics(c)
	c.dialer = &dialer{opts: &c.opts, health: c.health, dials: c.metrics.dials}
	c.silent = &silence{cluster: c}

	// A request may be tried on a second broker when the first lets it time out.
	bounds := cache.Options{MaxEntries: 2, LoadTimeout: 2 * opts.RequestTimeout, Now: opts.Now}
	c.nodes = &nodeMap{opts: &c.opts, running: c.running, request: c.requestBrokerList, refreshes: c.metrics.refreshes, wanted: make(chan struct{}, 1)}
	c.nodes.lists = cache.NewLoading(c.nodes.loadBrokerList, bounds)
	c.identity = &identity{opts: &c.opts, nodes: c.nodes, destinationOf: c.destinationOf, suspected: make(chan struct{}, 1)}
	c.router = &router{connector: c.connector, nodes: c.nodes, identity: c.identity, metrics: c.metrics}
	c.router.evidence = newEvidence(c.router)
	c.nodes.routes = newRoutes(c.router)

	c.loginEvents = lockout.Events{Refused: c.loginRefused, Resumed: c.nodes.wantRefresh}
	if c.client, err = c.NewClient(); err != nil {
		return nil, fmt.Errorf("upstream: service client: %w", err)
	}
	c.Storage = newStatuses(c, bounds)
	c.Tiered = c.newConsumer()
	if opts.TieredOffsets == TieredOffsetsFromMetadataTopic {
		c.Tiered.Begin()
	}
	if err := c.metrics.register(opts.Registerer, tieredMetrics{c.Tiered}); err != nil {
		c.Close()
		return nil, fmt.Errorf("upstream: register metrics: %w", err)
	}
	return c, nil
}

func (c *Cluster) newConsumer() *remotemetadata.Consumer {
	return remotemetadata.NewConsumer(remotemetadata.ConsumerOptions{
		Off: c.opts.TieredOffsets == TieredOffsetsOff, Logger: c.opts.Logger, Now: c.opts.Now,
		Limits:   tiered.Limits{Partitions: c.opts.MaxTieredPartitions, AllInFlight: c.opts.MaxInFlightSegments},
		ClientID: c.opts.ClientID, Broker: c.client.Broker, RequestTimeout: c.opts.RequestTimeout,
		Recovery: c.readyWindow(), Explain: c.plain, LoginFailure: c.lastingLoginFailure,
		Reachable: func() bool { return c.nodes.refusedBy.Load() == nil },
		NewClient: func(more ...kgo.Opt) (*kgo.Client, error) { return c.newClientWith(c.identity.seeds(), more...) },
		CheckCluster: func(resp *kmsg.MetadataResponse) error {
			if c.client.isOurs(resp) {
				return nil
			}
			c.identity.avoidServers(*resp.ClusterID)
			return errForeign
		},
	})
}

// Start begins to keep the node map current, now and every MetadataRefresh, until
// ctx ends or Close. It does not wait for a broker. Only the first call counts.
func (c *Cluster) Start(ctx context.Context) {
	c.startOnce.Do(func() {
		run := func(loop func(context.Context)) {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			defer context.AfterFunc(c.running, cancel)()
			loop(ctx)
		}
		c.loops.Go(func() { run(c.nodes.keepNodes) })
		c.loops.Go(func() { run(c.watchServers) })
		c.loops.Go(func() { run(c.Tiered.Run) })
	})
}

// Close stops the service client, the lookups in progress and the goroutines of Start, and waits for all of them.
// Dialed connections stay open, because they belong to their sessions. Dials still work after Close if they need no
// broker list.
func (c *Cluster) Close() {
	c.closeOnce.Do(func() {
		c.stop()
		c.nodes.routes.unshare(c.router)
		c.client.Close() // first: it ends the requests that the loads wait for
		c.router.evidence.close()
		c.nodes.lists.Close()
		c.Storage.statuses.Close()
		c.Storage.system.Close()
		c.client.Close() // again: lists may have been in progress
		c.silent.close()
	})
	c.loops.Wait()
}

// Nodes returns the known brokers, sorted by node id. The slice is shared: callers
// must not write to it, and may keep it. It never blocks.
func (c *Cluster) Nodes() []codec.Node { return c.nodes.Snapshot() }

// Ready returns nil if a broker was reached within the last two refresh intervals: it has responded to a
// session or to the service client. Otherwise the error says for how long no broker was reached, and why.
// Ready never blocks.
func (c *Cluster) Ready() error {
	at := c.health.reachedAt.Load()
	if at != nil && c.now().Sub(*at) <= c.readyWindow() {
		return nil
	}
	since := "no broker was reached yet"
	if at != nil {
		since = fmt.Sprintf("no broker was reached for %v", c.now().Sub(*at).Round(time.Second))
	}
	if last := c.nodes.refusedBy.Load(); last != nil {
		return fmt.Errorf("%s: %w", since, *last)
	}
	return fmt.Errorf("%s", since)
}

func (c *Cluster) readyWindow() time.Duration {
	return readyRefreshes * max(c.opts.MetadataRefresh, minRefresh)
}

// BrokerList requests the brokers of the cluster, as the service client, unless that was
// done within the last second. Its error says why there is no list. It blocks for twice
// RequestTimeout at the most, and until ctx ends.
func (c *Cluster) BrokerList(ctx context.Context) error { return c.nodes.brokerList(ctx, listRegular) }
