// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"slices"
	"time"

	"tiergate/codec"
)

// goneAfter is how long sessions must reach only another cluster before they count as witnesses for brokers that give
// tiergate no cluster id. A refused client returns sooner, and is then led to our brokers if any of them runs.
const goneAfter = 2 * time.Second

var (
	errForeign     = errors.New("the broker belongs to another cluster")
	errNotReplaced = errors.New("no broker of the served cluster returns a broker list, and only another cluster responds")
)

// locate returns an address at which a new connection reaches the cluster to serve. That is ours while it responds
// anywhere. Otherwise it is another cluster, if that has provably replaced ours. found has the addresses that the
// caller has just tried.
func (ident *identity) locate(ctx context.Context, found []destination) (string, error) {
	ours := ident.id.Load()
	known := addressesOf(ident.nodes.Snapshot())
	found = append(found, ident.search(ctx, slices.Concat(ident.opts.BootstrapServers, known), found)...)
	witness := ident.reached.Load()
	ident.noteDestinations(found, witness)

	for _, usable := range []func(destination) bool{ident.reachesOnlyOurs, ident.reachesOurs} {
		if i := slices.IndexFunc(found, usable); i >= 0 {
			return found[i].address, nil
		}
	}
	if ctx.Err() != nil {
		return "", ctx.Err() // An address that was not tried may lead to ours.
	}

	needsWitness := slices.ContainsFunc(found, hasAnonymous)
	if witness != nil {
		for _, d := range found {
			witness.identify(d, known)
		}
	}
	address, list, proven := replacement(found, ident.opts.BootstrapServers, known)
	if !proven {
		// What sessions reach during an outage says nothing about a broker that returns afterwards.
		ident.reached.Store(nil)
		return "", errNotReplaced
	}
	if needsWitness && witness.last.Sub(witness.first) < goneAfter {
		return "", errNotReplaced
	}
	ident.moveTo(ours, list)
	return address, nil
}

// search tries the addresses that are not among tried, until one of them leads to our cluster.
func (ident *identity) search(ctx context.Context, addresses []string, tried []destination) []destination {
	var untried []string
	for _, address := range addresses {
		if !slices.Contains(untried, address) && !slices.ContainsFunc(tried, func(d destination) bool { return d.address == address }) {
			untried = append(untried, address)
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return each(untried, func(address string) destination {
		d := ident.destinationOf(ctx, address)
		if ident.reachesOnlyOurs(d) {
			cancel()
		}
		return d
	})
}

func hasAnonymous(d destination) bool { return slices.ContainsFunc(d.peers, peer.isAnonymous) }

// identify counts the anonymous brokers at an address as brokers of the cluster that the sessions reach. The address of
// a known broker stays anonymous, unless that cluster lists it as its own.
func (s *sighting) identify(d destination, known []string) {
	if slices.Contains(known, d.address) && !s.names(d.address) {
		return
	}
	for i, p := range d.peers {
		if p.isAnonymous() {
			d.peers[i].list = s.list
		}
	}
}

// replacement returns an address and the broker list of the cluster that has replaced ours, which is at none of the
// destinations. An outage looks the same, except that few addresses lead to the other cluster. So the proof is that all
// bootstrap servers lead there, or more than half of the known brokers' addresses.
func replacement(found []destination, servers, known []string) (address string, list listedBrokers, proven bool) {
	if slices.ContainsFunc(found, hasAnonymous) {
		return "", listedBrokers{}, false // That broker may be ours.
	}
	leading := map[string]map[string]bool{} // It has the addresses that lead to each cluster id.
	for _, d := range found {
		for _, p := range d.peers {
			id := p.list.clusterID
			if id == "" || !d.leadsTo(id) {
				continue
			}
			if leading[id] == nil {
				leading[id] = map[string]bool{}
			}
			leading[id][d.address] = true
			if countIn(servers, leading[id]) == len(servers) || 2*countIn(known, leading[id]) > len(known) {
				return d.address, p.list, true
			}
		}
	}
	return "", listedBrokers{}, false
}

func countIn(addresses []string, set map[string]bool) (n int) {
	for _, address := range addresses {
		if set[address] {
			n++
		}
	}
	return n
}

func addressesOf(nodes []codec.Node) []string {
	addresses := make([]string, len(nodes))
	for i, node := range nodes {
		addresses[i] = node.Address()
	}
	return addresses
}

// moveTo makes another cluster ours, unless former is no longer ours. It forgets the former brokers, so that no client
// reaches one that runs again.
func (ident *identity) moveTo(former *string, list listedBrokers) {
	if *former == list.clusterID || !ident.id.CompareAndSwap(former, &list.clusterID) {
		return
	}
	ident.nodes.replace(list.nodes)
	ident.servers.Store(nil)
	ident.reached.Store(nil)
	ident.warned.forget()
	ident.identified.Clear()
	ident.opts.Logger.Warn("the cluster was replaced: its brokers are gone, and tiergate now serves another cluster",
		"former_cluster_id", *former, "cluster_id", list.clusterID, "nodes", describe(ident.nodes.Snapshot()))
}
