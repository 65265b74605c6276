// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/cmd/tiergate/shell"
	"tiergate/codec"
	"tiergate/upstream"
	"tiergate/upstream/lookup"
)

// tiergate adds no mark of its own to responses, so this file recognizes a gateway by the changes that it must make. In
// front of Kafka 4.2 or later, it changes only the addresses. Such a gateway is not recognized if the user may not read
// the brokers' configs, or if its listener leaves the addresses unchanged.

// These versions came with Kafka 4.2, as version 11 of ListOffsets did. Brokers serve both APIs themselves, so an older
// controller does not lower them. Source: OffsetFetchRequest.json, ShareFetchRequest.json.
const offsetFetchOf42, shareFetchOf42 = 10, 2

// probeGateway returns why the brokers of -b must be a gateway, or "". It asks one node.
func (b Cluster) probeGateway(ctx context.Context, of *clusters.Cluster, software string) string {
	i := slices.IndexFunc(b.Nodes, func(c upstream.Capability) bool { return c.Err == nil && c.NodeID >= 0 })
	if !b.bare || i < 0 {
		return ""
	}
	node := b.Nodes[i]
	to := directBroker{of.Brokers, node.NodeID}
	if node.Versions.ListOffsets.Highest >= codec.ListOffsetsPendingUpload {
		versions, err := apiVersions(ctx, to, software)
		if err == nil && versions[int16(kmsg.OffsetFetch)] < offsetFetchOf42 && versions[codec.KeyShareFetch] < shareFetchOf42 {
			return "it offers -6, but its other APIs are those of a Kafka before 4.2"
		}
	}
	own, err := advertisedListeners(ctx, to, node)
	if advertised := (codec.Node{Host: node.Host, Port: node.Port}); err == nil && !own.mayHave(advertised) {
		return fmt.Sprintf("it advertises %s for node %d, whose own advertised.listeners are %s", node.Address(), node.NodeID, strings.Join(own, ","))
	}
	return ""
}

// isGateway reports whether -b names a gateway.
func (f Report) isGateway() bool { return len(f.Clusters) > 0 && f.Clusters[0].gateway != "" }

// gatewayNotes say that -b names a gateway.
func (b Cluster) gatewayNotes() []string {
	if b.gateway == "" {
		return nil
	}
	address := b.Upstream.BootstrapServers[0].String()
	return []string{fmt.Sprintf("%s is a gateway, not a broker: %s. To verify its offsets, run: "+
		"tiergate check -b BROKER:PORT --through %s", address, b.gateway, shell.Line(address))}
}

// apiVersions returns the highest version of each API.
func apiVersions(ctx context.Context, to kmsg.Requestor, software string) (map[int16]int16, error) {
	ctx, cancel := context.WithTimeout(ctx, addressTime)
	defer cancel()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "tiergate", software
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	highest := map[int16]int16{}
	for _, api := range resp.ApiKeys {
		highest[api.ApiKey] = api.MaxVersion
	}
	return highest, kerr.ErrorForCode(resp.ErrorCode)
}

// ownListeners are the entries of a broker's advertised.listeners, such as SSL://kafka-0:9093.
type ownListeners []string

// advertisedListeners returns what a broker advertises according to its own configuration. It needs DESCRIBE_CONFIGS on the cluster.
func advertisedListeners(ctx context.Context, to kmsg.Requestor, broker upstream.Capability) (ownListeners, error) {
	const advertised, bound = "advertised.listeners", "listeners"
	values, err := brokerConfigs(ctx, to, broker, advertised, bound)
	if err != nil {
		return nil, err
	}
	list := cmp.Or(values[advertised], values[bound])
	if list == "" {
		return nil, lookup.ErrOmitted
	}
	return strings.Split(list, ","), nil
}

// brokerConfigs returns the values that a broker has for some of its configs. It needs DESCRIBE_CONFIGS on the cluster.
func brokerConfigs(ctx context.Context, to kmsg.Requestor, broker upstream.Capability, names ...string) (map[string]string, error) {
	if errors.Is(broker.RemoteStorageErr, kerr.ClusterAuthorizationFailed) { // Another request would only log another denial.
		return nil, broker.RemoteStorageErr
	}
	ctx, cancel := context.WithTimeout(ctx, addressTime)
	defer cancel()
	config := lookup.BrokerConfigs(ctx, to, broker.NodeID, names...)
	return config.Values, config.Err
}

// has reports whether an entry names an address.
func (l ownListeners) has(address codec.Node) bool {
	return slices.ContainsFunc(l, func(entry string) bool {
		host, port := splitListener(entry)
		return strings.EqualFold(host, address.Host) && port == int(address.Port)
	})
}

// mayHave is has, but also allows for the entries whose host or port the broker fills in when it starts.
func (l ownListeners) mayHave(address codec.Node) bool {
	return slices.ContainsFunc(l, func(entry string) bool {
		host, port := splitListener(entry)
		return (host == "" || strings.EqualFold(host, address.Host)) && (port <= 0 || port == int(address.Port))
	})
}

// splitListener returns the host and the port of an entry. Both are zero values if it cannot be parsed.
func splitListener(entry string) (host string, port int) {
	_, address, _ := strings.Cut(strings.TrimSpace(entry), "://")
	host, digits, _ := net.SplitHostPort(address)
	port, _ = strconv.Atoi(digits)
	return host, port
}
