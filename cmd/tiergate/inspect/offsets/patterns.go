// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

func isPattern(topic string) bool { return strings.ContainsAny(topic, "*?") }

// Topics returns the topics that the values of --topic select: without any, all except internal ones.
func Topics(ctx context.Context, client kmsg.Requestor, selected []string) ([]string, error) {
	if len(selected) > 0 {
		return expand(ctx, client, selected)
	}
	return listTopics(ctx, client)
}

// listTopics returns all topics except internal ones.
func listTopics(ctx context.Context, client kmsg.Requestor) (names []string, err error) {
	resp, err := lookup.MetadataRequest(nil).RequestWith(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("no broker can be reached: %w", inWords(err))
	}
	for _, t := range resp.Topics {
		if t.Topic != nil && !t.IsInternal && !codec.NeverTiered(*t.Topic) {
			names = append(names, *t.Topic)
		}
	}
	return names, nil
}

// expand replaces patterns, which are those of monitor.topics, by the topics that they match. Internal
// topics match none.
func expand(ctx context.Context, client kmsg.Requestor, topics []string) ([]string, error) {
	names := slices.DeleteFunc(slices.Clone(topics), isPattern)
	if len(names) == len(topics) {
		return names, nil
	}
	all, err := listTopics(ctx, client)
	if err != nil {
		return nil, err
	}
	for _, pattern := range topics {
		if !isPattern(pattern) {
			continue
		}
		before := len(names)
		for _, name := range all {
			if lookup.Matches(name, pattern) {
				names = append(names, name)
			}
		}
		if len(names) == before {
			return nil, fmt.Errorf("--topic %q matches no topic; patterns are not regular expressions: * stands for any text, ? for any character; a topic is listed only with DESCRIBE on it",
				pattern)
		}
	}
	return names, nil
}
