// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package listeners

import (
	"slices"
	"sync"

	"tiergate/rewrite"
)

// unusedPorts are advertised for nodes that have no port at the proxy, so that a client that tries one fails at once.
//
// All are privileged. Up to 18, they are those that package rewrite prefers. IANA's registry has the others as unassigned or
// reserved. Those above 600 come last, because an RPC service can be given one of them by chance (bindresvport).
var unusedPorts = slices.Concat(
	[]int32{2, 3, 4, 5, 6, 8, 10, 12, 14, 16, 18, 28, 30, 32, 34, 36, 40, 60},
	span(225, 241), span(249, 255), span(272, 279), span(288, 299), span(301, 307), span(325, 332), span(334, 343),
	span(717, 728), span(732, 740), span(803, 809), span(811, 827), span(834, 846), span(863, 870), span(874, 885),
	span(889, 899), span(916, 952), span(954, 980),
)

// IsRefusingPort reports whether an advertised port means that the node has no port at the proxy.
func IsRefusingPort(port int32) bool { return slices.Contains(unusedPorts, port) }

func span(first, last int32) (ports []int32) {
	for port := first; port <= last; port++ {
		ports = append(ports, port)
	}
	return ports
}

// refusing is shared by all listeners of the process, so a node keeps its port across reloads.
var refusing refusingPorts

// nodeKeeper is a rewrite.Nodes with the method RefusingPort, which package rewrite finds at run time.
type nodeKeeper struct {
	rewrite.Nodes
	*refusingPorts
}

// refusingPorts gives each node one of unusedPorts for itself.
//
// The zero value is ready. It is safe for concurrent use.
type refusingPorts struct {
	mu sync.Mutex
	// places has each node's index in unusedPorts and in holders.
	places  map[int32]int
	holders []portHolder
	// calls counts the calls of RefusingPort, and so serves as a clock.
	calls uint64
}

// portHolder is the node that has a port. advertised is when the port was last returned, or 0 if the port is free.
type portHolder struct {
	nodeID     int32
	advertised uint64
}

// RefusingPort returns the port of a node. If all ports are taken, a new node gets the one that has not been
// advertised for the longest time. Event loops call it.
func (r *refusingPorts) RefusingPort(nodeID, preferred int32) int32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	place, known := r.places[nodeID]
	if !known {
		place = r.vacate(preferred)
		r.places[nodeID] = place
	}
	r.calls++
	r.holders[place] = portHolder{nodeID, r.calls}
	return unusedPorts[place]
}

// vacate returns a free place for a new node. The preferred port comes first, because several tiergates agree on it.
func (r *refusingPorts) vacate(preferred int32) int {
	if r.places == nil {
		r.places = make(map[int32]int)
		r.holders = make([]portHolder, len(unusedPorts))
	}
	oldest := max(0, slices.Index(unusedPorts, preferred))
	for place, holder := range r.holders {
		if holder.advertised < r.holders[oldest].advertised {
			oldest = place
		}
	}
	if holder := r.holders[oldest]; holder.advertised != 0 {
		delete(r.places, holder.nodeID)
	}
	return oldest
}
