// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache"
	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/upstream/lookup"
	"tiergate/upstream/remotemetadata"
)

const (
	// minRefresh is the shortest time between two requests for the broker list. All callers share one response for
	// that long.
	minRefresh = time.Second
	// recheckEvery replaces minRefresh after a failed dial, because the broker may just have moved.
	recheckEvery = 100 * time.Millisecond
	// recheckTimeout is how long a dial that has failed waits for such a list.
	recheckTimeout = 2 * time.Second
	// readyRefreshes is the number of refresh intervals for which the cluster stays ready after a broker was
	// reached.
	readyRefreshes = 2
)

// Cluster is one Kafka cluster as the proxy sees it. All methods are safe for
// concurrent use; each says whether it blocks.
type Cluster struct {
	// Tiered has the highest tiered offsets for brokers that lack timestamp -5. See Options.TieredOffsets.
	Tiered *remotemetadata.Follower

	opts    Options
	now     func() time.Time
	metrics *metrics
	warned  warnings
	client  *Client // the service client; connects when it has a request
	dialer  *dialer
	health  *healthTable
	silent  *silence
	nodes   cache.Nodes
	missing missingNodes
	routes  *routes
	tiered  map[string]struct{} // Options.TieredTopics

	password *ownPassword

	lists     *cache.Loading[listKind, error]
	statuses  *cache.Loading[string, codec.RemoteStorage] // by topic, as looked up
	lastKnown *cache.Loading[string, codec.RemoteStorage] // by topic, for when lookups fail; only Put and Get
	system    *cache.Loading[string, codec.RemoteStorage] // one key: remoteStorageSystemEnable
	wanted    chan struct{}                               // one element: refresh soon

	lastDenied atomic.Pointer[deniedTopic]

	evidence evidence
	foreign  foreigners

	id         atomic.Pointer[string]    // the id of the cluster that is served; see clusterid.go
	listed     atomic.Bool               // the service client has had a broker list
	nextServer atomic.Uint32             // where the next DialBootstrap begins
	refusedBy  atomic.Pointer[error]     // the last refresh, if it failed
	lostSince  atomic.Pointer[time.Time] // see mayGuess
	countedAt  time.Time                 // the last list that counts for brokers that are not in it; only loadBrokerList uses it

	startOnce sync.Once
	closeOnce sync.Once
	stop      context.CancelFunc // of everything that Start began
	running   context.Context
	loops     sync.WaitGroup
}

// New checks the options and prepares everything. It connects to nothing: a cluster
// that is down is no error here. The caller must Close it.
func New(opts Options) (*Cluster, error) {
	opts, err := opts.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("upstream: %w", err)
	}
	now := opts.Now
	c := &Cluster{
		opts:   opts,
		now:    now,
		warned: warnings{now: now},
		tiered: make(map[string]struct{}, len(opts.TieredTopics)),
		wanted: make(chan struct{}, 1),
	}
	c.opts.SASL, c.password = watchPassword(opts.SASL)
	for _, topic := range opts.TieredTopics {
		c.tiered[topic] = struct{}{}
	}
	c.foreign.suspected = make(chan struct{}, 1)
	c.health = newHealthTable(now)
	c.dialer = &dialer{opts: &c.opts, health: c.health}
	c.silent = &silence{cluster: c}
	c.routes = newRoutes(c)
	c.running, c.stop = context.WithCancel(context.Background())
	if c.client, err = c.NewClient(); err != nil {
		return nil, fmt.Errorf("upstream: service client: %w", err)
	}
	// A request may be tried on a second broker when the first lets it time out.
	bounds := cache.Options{MaxEntries: 2, LoadTimeout: 2 * opts.RequestTimeout, Now: now}
	c.evidence = newEvidence(c)
	c.lists = cache.NewLoading(c.loadBrokerList, bounds)
	c.system = cache.NewLoading(c.loadRemoteStorageSystem, bounds)
	bounds.MaxEntries = opts.MaxTopics
	c.statuses = cache.NewLoading(c.loadStatuses, bounds)
	c.lastKnown = cache.NewLoading[string, codec.RemoteStorage](nil, bounds)
	c.Tiered = c.newFollower()
	if opts.TieredOffsets == TieredOffsetsFromMetadataTopic {
		c.Tiered.Begin()
	}
	c.metrics = newMetrics(c)
	c.dialer.dials = c.metrics.dials
	if err := c.metrics.register(opts.Registerer); err != nil {
		c.Close()
		return nil, fmt.Errorf("upstream: register metrics: %w", err)
	}
	return c, nil
}

func (c *Cluster) newFollower() *remotemetadata.Follower {
	return remotemetadata.NewFollower(remotemetadata.FollowerOptions{
		Off: c.opts.TieredOffsets == TieredOffsetsOff, Logger: c.opts.Logger, Now: c.opts.Now,
		Limits:   tiered.Limits{Partitions: c.opts.MaxTieredPartitions, AllInFlight: c.opts.MaxInFlightSegments},
		ClientID: c.opts.ClientID, Broker: c.client.Broker, RequestTimeout: c.opts.RequestTimeout,
		Recovery: c.readyWindow(), Explain: c.plain, LoginFailure: c.lastingLoginFailure,
		Reachable: func() bool { return c.refusedBy.Load() == nil },
		NewClient: func(more ...kgo.Opt) (*kgo.Client, error) { return c.newClientWith(c.seeds(), more...) },
		CheckCluster: func(resp *kmsg.MetadataResponse) error {
			if c.client.isOurs(resp) {
				return nil
			}
			c.avoidServers(*resp.ClusterID)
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
		c.loops.Go(func() { run(c.keepNodes) })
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
		c.routes.unshare(c)
		c.client.Close() // first: it ends the requests that the loads wait for
		c.evidence.close()
		c.lists.Close()
		c.statuses.Close()
		c.system.Close()
		c.client.Close() // again: lists may have been in progress
		c.silent.close()
	})
	c.loops.Wait()
}

// Nodes returns the known brokers, sorted by node id. The slice is shared: callers
// must not write to it, and may keep it. It never blocks.
func (c *Cluster) Nodes() []codec.Node { return c.nodes.Snapshot() }

// learn gives the node map the brokers that a response of our cluster names.
func (c *Cluster) learn(named []codec.Node) {
	if c.nodes.Observe(named...) {
		c.routes.changes.Add(1)
	}
	if c.lostSince.Load() != nil && len(named) > 0 {
		c.lostSince.Store(nil)
	}
}

// syncNodes gives the node map a whole broker list, and reports whether the map has changed.
func (c *Cluster) syncNodes(live []codec.Node, counts int) bool {
	changed := c.nodes.Sync(live, counts)
	if changed {
		c.routes.changes.Add(1)
	}
	c.lostSince.Store(nil)
	return changed
}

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
	if last := c.refusedBy.Load(); last != nil {
		return fmt.Errorf("%s: %w", since, *last)
	}
	return fmt.Errorf("%s", since)
}

func (c *Cluster) readyWindow() time.Duration {
	return readyRefreshes * max(c.opts.MetadataRefresh, minRefresh)
}

// wantRefresh makes the loop that Start began request the broker list soon.
func (c *Cluster) wantRefresh() {
	select {
	case c.wanted <- struct{}{}:
	default: // one is wanted already
	}
}

// BrokerList requests the brokers of the cluster, as the service client, unless that was
// done within the last second. Its error says why there is no list. It blocks for twice
// RequestTimeout at the most, and until ctx ends.
func (c *Cluster) BrokerList(ctx context.Context) error { return c.brokerList(ctx, listRegular) }

// keepNodes refreshes the broker list until ctx ends. After a failure it retries after 1 s, then 2 s, and so on.
// The pause never exceeds MetadataRefresh or one minute, because alerts count the failures.
func (c *Cluster) keepNodes(ctx context.Context) {
	retry := minRefresh
	for {
		err := c.BrokerList(ctx)
		wait := c.opts.MetadataRefresh
		if err != nil {
			wait = min(retry, wait)
			retry = min(2*retry, c.opts.MetadataRefresh, time.Minute)
		} else {
			retry = minRefresh
		}
		timer := time.NewTimer(lookup.Jitter(wait))
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-timer.C:
		case <-c.wanted:
			timer.Stop()
		}
	}
}
