// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package bootstrap

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/upstream/lookup"
)

// Features are the flags that switch features of a generated configuration on or off.
type Features struct {
	NoMonitor             bool `help:"Turn off the upload monitor, which reports late uploads on the status page, in the log and in metrics."`
	AnyListOffsetsVersion bool `help:"Write any_list_offsets_version: true, which is the default: clients that lack version 11 of ListOffsets get -6 too." hidden:""`
}

const (
	// smallCluster is the most partitions for which a generated configuration has series for each one. It is half of
	// the default of monitor.max_partitions, so that the cluster can grow.
	smallCluster = 1000
	// countTime bounds the request for all topics.
	countTime = 5 * time.Second
)

// keys returns the YAML lines for the features.
func (f Features) keys(ctx context.Context, client kmsg.Requestor) string {
	keys := f.monitorKey(ctx, client)
	if f.AnyListOffsetsVersion {
		keys += "any_list_offsets_version: true # serves -6 to clients that lack version 11 of ListOffsets too\n"
	}
	return keys
}

// monitorKey returns the YAML line for the upload monitor.
func (f Features) monitorKey(ctx context.Context, client kmsg.Requestor) string {
	const purpose = " # reports late uploads on the status page, in the log and in metrics\n"
	switch {
	case f.NoMonitor:
		return "# monitor: {}" + purpose
	case isSmall(ctx, client):
		return "monitor: {}" + purpose
	}
	return "monitor: {series: topic}" + purpose // It has no limit on partitions.
}

// isSmall reports whether the cluster is known to have at most smallCluster partitions. Topics without remote storage
// count too, since they may get it later.
func isSmall(ctx context.Context, client kmsg.Requestor) bool {
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	resp, err := lookup.Metadata(ctx, client, nil)
	if err != nil {
		return false
	}
	partitions := 0
	for _, t := range resp.Topics {
		partitions += len(t.Partitions)
	}
	return partitions <= smallCluster
}
