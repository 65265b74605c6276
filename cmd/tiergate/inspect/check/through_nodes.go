// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/internal/output"
	"tiergate/upstream"
	"tiergate/upstream/lookup"
	"tiergate/upstream/oracle"
)

// nodesAtOnce bounds the nodes that are checked at a time.
const nodesAtOnce = 32

// gatewayNode is a broker, and what the gateway offers for it.
type gatewayNode struct {
	broker upstream.Capability
	// advertised is nil if the gateway hides the node.
	advertised *codec.Node
	// fault is empty if clients reach the node through the gateway.
	fault string
	// unconfirmed is true if the address could be that of another listener of the broker.
	unconfirmed bool
	to          kmsg.Requestor
	compared    int
}

// checkNodes checks the bootstrap address and each node's address. It returns the nodes that work, and whether there are any.
func (v *verification) checkNodes(ctx context.Context) (map[int32]oracle.Node, bool) {
	brokers := v.cluster.Brokers
	if err := brokers.WithMechanisms(ctx, brokers.BrokerList(ctx)); err != nil {
		v.report.problemf("the brokers cannot be reached directly, so there is nothing to compare with: %v", v.explain(err))
		return nil, false
	}
	own := brokers.Capabilities(ctx)
	v.waitFor(v.Address)
	offered, err := v.client.begin(ctx, v.Address)
	if err != nil {
		v.report.problemf("bootstrap address %s: %s", v.Address, v.client.explain(err))
		return nil, false
	}
	v.report.clusterID = clusterIDOf(offered)

	// A broker that starts or stops meanwhile is missing from one of the brokers' own lists, and is left out.
	later, err := lookup.Metadata(ctx, v.broker(-1), []string{})
	if err != nil {
		v.report.problemf("the brokers cannot be reached directly, so there is nothing to compare with: %v", v.explain(err))
		return nil, false
	}
	if id := clusterIDOf(later); id != v.report.clusterID {
		v.report.problemf("%s leads to another cluster: its cluster id is %s, and that of the brokers is %s; "+
			"check the address, and upstream.bootstrap_servers of the running gateway", v.Address, v.report.clusterID, id)
		return nil, false
	}

	v.waitFor("the addresses of the nodes")
	var checks errgroup.Group
	checks.SetLimit(nodesAtOnce)
	for _, broker := range own {
		if nodeIn(later, broker.NodeID) == nil {
			continue
		}
		node := &gatewayNode{broker: broker, advertised: nodeIn(offered, broker.NodeID)}
		v.report.nodes = append(v.report.nodes, node)
		checks.Go(func() error {
			node.fault = v.addressFault(ctx, node)
			return nil
		})
	}
	_ = checks.Wait() // Each node has its fault.
	usable := v.reportNodes()
	return usable, len(usable) > 0
}

func clusterIDOf(resp *kmsg.MetadataResponse) string {
	if resp.ClusterID == nil || *resp.ClusterID == "" {
		return "unknown"
	}
	return *resp.ClusterID
}

func nodeIn(resp *kmsg.MetadataResponse, nodeID int32) *codec.Node {
	for _, b := range resp.Brokers {
		if b.NodeID == nodeID {
			return &codec.Node{NodeID: nodeID, Host: b.Host, Port: b.Port}
		}
	}
	return nil
}

// addressFault returns why clients do not reach a node through the gateway, or "".
func (v *verification) addressFault(ctx context.Context, n *gatewayNode) string {
	if n.advertised == nil || listeners.IsRefusingPort(n.advertised.Port) {
		return v.noPort(n)
	}
	own, ownErr := advertisedListeners(ctx, v.broker(n.broker.NodeID), n.broker)
	switch {
	case v.listener != nil && v.listener.IsDirect():
		if v.bypassesDirect(*n.advertised) {
			return "clients bypass the gateway, because the broker advertises the address that tiergate connects to; " +
				"set advertised.listeners of the broker to an address of tiergate, or use a listener that rewrites addresses"
		}
	case strings.EqualFold(n.advertised.Address(), n.broker.Address()), own.has(*n.advertised):
		return v.bypass()
	case v.listener != nil:
		host, port, mapped := listeners.Addresses(*v.listener).Advertised(n.broker.NodeID)
		if !mapped || !strings.EqualFold(host, n.advertised.Host) || port != n.advertised.Port {
			return fmt.Sprintf("the gateway advertises another address than listener %q of the file has; "+
				"reload the gateway, or check with the file that it runs with", v.listener.Name)
		}
	default:
		n.unconfirmed = ownErr != nil && n.broker.Versions.ListOffsets.Highest >= codec.ListOffsetsPendingUpload
	}
	if fault := v.connectionFault(ctx, n); fault != "" {
		return fault
	}
	// A broker refuses to describe any node but itself. Without the ACL, a wrong node shows in the errors for its partitions.
	if ownErr == nil && v.ClientConfig == "" {
		if _, err := advertisedListeners(ctx, n.to, n.broker); errors.Is(err, kerr.InvalidRequest) {
			return "the address leads to another node; " + wrongNodeRemedy
		}
	}
	return ""
}

const wrongNodeRemedy = "check DNS, and the ports of load balancers in front of the gateway"

func (v *verification) noPort(n *gatewayNode) string {
	const fault = "the gateway has no port for the node, so clients cannot reach its partitions; "
	if v.listener == nil || v.listener.IsDirect() {
		return fault + `"tiergate check" with the gateway's configuration prints the keys to add`
	}
	if _, _, mapped := listeners.Addresses(*v.listener).Advertised(n.broker.NodeID); mapped {
		return fault + "the file has one, so reload the gateway"
	}
	return fault + "run this command without --through, which prints the keys to add, and then reload the gateway"
}

func (v *verification) bypass() string {
	fault := "clients bypass the gateway, because " + v.Address + " advertises the broker's own address; " +
		"it is a broker or a plain TCP proxy, or a listener with unmapped_nodes: passthrough"
	if v.listener == nil {
		fault += "; if the brokers advertise a listener with the key direct, check with the configuration file in place of -b"
	}
	return fault
}

// bypassesDirect reports whether an address is that of a broker behind the direct listener. If both have the same port,
// DNS decides where clients go, and connectionFault finds that out.
func (v *verification) bypassesDirect(advertised codec.Node) bool {
	return slices.ContainsFunc(v.listener.Direct, func(r config.Route) bool {
		return r.Listen.Port != r.Broker.Port && strings.EqualFold(r.Broker.String(), advertised.Address())
	})
}

// connectionFault connects to the advertised address of a node, and returns what is wrong there, or "".
func (v *verification) connectionFault(ctx context.Context, n *gatewayNode) string {
	if n.broker.Err != nil {
		return fmt.Sprintf("the broker cannot be reached directly, so there is nothing to compare with: %v", n.broker.Err)
	}
	to, list, err := v.client.metadata(ctx, n.advertised.Address())
	if err != nil {
		return v.client.explain(err)
	}
	if id := clusterIDOf(list); id != v.report.clusterID {
		return fmt.Sprintf("the address leads to another cluster, with the id %s; %s", id, wrongNodeRemedy)
	}
	versions, err := apiVersions(ctx, to, v.options.Software)
	if err != nil {
		return v.client.explain(err)
	}
	if highest := versions[codec.KeyListOffsets]; highest < codec.ListOffsetsPendingUpload {
		return fmt.Sprintf("the address does not offer -6, because its highest ListOffsets version is %d; "+
			"it is a broker or a plain TCP proxy, or earliest_pending_upload is off, or the broker is older than Kafka 3.6", highest)
	}
	n.to = to
	return ""
}

// reportNodes reports each fault once, with its nodes. It returns the other nodes.
func (v *verification) reportNodes() map[int32]oracle.Node {
	usable := map[int32]oracle.Node{}
	var faults output.Groups
	for _, n := range v.report.nodes {
		if n.fault == "" {
			usable[n.broker.NodeID] = oracle.Node{Gateway: n.to, ListOffsets: n.broker.Versions.ListOffsets.Highest}
			continue
		}
		name := fmt.Sprintf("node %d", n.broker.NodeID)
		if n.advertised != nil && !listeners.IsRefusingPort(n.advertised.Port) {
			name += " (" + n.advertised.Address() + ")"
		}
		faults.Add(n.fault, name)
	}
	for _, fault := range slices.Sorted(maps.Keys(faults)) {
		v.report.problemf("%s: %s", output.Listed(faults[fault]), fault)
	}
	if len(v.report.nodes) == 0 {
		v.report.problemf("the broker list is empty: try again when the brokers have started")
	}
	if slices.ContainsFunc(v.report.nodes, func(n *gatewayNode) bool { return n.unconfirmed && n.fault == "" }) {
		v.report.notef("the brokers serve -6 themselves, and their advertised.listeners cannot be read, so it is unknown whether the " +
			"addresses are a gateway's or those of another listener of the brokers; check with the gateway's configuration file in place of -b")
	}
	return usable
}
