// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/upstream/lookup"
	"tiergate/upstream/survey"
)

const (
	// doubtPatience is how long replicas that are in sync may take to be verified.
	doubtPatience = 30 * time.Second
	// maxRead bounds the replicas whose remote records are read through the broker, at the end.
	maxRead = 32
)

// findings are what a survey says of the broker's replicas.
type findings struct {
	damaged []doubt
	// open are those that may still turn out to be intact.
	open []doubt
	// read counts the replicas whose remote records the broker has delivered.
	read int
}

// verified returns the findings if the broker itself reports all its replicas in sync or offline, and else nil.
// Other brokers still list one in the ISR that was killed and wiped a moment ago.
func (r *run) verified(ctx context.Context) *findings {
	ready := func(v *placement.View) bool {
		copying := slices.ContainsFunc(v.Replicas, func(a placement.Assigned) bool { return !a.InSync && !a.Offline })
		return len(v.Replicas) > 0 && !copying && v.Lists(r.broker.ID)
	}
	v := r.view.Load()
	if !ready(v) || !r.path.brokerRuns() {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, placement.RequestTimeout)
	defer cancel()
	if own, err := r.cluster.Describe(limited, r.cluster.Client.Broker(int(r.broker.ID)), nil); err != nil || !ready(own) {
		return nil
	}
	return r.survey(ctx, v.Replicas)
}

// survey checks that replicas have the leader epochs of their remote logs, and that the broker can read those logs.
func (r *run) survey(ctx context.Context, replicas []placement.Assigned) *findings {
	ctx, cancel := context.WithTimeout(ctx, 2*placement.RequestTimeout)
	defer cancel()
	topics, err := survey.Tiered(ctx, r.cluster.Client, placement.TopicsOf(replicas))
	if err != nil {
		topics = placement.TopicsOf(replicas)
	}
	states, tiered := r.take(ctx, topics, survey.Options{}), map[string]bool{}
	for _, topic := range topics {
		tiered[topic] = true
	}
	// The sample is of the replicas that have skipped, if there are any: they depend on remote storage because of this run.
	histories, skipped, inSync := r.mover.snapshot(), map[lookup.Partition]bool{}, map[lookup.Partition]bool{}
	for _, a := range replicas {
		if s := states[a.Partition]; s == nil || s.State != survey.Intact {
			continue
		}
		if histories[a.Partition].start > 0 {
			skipped[a.Partition] = true
		} else if a.InSync && r.policy.Chosen(a.Topic) { // tiergate's client need not have READ on the others
			inSync[a.Partition] = true
		}
	}
	if len(skipped) == 0 {
		skipped = inSync
	}
	maps.Copy(states, r.read(ctx, skipped))

	found, noted := &findings{}, false
	for _, a := range replicas {
		switch s := states[a.Partition]; {
		case a.Offline:
			found.open = append(found.open, doubt{a.Topic, a.Index, stateOffline})
		case !tiered[a.Topic]:
		case s == nil:
			found.open = append(found.open, doubt{a.Topic, a.Index, string(survey.Unknown)})
		case s.State == survey.Intact:
			if s.Read == survey.ReadOK {
				found.read++
			}
		case s.State == survey.Damaged:
			found.damaged = append(found.damaged, doubt{a.Topic, a.Index, string(s.State)})
		case s.Reason == survey.NotRead:
			if !noted {
				noted = true
				r.display.noteOnce(fmt.Sprintf("The broker has delivered no remote records of %s: %v", a.Partition, s.Err))
			}
			found.open = append(found.open, doubt{a.Topic, a.Index, string(s.Reason)})
		default:
			found.open = append(found.open, doubt{a.Topic, a.Index, string(s.State)})
		}
	}
	return found
}

// take returns the broker's replicas of topics. What is missing is unknown.
func (r *run) take(ctx context.Context, topics []string, o survey.Options) map[lookup.Partition]*survey.Replica {
	o.Node, o.Pause = &r.broker.ID, r.surveyPause
	partitions, _ := survey.Take(ctx, r.cluster.Client, topics, o)
	states := map[lookup.Partition]*survey.Replica{}
	for _, p := range partitions {
		states[lookup.Partition{Topic: p.Topic, Index: p.Partition}] = p.Replica(r.broker.ID)
	}
	return states
}

// read has the broker deliver records that it has only in remote storage, for a sample with each topic if it can.
// It returns a state for each of the partitions; nil: unknown.
func (r *run) read(ctx context.Context, partitions map[lookup.Partition]bool) map[lookup.Partition]*survey.Replica {
	states, topics := map[lookup.Partition]*survey.Replica{}, map[string]bool{}
	for p := range partitions {
		states[p], topics[p.Topic] = nil, true
	}
	maps.Copy(states, r.take(ctx, slices.Collect(maps.Keys(topics)), survey.Options{
		Read: true, Sample: min(max(len(topics), survey.DefaultSample), maxRead),
		Only: func(topic string, index int32) bool { return partitions[lookup.Partition{Topic: topic, Index: index}] },
	}))
	return states
}

// prove reads the records that the first replica has skipped. The broker has read their leader epochs, but a
// plug-in may need another key for the records.
func (r *run) prove(ctx context.Context) {
	p, ok := r.mover.toRead()
	if !ok {
		return
	}
	limited, cancel := context.WithTimeout(ctx, placement.RequestTimeout)
	defer cancel()
	s := r.read(limited, map[lookup.Partition]bool{p: true})[p]
	if ctx.Err() == nil {
		r.mover.wasRead(cmp.Or(s, &survey.Replica{State: survey.Unknown}))
	}
}
