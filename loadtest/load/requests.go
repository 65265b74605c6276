// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
)

// requestsJob sends one request about a shared topic again and again. Each client is one connection
// to a leader. It decodes only its first response, so that the CPUs are left to broker and target.
type requestsJob struct {
	setting
	clients []*repeater
}

// repeater is one client of a requestsJob.
type repeater struct {
	conn    *kafka.Conn
	request kmsg.Request
	gauge   *gauge
	// records is the number of bytes of records in the first response. No later response may be shorter.
	records int
}

func (j *requestsJob) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	key, operation := j.spec.key(), "requests"
	if key == codec.KeyFetch {
		operation = report.OperationFrames
	}
	text := fmt.Sprintf("%s, the same %s request for topic %s again and again", program.Count(j.spec.Clients, "connection"), kmsg.NameForKey(key), j.spec.Topic)
	j.got = j.measure("", text, operation, "from sending a request until its response", closedLoop)
	leaders, topicID, err := j.leaders(ctx)
	if err != nil {
		return err
	}
	addresses := slices.Sorted(maps.Keys(leaders))
	for i := range j.spec.Clients {
		address := addresses[i%len(addresses)]
		c := &repeater{request: j.request(topicID, leaders[address]), gauge: j.got.meter.gauge()}
		if c.conn, err = j.dialFor(ctx, address, c.request); err != nil {
			return err
		}
		j.clients = append(j.clients, c)
		if err := c.first(ctx); err != nil {
			return fmt.Errorf("%s of topic %s: %w", kmsg.NameForKey(key), j.spec.Topic, err)
		}
	}
	return nil
}

// request returns the request for the partitions of one leader.
func (j *requestsJob) request(topicID [16]byte, partitions []int32) kmsg.Request {
	switch j.spec.key() {
	case codec.KeyMetadata:
		return kafka.MetadataRequest(j.spec.Topic)
	case codec.KeyListOffsets:
		return kafka.ListOffsetsRequest([]string{j.spec.Topic}, partitions, codec.LatestTimestamp)
	}
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.TopicID = j.spec.Topic, topicID
	for _, n := range partitions {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset = n, j.cluster.topics[j.spec.Topic].starts[n]
		p.PartitionMaxBytes = int32(min(j.spec.FetchBytes, math.MaxInt32))
		topic.Partitions = append(topic.Partitions, p)
	}
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{topic}
	return req
}

// first does one exchange and returns the errors in the response, so that the job does not measure failing requests.
func (c *repeater) first(ctx context.Context) error {
	response, err := c.conn.Request(ctx, c.request)
	switch r := response.(type) {
	case *kmsg.FetchResponse:
		err = kerr.ErrorForCode(r.ErrorCode)
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
				c.records += len(p.RecordBatches)
			}
		}
	case *kmsg.ListOffsetsResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
			}
		}
	}
	return err
}

func (j *requestsJob) run(ctx context.Context, stop <-chan struct{}) error {
	ctx, cancel := stopContext(ctx, stop)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	for _, c := range j.clients {
		g.Go(func() error {
			for ctx.Err() == nil {
				if err := c.exchange(ctx); err != nil && ctx.Err() == nil {
					return fmt.Errorf("workload %s: %w", j.spec.Name, err)
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// exchange sends the request and drops the response.
func (c *repeater) exchange(ctx context.Context) error {
	began := time.Now()
	ids, err := c.conn.Send(ctx, c.request)
	if err != nil {
		return err
	}
	id, size, err := c.conn.Discard(ctx)
	if err != nil {
		return err
	}
	if id != ids[0] {
		return fmt.Errorf("response with correlation id %d, want %d", id, ids[0])
	}
	if size < c.records {
		return fmt.Errorf("response of %d bytes, want at least %d: a quota may have throttled it", size, c.records)
	}
	c.gauge.record(began, time.Now(), size)
	return nil
}

func (j *requestsJob) close(context.Context) {
	for _, c := range j.clients {
		c.conn.Close()
	}
}
