// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"context"
	"slices"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/codec"
	"tiergate/upstream"
	"tiergate/upstream/survey"
)

// mayTier reports whether a broker that has responded has tiered storage, or may have it.
func (b Cluster) mayTier() bool {
	return slices.ContainsFunc(b.Nodes, func(c upstream.Capability) bool {
		return c.Err == nil && c.RemoteStorage != codec.RemoteStorageDisabled
	})
}

// probeRestore finds out whether __remote_log_metadata can be lost, unless no broker has tiered storage.
func (b *Cluster) probeRestore(ctx context.Context, of *clusters.Cluster) {
	if !b.mayTier() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, monitorTime)
	defer cancel()
	client, err := of.Brokers.NewClient()
	if err == nil {
		defer client.Close()
		b.risks, err = survey.RestoreRisks(ctx, client)
	}
	b.risksErr = err
}

// risks are settings of the clusters with which remote data can be lost.
func (f Report) risks() []string { return f.each(func(b Cluster) []string { return b.risks }) }
