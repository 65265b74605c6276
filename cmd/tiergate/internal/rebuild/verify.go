// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"time"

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
	ready := func(v *view) bool { return len(v.replicas) > 0 && len(v.behind()) == 0 && v.lists(r.broker.id) }
	if !ready(r.view) || !r.path.brokerRuns() {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if own, err := r.cluster.describe(limited, r.cluster.client.Broker(int(r.broker.id)), nil); err != nil || !ready(own) {
		return nil
	}
	return r.survey(ctx, r.view.replicas)
}

// survey checks that replicas have the leader epochs of their remote logs.
func (r *run) survey(ctx context.Context, replicas []assigned) *findings {
	ctx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
	defer cancel()
	topics, err := survey.Tiered(ctx, r.cluster.client, topicsOf(replicas))
	if err != nil {
		topics = topicsOf(replicas)
	}
	partitions, _ := survey.Take(ctx, r.cluster.client, topics, survey.Options{}) // what is missing is unknown
	tiered, states := map[string]bool{}, map[partitionID]*survey.Replica{}
	for _, topic := range topics {
		tiered[topic] = true
	}
	for _, p := range partitions {
		states[partitionID{p.Topic, p.Partition}] = p.Replica(r.broker.id)
	}
	found := &findings{}
	for _, a := range replicas {
		switch s := states[a.partitionID]; {
		case !tiered[a.topic] || s != nil && s.State == survey.Intact:
		case s == nil:
			found.open = append(found.open, doubt{a.topic, a.index, string(survey.Unknown)})
		case s.State == survey.Damaged:
			found.damaged = append(found.damaged, doubt{a.topic, a.index, string(s.State)})
		default:
			found.open = append(found.open, doubt{a.topic, a.index, string(s.State)})
		}
	}
	return found
}
