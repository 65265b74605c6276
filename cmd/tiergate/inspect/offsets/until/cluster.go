// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package until

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/codec"
	"tiergate/upstream/lookup"
)

const (
	// requestTime is enough for a broker that searches remote storage for a timestamp.
	requestTime = 35 * time.Second
	// chunkSize keeps a request to the proxy below the default of limits.max_unauthenticated_bytes.
	chunkSize = 5000

	// copyInterval is the time between a leader's looks for closed segments. Source: RemoteLogManagerConfig.
	copyInterval, defaultCopyInterval = "remote.log.manager.task.interval.ms", 30 * time.Second
	// fetchOfKafka37 tells Kafka 3.7 from 3.6, whose retention does not close an active segment.
	fetchOfKafka37 = 16
)

// cluster sends requests, each with a time limit. It is safe for concurrent use.
type cluster struct {
	*bootstrap.Client
	// verified has the ids of the nodes that are known to belong to the cluster.
	verified sync.Map
}

type requestor func(context.Context, kmsg.Request) (kmsg.Response, error)

func (r requestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return r(ctx, req)
}

// Request sends a request to any broker.
func (c *cluster) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	return c.Client.Request(ctx, req)
}

// broker returns the connection to a node. After a failure its cluster is verified again, since another broker may have got
// the address.
func (c *cluster) broker(id int32) kmsg.Requestor {
	return requestor(func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		ctx, cancel := context.WithTimeout(bootstrap.Patient(ctx), requestTime)
		defer cancel()
		if _, known := c.verified.Load(id); !known {
			if err := c.VerifyCluster(ctx, id); err != nil {
				return nil, err
			}
			c.verified.Store(id, true)
		}
		resp, err := lookup.Reconnecting{Requestor: c.Broker(int(id))}.Request(ctx, req)
		if err != nil {
			c.verified.Delete(id)
		}
		return resp, err
	})
}

// node is what a broker says of itself.
type node struct {
	hasTiered, closesByRetention bool
	// manager is the class of its metadata manager, or "" without DESCRIBE_CONFIGS on the cluster.
	manager      string
	copyInterval time.Duration
}

func (c *cluster) describeNode(ctx context.Context, id int32) (*node, error) {
	limited, cancel := context.WithTimeout(bootstrap.Patient(ctx), requestTime)
	defer cancel()
	versions, err := c.Versions(limited, id)
	if err != nil {
		return nil, err
	}
	listOffsets, _ := versions.LookupMaxKeyVersion(kmsg.ListOffsets.Int16())
	fetch, _ := versions.LookupMaxKeyVersion(kmsg.Fetch.Int16())

	req := lookup.ConfigsRequest(kmsg.ConfigResourceTypeBroker, []string{strconv.Itoa(int(id))}, codec.MetadataManagerClass, copyInterval)
	resp, err := req.RequestWith(ctx, c.broker(id))
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, resource := range resp.Resources {
		for _, config := range resource.Configs {
			values[config.Name] = *cmp.Or(config.Value, new(""))
		}
	}
	millis, _ := strconv.Atoi(values[copyInterval]) // It is 0 if the config is not known.
	return &node{
		hasTiered: listOffsets >= codec.ListOffsetsTiered, closesByRetention: fetch >= fetchOfKafka37,
		manager: values[codec.MetadataManagerClass], copyInterval: cmp.Or(time.Duration(millis)*time.Millisecond, defaultCopyInterval),
	}, nil
}

// query is a request of package lookup.
type query func(context.Context, kmsg.Requestor, []lookup.Row) ([]lookup.Offset, error)

// asReplica returns offsets up to the log end, also from a follower.
func asReplica(ctx context.Context, to kmsg.Requestor, rows []lookup.Row) ([]lookup.Offset, error) {
	return lookup.ListOffsets(ctx, to, lookup.AnyReplica, rows)
}

func asConsumer(ctx context.Context, to kmsg.Requestor, rows []lookup.Row) ([]lookup.Offset, error) {
	return lookup.ListOffsets(ctx, to, lookup.Consumer, rows)
}

func asCommittedConsumer(ctx context.Context, to kmsg.Requestor, rows []lookup.Row) ([]lookup.Offset, error) {
	return asConsumer(ctx, requestor(func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		req.(*kmsg.ListOffsetsRequest).IsolationLevel = 1
		return to.Request(ctx, req)
	}), rows)
}

// lookUp sends a query to a node, and calls take for each partition, also after an error. Each row names the leader epoch, so
// that all offsets of a reading are of one log.
func (c *cluster) lookUp(
	ctx context.Context, q query, id int32, partitions []*partition, at func(*partition) int64, take func(*partition, lookup.Offset),
) {
	var failure error
	for chunk := range slices.Chunk(partitions, chunkSize) {
		rows := make([]lookup.Row, len(chunk))
		for i, p := range chunk {
			rows[i] = lookup.Row{Partition: p.Partition, LeaderEpoch: p.now.leaderEpoch, At: at(p)}
		}
		var found []lookup.Offset
		if failure == nil {
			found, failure = q(ctx, c.broker(id), rows)
		}
		for i, p := range chunk {
			if failure != nil {
				take(p, lookup.Offset{Offset: -1, Epoch: -1, Err: failure})
			} else {
				take(p, found[i])
			}
		}
	}
}

func always(timestamp int64) func(*partition) int64 {
	return func(*partition) int64 { return timestamp }
}

// eachLeader calls read for all leaders at the same time.
func eachLeader(partitions []*partition, read func(leader int32, led []*partition)) {
	byLeader := map[int32][]*partition{}
	for _, p := range partitions {
		byLeader[p.now.leader] = append(byLeader[p.now.leader], p)
	}
	var leaders sync.WaitGroup
	for leader, led := range byLeader {
		leaders.Go(func() { read(leader, led) })
	}
	leaders.Wait()
}

// where returns the partitions that match, and whose reading has not failed.
func where(all []*partition, matches func(*partition) bool) (some []*partition) {
	for _, p := range all {
		if p.err == nil && (matches == nil || matches(p)) {
			some = append(some, p)
		}
	}
	return some
}
