// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package buffers

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/test/kit/stand"
)

const (
	produced           = "produced"
	producedPartitions = 16
	recordBytes        = 1000
	// bufferedRecords are more bytes than max_socket_buffer_bytes lets a session's sockets hold.
	bufferedRecords = 32768
)

// Producers write faster than the broker reads, so their requests queue in the proxy's sockets. The load test's
// producers do more work for each record, and hide that case on a small machine. Each turn has new connections.
func TestCPUTimeOfProducers(t *testing.T) {
	stand.Tier(t, stand.Suite)
	const total = 512 * mib
	routes := loopbackRoutes(t, haproxyForProducers, bareRelay, thisBuild())
	configs := map[string]string{"segment.bytes": fmt.Sprint(16 * mib), "retention.bytes": "1", "file.delete.delay.ms": "0"}
	check(t, realBroker(t).cluster.CreateTopic(t.Context(), produced, producedPartitions, 1, configs))
	for _, producers := range []int{2, 20, 200} {
		t.Run(fmt.Sprintf("%d producers", producers), func(t *testing.T) {
			compareCost(t, routes, *rounds, total/1e9, func(r *route) {
				var all sync.WaitGroup
				for range producers {
					all.Go(func() { produce(t, r, total/recordBytes/producers) })
				}
				all.Wait()
			})
		})
	}
}

// produce writes records with acks=all through a new client. It reuses them, to leave the CPU time to the broker.
func produce(t *testing.T, r *route, records int) {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return autotuned.DialContext(ctx, network, r.address)
	}
	client := must(kgo.NewClient(kgo.SeedBrokers(r.address), kgo.Dialer(dial), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(5*time.Millisecond), kgo.ProducerBatchMaxBytes(mib),
		kgo.MaxBufferedRecords(bufferedRecords+1)))
	defer client.Close()
	free := make(chan *kgo.Record, min(records, bufferedRecords))
	for range cap(free) {
		free <- new(kgo.Record)
	}
	done := func(record *kgo.Record, err error) {
		if err != nil {
			t.Error(err)
		}
		free <- record
	}
	value := make([]byte, recordBytes)
	for i := 0; i < records && !t.Failed(); i++ {
		record := <-free
		*record = kgo.Record{Topic: produced, Value: value, Partition: int32(i / 64 % producedPartitions)}
		client.Produce(t.Context(), record, done)
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Error(err)
	}
}
