// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/upstream/lookup"
	"tiergate/upstream/survey"
)

// catalog is what the service client can find out about the topics of a cluster.
type catalog struct {
	// visible are the topics that it may describe, with its permissions.
	visible map[string]kmsg.MetadataResponseTopic
	// topics are the visible and the known hidden ones, sorted, without Kafka's internal topics.
	topics []string
	// untiered has the visible topics that are known to have no remote storage.
	untiered map[string]bool
	// guarded are the names and prefixes that have an ACL, if topics without one are open to the service client.
	guarded []resource
	// incomplete is true if ACLs hide topics whose names are not known, or may do so.
	incomplete bool
	// lacksMetadataTopic is true if __remote_log_metadata is known not to exist.
	lacksMetadataTopic bool
}

// listTopics also finds hidden topics, if the service client has DESCRIBE on the cluster.
func listTopics(ctx context.Context, of *clusters.Cluster, client survey.Client) (known catalog, err error) {
	known.visible, err = lookup.Permissions(ctx, client)
	if err != nil {
		return known, err
	}
	for name, t := range known.visible {
		if !t.IsInternal && !codec.NeverTiered(name) {
			known.topics = append(known.topics, name)
		}
	}
	known.untiered = map[string]bool{}
	for name, storage := range of.Brokers.Storage.ResolveRemoteStorage(ctx, known.topics) {
		known.untiered[name] = storage == codec.RemoteStorageDisabled
	}

	hidden, err := survey.FindHidden(ctx, client, nil, slices.Collect(maps.Keys(known.visible)), survey.Options{Timeout: monitorTime / 3})
	known.topics = append(known.topics, hidden.Topics...)
	slices.Sort(known.topics)
	known.incomplete = hidden.Unlisted != nil
	return known, err
}

// tiered returns the topics that have remote storage, or may have it.
func (c catalog) tiered() []string {
	return slices.DeleteFunc(slices.Clone(c.topics), func(name string) bool { return c.untiered[name] })
}

// monitored returns the topics that a monitor with all permissions would watch, or might.
func (c catalog) monitored(m *config.Monitor) []string {
	return slices.DeleteFunc(c.tiered(), func(name string) bool { return !selects(m, name) })
}
