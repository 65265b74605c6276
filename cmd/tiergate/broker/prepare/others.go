// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"errors"
	"iter"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/codec"
	"tiergate/upstream/lookup"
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
			probes = append(probes, epochProbe{otherReplica: replica, epochs: epochs})
			// A probe needs READ, which a restore requires only on the topics that have a remote log.
			replica.Responded = replica.of.facts.Remote.Knowledge != recovery.Known
		}
	}
	for len(probes) > 0 {
		probes = probeEpochs(ctx, broker, probes)
	}
	probeTails(ctx, broker, replicas)
}

// epochProbe asks where the first of some leader epochs ends in a replica's log.
type epochProbe struct {
	otherReplica
	epochs []int32
	// isRepeated means that the replica had no response for a higher epoch.
	isRepeated bool
}

// probeEpochs does what OffsetForLeaderEpoch does, to which only a leader responds. It returns the probes that need their
// next epoch.
func probeEpochs(ctx context.Context, broker kmsg.Requestor, probes []epochProbe) (again []epochProbe) {
	for probe, p := range fetchEnds(ctx, broker, probes) {
		err := kerr.ErrorForCode(p.ErrorCode)
		isLower := errors.Is(err, kerr.OffsetOutOfRange) // The replica's latest epoch is lower.
		if !probe.isRepeated {
			probe.Superseded = isLower
		}
		switch {
		case isLower && len(probe.epochs) > 1:
			again = append(again, epochProbe{otherReplica: probe.otherReplica, epochs: probe.epochs[1:], isRepeated: true})
		case isLower:
			probe.Responded = true
			probe.Compared = true
		case err == nil && p.DivergingEpoch.EndOffset >= 0:
			probe.Responded = true
			probe.Compared = true
			probe.EpochEnd = recovery.EpochEnd{Epoch: p.DivergingEpoch.Epoch, End: p.DivergingEpoch.EndOffset}
		}
	}
	return again
}

// probeTails finds out what is committed of the replicas that have another history. After an error, all of it may be.
func probeTails(ctx context.Context, broker kmsg.Requestor, replicas []otherReplica) {
	var marks, committed []epochProbe
	for _, replica := range replicas {
		if replica.of.facts.NeedsHighWatermark(*replica.Replica) {
			marks = append(marks, epochProbe{otherReplica: replica})
		}
	}
	for probe, p := range fetchEnds(ctx, broker, marks) {
		if p.ErrorCode != 0 {
			continue
		}
		probe.HighWatermark = max(p.HighWatermark, 0)
		if epoch := probe.of.facts.CommittedEpoch(*probe.Replica); epoch >= 0 {
			committed = append(committed, epochProbe{otherReplica: probe.otherReplica, epochs: []int32{epoch}})
		}
	}
	for probe, p := range fetchEnds(ctx, broker, committed) {
		if p.ErrorCode == 0 {
			probe.Committed = recovery.EpochEnd{Epoch: p.DivergingEpoch.Epoch, End: p.DivergingEpoch.EndOffset}
		}
	}
}

// fetchEnds sends one Fetch that returns no record, and yields the response for each probe. Any replica responds to a Fetch
// beyond its log end with the end of the request's last fetched epoch. A probe without an epoch fetches at the log end,
// which gives the high watermark. Source: Partition.readRecords.
func fetchEnds(ctx context.Context, broker kmsg.Requestor, probes []epochProbe) iter.Seq2[epochProbe, kmsg.FetchResponseTopicPartition] {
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
		topic := &req.Topics[len(req.Topics)-1]
		topic.Partitions = append(topic.Partitions, probe.row())
		// A response names the topic, or from version 13 on has its id.
		open[key{topic: p.Topic, index: p.Index}] = probe
		open[key{id: p.topicID, index: p.Index}] = probe
	}

	return func(yield func(epochProbe, kmsg.FetchResponseTopicPartition) bool) {
		if len(probes) == 0 {
			return
		}
		resp, err := req.RequestWith(ctx, broker)
		if err != nil {
			return
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if probe, found := open[key{t.Topic, t.TopicID, p.Partition}]; found && !yield(probe, p) {
					return
				}
			}
		}
	}
}

func (probe epochProbe) row() kmsg.FetchRequestTopicPartition {
	row := kmsg.NewFetchRequestTopicPartition()
	row.Partition = probe.of.Index
	row.FetchOffset = probe.End
	if len(probe.epochs) > 0 {
		row.FetchOffset = probe.End + 1
		row.LastFetchedEpoch = probe.epochs[0]
	}
	return row
}
