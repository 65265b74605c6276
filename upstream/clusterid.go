// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cache"
	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/upstream/login/lockout"
	"tiergate/upstream/lookup"
)

// goneAfter is how long sessions must reach only another cluster before ours counts as stopped, if the service client
// cannot tell. A refused client returns sooner, and is then led to our brokers if any of them runs.
const goneAfter = 2 * time.Second

// foreigners is what a Cluster knows about other Kafka clusters that its addresses lead to.
type foreigners struct {
	// suspected has one element if the bootstrap servers are to be checked.
	suspected chan struct{}

	// servers are the bootstrap servers that lead to another cluster, or may do so.
	servers atomic.Pointer[[]string]
	// reached is the first response of another cluster since the last one of ours, or nil.
	reached  atomic.Pointer[sighting]
	warnedAt atomic.Pointer[time.Time]
}

type sighting struct {
	clusterID string
	at        time.Time
}

// ObserveBrokers learns the broker list of one response to a client, with the brokers' real addresses. If it returns
// false, the list is that of another cluster, and the client must not get it. clusterID is empty if the response
// has none. It never blocks: loops call it.
func (c *Cluster) ObserveBrokers(clusterID string, brokers []codec.Node) bool {
	switch {
	case clusterID == "" && c.hasList() && len(brokers) > 0 && !slices.ContainsFunc(brokers, c.isKnown):
		c.suspect() // Metadata before version 2 has only the addresses to go by.
		return false
	case clusterID == "":
		c.ObserveNodes(brokers...)
	case c.confirm(clusterID):
		c.learn(brokers)
	case !c.hasList() && c.reachedOnly(clusterID) >= goneAfter:
		c.moveTo(listedBrokers{clusterID, brokers})
	default:
		c.avoidServers(clusterID)
		return false
	}
	return true
}

// ObserveNodes learns the brokers that one response to a client names, with their real addresses. Such a response
// does not say which cluster it is from, so if it has another address for a known node, the service client decides.
// What names no broker (node id -1, no host) is ignored. It never blocks: loops call it.
func (c *Cluster) ObserveNodes(named ...codec.Node) {
	switch {
	case c.lostSince.Load() == nil && c.nodes.Has(named): // Almost every response ends here.
	case c.hasList() && slices.ContainsFunc(named, c.isElsewhere):
		c.suspect()
	default:
		c.learn(named)
	}
}

// hasList reports whether the service client's last request for the broker list has succeeded.
func (c *Cluster) hasList() bool { return c.listed.Load() && c.refusedBy.Load() == nil }

func (c *Cluster) isKnown(node codec.Node) bool {
	known, ok := c.nodes.Get(node.NodeID)
	return ok && known.Host == node.Host && known.Port == node.Port
}

func (c *Cluster) isElsewhere(node codec.Node) bool {
	_, ok := c.nodes.Get(node.NodeID)
	return ok && node.Host != "" && !c.isKnown(node)
}

// confirm takes the cluster id of a response, and reports whether it is ours. The first id becomes ours.
func (c *Cluster) confirm(clusterID string) bool {
	if c.id.Load() == nil {
		c.id.CompareAndSwap(nil, new(clusterID))
	}
	if *c.id.Load() != clusterID {
		return false
	}
	if c.foreign.reached.Load() != nil {
		c.foreign.reached.Store(nil)
	}
	return true
}

// reachedOnly takes a response of another cluster, and returns for how long all responses have been from there.
func (c *Cluster) reachedOnly(clusterID string) time.Duration {
	first := c.foreign.reached.Load()
	if first == nil || first.clusterID != clusterID {
		c.foreign.reached.Store(&sighting{clusterID, c.now()})
		return 0
	}
	return c.now().Sub(first.at)
}

// avoidServers leads new sessions to our known brokers, because one session has reached another cluster. It does not
// know through which address, so all bootstrap servers that are not known brokers are avoided until they are checked.
func (c *Cluster) avoidServers(foreignID string) {
	unknown := slices.DeleteFunc(slices.Clone(c.opts.BootstrapServers), func(server string) bool {
		_, known := c.nodes.ByAddress(server)
		return known && !c.mayBeForeign(server)
	})
	c.foreign.servers.Store(&unknown)
	c.warnOfForeign(foreignID)
	c.suspect()
}

// mayBeForeign reports whether a bootstrap server is avoided because it may lead to another cluster.
func (c *Cluster) mayBeForeign(server string) bool {
	return slices.Contains(c.foreignServers(), server)
}

func (c *Cluster) foreignServers() []string {
	if servers := c.foreign.servers.Load(); servers != nil {
		return *servers
	}
	return nil
}

func (c *Cluster) warnOfForeign(foreignID string) {
	now := c.now()
	last := c.foreign.warnedAt.Load()
	if last != nil && now.Sub(*last) < warnEvery || !c.foreign.warnedAt.CompareAndSwap(last, &now) {
		return
	}
	c.opts.Logger.Warn("a bootstrap server or a broker's address leads to another cluster; "+
		"tiergate keeps serving the first cluster until its brokers have stopped; "+
		"to move now, replace all of upstream.bootstrap_servers and reload, or restart tiergate",
		"cluster_id", *c.id.Load(), "other_cluster_id", foreignID)
}

// suspect makes the loop that Start began check the bootstrap servers soon.
func (c *Cluster) suspect() {
	select {
	case c.foreign.suspected <- struct{}{}:
	default: // a check is wanted already
	}
}

// watchServers checks the bootstrap servers after a suspicion, at most once in minRefresh, until ctx ends. While one
// of them is avoided, it also checks them every MetadataRefresh.
func (c *Cluster) watchServers(ctx context.Context) {
	for {
		var again <-chan time.Time
		if len(c.foreignServers()) > 0 {
			again = time.After(c.opts.MetadataRefresh)
		}
		select {
		case <-ctx.Done():
			return
		case <-c.foreign.suspected:
		case <-again:
		}
		if c.listed.Load() { // Otherwise tiergate may lack a login, and cannot read a cluster id.
			var listing sync.WaitGroup
			listing.Go(func() { _ = c.brokerList(ctx, listRecheck) }) // A broker may only have moved.
			c.checkServers(ctx)
			listing.Wait()
		}
		if program.Sleep(ctx, minRefresh) != nil {
			return
		}
	}
}

// checkServers finds out which bootstrap servers lead to another cluster, and whether that has replaced ours.
func (c *Cluster) checkServers(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, c.opts.RequestTimeout)
	defer cancel()
	lists := each(c.opts.BootstrapServers, func(server string) listedBrokers {
		list, _ := c.brokerListOf(limited, server) // A server without a list keeps its state.
		return list
	})

	var avoided []string
	for i, server := range c.opts.BootstrapServers {
		if c.isForeign(lists[i]) || lists[i].nodes == nil && c.mayBeForeign(server) {
			avoided = append(avoided, server)
		}
	}
	c.foreign.servers.Store(&avoided)
	// The service client's open connections do not show whether new ones still reach our cluster.
	if slices.ContainsFunc(lists, c.isForeign) {
		limited, cancel := context.WithTimeout(ctx, 2*c.opts.RequestTimeout)
		defer cancel()
		_, _ = c.client.restart(limited, lookup.BrokersRequest()) // After a failure, the next check tries again.
	}
}

// seeds returns the addresses at which a new client of our own finds our cluster.
func (c *Cluster) seeds() []string {
	seeds := slices.DeleteFunc(slices.Clone(c.opts.BootstrapServers), c.mayBeForeign)
	if len(seeds) > 0 {
		return seeds
	}
	for _, node := range c.nodes.Snapshot() {
		seeds = append(seeds, node.Address())
	}
	if len(seeds) == 0 {
		return c.opts.BootstrapServers
	}
	return seeds
}

// survivor returns an address at which a new connection reaches our cluster, or "" if that cluster has stopped. An
// error means that this is not known.
func (c *Cluster) survivor(ctx context.Context) (string, error) {
	addresses := slices.Clone(c.opts.BootstrapServers)
	for _, node := range c.nodes.Snapshot() {
		addresses = append(addresses, node.Address())
	}
	limited, cancel := context.WithTimeout(ctx, c.opts.RequestTimeout)
	defer cancel()
	errs := each(addresses, func(address string) error {
		if err := limited.Err(); err != nil {
			return err
		}
		list, err := c.brokerListOf(limited, address)
		if err == nil && c.isForeign(list) {
			return errForeign
		}
		if err == nil {
			cancel() // One is enough.
		}
		return err
	})

	if i := slices.Index(errs, nil); i >= 0 {
		return addresses[i], nil
	}
	for _, err := range errs {
		if errors.Is(err, kerr.SaslAuthenticationFailed) || errors.As(err, new(*lockout.Error)) {
			return "", fmt.Errorf("the bootstrap servers lead to another cluster, and a broker of the first one may still run: %w", err)
		}
	}
	return "", ctx.Err()
}

var errForeign = errors.New("the broker belongs to another cluster")

// moveTo makes another cluster ours. It forgets the former brokers, so that no client reaches one that runs again.
func (c *Cluster) moveTo(list listedBrokers) {
	former := c.id.Swap(&list.clusterID)
	if *former == list.clusterID {
		return
	}
	var nodes cache.Nodes
	nodes.Observe(list.nodes...)
	c.nodes.CopyFrom(&nodes)
	c.routes.lastReached.Purge()
	c.routes.changes.Add(1)
	c.missing.forget()
	c.foreign.servers.Store(nil)
	c.foreign.reached.Store(nil)
	c.foreign.warnedAt.Store(nil)
	c.opts.Logger.Warn("the cluster was replaced: its brokers are gone, and tiergate now serves another cluster",
		"former_cluster_id", *former, "cluster_id", list.clusterID, "nodes", describe(c.nodes.Snapshot()))
}
