// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file keeps a client that polls from repeating requests for which it lacks an ACL, because brokers log each denial.

// A denied topic is left alone for DenialPause. One of these topics is tried after every retryAfter without a denial, and if that
// works, all are: one ACL often covers many topics.
const DenialPause, retryAfter = 10 * time.Minute, 25 * time.Second

// DeniedTopics are those for which one permission was denied. The zero value has none. The methods are safe for concurrent use.
type DeniedTopics struct {
	mu sync.Mutex
	// now is the time of the current round, and denied has that of each topic's last denial.
	now    time.Time
	denied map[string]time.Time
	// tried is the topic whose pause has last ended early.
	tried string
}

// BeginRound ends the pauses that are over.
func (t *DeniedTopics) BeginRound(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.now = now
	maps.DeleteFunc(t.denied, func(_ string, at time.Time) bool { return now.Sub(at) >= DenialPause })
	var oldest string
	for topic, at := range t.denied {
		if now.Sub(at) < retryAfter {
			return
		}
		if oldest == "" || at.Before(t.denied[oldest]) {
			oldest = topic
		}
	}
	if oldest != "" {
		t.tried = oldest
		delete(t.denied, oldest)
	}
}

// Note records whether a broker has denied a request about a topic.
func (t *DeniedTopics) Note(topic string, denied bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case denied && t.denied == nil:
		t.denied = map[string]time.Time{topic: t.now}
	case denied:
		t.denied[topic] = t.now
	case topic == t.tried:
		t.tried, t.denied = "", nil
	default:
		delete(t.denied, topic)
	}
}

// Paused reports whether a topic is to be left alone.
func (t *DeniedTopics) Paused(topic string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, paused := t.denied[topic]
	return paused
}

// All returns the paused topics in any order.
func (t *DeniedTopics) All() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.denied))
}

// PausingRequestor sends requests, but leaves the paused topics out of DescribeConfigs. The response has a denial for each of them.
type PausingRequestor struct {
	kmsg.Requestor
	Denied *DeniedTopics
}

// Request implements kmsg.Requestor.
func (c PausingRequestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	whole, ok := req.(*kmsg.DescribeConfigsRequest)
	if !ok {
		return c.Requestor.Request(ctx, req)
	}
	rest := *whole
	rest.Resources = nil
	var paused []kmsg.DescribeConfigsResponseResource
	for _, r := range whole.Resources {
		if r.ResourceType == kmsg.ConfigResourceTypeTopic && c.Denied.Paused(r.ResourceName) {
			paused = append(paused, kmsg.DescribeConfigsResponseResource{
				ErrorCode: kerr.TopicAuthorizationFailed.Code, ResourceType: r.ResourceType, ResourceName: r.ResourceName,
			})
		} else {
			rest.Resources = append(rest.Resources, r)
		}
	}
	if len(rest.Resources) == 0 {
		return &kmsg.DescribeConfigsResponse{Resources: paused}, nil
	}
	resp, err := rest.RequestWith(ctx, c.Requestor)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		if r.ResourceType == kmsg.ConfigResourceTypeTopic {
			c.Denied.Note(r.ResourceName, r.ErrorCode == kerr.TopicAuthorizationFailed.Code)
		}
	}
	resp.Resources = append(resp.Resources, paused...)
	return resp, nil
}
