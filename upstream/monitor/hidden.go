// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"slices"
	"time"

	"tiergate/upstream/survey"
)

// HiddenEvery is the time between two searches for hidden topics. It is long because each search makes every broker
// list all its logs, or log a denial.
const HiddenEvery = 10 * time.Minute

// findHidden looks for topics that would be monitored if the service client were allowed to describe them. Without
// this search, no alert and no replica count would show that those topics are left out.
func (s *surveyor) findHidden(ctx context.Context, limit time.Duration) {
	now := s.opts.Now()
	if s.catalog.discovered.IsZero() || now.Sub(s.searched) < HiddenEvery {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	found, err := survey.FindHidden(ctx, s.opts.Client, s.opts.Topics, s.catalog.listed,
		survey.Options{Timeout: limit / 3, OnRequest: s.catalog.requests.Inc})
	if err != nil || ctx.Err() != nil {
		return // the round reports a cluster that does not respond
	}
	found.Topics = slices.DeleteFunc(found.Topics, func(topic string) bool { return !s.opts.matches(topic) })
	last := cmp.Or(s.hidden, &survey.Hidden{})
	if added := without(found.Topics, last.Topics); len(added) > 0 {
		s.opts.Logger.Warn("topics are not monitored: grant DESCRIBE on them to the service client, or add them to monitor.exclude_topics",
			"topics", len(added), "first", added[0])
	}
	if found.Unlisted != nil && last.Unlisted == nil {
		s.opts.Logger.Info("only the topics that the service client may describe are monitored; "+
			"with DESCRIBE on the cluster, the others would be named", "error", found.Unlisted)
	}
	s.searched = now
	s.hidden = &found
}
