// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
)

// identity decides which Kafka cluster is served, and knows which addresses lead to other ones. It is safe for concurrent use.
type identity struct {
	opts          *Options
	nodes         *nodeMap
	destinationOf func(ctx context.Context, address string) destination

	// id is that of the cluster that is served, or nil.
	id atomic.Pointer[string]
	// suspected has one element if the bootstrap servers are to be checked.
	suspected chan struct{}

	// servers are the bootstrap servers that lead to another cluster, or may do so.
	servers atomic.Pointer[[]string]
	// reached is what sessions have seen of another cluster since the last response of ours, or nil.
	reached atomic.Pointer[sighting]
	// warned has a key for each address that the log has named, and the empty key for the general warning.
	warned warnings[string]
	// identified has the addresses at which our own client has found only another cluster. No bootstrap session goes there.
	identified sync.Map
}

// sighting is a run of responses from one other cluster. It is immutable.
type sighting struct {
	// list is that of the last response.
	list        listedBrokers
	first, last time.Time
}

// names reports whether the other cluster lists a broker at an address.
func (s *sighting) names(address string) bool {
	return slices.ContainsFunc(s.list.nodes, func(node codec.Node) bool { return node.Address() == address })
}

// ObserveBrokers learns the broker list of one response to a client, with the brokers' real addresses. If it returns
// false, the list is that of another cluster, and the client must not get it. clusterID is empty if the response
// has none. It never blocks: loops call it.
func (c *Cluster) ObserveBrokers(clusterID string, brokers []codec.Node) bool {
	switch {
	case clusterID == "" && c.distrustsSessions() && len(brokers) > 0 && !slices.ContainsFunc(brokers, c.nodes.isKnown):
		c.identity.suspect() // Metadata before version 2 has only the addresses to go by.
		return false
	case clusterID == "":
		c.ObserveNodes(brokers...)
	case c.identity.confirm(clusterID):
		c.nodes.learn(brokers)
	default:
		c.identity.noteSighting(listedBrokers{clusterID, slices.Clone(brokers)})
		c.identity.avoidServers(clusterID)
		return false
	}
	return true
}

// ObserveNodes learns the brokers that one response to a client names, with their real addresses. Such a response
// does not say which cluster it is from, so if it has another address for a known node, the service client decides.
// What names no broker (node id -1, no host) is ignored. It never blocks: loops call it.
func (c *Cluster) ObserveNodes(named ...codec.Node) {
	switch {
	case c.nodes.lostSince.Load() == nil && c.nodes.Has(named): // Almost every response ends here.
	case c.distrustsSessions() && slices.ContainsFunc(named, c.nodes.isElsewhere):
		c.identity.suspect()
	case len(c.identity.foreignServers()) > 0: // A new node may be one of the other cluster, so it waits for a broker list.
	default:
		c.nodes.learn(named)
	}
}

// distrustsSessions reports whether a response without a cluster id is too weak to change a known address. That holds
// during an outage too, when only another cluster can respond. Without a login, sessions are the only source.
func (c *Cluster) distrustsSessions() bool {
	last := c.nodes.refusedBy.Load()
	return len(c.identity.foreignServers()) > 0 || c.nodes.listed.Load() && (last == nil || !IsLoginError(*last))
}

// confirm takes the cluster id of a response, and reports whether it is ours. The first id becomes ours.
func (ident *identity) confirm(clusterID string) bool {
	if ident.id.Load() == nil {
		ident.id.CompareAndSwap(nil, new(clusterID))
	}
	if *ident.id.Load() != clusterID {
		return false
	}
	if ident.reached.Load() != nil {
		ident.reached.Store(nil)
	}
	return true
}

// noteSighting takes a session's response from another cluster.
func (ident *identity) noteSighting(list listedBrokers) {
	now := ident.opts.Now()
	next := &sighting{list: list, first: now, last: now}
	before := ident.reached.Load()
	if before != nil && before.list.clusterID == list.clusterID {
		next.first = before.first
	}
	ident.reached.CompareAndSwap(before, next) // A response of ours may have ended the run meanwhile.
}

// avoidServers leads new sessions to our known brokers, because one session has reached another cluster. It does not
// know through which address, so all bootstrap servers that are not known brokers are avoided until they are checked.
func (ident *identity) avoidServers(foreignID string) {
	unknown := slices.DeleteFunc(slices.Clone(ident.opts.BootstrapServers), func(server string) bool {
		_, known := ident.nodes.ByAddress(server)
		return known && !ident.mayBeForeign(server)
	})
	ident.servers.Store(&unknown)
	ident.warnOfForeign(foreignID)
	ident.suspect()
}

// mayBeForeign reports whether a bootstrap server is avoided because it may lead to another cluster.
func (ident *identity) mayBeForeign(server string) bool {
	return slices.Contains(ident.foreignServers(), server)
}

func (ident *identity) foreignServers() []string {
	if servers := ident.servers.Load(); servers != nil {
		return *servers
	}
	return nil
}

func (ident *identity) warnOfForeign(foreignID string) {
	if !ident.warned.due("", ident.opts.Now()) {
		return
	}
	ident.opts.Logger.Warn("a bootstrap server or a broker's address leads to another cluster; "+
		"tiergate keeps serving the first cluster until that has stopped and all bootstrap servers lead to the other one; "+
		"to move now, replace all of upstream.bootstrap_servers and reload, or restart tiergate",
		"cluster_id", *ident.id.Load(), "other_cluster_id", foreignID, "avoided_servers", strings.Join(ident.foreignServers(), ","))
}

// suspect makes the loop that Start began check the bootstrap servers soon.
func (ident *identity) suspect() {
	select {
	case ident.suspected <- struct{}{}:
	default: // a check is wanted already
	}
}

// watchServers checks the bootstrap servers after a suspicion, at most once in minRefresh, until ctx ends. While one
// of them is avoided, it also checks them every MetadataRefresh.
func (c *Cluster) watchServers(ctx context.Context) {
	for {
		var again <-chan time.Time
		if len(c.identity.foreignServers()) > 0 {
			again = time.After(c.opts.MetadataRefresh)
		}
		select {
		case <-ctx.Done():
			return
		case <-c.identity.suspected:
		case <-again:
		}
		var listing sync.WaitGroup
		if c.nodes.listed.Load() { // Otherwise tiergate may lack a login.
			listing.Go(func() { _ = c.nodes.brokerList(ctx, listRecheck) }) // A broker may only have moved.
		}
		c.checkServers(ctx)
		listing.Wait()
		if program.Sleep(ctx, minRefresh) != nil {
			return
		}
	}
}

// checkServers finds out which bootstrap servers lead to another cluster, and whether that has replaced ours.
func (c *Cluster) checkServers(ctx context.Context) {
	ours := c.identity.id.Load()
	found := each(c.opts.BootstrapServers, func(server string) destination { return c.destinationOf(ctx, server) })
	witness := c.identity.reached.Load()
	c.identity.noteDestinations(found, witness)
	if slices.ContainsFunc(found, c.identity.reachesOurs) || witness == nil && !slices.ContainsFunc(found, c.identity.reachesOther) {
		return
	}

	// The service client's open connections do not show whether new ones still reach our cluster.
	address, err := c.identity.locate(ctx, found)
	if err != nil || c.identity.id.Load() == ours {
		return
	}
	limited, cancel := context.WithTimeout(ctx, 2*c.opts.RequestTimeout)
	defer cancel()
	_, _ = c.client.rejoin(limited, lookup.BrokersRequest(), address) // After a failure, the next refresh tries again.
	c.nodes.wantRefresh()
}

// noteDestinations logs the addresses that lead to another cluster, and avoids the bootstrap servers among them. A
// server without a broker list keeps its state. witness may be nil.
func (ident *identity) noteDestinations(found []destination, witness *sighting) {
	avoided := slices.Clone(ident.foreignServers())
	for _, d := range found {
		other := ident.otherClusterAt(d)
		if ident.reachesOurs(d) || hasAnonymous(d) {
			ident.identified.Delete(d.address)
		} else if other != "" {
			ident.identified.Store(d.address, true)
		}
		if other == "" && witness != nil && hasAnonymous(d) && witness.names(d.address) {
			other = witness.list.clusterID
		}
		switch {
		case other != "":
			ident.nameForeign(d.address, other)
			avoided = append(avoided, d.address)
		case ident.reachesOurs(d):
			avoided = slices.DeleteFunc(avoided, func(server string) bool { return server == d.address })
		}
	}
	servers := slices.DeleteFunc(slices.Clone(ident.opts.BootstrapServers), func(server string) bool { return !slices.Contains(avoided, server) })
	ident.servers.Store(&servers)
}

// nameForeign tells the operator which address to correct, once in warnEvery.
func (ident *identity) nameForeign(address, foreignID string) {
	if !ident.warned.due(address, ident.opts.Now()) {
		return
	}
	ident.opts.Logger.Warn("the broker at this address belongs to another cluster",
		"address", address, "bootstrap_server", slices.Contains(ident.opts.BootstrapServers, address),
		"cluster_id", *ident.id.Load(), "other_cluster_id", foreignID)
}

// seeds returns the addresses at which a new client of our own finds our cluster.
func (ident *identity) seeds() []string {
	seeds := slices.DeleteFunc(slices.Clone(ident.opts.BootstrapServers), ident.mayBeForeign)
	if len(seeds) > 0 {
		return seeds
	}
	seeds = addressesOf(ident.nodes.Snapshot())
	if len(seeds) == 0 {
		return ident.opts.BootstrapServers
	}
	return seeds
}
