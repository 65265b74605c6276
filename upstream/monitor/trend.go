// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import "slices"

// maxTrend is the number of rounds in a trend: half an hour at the default interval.
const maxTrend = 60

// identity is a partition of a topic, which may have been created again.
type identity struct {
	topic     string
	topicID   [16]byte
	partition int32
}

// inherit gives partitions their history from the last round, so that a round without offsets loses nothing.
func inherit(all, last []*Partition) {
	before := make(map[identity]*Partition, len(last))
	for _, p := range last {
		before[p.identity()] = p
	}
	for _, p := range all {
		if old := before[p.identity()]; old != nil {
			p.Trend = old.Trend
			p.stall = old.stall
			p.backlog = old.backlog.inherited()
			p.pace = old.pace
			p.kept = old.kept
		}
	}
}

// extendTrends adds this round to the trends. A round without offsets is left out.
func extendTrends(all []*Partition) {
	for _, p := range all {
		if p.Err == nil {
			// A copy: others may be reading the old one.
			p.Trend = slices.Concat(p.Trend[max(0, len(p.Trend)+1-maxTrend):], []int64{p.Pending()})
		}
	}
}
