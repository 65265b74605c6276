// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

// debuggingReplicaID makes followers respond to ListOffsets. Source: ListOffsetsRequest.java.
const debuggingReplicaID = -2

var (
	errDown    = errors.New("the broker is not in the broker list")
	errMissing = errors.New("the response has no offset for the partition")
	errTooOld  = errors.New("the broker is older than Kafka 3.6, and has no local log start")
)

// node is a broker. One goroutine at a time may use it.
type node struct {
	opts *Options
	to   kmsg.Requestor
	// err is that of its first failed request, so a silent broker costs one timeout.
	err error
}

func (n *node) request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if n.err != nil {
		return nil, n.err
	}
	limited, cancel := context.WithTimeout(ctx, n.opts.Timeout)
	defer cancel()
	n.opts.OnRequest()
	resp, err := n.to.Request(limited, req)
	if err != nil && limited.Err() != nil {
		err = fmt.Errorf("the broker does not respond: %w", limited.Err())
	}
	n.err = err
	return resp, err
}

// lookup is one partition of a ListOffsets request, and then of its response.
type lookup struct {
	partition *Partition
	replica   *Replica
	timestamp int64

	offset int64
	epoch  int32
	err    error
}

// read requests the offsets of all replicas, and classifies them. Each step ends before the next
// begins: log starts only grow, so a leader that is read last is never below a healthy follower.
func (s *survey) read(ctx context.Context, partitions []*Partition) {
	step := func(timestamp int64, wanted func(*Partition, *Replica) bool, set func(*lookup)) {
		var lookups []*lookup
		for _, p := range partitions {
			for _, r := range p.Replicas {
				if r.Err == nil && wanted(p, r) {
					lookups = append(lookups, &lookup{partition: p, replica: r, timestamp: timestamp})
				}
			}
		}
		s.lookUp(ctx, lookups)
		for _, l := range lookups {
			if l.replica.Err = l.err; l.err == nil {
				set(l)
			}
		}
	}
	all := func(*Partition, *Replica) bool { return true }
	setStart := func(l *lookup) { l.replica.LogStart, l.replica.startEpoch = l.offset, l.epoch }
	step(codec.EarliestLocalTimestamp, all, func(l *lookup) { l.replica.LocalStart = l.offset })
	step(codec.LatestTimestamp, all, func(l *lookup) { l.replica.End = l.offset })
	step(codec.EarliestTimestamp, func(p *Partition, r *Replica) bool { return r.Node != p.Leader }, setStart)
	step(codec.EarliestTimestamp, func(p *Partition, r *Replica) bool { return r.Node == p.Leader }, setStart)
	for _, p := range partitions {
		p.classify()
	}
}

// lookUp sends one request to each broker of lookups, which are sorted by topic.
func (s *survey) lookUp(ctx context.Context, lookups []*lookup) {
	byNode := map[int32][]*lookup{}
	for _, l := range lookups {
		byNode[l.replica.Node] = append(byNode[l.replica.Node], l)
	}
	var brokers sync.WaitGroup
	for id, of := range byNode {
		brokers.Go(func() { s.nodes[id].listOffsets(ctx, of) })
	}
	brokers.Wait()
}

type topicPartition struct {
	topic     string
	partition int32
}

func (n *node) listOffsets(ctx context.Context, lookups []*lookup) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = debuggingReplicaID
	wanted := make(map[topicPartition]*lookup, len(lookups))
	for _, l := range lookups {
		p := l.partition
		wanted[topicPartition{p.Topic, p.Partition}], l.err = l, errMissing
		if last := len(req.Topics) - 1; last < 0 || req.Topics[last].Topic != p.Topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{
			Partition: p.Partition, CurrentLeaderEpoch: p.LeaderEpoch, Timestamp: l.timestamp,
		})
	}
	resp, err := n.request(ctx, req)
	if err == nil && resp.GetVersion() < codec.ListOffsetsLocal {
		err = errTooOld
	}
	if err != nil {
		for _, l := range lookups {
			l.err = err
		}
		return
	}
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, got := range t.Partitions {
			if l := wanted[topicPartition{t.Topic, got.Partition}]; l != nil && (got.Offset >= 0 || got.ErrorCode != 0) {
				l.offset, l.epoch, l.err = got.Offset, got.LeaderEpoch, kerr.ErrorForCode(got.ErrorCode)
			}
		}
	}
}
