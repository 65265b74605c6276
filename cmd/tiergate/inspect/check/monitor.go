// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
	"tiergate/upstream/survey"
)

// monitorTime bounds the requests about the monitor's topics.
const monitorTime = 15 * time.Second

// probeMonitor returns notes on entries of monitor.topics that select nothing, and on topics that the monitor may not
// read. The brokers report the permissions (KIP-430), so no record is fetched.
func probeMonitor(ctx context.Context, of *clusters.Cluster) []string {
	ctx, cancel := context.WithTimeout(ctx, monitorTime)
	defer cancel()
	client, err := of.Brokers.NewClient()
	var topics map[string]kmsg.MetadataResponseTopic
	if err == nil {
		defer client.Close()
		topics, err = lookup.Permissions(ctx, client)
	}
	if err != nil {
		return []string{"the topics of the upload monitor cannot be listed: " + err.Error()}
	}
	m := of.Cluster.Monitor
	var names []string
	for name, t := range topics {
		if !t.IsInternal && !codec.NeverTiered(name) &&
			(len(m.Topics) == 0 || lookup.Matches(name, m.Topics...)) && !lookup.Matches(name, m.ExcludeTopics...) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	storage := of.Brokers.ResolveRemoteStorage(ctx, names)
	names = slices.DeleteFunc(names, func(name string) bool { return storage[name] == codec.RemoteStorageDisabled })
	var notes []string
	for _, pattern := range m.Topics {
		if !slices.ContainsFunc(names, func(name string) bool { return lookup.Matches(name, pattern) }) {
			notes = append(notes,
				fmt.Sprintf("%q of monitor.topics selects no topic with remote storage that the service client may DESCRIBE; "+
					"patterns are not regular expressions: * stands for any text, ? for any character", pattern))
		}
	}
	unread := slices.DeleteFunc(names, func(name string) bool { return !lookup.Denies(topics[name], kmsg.ACLOperationRead) })
	if len(unread) > 0 {
		notes = append(notes, fmt.Sprintf(
			"the upload monitor has no age of pending records for %s, such as %q: grant READ on the topics to the service client",
			program.Count(len(unread), "topic"), unread[0]))
	}
	return append(notes, hiddenFrom(ctx, client, m, slices.Collect(maps.Keys(topics)))...)
}

// hiddenFrom returns notes on the topics that the monitor would select if it had permission to describe them.
func hiddenFrom(ctx context.Context, client survey.Client, m *config.Monitor, seen []string) (notes []string) {
	selected := output.Texts(m.Topics, func(pattern config.TopicPattern) string { return string(pattern) })
	hidden, err := survey.FindHidden(ctx, client, selected, seen, survey.Options{})
	if err != nil {
		return []string{"it is unknown whether the upload monitor sees all topics: " + err.Error()}
	}
	isExcluded := func(name string) bool { return lookup.Matches(name, m.ExcludeTopics...) }
	if topics := slices.DeleteFunc(hidden.Topics, isExcluded); len(topics) > 0 {
		notes = append(notes,
			fmt.Sprintf("the upload monitor cannot see %s, such as %q: grant DESCRIBE to the service client, or use monitor.exclude_topics",
				program.Count(len(topics), "topic"), topics[0]))
	}
	if hidden.Unlisted != nil {
		notes = append(notes, "the upload monitor sees only the topics that the service client may describe; with DESCRIBE on the cluster, the others would be named")
	}
	return notes
}
