// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/upstream/lookup"
)

// Hidden is what a principal cannot see. Metadata omits the topics without DESCRIBE, and does not say so.
type Hidden struct {
	// Topics are known to be hidden, and not known to lack remote storage. They are sorted.
	Topics []string
	// Unlisted is why there may be others: the principal's DESCRIBE is limited, and a broker did not list its logs.
	Unlisted error
}

// Any reports whether topics are hidden, or may be.
func (h Hidden) Any() bool { return len(h.Topics) > 0 || h.Unlisted != nil }

// FindHidden looks for topics that match patterns (default: all), and that the principal may not describe. It may
// describe those in seen. Plain names are ignored, since Metadata returns an error for them. Of opts, it uses Timeout,
// OnRequest and Node.
//
// With DESCRIBE on the cluster, the brokers' log directories name all topics. Without it, a made-up name shows
// whether the principal may describe any topic that matches; an ACL that denies single topics goes unnoticed.
func FindHidden(ctx context.Context, client Client, patterns, seen []string, opts Options) (Hidden, error) {
	return surveyOf(client, opts).findHidden(ctx, patterns, seen)
}

func (s *survey) findHidden(ctx context.Context, patterns, seen []string) (hidden Hidden, err error) {
	if len(patterns) == 0 {
		patterns = []string{"*"}
	}
	patterns = slices.DeleteFunc(slices.Clone(patterns), func(name string) bool { return !strings.ContainsAny(name, "*?[") })
	if len(patterns) == 0 {
		return hidden, nil
	}
	madeUp := output.Texts(patterns, strings.NewReplacer("*", "tiergate-probe", "?", "x").Replace)
	limited, err := s.denied(ctx, madeUp)
	if err != nil {
		return hidden, err
	}
	names, unlisted := s.topicsOnDisk(ctx)
	if len(limited) > 0 {
		hidden.Unlisted = unlisted
	}
	for _, topic := range seen {
		delete(names, topic)
	}
	others := slices.DeleteFunc(slices.Collect(maps.Keys(names)), func(topic string) bool {
		return codec.NeverTiered(topic) || !lookup.Matches(topic, patterns...)
	})
	if others, err = s.denied(ctx, others); err == nil { // a topic may also be new, or deleted
		hidden.Topics, err = Tiered(ctx, s.cluster, others)
	}
	return hidden, err
}

// denied returns those of topics that the principal may not describe, sorted. They need not exist.
func (s *survey) denied(ctx context.Context, topics []string) (denied []string, _ error) {
	if len(topics) == 0 {
		return nil, nil
	}
	resp, err := s.metadata(ctx, topics)
	if err != nil {
		return nil, fmt.Errorf("permissions on topics: %w", err)
	}
	for _, t := range resp.Topics {
		if t.Topic != nil && t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			denied = append(denied, *t.Topic)
		}
	}
	slices.Sort(denied)
	return denied, nil
}

// topicsOnDisk returns the topics in the brokers' log directories, and the error of the lowest node that has one.
func (s *survey) topicsOnDisk(ctx context.Context) (map[string]bool, error) {
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(s.nodes)), func(id int32) bool { return s.opts.Node != nil && id != *s.opts.Node })
	dirs, errs := make([][]kmsg.DescribeLogDirsResponseDir, len(ids)), make([]error, len(ids))
	var brokers sync.WaitGroup
	for i, id := range ids {
		brokers.Go(func() { dirs[i], errs[i] = lookup.LogDirs(ctx, s.nodes[id], nil) })
	}
	brokers.Wait()
	names := map[string]bool{}
	var first error
	for i, id := range ids {
		if errs[i] == nil && len(dirs[i]) == 0 { // how a denial looks before version 3
			errs[i] = errors.New("it lists no log directory")
		}
		if errs[i] != nil && first == nil {
			first = fmt.Errorf("node %d: %w", id, errs[i])
		}
		for _, dir := range dirs[i] {
			for _, t := range dir.Topics {
				names[t.Topic] = true
			}
		}
	}
	return names, first
}
