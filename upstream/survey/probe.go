// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/internal/program"
	"tiergate/upstream/lookup"
)

// maxProbes bounds how often a broker's replica is chosen: once, after a denial, and after reassignments and leader changes.
const maxProbes = 4

// probe has each broker read one remote batch. It is the last step of a survey, since a silent plug-in or a quota blocks
// the connection, and must not keep anything else from being checked.
func (s *survey) probe(ctx context.Context, all []*Partition) {
	s.adoptReads(all)
	done := countReads(all)
	open := map[int32][]*trial{}
	for id, trials := range s.trials(all) {
		if done[id] == 0 {
			open[id] = trials
		}
	}

	var permissions map[string]kmsg.MetadataResponseTopic
	metElection := false
	for round := 1; len(open) > 0; round++ {
		chosen := map[int32]*trial{}
		byNode := map[int32][]*trial{}
		for id, trials := range open {
			chosen[id] = chooseProbe(trials)
			byNode[id] = []*trial{chosen[id]}
		}
		if metElection {
			_ = program.Sleep(ctx, s.opts.Pause) // Brokers learn of a new leader at different times. If ctx ends, the read fails.
		}
		if round > 1 {
			s.renewEpochs(ctx, chosen)
		}
		s.readRemote(ctx, byNode)

		metElection = false
		for id, t := range chosen {
			metElection = metElection || hasOtherEpoch(t.err)
			isDenied := errors.Is(t.err, kerr.TopicAuthorizationFailed)
			if isDenied && permissions == nil {
				permissions = s.permissions(ctx)
			}
			isGone := errors.Is(t.err, kerr.NotLeaderForPartition) // A reassignment has removed the replica.
			open[id] = slices.DeleteFunc(open[id], func(other *trial) bool {
				if isGone {
					return other.replica == t.replica
				}
				topic, isKnown := permissions[other.partition.Topic]
				return isDenied && (!isKnown || other.partition.Topic == t.partition.Topic || lookup.Denies(topic, kmsg.ACLOperationRead))
			})
			if mayPass := isDenied || isGone || hasOtherEpoch(t.err); !mayPass || len(open[id]) == 0 || round == maxProbes {
				delete(open, id)
				if t.replica.Read == ReadUnknown && !isDenied && !s.isLimited(t) {
					t.replica.State, t.replica.Reason = Unknown, NotRead
					t.replica.Err = t.failure()
				}
				continue
			}
			t.replica.Read, t.replica.ReadErr = ReadSkipped, nil
		}
	}
	s.explainFailedReads(ctx, all)
}

// chooseProbe returns the read of a follower's oldest batch, if there is a follower. A broker with a wrong bucket can still
// read what it has uploaded itself.
func chooseProbe(trials []*trial) *trial {
	follower := slices.IndexFunc(trials, func(t *trial) bool { return t.replica.Node != t.partition.Leader })
	t := trials[max(follower, 0)]
	return &trial{partition: t.partition, replica: t.replica, offsets: t.offsets[:1], isProbe: true}
}

// renewEpochs gives each trial the present leader of its partition.
func (s *survey) renewEpochs(ctx context.Context, trials map[int32]*trial) {
	var topics []string
	for _, t := range trials {
		topics = append(topics, t.partition.Topic)
	}
	described, _ := s.describe(ctx, topics) // With the old epoch, the read fails again.
	for _, t := range trials {
		if i, found := slices.BinarySearchFunc(described, t.partition, compare); found && described[i].TopicID == t.partition.TopicID {
			t.partition = described[i]
		}
	}
}

// permissions saves trying topic after topic, for each of which the broker would log a denial. After an error it has no topic.
func (s *survey) permissions(ctx context.Context) map[string]kmsg.MetadataResponseTopic {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	topics, err := lookup.Permissions(ctx, s.cluster)
	if err != nil {
		return map[string]kmsg.MetadataResponseTopic{}
	}
	return topics
}
