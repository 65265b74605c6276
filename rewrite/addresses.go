// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rewrite

import (
	"math"
	"strconv"
	"strings"
)

// unmappedPort is what Addresses returns for a node that has no port at the proxy. Clients get refusingPort instead.
const unmappedPort = 1

// refusingPorts are the privileged ports below that of FTP, except those at which inetd can run a service: tcpmux, echo,
// discard, systat, daytime, netstat, qotd and chargen. Their number is prime, so node ids such as 101, 201 and 301 get
// different ports. Where it can be, the port at index n is n+1.
var refusingPorts = [...]int32{12, 2, 3, 4, 5, 6, 14, 8, 16, 10, 18}

// portKeeper is a Nodes that remembers the refusing ports, and so can keep them apart.
type portKeeper interface {
	// RefusingPort returns the port that only this node has. A new node gets preferred, unless another node has it.
	RefusingPort(nodeID, preferred int32) int32
}

// refusingPort returns the port that is advertised for a node that has none at the proxy. A client that tries it fails at once.
// An ordinary port could belong to another proxy or to a broker, and records would reach the wrong cluster.
//
// librdkafka up to 2.8 takes two nodes with the same address for one (rd_kafka_broker_update), and can then abort.
// There are more ids than ports, so only a portKeeper can prevent that for all ids.
func (r *Rules) refusingPort(nodeID int32) int32 {
	port := refusingPorts[uint32(nodeID)%uint32(len(refusingPorts))]
	if keeper, ok := r.Nodes.(portKeeper); ok {
		return keeper.RefusingPort(nodeID, port)
	}
	return port
}

// PortRange advertises nodes at consecutive ports of one host: node FirstNodeID at
// FirstPort, the next node id at the next port, Count of them. It is immutable and
// safe for concurrent use.
type PortRange struct {
	// Host is advertised to clients, without brackets if it is an IPv6 literal.
	Host string
	// FirstNodeID is the node id at FirstPort.
	FirstNodeID int32
	// FirstPort is from 1 to 65535.
	FirstPort int32
	// Count is the number of ports; FirstPort+Count-1 is 65535 at the most.
	Count int32
}

// Advertised implements Addresses. A node outside the range has port 1.
func (r PortRange) Advertised(nodeID int32) (host string, port int32, mapped bool) {
	// The difference is an int64, because node ids go up to MaxInt32 and it must not overflow.
	index := int64(nodeID) - int64(r.FirstNodeID)
	if index < 0 || index >= int64(r.Count) {
		return r.Host, unmappedPort, false
	}
	return r.Host, r.FirstPort + int32(index), true
}

// Growth implements Addresses. It assumes the worst case: a response names every node of the range once, and each
// original host name has one letter. Ports have a fixed width, so they add nothing.
func (r PortRange) Growth() int {
	return min(int(r.Count)*len(r.Host), maxGrowth)
}

// maxGrowth limits Growth. Even in a large cluster, one response names only a few new leaders. If it names none,
// all the reserved room is sent as padding.
const maxGrowth = 1 << 10

// Address is a host, without brackets if it is an IPv6 literal, and a port from 1 to
// 65535.
type Address struct {
	Host string
	Port int32
}

// NodeTable advertises each node at an address of its own. It is immutable and safe for
// concurrent use.
type NodeTable struct {
	nodes  map[int32]Address
	other  string
	growth int
}

// NewNodeTable returns a table of the given nodes, of which there must be at least one. The table keeps the map.
func NewNodeTable(nodes map[int32]Address) *NodeTable {
	t := &NodeTable{nodes: nodes}
	first := int32(math.MaxInt32)
	for nodeID, a := range nodes {
		t.growth = min(t.growth+len(a.Host), maxGrowth)
		if nodeID <= first {
			first, t.other = nodeID, a.Host
		}
	}
	return t
}

// Advertised implements Addresses. A node that is not in the table has port 1 of
// the host of the node with the lowest id.
func (t *NodeTable) Advertised(nodeID int32) (host string, port int32, mapped bool) {
	if a, ok := t.nodes[nodeID]; ok {
		return a.Host, a.Port, true
	}
	return t.other, unmappedPort, false
}

// Growth implements Addresses, like PortRange.
func (t *NodeTable) Growth() int { return t.growth }

// NodeNames advertises every node at the same port, under a host name of its own. The name consists of Before, the
// node id in decimal, and After. NodeNames is immutable and safe for concurrent use.
type NodeNames struct {
	// Before and After are in lower case.
	Before, After string
	// Port is from 1 to 65535.
	Port int32
}

// Advertised implements Addresses: every node id has a name.
func (n NodeNames) Advertised(nodeID int32) (host string, port int32, mapped bool) {
	if nodeID < 0 {
		return n.Host(0), unmappedPort, false
	}
	return n.Host(nodeID), n.Port, true
}

// Host returns the name of a node.
func (n NodeNames) Host(nodeID int32) string {
	return n.Before + strconv.Itoa(int(nodeID)) + n.After
}

// Node returns the node that a host name stands for. Upper and lower case are treated alike.
func (n NodeNames) Node(host string) (nodeID int32, ok bool) {
	digits, before := strings.CutPrefix(strings.ToLower(host), n.Before)
	digits, after := strings.CutSuffix(digits, n.After)
	id, err := strconv.ParseInt(digits, 10, 32)
	if !before || !after || err != nil || strconv.FormatInt(id, 10) != digits || id < 0 {
		return 0, false
	}
	return int32(id), true
}

// namedAtOnce is the largest number of nodes that one response is expected to name, however large the cluster is.
const namedAtOnce = 16

// Growth implements Addresses.
func (n NodeNames) Growth() int {
	return min(namedAtOnce*len(n.Host(math.MaxInt16)), maxGrowth)
}
