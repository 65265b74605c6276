// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"time"

	"tiergate/cmd/tiergate/internal/placement"
	"tiergate/internal/lookup"
	"tiergate/internal/survey"
)

// doubtPatience is how long replicas that are in sync may take to be proven whole.
const doubtPatience = 30 * time.Second

// findings are what a survey says of the broker's replicas.
type findings struct {
	damaged []doubt
	// open are those that may still turn out to be whole.
	open []doubt
}

// verified returns the findings if the broker itself reports all its replicas in sync, and else nil.
// Other brokers still list one in the ISR that was killed and wiped a moment ago.
func (r *run) verified(ctx context.Context) *findings {
	ready := func(v *placement.View) bool {
		return len(v.Replicas) > 0 && len(v.Behind()) == 0 && v.Lists(r.broker.ID)
	}
	if !ready(r.view) || !r.path.brokerRuns() {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, placement.RequestTimeout)
	defer cancel()
	if own, err := r.cluster.Describe(limited, r.cluster.Client.Broker(int(r.broker.ID)), nil); err != nil || !ready(own) {
		return nil
	}
	return r.survey(ctx, r.view.Replicas)
}

// survey checks that replicas have the leader epochs of their remote logs.
func (r *run) survey(ctx context.Context, replicas []placement.Assigned) *findings {
	ctx, cancel := context.WithTimeout(ctx, 2*placement.RequestTimeout)
	defer cancel()
	topics, err := survey.Tiered(ctx, r.cluster.Client, placement.TopicsOf(replicas))
	if err != nil {
		topics = placement.TopicsOf(replicas)
	}
	partitions, _ := survey.Take(ctx, r.cluster.Client, topics, survey.Options{}) // what is missing is unknown
	tiered, states := map[string]bool{}, map[lookup.Partition]*survey.Replica{}
	for _, topic := range topics {
		tiered[topic] = true
	}
	for _, p := range partitions {
		states[lookup.Partition{Topic: p.Topic, Index: p.Partition}] = p.Replica(r.broker.ID)
	}
	found := &findings{}
	for _, a := range replicas {
		switch s := states[a.Partition]; {
		case !tiered[a.Topic] || s != nil && s.State == survey.Intact:
		case s == nil:
			found.open = append(found.open, doubt{a.Topic, a.Index, string(survey.Unknown)})
		case s.State == survey.Damaged:
			found.damaged = append(found.damaged, doubt{a.Topic, a.Index, string(s.State)})
		default:
			found.open = append(found.open, doubt{a.Topic, a.Index, string(s.State)})
		}
	}
	return found
}
