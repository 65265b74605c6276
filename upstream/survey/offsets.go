// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

var (
	errDown    = errors.New("the broker is not in the broker list")
	errMissing = errors.New("the response has no offset for the partition")
	errTooOld  = errors.New("the broker is older than Kafka 3.6, and has no local log start")
)

// requestor is a function as a kmsg.Requestor.
type requestor func(context.Context, kmsg.Request) (kmsg.Response, error)

func (f requestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return f(ctx, req)
}

// node is a broker. One goroutine at a time may use it.
type node struct {
	opts *Options
	to   kmsg.Requestor
	// err is that of its first failed request, so a silent broker costs one timeout.
	err          error
	hasResponded bool
}

func (n *node) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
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
	n.hasResponded = n.hasResponded || err == nil
	return resp, err
}

// query is one partition of a ListOffsets request, and then of its response.
type query struct {
	partition *Partition
	replica   *Replica
	timestamp int64

	got lookup.Offset
}

// readOffsets requests the offsets of all replicas, and classifies them. Each step ends before the next
// begins: log starts only grow, so a leader that is read last is never below a healthy follower.
func (s *survey) readOffsets(ctx context.Context, partitions []*Partition) {
	step := func(timestamp int64, wanted func(*Partition, *Replica) bool, set func(*Replica, lookup.Offset)) {
		var queries []*query
		for _, p := range partitions {
			for _, r := range p.Replicas {
				if r.Err == nil && wanted(p, r) {
					queries = append(queries, &query{partition: p, replica: r, timestamp: timestamp})
				}
			}
		}
		s.lookUp(ctx, queries)
		for _, q := range queries {
			q.replica.Err = q.got.Err
			if q.got.Err == nil {
				set(q.replica, q.got)
			}
		}
	}
	all := func(*Partition, *Replica) bool { return true }
	setStart := func(r *Replica, o lookup.Offset) { r.LogStart, r.startEpoch = o.Offset, o.Epoch }
	step(codec.EarliestLocalTimestamp, all, func(r *Replica, o lookup.Offset) { r.LocalStart, r.localEpoch = o.Offset, o.Epoch })
	step(codec.LatestTimestamp, all, func(r *Replica, o lookup.Offset) { r.End = o.Offset })
	step(codec.EarliestTimestamp, func(p *Partition, r *Replica) bool { return r.Node != p.Leader }, setStart)
	step(codec.EarliestTimestamp, func(p *Partition, r *Replica) bool { return r.Node == p.Leader }, setStart)
	for _, p := range partitions {
		p.classify()
	}
}

// lookUp sends one request to each broker of queries.
func (s *survey) lookUp(ctx context.Context, queries []*query) {
	byNode := map[int32][]*query{}
	for _, q := range queries {
		byNode[q.replica.Node] = append(byNode[q.replica.Node], q)
	}
	var brokers sync.WaitGroup
	for id, of := range byNode {
		brokers.Go(func() { s.nodes[id].listOffsets(ctx, of) })
	}
	brokers.Wait()
}

func (n *node) listOffsets(ctx context.Context, queries []*query) {
	rows := make([]lookup.Row, len(queries))
	for i, q := range queries {
		rows[i] = q.partition.row(q.timestamp)
	}
	offsets, err := lookup.ListOffsets(ctx, n, lookup.AnyReplica, rows)
	if errors.Is(err, lookup.ErrTooOld) {
		err = errTooOld
	}
	for i, q := range queries {
		switch {
		case err != nil:
			q.got = lookup.Offset{Err: err}
		case offsets[i].Err == nil && offsets[i].Offset < 0 && q.timestamp != codec.LatestTieredTimestamp:
			q.got = lookup.Offset{Err: errMissing}
		default:
			q.got = offsets[i]
		}
	}
}
