// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// SetOutOfSync leaves these nodes out of a partition's ISR in Metadata responses, and no others.
func (c *Cluster) SetOutOfSync(name string, index int32, nodeIDs ...int32) error {
	return c.withPartition(name, index, func(_ *topic, p *partition) error {
		p.outOfSync = slices.Clone(nodeIDs)
		c.editsISR.Store(true)
		return nil
	})
}

func (c *Cluster) fillMetadata(response *kmsg.MetadataResponse) {
	for _, t := range response.Topics {
		for i := 0; i < len(t.Partitions) && t.Topic != nil; i++ {
			described := &t.Partitions[i]
			if _, p, err := c.partition(*t.Topic, described.Partition); err == nil {
				described.ISR = slices.DeleteFunc(described.ISR, func(id int32) bool { return slices.Contains(p.outOfSync, id) })
			}
		}
	}
}
