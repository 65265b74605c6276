// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rewrite

import "tiergate/codec"

// endpointsOfControllers is an endpoint type: the nodes are controllers (KIP-919).
const endpointsOfControllers = 2

// describeClusterAddresses walks a DescribeCluster response (key 60). A controller's listener returns controllers
// instead of brokers. Their addresses stay unchanged, and table.go explains why. Fenced brokers are down or still
// starting (KIP-1073), so Rules.Nodes is not told of them. Nor are they reported as unmapped, because a retired broker stays
// registered. Source: DescribeClusterResponse.json.
func describeClusterAddresses(version int16, c *codec.Cursor, a *addressEdits) {
	c.Int32()      // throttle time
	c.Int16()      // error code
	_ = c.String() // error message
	if version >= 1 && c.Int8() == endpointsOfControllers {
		return
	}
	a.cluster(c.String())
	a.controller(c)
	var named, unmapped int
	a.nodes(c, 11, func() {
		_ = c.String() // rack
		if version >= 2 && c.Int8() != 0 {
			a.named = a.named[:named]
			a.unmapped = a.unmapped[:unmapped]
		}
		named = len(a.named)
		unmapped = len(a.unmapped)
	})
}
