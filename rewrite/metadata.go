// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rewrite

import "tiergate/codec"

// metadataAddresses walks a Metadata response (key 3) up to the end of its cluster id. That comes before the
// topics, so the cost does not depend on the number of partitions. With UnmappedHide, the walk continues to the
// controller id. Source: MetadataResponse.json.
func metadataAddresses(version int16, c *codec.Cursor, a *addressEdits) {
	if version >= 3 {
		c.Int32() // throttle time
	}
	a.nodes(c, 10, func() {
		if version >= 1 {
			_ = c.String() // rack
		}
	})
	var clusterID []byte
	if version >= 2 {
		clusterID = c.String()
	}
	a.cluster(clusterID)
	if version >= 1 && a.rules.Unmapped == UnmappedHide {
		a.controller(c)
	}
}
