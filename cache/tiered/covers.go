// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tiered

import (
	"cmp"
	"slices"
)

// Covers reports whether finished segments that are not deleted have every offset from from up to end, each with the
// leader epoch that it has in a log. epochs are the first offsets of that log's leader epochs, in order.
//
// Two logs with the same leader epoch at an offset have the same records up to that offset. So a segment that does not
// continue the range at its turn cannot continue it later, and one pass is enough.
func (x *Segments) Covers(topic UUID, partition int32, epochs []EpochOffset, from, end int64) bool {
	for _, upload := range x.Uploads(topic, partition) {
		for i, e := range upload.Epochs {
			at, found := slices.BinarySearchFunc(epochs, e.Epoch, func(e EpochOffset, epoch int32) int { return cmp.Compare(e.Epoch, epoch) })
			if !upload.Deleted && found && max(e.Offset, epochs[at].Offset) <= from {
				from = max(from, min(epochEnd(upload.Epochs, i, upload.End), epochEnd(epochs, at, end)))
			}
		}
	}
	return from >= end
}

// epochEnd returns the offset after the epoch with an index, in a log that ends at end.
func epochEnd(epochs []EpochOffset, index int, end int64) int64 {
	if index+1 < len(epochs) {
		return epochs[index+1].Offset
	}
	return end
}
