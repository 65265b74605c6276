// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package scale

import (
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/test/kit/stand"
)

func TestMain(m *testing.M) { os.Exit(stand.Main(m, nil)) }

const (
	brokers     = 1_000
	topics      = 200
	partitions  = 1_000 // of each topic
	connections = 5_000
)

// bootstrap is on a loopback address that nothing else uses, since the ports are many.
const bootstrap = "127.0.0.77:9192"

// config has a port for each broker.
const config = `
upstream: {bootstrap_servers: [%q]}
listeners: [{name: a, bootstrap: %q, nodes: "127.0.0.77:10000-10999", advertised_host: 127.0.0.77}]
`

// BenchmarkLargeCluster reports the CPU time of tiergate for each request, and its memory.
func BenchmarkLargeCluster(b *testing.B) {
	gate, client := start(b, brokers)
	b.Run("Metadata", func(b *testing.B) {
		measure(b, gate, func() {
			got, err := kmsg.NewPtrMetadataRequest().RequestWith(b.Context(), client)
			if err != nil || len(got.Brokers) != brokers || len(got.Topics) != topics {
				b.Fatalf("%d brokers, %d topics, %v", len(got.Brokers), len(got.Topics), err)
			}
		})
	})
	b.Run("Idle", func(b *testing.B) {
		for range connections {
			defer connect(b).Close()
		}
		b.ReportMetric(metric(b, gate, "process_resident_memory_bytes")/1e6, "MB")
	})
}

// BenchmarkPendingUpload requests -6 of all partitions, which are on few brokers.
func BenchmarkPendingUpload(b *testing.B) {
	gate, client := start(b, 5)
	request := pendingUpload()
	measure(b, gate, func() {
		got, err := request.RequestWith(b.Context(), client)
		must(b, err)
		check(b, got)
	})
}

// start starts a cluster with all partitions, and tiergate in front of it.
func start(b *testing.B, brokers int) (*stand.Gate, *kgo.Client) {
	b.Helper()
	log := tierlog.New(0)
	log.SetRemoteStorage(codec.RemoteStorageEnabled)
	log.Append(1000)
	log.Upload(600) // the last offset that is uploaded
	options := sim.Options{Brokers: brokers, SystemRemoteStorage: codec.RemoteStorageEnabled}
	for i := range topics {
		topic := sim.Topic{Name: fmt.Sprintf("topic-%03d", i), Records: sim.NoRecords}
		for range partitions {
			topic.Partitions = append(topic.Partitions, log.Clone())
		}
		options.Topics = append(options.Topics, topic)
	}
	cluster, err := sim.New(options)
	must(b, err)
	b.Cleanup(cluster.Close)
	began := time.Now()
	gate := stand.Start(b, b.Context(), fmt.Sprintf(config, cluster.Addresses()[0], bootstrap))
	b.Logf("ready after %v, with %.0f MB", time.Since(began).Round(time.Millisecond), metric(b, gate, "process_resident_memory_bytes")/1e6)
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.DisableClientMetrics())
	must(b, err)
	b.Cleanup(client.Close)
	return gate, client
}

func metric(b *testing.B, gate *stand.Gate, name string) float64 {
	b.Helper()
	v, err := gate.Metric(b.Context(), name)
	must(b, err)
	return v
}

// measure reports what tiergate used for each call of request, after a first one, which opens
// the connections.
func measure(b *testing.B, gate *stand.Gate, request func()) {
	b.Helper()
	request()
	before := metric(b, gate, "process_cpu_seconds_total")
	for b.Loop() {
		request()
	}
	b.ReportMetric((metric(b, gate, "process_cpu_seconds_total")-before)*1e3/float64(b.N), "CPU-ms/op")
	b.ReportMetric(metric(b, gate, "process_resident_memory_bytes")/1e6, "MB")
}

// pendingUpload requests -6 of every partition.
func pendingUpload() *kmsg.ListOffsetsRequest {
	request := kmsg.NewPtrListOffsetsRequest()
	request.ReplicaID = -1
	for i := range topics {
		topic := kmsg.NewListOffsetsRequestTopic()
		topic.Topic = fmt.Sprintf("topic-%03d", i)
		for p := range partitions {
			partition := kmsg.NewListOffsetsRequestTopicPartition()
			partition.Partition, partition.Timestamp = int32(p), codec.EarliestPendingUploadTimestamp
			topic.Partitions = append(topic.Partitions, partition)
		}
		request.Topics = append(request.Topics, topic)
	}
	return request
}

func check(b *testing.B, got *kmsg.ListOffsetsResponse) {
	b.Helper()
	seen := 0
	for _, topic := range got.Topics {
		for _, p := range topic.Partitions {
			if p.ErrorCode != 0 || p.Offset != 601 {
				b.Fatalf("%s-%d: offset %d, %v", topic.Topic, p.Partition, p.Offset, kerr.ErrorForCode(p.ErrorCode))
			}
			seen++
		}
	}
	if seen != topics*partitions {
		b.Fatalf("%d partitions", seen)
	}
}

// connect opens a connection that has had a response.
func connect(b *testing.B) net.Conn {
	b.Helper()
	conn, err := net.Dial("tcp", bootstrap)
	must(b, err)
	request := kmsg.NewPtrApiVersionsRequest()
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, request, 1)); err != nil {
		b.Fatal(err)
	}
	if _, err := io.ReadFull(conn, make([]byte, 8)); err != nil {
		b.Fatal(err)
	}
	return conn
}
