// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package listeners

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"tiergate/codec"
	"tiergate/config"
	"tiergate/internal/output"
)

// Row is one line of the map of addresses.
type Row struct {
	// Cluster is empty if there is only one.
	Cluster  string
	Listener string
	// Serves is "bootstrap", "node 3", "nodes 10-99", "other nodes" or "direct".
	Serves string
	// Advertised is the address in responses to clients, or "-".
	Advertised string
	// Listens is the address that is bound.
	Listens string
	// Broker is the broker's address, or "not known yet".
	Broker string
}

const (
	brokerUnknown = "not known yet"
	// unknownRun is the least number of consecutive nodes without a known broker that share
	// a line.
	unknownRun = 4
)

// Map lists the addresses of a cluster's listeners and the broker that each serves.
// nodes are the brokers known so far.
func Map(of config.NamedCluster, nodes []codec.Node) []Row {
	known := make(map[int32]string, len(nodes))
	for _, n := range nodes {
		known[n.NodeID] = n.Address()
	}
	var rows []Row
	for _, l := range of.Listeners {
		list := []Row{{
			Serves: "bootstrap", Advertised: "-", Listens: l.Bootstrap.String(),
			Broker: "any of " + strings.Join(BootstrapServers(of), ", "),
		}}
		switch l.Kind() {
		case config.KindRange:
			list = append(list, nodeRows(l, known)...)
		case config.KindAddresses:
			for _, a := range l.NodeAddresses {
				list = append(list, Row{
					Serves: nodeName(a.NodeID), Advertised: a.Advertised.String(),
					Listens: a.Bind.String(), Broker: cmp.Or(known[a.NodeID], brokerUnknown),
				})
			}
		case config.KindSNI:
			list[0].Listens = fmt.Sprintf("%v for %s", l.SNI.Bind, l.SNI.BootstrapHost)
			list = append(list, nameRows(l, nodes)...)
		case config.KindDirect:
			list = list[:0]
			for _, r := range l.Direct {
				list = append(list, Row{Serves: "direct", Advertised: "-", Listens: r.Listen.String(), Broker: r.Broker.String()})
			}
		}
		for _, r := range list {
			r.Cluster = string(of.Name)
			r.Listener = string(l.Name)
			rows = append(rows, r)
		}
	}
	return rows
}

// nameRows returns a row for each known node, and one for all others.
func nameRows(l config.Listener, nodes []codec.Node) []Row {
	row := func(serves, host, broker string) Row {
		return Row{
			Serves: serves, Advertised: net.JoinHostPort(host, strconv.Itoa(int(l.SNI.AdvertisedPort))),
			Listens: fmt.Sprintf("%v for %s", l.SNI.Bind, host), Broker: broker,
		}
	}
	var rows []Row
	for _, n := range nodes {
		rows = append(rows, row(nodeName(n.NodeID), l.SNI.NodeHost.Host(n.NodeID), n.Address()))
	}
	return append(rows, row("other nodes", l.SNI.NodeHost.String(), brokerUnknown))
}

// nodeRows returns a row for each known node, and for each unknown node or long run of them.
func nodeRows(l config.Listener, known map[int32]string) []Row {
	var rows []Row
	for i, run := int32(0), int32(0); i < l.Nodes.Count(); i += run {
		id, port := l.FirstNodeID+i, int32(l.Nodes.First)+i
		for run = 0; i+run < l.Nodes.Count() && known[id+run] == ""; {
			run++
		}
		serves, ports := fmt.Sprintf("nodes %d-%d", id, id+run-1), fmt.Sprintf("%d-%d", port, port+run-1)
		if run < unknownRun {
			serves = nodeName(id)
			ports = fmt.Sprint(port)
			run = 1
		}
		rows = append(rows, Row{
			Serves: serves, Advertised: net.JoinHostPort(string(l.AdvertisedHost), ports), Listens: net.JoinHostPort(l.Nodes.Host, ports),
			Broker: cmp.Or(known[id], brokerUnknown),
		})
	}
	return rows
}

// BootstrapServers returns those of a cluster as HOST:PORT.
func BootstrapServers(of config.NamedCluster) []string {
	return output.Texts(of.Upstream.BootstrapServers, config.HostPort.String)
}

// PrintMap writes the map as a table.
func PrintMap(w io.Writer, rows []Row) error {
	if len(rows) == 0 { // the monitor alone
		return nil
	}
	lines := [][]string{{"CLUSTER", "LISTENER", "SERVES", "ADVERTISED AS", "LISTENS ON", "BROKER"}}
	for _, r := range rows {
		lines = append(lines, []string{r.Cluster, r.Listener, r.Serves, r.Advertised, r.Listens, r.Broker})
	}
	table := output.Table{Lines: lines}
	if !slices.ContainsFunc(rows, func(r Row) bool { return r.Cluster != "" }) {
		table.Hidden = []int{0}
	}
	_, err := io.WriteString(w, table.String())
	return err
}

// LogChanges logs the addresses of each listener that was not there before, and the names of those that are gone.
func LogChanges(log *slog.Logger, now, before []config.Listener) {
	for _, l := range now {
		if !slices.ContainsFunc(before, func(old config.Listener) bool { return reflect.DeepEqual(old, l) }) {
			log.Info("listening", append([]any{"listener", l.Name}, listens(l)...)...)
		}
	}
	for _, old := range before {
		if !slices.ContainsFunc(now, func(l config.Listener) bool { return l.Name == old.Name }) {
			log.Info("no longer listening", "listener", old.Name)
		}
	}
}

// listens returns a listener's addresses as log attributes.
func listens(l config.Listener) []any {
	switch l.Kind() {
	case config.KindAddresses:
		nodes := make([]string, len(l.NodeAddresses))
		for i, a := range l.NodeAddresses {
			nodes[i] = fmt.Sprintf("%d at %v advertised as %v", a.NodeID, a.Bind, a.Advertised)
		}
		return []any{
			"bootstrap", l.Bootstrap.String(),
			"node_addresses", strings.Join(nodes, ", "), "unmapped_nodes", l.UnmappedNodes.String(),
		}
	case config.KindSNI:
		return []any{
			"sni", l.SNI.Bind.String(), "bootstrap_host", string(l.SNI.BootstrapHost), "node_host", l.SNI.NodeHost.String(),
			"advertised_port", l.SNI.AdvertisedPort,
		}
	case config.KindDirect:
		routes := make([]string, len(l.Direct))
		for i, r := range l.Direct {
			routes[i] = r.Listen.String() + " to " + r.Broker.String()
		}
		return []any{"direct", strings.Join(routes, ", ")}
	case config.KindRange:
	}
	return []any{
		"bootstrap", l.Bootstrap.String(), "nodes", l.Nodes.String(), "first_node_id", l.FirstNodeID,
		"advertised_host", l.AdvertisedHost, "unmapped_nodes", l.UnmappedNodes.String(),
	}
}
