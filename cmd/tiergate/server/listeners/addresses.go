// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package listeners derives from a configuration what tiergate listens on, what it advertises, and
// which broker is behind each address. It opens no connection.
package listeners

import (
	"fmt"
	"slices"

	"tiergate/codec"
	"tiergate/config"
	"tiergate/rewrite"
)

// socket is an address that a listener binds, and the target of its clients. The target is a node, or the broker of a
// direct listener. If neither is set, a bootstrap connection or the TLS server name selects the broker.
type socket struct {
	bind   config.HostPort
	nodeID int32  // -1: none
	broker string // "": none
}

// sockets returns every address that a listener binds.
func sockets(l config.Listener) []socket {
	all := []socket{{l.Bootstrap, -1, ""}}
	switch l.Kind() {
	case config.KindRange:
		for i := range l.Nodes.Count() {
			all = append(all, socket{config.HostPort{Host: l.Nodes.Host, Port: l.Nodes.First + uint16(i)}, l.FirstNodeID + i, ""})
		}
	case config.KindAddresses:
		for _, a := range l.NodeAddresses {
			all = append(all, socket{a.Bind, a.NodeID, ""})
		}
	case config.KindSNI:
		all[0].bind = l.SNI.Bind
	case config.KindDirect:
		all = nil
		for _, r := range l.Direct {
			all = append(all, socket{r.Listen, -1, r.Broker.String()})
		}
	}
	return all
}

// All returns the listeners of all clusters.
func All(c *config.Config) []config.Listener {
	var all []config.Listener
	for _, of := range c.All() {
		all = append(all, of.Listeners...)
	}
	return all
}

// Ports returns every port that a configuration listens on, sorted and without duplicates.
func Ports(c *config.Config) []int32 {
	all := []int32{int32(c.Admin.Address.Port)}
	for _, l := range All(c) {
		for _, s := range sockets(l) {
			all = append(all, int32(s.bind.Port))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Addresses returns what a listener advertises for each node.
func Addresses(l config.Listener) rewrite.Addresses {
	switch l.Kind() {
	case config.KindAddresses:
		nodes := make(map[int32]rewrite.Address, len(l.NodeAddresses))
		for _, a := range l.NodeAddresses {
			nodes[a.NodeID] = rewrite.Address{Host: a.Advertised.Host, Port: int32(a.Advertised.Port)}
		}
		return rewrite.NewNodeTable(nodes)
	case config.KindSNI:
		return nodeNames(l)
	case config.KindRange, config.KindDirect:
	}
	return rewrite.PortRange{Host: string(l.AdvertisedHost), FirstNodeID: l.FirstNodeID, FirstPort: int32(l.Nodes.First), Count: l.Nodes.Count()}
}

func nodeNames(l config.Listener) rewrite.NodeNames {
	return rewrite.NodeNames{Before: l.SNI.NodeHost.Before, After: l.SNI.NodeHost.After, Port: l.SNI.AdvertisedPort}
}

// Host is a host that is advertised to clients, and its key in the configuration.
type Host struct{ Key, Name string }

// Hosts lists the advertised hosts of a listener and its bootstrap host. For a
// pattern with a node id it lists one example.
func Hosts(l config.Listener) []Host {
	switch l.Kind() {
	case config.KindRange:
		return []Host{{"advertised_host", string(l.AdvertisedHost)}}
	case config.KindAddresses:
		var hosts []Host
		for _, a := range l.NodeAddresses {
			if !slices.ContainsFunc(hosts, func(h Host) bool { return h.Name == a.Advertised.Host }) {
				hosts = append(hosts, Host{fmt.Sprintf("node_addresses[%d]", a.NodeID), a.Advertised.Host})
			}
		}
		return hosts
	case config.KindSNI:
		return []Host{{"sni.bootstrap_host", string(l.SNI.BootstrapHost)}, {"sni.node_host, such as", l.SNI.NodeHost.Host(0)}}
	case config.KindDirect:
	}
	return nil
}

// VerifiedHosts lists the hosts for which clients of a listener verify its certificate, given the cluster's nodes.
// Clients of a direct listener get the nodes' own hosts, of which only some may lead to this tiergate.
func VerifiedHosts(l config.Listener, nodes []codec.Node) []string {
	var hosts []string
	switch l.Kind() {
	case config.KindSNI:
		hosts = append(hosts, string(l.SNI.BootstrapHost))
		for _, n := range nodes {
			hosts = append(hosts, l.SNI.NodeHost.Host(n.NodeID))
		}
	case config.KindDirect:
		for _, n := range nodes {
			hosts = append(hosts, n.Host)
		}
	case config.KindRange, config.KindAddresses:
		for _, h := range Hosts(l) {
			hosts = append(hosts, h.Name)
		}
	}
	return hosts
}
