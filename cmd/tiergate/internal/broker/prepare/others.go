// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"errors"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/internal/broker/placement"
	"tiergate/cmd/tiergate/internal/broker/recovery"
	"tiergate/codec"
	"tiergate/internal/lookup"
)

// otherReplica is a replica on a running broker, whose facts are to be filled in.
type otherReplica struct {
	*recovery.Replica
	of *judgment
}

// askOthers asks the running brokers what they have of partitions without a leader.
func (g *gatherer) askOthers(ctx context.Context, all []*judgment) {
	ctx, cancel := context.WithTimeout(ctx, placement.RequestTimeout)
	defer cancel()
	byNode := map[int32][]otherReplica{}
	for _, j := range all {
		for i, other := range j.facts.Others {
			if other.Running {
				byNode[other.Node] = append(byNode[other.Node], otherReplica{&j.facts.Others[i], j})
			}
		}
	}
	var brokers sync.WaitGroup
	for node, replicas := range byNode {
		brokers.Go(func() { askBroker(ctx, g.cluster.Client.Broker(int(node)), replicas) })
	}
	brokers.Wait()
}

// askBroker fills in the facts of one broker's replicas. After an error, a replica has not responded.
func askBroker(ctx context.Context, broker kmsg.Requestor, replicas []otherReplica) {
	partitions := make([]lookup.Partition, len(replicas))
	for i, replica := range replicas {
		partitions[i] = replica.of.Partition
	}
	starts, err := lookup.ListOffsets(ctx, broker, lookup.AnyReplica, lookup.Rows(partitions, codec.EarliestTimestamp))
	if err != nil {
		return
	}
	ends, err := lookup.ListOffsets(ctx, broker, lookup.AnyReplica, lookup.Rows(partitions, codec.LatestTimestamp))
	if err != nil {
		return
	}
	var probes []epochProbe
	for i, replica := range replicas {
		if !starts[i].Known() || !ends[i].Known() {
			continue
		}
		replica.Responded = true
		replica.LogStart = starts[i].Offset
		replica.HasEpochs = starts[i].Epoch >= 0
		replica.End = ends[i].Offset
		replica.EpochEnd = recovery.EpochEnd{Epoch: -1}
		if epochs := replica.of.facts.EpochsToAsk(replica.End); len(epochs) > 0 {
			probes = append(probes, epochProbe{replica, epochs})
			// A probe needs READ, which a restore requires only on the topics that have a remote log.
			replica.Responded = replica.of.facts.Remote.Knowledge != recovery.Known
		}
	}
	for len(probes) > 0 {
		probes = probeEpochs(ctx, broker, probes)
	}
}

// epochProbe asks where the first of some leader epochs ends in a replica's log.
type epochProbe struct {
	otherReplica
	epochs []int32
}

// probeEpochs does what OffsetForLeaderEpoch does, to which only a leader responds. Any replica responds to a Fetch beyond
// its log end with the end of the request's last fetched epoch, and with no record. Source: Partition.readRecords.
// It returns the probes that need their next epoch.
func probeEpochs(ctx context.Context, broker kmsg.Requestor, probes []epochProbe) (again []epochProbe) {
	type key struct {
		topic string
		id    [16]byte
		index int32
	}
	req := kmsg.NewPtrFetchRequest()
	req.Version = codec.FetchGuard
	open := map[key]epochProbe{}
	for _, probe := range probes {
		p := probe.of.partition
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.Topic {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: p.Topic, TopicID: p.topicID})
		}
		row := kmsg.NewFetchRequestTopicPartition()
		row.Partition = p.Index
		row.FetchOffset = probe.End + 1
		row.LastFetchedEpoch = probe.epochs[0]
		topic := &req.Topics[len(req.Topics)-1]
		topic.Partitions = append(topic.Partitions, row)
		// A response names the topic, or from version 13 on has its id.
		open[key{topic: p.Topic, index: p.Index}] = probe
		open[key{id: p.topicID, index: p.Index}] = probe
	}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			probe, found := open[key{t.Topic, t.TopicID, p.Partition}]
			switch err := kerr.ErrorForCode(p.ErrorCode); {
			case !found:
			case errors.Is(err, kerr.OffsetOutOfRange) && len(probe.epochs) > 1: // The replica's latest epoch is lower.
				again = append(again, epochProbe{probe.otherReplica, probe.epochs[1:]})
			case errors.Is(err, kerr.OffsetOutOfRange):
				probe.Responded = true
				probe.Compared = true
			case err == nil && p.DivergingEpoch.EndOffset >= 0:
				probe.Responded = true
				probe.Compared = true
				probe.EpochEnd = recovery.EpochEnd{Epoch: p.DivergingEpoch.Epoch, End: p.DivergingEpoch.EndOffset}
			}
		}
	}
	return again
}

// leaderResponse is what a leader says of the last epoch of the local log. leader is nil if it did not respond.
type leaderResponse struct {
	leader *recovery.Leader
	// hasWritten means that the leader has records after that epoch, or may have.
	hasWritten bool
}

func (g *gatherer) askLeaders(ctx context.Context, all []*judgment) map[lookup.Partition]leaderResponse {
	timeout := routineTimeout
	if g.options.Restore {
		timeout = placement.RequestTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	byLeader := map[int32][]*judgment{}
	for _, j := range all {
		byLeader[j.leader] = append(byLeader[j.leader], j)
	}
	responses := map[lookup.Partition]leaderResponse{}
	var mu sync.Mutex
	var leaders sync.WaitGroup
	for leader, led := range byLeader {
		leaders.Go(func() {
			rows := make([]lookup.Row, len(led))
			for i, j := range led {
				rows[i] = j.row(int64(j.facts.Local.LastEpoch()))
			}
			epochEnds, _ := lookup.EpochEnds(ctx, g.cluster.Client.Broker(int(leader)), rows) // After an error there are none.
			var logEnds, localStarts placement.Numbers
			if g.options.Restore {
				logEnds = g.cluster.Offsets(ctx, leader, partitionsOf(led), codec.LatestTimestamp)
				localStarts = g.cluster.Offsets(ctx, leader, partitionsOf(led), codec.EarliestLocalTimestamp)
			}
			mu.Lock()
			defer mu.Unlock()
			for i, end := range epochEnds {
				p := led[i].Partition
				if !end.Known() || g.options.Restore && localStarts.Of(p) == placement.Unknown {
					continue
				}
				responses[p] = leaderResponse{
					leader:     &recovery.Leader{EpochEnd: recovery.EpochEnd{Epoch: end.Epoch, End: end.Offset}, FirstRecord: localStarts.Of(p)},
					hasWritten: logEnds.Of(p) != end.Offset,
				}
			}
		})
	}
	leaders.Wait()
	return responses
}
