// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package cache

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"tiergate/codec"
)

const (
	// maxNodes limits the map, so that a cluster that invents node ids cannot exhaust the proxy's memory. It is ten
	// times the size of the largest publicly known clusters.
	maxNodes = 10_000
	// missedSyncs is the number of consecutive complete broker lists that may lack a node before the node is
	// forgotten. A broker that is down is absent from Metadata responses. Keeping its old address lets the proxy
	// dial it as soon as it is back.
	missedSyncs = 20
)

// valid is false for nodes in responses that are no brokers, such as
// FindCoordinator's node -1 at ":-1".
func valid(n codec.Node) bool {
	return n.NodeID >= 0 && n.Host != "" && n.Port > 0 && n.Port <= 65535
}

// Nodes is the map of node ids to addresses. Readers never lock and never block;
// writers replace the whole map when something has changed, which is rare. The zero
// value is an empty map. All methods are safe for concurrent use.
type Nodes struct {
	mu    sync.Mutex // of writers
	state atomic.Pointer[nodeSet]
}

// nodeSet is immutable.
type nodeSet struct {
	sorted []codec.Node  // by NodeID
	missed map[int32]int // whole lists in a row without the node; no entry is 0
}

func (s *nodeSet) find(nodeID int32) (int, bool) {
	if s == nil {
		return 0, false
	}
	return slices.BinarySearchFunc(s.sorted, nodeID, func(n codec.Node, id int32) int { return cmp.Compare(n.NodeID, id) })
}

// Get returns the node with the given id.
func (m *Nodes) Get(nodeID int32) (codec.Node, bool) {
	s := m.state.Load()
	i, ok := s.find(nodeID)
	if !ok {
		return codec.Node{}, false
	}
	return s.sorted[i], true
}

// ByAddress returns the node with the given address, as Address writes it.
func (m *Nodes) ByAddress(address string) (codec.Node, bool) {
	for _, n := range m.Snapshot() {
		if n.Address() == address {
			return n, true
		}
	}
	return codec.Node{}, false
}

// Snapshot returns all nodes, sorted by node id. The slice is shared and never
// changes: callers must not write to it, and may keep it.
func (m *Nodes) Snapshot() []codec.Node {
	s := m.state.Load()
	if s == nil {
		return nil
	}
	return slices.Clip(s.sorted)
}

// Observe records the nodes that one response names, and reports whether the map changed. An empty Rack keeps the
// known rack, because not every response has racks. Observe ignores nodes that cannot be brokers (negative id, no
// host, port outside 1-65535), and new nodes once 10,000 are known. A call that changes nothing takes no lock and
// does not allocate. Any other call copies the map once.
func (m *Nodes) Observe(nodes ...codec.Node) bool {
	if !m.state.Load().learns(nodes) {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	next, changed := m.state.Load().with(nodes)
	m.state.Store(next)
	return changed
}

// Has reports whether the map already has all the information in nodes.
func (m *Nodes) Has(nodes []codec.Node) bool {
	s := m.state.Load()
	return !slices.ContainsFunc(nodes, func(n codec.Node) bool { return !s.says(n) })
}

// CopyFrom replaces the map with a copy of other, including its counts of missed lists.
func (m *Nodes) CopyFrom(other *Nodes) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.Store(other.state.Load())
}

// learns reports whether adding nodes would change s.
func (s *nodeSet) learns(nodes []codec.Node) bool {
	full := s != nil && len(s.sorted) >= maxNodes
	return slices.ContainsFunc(nodes, func(n codec.Node) bool {
		if !valid(n) || s.says(n) {
			return false
		}
		_, known := s.find(n.NodeID)
		return known || !full
	})
}

// says reports whether s already has all the information in n.
func (s *nodeSet) says(n codec.Node) bool {
	i, ok := s.find(n.NodeID)
	if !ok {
		return false
	}
	if n.Rack == "" {
		n.Rack = s.sorted[i].Rack
	}
	return s.sorted[i] == n && s.missed[n.NodeID] == 0
}

// Missed returns how many whole lists in a row the node has been missing from.
func (m *Nodes) Missed(nodeID int32) int {
	s := m.state.Load()
	if s == nil {
		return 0
	}
	return s.missed[nodeID]
}

// Sync takes a complete list of the cluster's live brokers, and reports whether the map changed. A node that is not
// in the list stays for 20 more lists, because it may only be restarting. But if another node has taken its
// address, the node is removed at once, so that a dial cannot reach the wrong broker. An empty list is ignored,
// because a broker that has just started may return one.
//
// counts is how much this list counts towards the 20: 1, or 0 if it comes soon after another list.
func (m *Nodes) Sync(live []codec.Node, counts int) bool {
	live = slices.DeleteFunc(slices.Clone(live), func(n codec.Node) bool { return !valid(n) })
	if len(live) == 0 {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	next, changed := m.state.Load().with(live)
	forgot := next.miss(live, counts)
	m.state.Store(next)
	return changed || forgot
}

// with returns a copy of s to which the valid nodes are added. Their counts of missed lists are reset.
func (s *nodeSet) with(nodes []codec.Node) (next *nodeSet, changed bool) {
	next = &nodeSet{missed: make(map[int32]int)}
	if s != nil {
		next.sorted = slices.Clone(s.sorted)
		maps.Copy(next.missed, s.missed)
	}
	added := map[int32]codec.Node{}
	for _, n := range nodes {
		if !valid(n) {
			continue
		}
		if i, ok := next.find(n.NodeID); ok {
			n.Rack = cmp.Or(n.Rack, next.sorted[i].Rack)
			changed = changed || next.sorted[i] != n
			next.sorted[i] = n
			delete(next.missed, n.NodeID)
			continue
		}
		before, again := added[n.NodeID]
		if again || len(next.sorted)+len(added) < maxNodes {
			n.Rack = cmp.Or(n.Rack, before.Rack)
			added[n.NodeID] = n
		}
	}
	if len(added) > 0 {
		next.sorted = slices.AppendSeq(next.sorted, maps.Values(added))
		slices.SortFunc(next.sorted, func(a, b codec.Node) int { return cmp.Compare(a.NodeID, b.NodeID) })
	}
	return next, changed || len(added) > 0
}

// miss counts a missed list for each node that is not in live. It drops a node that has been missing for too long,
// or whose address another node has taken. Call it only before s is shared.
func (s *nodeSet) miss(live []codec.Node, counts int) (forgot bool) {
	present := make(map[int32]struct{}, len(live))
	taken := make(map[string]struct{}, len(live))
	for _, n := range live {
		present[n.NodeID] = struct{}{}
		taken[n.Address()] = struct{}{}
	}
	s.sorted = slices.DeleteFunc(s.sorted, func(n codec.Node) bool {
		if _, ok := present[n.NodeID]; ok {
			return false
		}
		s.missed[n.NodeID] += counts
		if _, gone := taken[n.Address()]; !gone && s.missed[n.NodeID] <= missedSyncs {
			return false
		}
		delete(s.missed, n.NodeID)
		forgot = true
		return true
	})
	return forgot
}
