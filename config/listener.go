// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"fmt"
	"strings"

	"tiergate/internal/input/parse"
	"tiergate/rewrite"
)

// Listener is one way into a cluster. Its kind is decided by which of Nodes,
// NodeAddresses, SNI and Direct is set.
type Listener struct {
	// Name identifies the listener in metrics and log lines. It is required, and must be unique in the file.
	//
	// It has up to 64 letters, digits, dots, underscores and hyphens.
	Name Name `yaml:"name"` // e.g. clients
	// Bootstrap is the address to which clients connect first. It leads to any broker, and is required with `nodes` and
	// `node_addresses`.
	Bootstrap HostPort `yaml:"bootstrap"` // e.g. "0.0.0.0:9192"
	// Nodes is a range of ports, one for each node id. Leave room for more brokers. tiergate listens on all ports from
	// its start. So you can add a broker without a restart, and a client that remembers only a node's address can
	// reconnect. No port may occur twice in the file.
	Nodes PortRange `yaml:"nodes"` // e.g. "0.0.0.0:9200-9209"
	// FirstNodeID is the node id of the first port in `nodes`.
	FirstNodeID int32 `yaml:"first_node_id"`
	// AdvertisedHost is the host that clients are given for every node. It is required with `nodes`, and cannot be a
	// wildcard.
	AdvertisedHost Host `yaml:"advertised_host"` // e.g. kafka.example.com
	// NodeAddresses maps each node id to an address, or to `{bind: ADDRESS, advertised: ADDRESS}`.
	//
	// tiergate listens on a single address, and advertises it too. No address may belong to two nodes.
	NodeAddresses NodeAddresses `yaml:"node_addresses"` // e.g. {0: {bind: "0.0.0.0:9200", advertised: "kafka-0.example.com:9092"}, 7: "10.0.0.17:9207"}
	// SNI serves all nodes on one port. It needs `bind`, `bootstrap_host` and `node_host`, and a listener with `tls`.
	SNI *SNI `yaml:"sni"`
	// UnmappedNodes says what clients receive for a broker without an address on this listener: `reject`, `hide` or
	// `passthrough`.
	//
	// It is not allowed with `sni` and `direct`. With `reject`, up to 240 nodes get different ports, and above that
	// number their ports can change with every response. With `node_addresses`, the host is that of the first node.
	// With `hide`, a hidden controller becomes -1. With both, clients get COORDINATOR_NOT_AVAILABLE in place of such a
	// coordinator, and retry. A node whose own port is not bound yet is always rejected. No mode changes the
	// controllers' addresses in DescribeQuorum responses.
	UnmappedNodes rewrite.Unmapped `yaml:"unmapped_nodes"`
	// Direct maps each listen address to the address of one broker. Of the keys above, only `name` is allowed with it.
	Direct Routes `yaml:"direct"` // e.g. {"10.0.0.10:9092": "10.0.0.10:19092"}
	// TLS makes all addresses of the listener accept only TLS. If the brokers have TLS, a listener beyond loopback
	// needs this block, or `false`.
	//
	// Use `false` if your network needs no encryption, or if a load balancer terminates TLS. Clients can resume TLS
	// sessions with tickets.
	TLS *ListenerTLS `yaml:"tls"`
	// ProxyProtocol says whether connections begin with a PROXY protocol header: `off`, `optional` or `required`. A
	// header can claim any address, so let only the load balancer reach the port.
	//
	// The header can be v1 or v2, and is sent before TLS begins. tiergate uses its address in the log, for
	// `max_sessions_per_client`, and for `send_proxy_protocol`.
	ProxyProtocol ProxyProtocol `yaml:"proxy_protocol"`
}

func (l *Listener) setDefaults() { l.ProxyProtocol = ProxyProtocolOff }

// ListenerKind is how a listener distinguishes nodes.
type ListenerKind uint8

const (
	// KindRange gives the nodes consecutive ports (Nodes).
	KindRange ListenerKind = iota
	// KindAddresses gives each node an address of its own (NodeAddresses).
	KindAddresses
	// KindSNI selects the node by the server name of the TLS handshake (SNI).
	KindSNI
	// KindDirect does not distinguish nodes, and leaves broker addresses unchanged (Direct).
	KindDirect
)

// Kind returns the kind of a checked listener.
func (l Listener) Kind() ListenerKind {
	switch {
	case len(l.Direct) > 0:
		return KindDirect
	case l.SNI != nil:
		return KindSNI
	case len(l.NodeAddresses) > 0:
		return KindAddresses
	}
	return KindRange
}

// IsDirect reports whether the listener leaves broker addresses unchanged.
func (l Listener) IsDirect() bool { return l.Kind() == KindDirect }

// NodeAddress is the listen address and the advertised address of one node.
type NodeAddress struct {
	NodeID     int32
	Bind       HostPort `yaml:"bind"`
	Advertised HostPort `yaml:"advertised"`
	// key is the node id as it is written in the file. Errors use it to find the entry's position.
	key string
}

// NodeAddresses are the entries of a listener in the order of the file.
type NodeAddresses []NodeAddress

// SNI is one port for all nodes, which are selected by the server name of the client's TLS
// handshake.
type SNI struct {
	// Bind is the one address on which tiergate listens.
	Bind HostPort `yaml:"bind"` // e.g. "0.0.0.0:9093"
	// BootstrapHost is the name in the clients' `bootstrap.servers`.
	BootstrapHost Host `yaml:"bootstrap_host"` // e.g. kafka.example.com
	// NodeHost is the name of each node, in which `$(node_id)` stands for its id.
	//
	// Java clients reject a TLS name with an underscore, so `tiergate check` reports such names.
	NodeHost NodePattern `yaml:"node_host"` // e.g. b$(node_id).kafka.example.com
	// AdvertisedPort is the port that clients are given, if it differs from that of `bind`.
	AdvertisedPort int32 `yaml:"advertised_port"` // e.g. 443
}

// NodePattern is a host name that contains the node id: Before, the id in decimal, After. It is
// in lower case and has no final dot, as clients send it in SNI.
type NodePattern struct{ Before, After string }

const (
	nodeIDVariable  = "$(node_id)"
	wantNodePattern = `a host name with ` + nodeIDVariable + ` in it once, e.g. b` + nodeIDVariable + `.kafka.example.com`
)

// String returns the pattern as a file can give it.
func (p NodePattern) String() string { return p.Before + nodeIDVariable + p.After }

// Host returns the name of a node.
func (p NodePattern) Host(nodeID int32) string {
	return fmt.Sprintf("%s%d%s", p.Before, nodeID, p.After)
}

// matches reports whether a host name is that of some node.
func (p NodePattern) matches(host string) bool {
	id, before := strings.CutPrefix(hostKey(host), p.Before)
	id, after := strings.CutSuffix(id, p.After)
	return before && after && id != "" && strings.Trim(id, "0123456789") == ""
}

func (*NodePattern) kind() string { return "host name pattern" }

func (*NodePattern) wanted() string { return wantNodePattern }

func (p *NodePattern) parse(text string) error {
	before, after, ok := strings.Cut(text, nodeIDVariable)
	switch {
	case !ok:
		return fmt.Errorf("missing %s; want %s", nodeIDVariable, wantNodePattern)
	case strings.Contains(after, nodeIDVariable):
		return fmt.Errorf("found %s twice; want %s", nodeIDVariable, wantNodePattern)
	case strings.Contains(after, ":"):
		return fmt.Errorf("found a port; want %s (the port is advertised_port, or that of bind)", wantNodePattern)
	}
	parsed := NodePattern{strings.ToLower(before), strings.ToLower(strings.TrimSuffix(after, "."))}
	if err := parse.Host(parsed.Host(1 << 30)); err != nil { // ten digits, as many as a node id may have
		return fmt.Errorf("not a host name for node %d: %w; want %s", 1<<30, err, wantNodePattern)
	}
	*p = parsed
	return nil
}

// Route is one entry of a direct listener: connections to Listen go to Broker.
type Route struct {
	Listen, Broker HostPort
	// key is the listen address as it is written in the file. Errors use it to find the entry's position.
	key string
}

// Routes are the entries of a direct listener in the order of the file.
type Routes []Route
