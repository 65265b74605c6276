// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package findings

import (
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cmd/tiergate/server/certs"
	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/rewrite"
	"tiergate/upstream"
)

// Report has the findings for a configuration.
type Report struct {
	// Clusters are in the order of the configuration.
	Clusters     []Cluster
	Certificates []certs.Life
	// TLS has the certificates of the listeners. If it is nil, they are not checked.
	TLS *certs.Store
}

// Problems are faults that clients notice, and hazards that nobody has chosen.
func (f Report) Problems() []string {
	return append(Each(f.Clusters, Cluster.problems), f.CertificateProblems()...)
}

// Each returns the lines of every cluster, each after the cluster's name if it has one. C is Cluster, or embeds it.
func Each[C interface{ name() config.Name }](all []C, lines func(C) []string) []string {
	var list []string
	for _, b := range all {
		for _, line := range lines(b) {
			if b.name() != "" {
				line = fmt.Sprintf("cluster %q: %s", b.name(), line)
			}
			list = append(list, line)
		}
	}
	return list
}

func (b Cluster) name() config.Name { return b.Name }

func (b Cluster) problems() []string {
	return b.WithLastProblems(slices.Concat(b.BrokerProblems(), b.ConfigProblems(), b.SecretProblems()))
}

// BrokerProblems reports the brokers that clients cannot use for -6, or cannot tell apart.
func (b Cluster) BrokerProblems() []string {
	var list []string
	named := map[string]string{}
	for _, r := range b.Rows() {
		name := BrokerName(r.Capability)
		switch by, why := SupportOf(r.Capability, b.EarliestPendingUpload); by {
		case Unreachable:
			list = append(list, fmt.Sprintf("%s cannot be reached: %s", name, why))
		case Unsupported:
			list = append(list, fmt.Sprintf("-6 is unsupported at %s: %s", name, why))
		case Unknown:
			continue
		case Native, Synthesised, Off:
		}
		if errors.Is(r.RemoteStorageErr, kerr.InvalidRequest) { // of a request for the config of this node id
			list = append(list, name+" is another broker: its address leads to one with a different node id; check DNS, upstream.hosts, "+
				"upstream.connect_to, upstream.tls.server_name, and load balancers in front of the brokers")
		}
		if first, ok := named[r.Address()]; ok {
			list = append(list,
				fmt.Sprintf("%s has the same address as %s, so clients cannot distinguish them: check advertised.listeners of the brokers",
					name, first))
		}
		named[r.Address()] = name
	}
	return list
}

// ExposesSecret reports whether the service client's secret leaves this machine unencrypted, and nobody has chosen that.
// Without upstream.tls, that is the only insecure setting.
func (b Cluster) ExposesSecret() bool {
	if b.Upstream.TLS != nil || b.Config.ChoosesPlaintext(b.Name) {
		return false
	}
	return slices.ContainsFunc(b.Rows(), func(r Row) bool { return !b.Upstream.OnLoopback(r.Address()) }) ||
		slices.ContainsFunc(b.Upstream.BootstrapServers, func(a config.HostPort) bool { return !b.Upstream.OnLoopback(a.String()) })
}

// SecretProblems reports the insecure settings if the cluster ExposesSecret.
func (b Cluster) SecretProblems() []string {
	var list []string
	for _, text := range clusters.Insecure(b.NamedCluster) {
		if b.ExposesSecret() {
			list = append(list, text+"; if this network needs no encryption, set upstream.tls: false")
		}
	}
	return list
}

// WithLastProblems completes a list of problems. It adds a failed broker list only if no earlier problem can explain it.
func (b Cluster) WithLastProblems(list []string) []string {
	for _, fault := range b.TieredFaults {
		list = append(list, "-5 and -6 cannot be computed for Kafka 3.6 to 3.8: "+fault.Error())
	}
	if b.ListErr != nil && len(list) == 0 {
		list = append(list, b.ListErr.Error())
	}
	for _, l := range b.Listeners {
		if l.IsDirect() {
			continue
		}
		advertised := listeners.Addresses(l)
		list = append(list, loops(l, advertised, b.Known())...)
		if text := b.UnmappedNodes(l); text != "" && l.UnmappedNodes == rewrite.UnmappedReject {
			list = append(list, text)
		}
	}
	return list
}

// loops reports nodes whose own address is what a listener advertises for them.
func loops(l config.Listener, advertised rewrite.Addresses, nodes []codec.Node) []string {
	var list []string
	for _, n := range nodes {
		host, port, mapped := advertised.Advertised(n.NodeID)
		if mapped && net.JoinHostPort(host, strconv.Itoa(int(port))) == n.Address() {
			list = append(list,
				fmt.Sprintf("node %d (%s) advertises the same address as listener %q does for it, so connections may reach the wrong one: "+
					"if bootstrap_servers is an address of tiergate, set it to the brokers; otherwise change the host or ports of the listener",
					n.NodeID, n.Address(), l.Name))
		}
	}
	return list
}

// UnmappedNodes names the nodes that a listener has no address for, and the effect on
// clients. It is empty if there are none.
func (b Cluster) UnmappedNodes(l config.Listener) string {
	advertised := listeners.Addresses(l)
	var names []string
	var ids []int32
	for _, n := range b.Known() {
		if _, _, mapped := advertised.Advertised(n.NodeID); !mapped {
			names = append(names, fmt.Sprintf("node %d (%s)", n.NodeID, n.Address()))
			ids = append(ids, n.NodeID)
		}
	}
	if len(names) == 0 {
		return ""
	}
	text := fmt.Sprintf("listener %q has no address for %s, so ", l.Name, strings.Join(names, ", "))
	switch {
	case l.UnmappedNodes == rewrite.UnmappedHide:
		return text + "they are hidden from clients (unmapped_nodes: hide)"
	case l.UnmappedNodes == rewrite.UnmappedPassthrough:
		return text + "these addresses are passed through to clients (unmapped_nodes: passthrough)"
	case l.Kind() == config.KindAddresses:
		return text + "clients cannot connect there: add them to node_addresses"
	}
	return text + "clients cannot connect there: " + widerRange(l, ids, listeners.Ports(b.Config))
}

// widerRange suggests a port range that also covers the given nodes, and in which the other nodes keep their ports.
// used lists the ports of the configuration.
func widerRange(l config.Listener, ids, used []int32) string {
	least, most := min(slices.Min(ids), l.FirstNodeID), slices.Max(ids)
	first := int64(l.Nodes.First) - (int64(l.FirstNodeID) - int64(least))
	last := max(int64(l.Nodes.Last), int64(l.Nodes.First)+int64(most)-int64(l.FirstNodeID))
	if first < 1 || last > math.MaxUint16 {
		return fmt.Sprintf("no range with node %d at port %d can include them, since ports are from 1 to 65535; add another listener for them, with first_node_id: %d",
			l.FirstNodeID, l.Nodes.First, slices.Min(ids))
	}
	for _, port := range used {
		if p := int64(port); first <= p && p <= last && (p < int64(l.Nodes.First) || p > int64(l.Nodes.Last)) {
			return fmt.Sprintf("a range that includes them would have port %d, which this configuration already uses; "+
				"move the range with nodes and first_node_id, or use node_addresses", port)
		}
	}
	wider := fmt.Sprintf("nodes: %q", net.JoinHostPort(l.Nodes.Host, fmt.Sprintf("%d-%d", first, last)))
	if least < l.FirstNodeID {
		wider = fmt.Sprintf("first_node_id: %d and %s", least, wider)
	}
	return "set " + wider
}

// BrokerName names a broker in a sentence.
func BrokerName(c upstream.Capability) string {
	if c.NodeID < 0 {
		return c.Address()
	}
	return fmt.Sprintf("node %d (%s)", c.NodeID, c.Address())
}
