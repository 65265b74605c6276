// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package scale

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
)

// A batch has one record of zeros. A large one just fits the limit of Kafka's clients.
const smallBatch, mediumBatch, largeBatch = 100_000, 300_000, 999_000

var zeros = make([]byte, largeBatch)

// topic is a tiered topic whose partitions all have the same replicas, and whose batches all have the same size.
type topic struct {
	name       string
	partitions int32
	// replicas begins with the leader.
	replicas []int32
	batch    int
	// perSegment is the number of batches that fill a segment. Without it, a segment closes after an hour.
	perSegment int

	site     *site
	producer *kgo.Client
}

func (s *site) create(t *testing.T, o topic, configs ...map[string]string) *topic {
	all := map[string]string{"remote.storage.enable": "true", "retention.ms": "-1", "segment.index.bytes": "4096", "segment.ms": "3600000"}
	if o.perSegment > 0 {
		all["segment.bytes"] = fmt.Sprint(o.perSegment*o.batch + o.batch/2)
	}
	for _, more := range configs {
		maps.Copy(all, more)
	}
	for _, user := range []string{reader, nonReader} {
		s.allow(t, user, kadm.NewACLs().Topics(o.name).Operations(kadm.OpRead))
	}
	o.site = s
	o.producer = s.client(t, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	replicas := slices.Repeat([][]int32{o.replicas}, int(o.partitions))
	must(t, cluster.Create(t.Context(), o.producer, cluster.Topic{Name: o.name, Replicas: replicas, Configs: all}))
	must(t, kafka.AwaitLeaders(t.Context(), o.producer, []string{o.name}, o.partitions))
	return &o
}

// client returns a producer whose requests fit a broker's small heap.
func (s *site) client(t *testing.T, options ...kgo.Opt) *kgo.Client {
	client, err := s.Client(append(options, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0),
		kgo.BrokerMaxWriteBytes(8<<20), kgo.MaxBufferedBytes(64<<20), kgo.ProduceRequestTimeout(time.Minute))...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

func (o *topic) record(partition int32, age time.Duration) *kgo.Record {
	return &kgo.Record{Topic: o.name, Partition: partition, Value: zeros[:o.batch], Timestamp: time.Now().Add(-age)}
}

// write appends some batches to each partition.
func (o *topic) write(t *testing.T, batches int) {
	for range batches {
		var records []*kgo.Record
		for p := range o.partitions {
			records = append(records, o.record(p, 0))
		}
		must(t, o.producer.ProduceSync(t.Context(), records...).FirstErr())
	}
}

// closeSegments leaves some closed segments in each partition of a new topic.
func (o *topic) closeSegments(t *testing.T, n int) { o.write(t, n*o.perSegment+1) }

// stagger begins the segments of a new topic so that they close at evenly spread times, in no order.
func (o *topic) stagger(t *testing.T) {
	var records []*kgo.Record
	for p := range o.partitions {
		place := int(p * 617 % o.partitions)
		if o.perSegment == 0 {
			records = append(records, o.record(p, time.Duration(place)*time.Hour/time.Duration(o.partitions)))
			continue
		}
		for range 1 + place%o.perSegment {
			records = append(records, o.record(p, 0))
		}
	}
	must(t, o.producer.ProduceSync(t.Context(), records...).FirstErr())
}

// keepWriting appends a batch to the next partition at an interval, until the test ends.
func (o *topic) keepWriting(t *testing.T, interval time.Duration) {
	var written atomic.Int64
	began := time.Now()
	t.Cleanup(func() {
		t.Logf("%s got %.1f batches a second, of %.1f", o.name, float64(written.Load())/time.Since(began).Seconds(), 1/interval.Seconds())
	})
	repeat(t, interval, func(ctx context.Context, i int) error {
		o.producer.Produce(ctx, o.record(int32(i)%o.partitions, 0), func(_ *kgo.Record, err error) {
			if err == nil {
				written.Add(1)
			} else if ctx.Err() == nil {
				t.Errorf("%s: %v", o.name, err)
			}
		})
		return nil
	})
}

// openTransaction writes a batch of some age to each partition, in a transaction that stays open.
func (o *topic) openTransaction(t *testing.T, age time.Duration) {
	producer := o.site.client(t, kgo.TransactionalID(o.name), kgo.TransactionTimeout(time.Hour))
	must(t, producer.BeginTransaction())
	for p := range o.partitions {
		must(t, producer.ProduceSync(t.Context(), o.record(p, age)).FirstErr())
	}
}

// setCopies gives the copies of all partitions a fault, until the test ends.
func (o *topic) setCopies(t *testing.T, fault cluster.CopyFault) {
	set := func(fault cluster.CopyFault) {
		for p := range o.partitions {
			must(t, o.site.copies.Set(o.name, p, fault))
		}
	}
	set(fault)
	t.Cleanup(func() { set(cluster.CopyFault{}) })
}
