// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"slices"
	"time"

	"tiergate/upstream/monitor/overdue"
	"tiergate/upstream/survey"
)

// hiddenEvery is the time between two searches for hidden topics. It is long because each search makes every broker
// list all its logs, or log a denial.
const hiddenEvery = 10 * time.Minute

// findHidden looks for topics that would be monitored if the service client were allowed to describe them. Without
// this search, no alert and no replica count would show that those topics are left out.
func (m *Monitor) findHidden(ctx context.Context) {
	now := m.opts.Now()
	if m.discovered.IsZero() || now.Sub(m.searched) < hiddenEvery {
		return
	}
	limit := m.timeFor(overdue.LookupRequests, surveyTime)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	found, err := survey.FindHidden(ctx, m.opts.Client, m.opts.Topics, m.listed,
		survey.Options{Timeout: limit / 3, OnRequest: m.metrics.requests.Inc})
	if err != nil || ctx.Err() != nil {
		return // the round reports a cluster that does not respond
	}
	found.Topics = slices.DeleteFunc(found.Topics, func(topic string) bool { return !m.matches(topic) })
	last, _ := m.Hidden()
	if added := without(found.Topics, last.Topics); len(added) > 0 {
		m.opts.Logger.Warn("topics are not monitored: grant DESCRIBE on them to the service client, or add them to monitor.exclude_topics",
			"topics", len(added), "first", added[0])
	}
	if found.Unlisted != nil && last.Unlisted == nil {
		m.opts.Logger.Info("only the topics that the service client may describe are monitored; "+
			"with DESCRIBE on the cluster, the others would be named", "error", found.Unlisted)
	}
	m.searched = now
	m.mu.Lock()
	m.hidden = &found
	m.mu.Unlock()
}

// Hidden returns the topics that are not monitored for lack of DESCRIBE. ok is false before the first search.
func (m *Monitor) Hidden() (_ survey.Hidden, ok bool) {
	if m == nil {
		return survey.Hidden{}, false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.hidden == nil {
		return survey.Hidden{}, false
	}
	return *m.hidden, true
}
