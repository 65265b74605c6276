// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package buffers

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

const (
	// Consumers read the topic filled, and producers write to the topic sink.
	filled, sink = "filled", "sink"
	partitions   = 12
	// largestFetch is the default of fetch.max.bytes.
	largestFetch = 50 * mib
)

// broker is a real broker with Kafka's default socket buffers. All tests share it.
type broker struct {
	cluster *kafka.Cluster
	node    *kafka.Node
	// address is the plaintext listener, and tlsAddress the one with TLS.
	address, tlsAddress string
	ca                  *authority.Authority
	// caFile has the CA's certificate. keyStore has a certificate for the address home, and its key.
	caFile, keyStore string
	// batch is a record batch of about 1 MB.
	batch []byte
}

var shared *broker

func stopBroker() {
	if shared != nil {
		shared.cluster.Close()
	}
}

// realBroker returns the broker, and starts it for the first test.
func realBroker(t *testing.T) *broker {
	if shared != nil {
		return shared
	}
	dir := must(os.MkdirTemp("", "tls-"))
	b := &broker{ca: must(authority.New("buffers")), caFile: filepath.Join(dir, "ca.pem"), keyStore: filepath.Join(dir, "server.pem")}
	check(t, authority.Write(b.caFile, b.ca.PEM()))
	check(t, authority.Write(b.keyStore, must(b.ca.Issue(authority.Leaf{Name: "server", Hosts: []string{home}})).Keystore()))
	var jvm []string
	if stand.Includes(stand.Suite) {
		// The launcher's default leaves out Java's optimizing compiler. TLS is then so slow that consumers wait for the broker.
		jvm = []string{"-XX:TieredStopAtLevel=4"}
	}
	cluster, err := kafka.Launch(t.Context(), kafka.Options{
		Version: kafka.Kafka41, HeapMiB: 768, JVM: jvm,
		Nodes: []kafka.NodeOptions{{NodeID: 1, Host: home, Listeners: []kafka.Listener{{Name: "SSL", Protocol: "SSL"}}}},
		Properties: map[string]string{
			"ssl.keystore.type":         "PEM",
			"ssl.keystore.location":     b.keyStore,
			"broker.session.timeout.ms": "600000", // The broker is not fenced after a freeze.
			// The log may be in memory, so it is deleted soon.
			"log.retention.check.interval.ms": "500",
			"log.initial.task.delay.ms":       "100",
		},
	})
	check(t, err)
	b.cluster, b.node = cluster, cluster.Node(1)
	b.address, b.tlsAddress = b.node.Address(), b.node.ListenerAddress("SSL")
	shared = b
	b.fill(t)
	return b
}

// fill creates the topics, with enough records for the largest Fetch.
func (b *broker) fill(t *testing.T) {
	check(t, b.cluster.CreateTopic(t.Context(), filled, partitions, 1, nil))
	check(t, b.cluster.CreateTopic(t.Context(), sink, 1, 1, map[string]string{"segment.bytes": fmt.Sprint(64 * mib), "retention.bytes": "1"}))
	client := must(b.cluster.Client(kgo.DisableIdempotentWrite(), kgo.RecordPartitioner(kgo.ManualPartitioner())))
	defer client.Close()
	value := make([]byte, 990_000)
	var records []*kgo.Record
	for i := range int32(5 * partitions) {
		records = append(records, &kgo.Record{Topic: filled, Partition: i % partitions, Value: value})
	}
	check(t, client.ProduceSync(t.Context(), records...).FirstErr())

	// Whatever the limit is, the broker returns the first batch.
	conn := must(kafka.Dial(t.Context(), b.address, "buffers"))
	defer conn.Close()
	response := must(conn.Request(t.Context(), fetchRequest(1))).(*kmsg.FetchResponse)
	b.batch = response.Topics[0].Partitions[0].RecordBatches
	if len(b.batch) < len(value) {
		t.Fatalf("the first batch has %d bytes, want at least %d", len(b.batch), len(value))
	}
}

// freeze stops the broker's process. Its kernel goes on receiving, as during a long garbage collection.
func (b *broker) freeze(t *testing.T) (thaw func()) {
	check(t, syscall.Kill(b.node.PID(), syscall.SIGSTOP))
	thaw = func() { _ = syscall.Kill(b.node.PID(), syscall.SIGCONT) }
	t.Cleanup(thaw)
	return thaw
}

// fetchRequest requests the first size bytes of the topic filled, with at least 1 MiB from each partition that it names.
func fetchRequest(size int) *kmsg.FetchRequest {
	topic := kmsg.FetchRequestTopic{Topic: filled}
	used := min(partitions, max(size/mib, 1))
	for n := range int32(used) {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition = n
		partition.PartitionMaxBytes = int32(size / used)
		topic.Partitions = append(topic.Partitions, partition)
	}
	request := kmsg.NewPtrFetchRequest()
	request.Version = 11
	request.Topics = []kmsg.FetchRequestTopic{topic}
	return request
}

// produceRequest writes records to the topic sink.
func produceRequest(records []byte) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Version: 8, Acks: 1, TimeoutMillis: 600_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: sink, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}},
	}}
}

// frame encodes a request with the correlation id 0.
func frame(request kmsg.Request) []byte {
	return kmsg.NewRequestFormatter().AppendRequest(nil, request, 0)
}
