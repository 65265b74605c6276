// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

func isPattern(topic string) bool { return strings.ContainsAny(topic, "*?") }

// expand replaces patterns, which are those of monitor.topics, by the topics that they match. Internal
// topics match none.
func expand(ctx context.Context, client kmsg.Requestor, topics []string) ([]string, error) {
	names := slices.DeleteFunc(slices.Clone(topics), isPattern)
	if len(names) == len(topics) {
		return names, nil
	}
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("no broker can be reached: %w", err)
	}
	for _, pattern := range topics {
		if !isPattern(pattern) {
			continue
		}
		before := len(names)
		for _, t := range resp.Topics {
			name := *cmp.Or(t.Topic, new(""))
			if matched, _ := path.Match(pattern, name); matched && !t.IsInternal && !codec.NeverTiered(name) {
				names = append(names, name)
			}
		}
		if len(names) == before {
			return nil, fmt.Errorf("--topic %q matches no topic; patterns are not regular expressions: * stands for any text, ? for any character", pattern)
		}
	}
	return names, nil
}
