// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"log/slog"
	"slices"
)

// printsACLs leads to the one place that knows which ACLs on topics are sufficient, and harm nobody.
const printsACLs = "tiergate check FILE prints the ACLs"

// notices are the limits and denials that are in the log, and are not logged again while they last. Unlike troubles, they
// are logged again after a reload.
type notices struct {
	overLimit, withoutSizes, agesLackBytes bool
	// unreadable are the topics without READ.
	unreadable []string
}

// logLimit logs that partitions are newly left out.
func (n *notices) logLimit(opts *Options, overLimit int) {
	if overLimit > 0 && !n.overLimit {
		opts.Logger.Warn("there are more partitions than monitor.max_partitions, and the rest is not monitored: "+
			"raise it, name fewer topics in monitor.topics, or set monitor.series: topic",
			"max_partitions", opts.MaxPartitions, "not_monitored", overLimit)
	}
	n.overLimit = overLimit > 0
}

// logDenials logs the permissions that leaders have newly denied, and a budget that is too small for the ages.
func (n *notices) logDenials(logger *slog.Logger, brokers map[int32]*broker) {
	var topics []string
	withoutSizes := false
	for _, b := range brokers {
		topics = append(topics, b.denied.All()...)
		withoutSizes = withoutSizes || b.sizesDenied
		if b.agesLackBytes && !n.agesLackBytes {
			n.agesLackBytes = true
			logger.Info("the ages of some pending records wait for the budget of bytes, because batches are large: "+
				"to get them sooner, raise monitor.fetch_budget", "leader", b.id)
		}
	}
	slices.Sort(topics)
	topics = slices.Compact(topics)
	if added := without(topics, n.unreadable); len(added) > 0 {
		logger.Warn("the upload monitor has no age of pending records: grant READ on the topics to the service client",
			"topics", len(added), "first", added[0], "remedy", printsACLs, "alternative", "set monitor.without_read: true")
	}
	if withoutSizes && !n.withoutSizes {
		logger.Info("the upload monitor cannot read the sizes of logs, so it exports no bytes: " +
			"grant DESCRIBE on the cluster to the service client")
	}
	n.unreadable = topics
	n.withoutSizes = withoutSizes
}

// without returns the names that are not in sorted.
func without(names, sorted []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, found := slices.BinarySearch(sorted, name)
		return found
	})
}
