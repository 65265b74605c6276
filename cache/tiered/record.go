// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tiered

import (
	"cmp"
	"slices"
)

// UUID is a Kafka Uuid, most significant byte first.
type UUID = [16]byte

// EpochOffset is a leader epoch and an offset.
type EpochOffset struct {
	Epoch  int32
	Offset int64
}

// record is a metadata record. Its own fields are set only for a record that begins a segment.
type record struct {
	Record
	// highest has the segment's last offset in each of its leader epochs, sorted by epoch.
	highest []EpochOffset
}

// parse reads the value of a record into r, and reuses the slices of r.
func parse(value []byte, r *record) error {
	if err := r.Parse(value); err != nil {
		return err
	}
	r.highest = ends(append(r.highest[:0], r.Epochs...), r.End)
	return nil
}

// ends converts the first offset of each epoch into its last offset, in place. An epoch ends just before the next
// higher epoch starts, and the highest epoch ends at end (RemoteLogMetadataCache.highestOffsetForEpoch). The epochs
// must be sorted first, because Kafka writes them in the order of a hash map.
func ends(starts []EpochOffset, end int64) []EpochOffset {
	slices.SortStableFunc(starts, func(a, b EpochOffset) int { return cmp.Compare(a.Epoch, b.Epoch) })
	out := starts[:0]
	for i, e := range starts {
		switch {
		case i+1 == len(starts):
			e.Offset = end
		case starts[i+1].Epoch == e.Epoch:
			continue // If an epoch appears twice, the later entry wins, as in Kafka's map.
		default:
			e.Offset = starts[i+1].Offset - 1
		}
		out = append(out, e)
	}
	return out
}
