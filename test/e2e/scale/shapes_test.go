// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package scale

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/test/kit/stand"
	"tiergate/upstream/lookup"
)

// subject is a healthy cluster against which the commands run.
type subject struct {
	address    string
	partitions int
	// properties is the file of a running broker with the id node.
	properties string
	node       int32
}

// shape is a simulated cluster of Kafka 4.1. Each partition has three replicas, and one uploaded segment.
type shape struct{ brokers, topics, partitionsEach, nameLength int }

const recordsEach, uploadedEach, bytesEach = 1000, 600, 1 << 29

func (s shape) simulate(b *testing.B) subject {
	log := tierlog.New(0)
	log.SetRemoteStorage(codec.RemoteStorageEnabled)
	log.Append(recordsEach)
	log.Upload(uploadedEach - 1)
	options := sim.Options{Brokers: s.brokers, SystemRemoteStorage: codec.RemoteStorageEnabled}
	// For each new topic, kfake searches all others until it finds one with retention.ms.
	configs := map[string]string{"retention.ms": "604800000", "local.retention.ms": "3600000"}
	for i := range s.topics {
		topic := sim.Topic{Name: fmt.Sprintf("t%0*d", s.nameLength-1, i), Records: sim.NoRecords, Configs: configs}
		for range s.partitionsEach {
			topic.Partitions = append(topic.Partitions, log.Clone())
		}
		options.Topics = append(options.Topics, topic)
	}
	cluster, err := sim.New(options)
	must(b, err)
	b.Cleanup(cluster.Close)
	must(b, cluster.RecordUploads())
	cluster.ServeEmptyFetches()

	address := cluster.Addresses()[0]
	metadata := describe(b, address)
	serveLogDirs(cluster, metadata)
	return subject{address: address, partitions: s.topics * s.partitionsEach, properties: runningBroker(b, address, *metadata.ClusterID)}
}

func describe(b *testing.B, address string) *kmsg.MetadataResponse {
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	must(b, err)
	defer client.Close()
	metadata, err := lookup.Metadata(b.Context(), client, nil)
	must(b, err)
	return metadata
}

// serveLogDirs makes each broker list its own replicas. kfake would list all partitions of the cluster, without sizes.
func serveLogDirs(cluster *sim.Cluster, metadata *kmsg.MetadataResponse) {
	stored := map[int32][]kmsg.DescribeLogDirsRequestTopic{}
	for _, t := range metadata.Topics {
		byNode := map[int32][]int32{}
		for _, p := range t.Partitions {
			for _, node := range p.Replicas {
				byNode[node] = append(byNode[node], p.Partition)
			}
		}
		for node, partitions := range byNode {
			stored[node] = append(stored[node], kmsg.DescribeLogDirsRequestTopic{Topic: *t.Topic, Partitions: partitions})
		}
	}
	fake := cluster.Kfake()
	fake.ControlKey(kmsg.DescribeLogDirs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		wanted := req.(*kmsg.DescribeLogDirsRequest).Topics
		if wanted == nil {
			wanted = stored[fake.CurrentNode()]
		}
		dir := kmsg.DescribeLogDirsResponseDir{Dir: "/data", TotalBytes: 1 << 44, UsableBytes: 1 << 43}
		for _, t := range wanted {
			topic := kmsg.DescribeLogDirsResponseDirTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				topic.Partitions = append(topic.Partitions, kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: p, Size: bytesEach})
			}
			dir.Topics = append(dir.Topics, topic)
		}
		resp := req.ResponseKind().(*kmsg.DescribeLogDirsResponse)
		resp.Dirs = append(resp.Dirs, dir)
		return resp, nil, true
	})
}

// runningBroker returns the properties of node 0, and locks its log directory as a broker does.
func runningBroker(b *testing.B, address, clusterID string) string {
	dir := b.TempDir()
	must(b, os.WriteFile(filepath.Join(dir, "meta.properties"), fmt.Appendf(nil, "version=1\nnode.id=0\ncluster.id=%s\n", clusterID), 0o600))
	lock, err := os.Create(filepath.Join(dir, ".lock"))
	must(b, err)
	b.Cleanup(func() { lock.Close() })
	must(b, syscall.FcntlFlock(lock.Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_WRLCK}))
	file := filepath.Join(b.TempDir(), "server.properties")
	const properties = "process.roles=broker\nnode.id=0\nlisteners=PLAINTEXT://%s\nlog.dirs=%s\nremote.log.storage.system.enable=true\n"
	must(b, os.WriteFile(file, fmt.Appendf(nil, properties, address, dir), 0o600))
	return file
}

// realCluster has two brokers of Kafka 4.1, so that a plan can move replicas. Each partition has one replica with one record.
type realCluster struct {
	*kafka.Cluster
	topics int
}

const realPartitionsEach = 100

func newRealCluster(b *testing.B) *realCluster {
	properties := kafka.Undisturbed()
	maps.Copy(properties, map[string]string{"remote.log.manager.task.interval.ms": "30000", "broker.session.timeout.ms": "120000"})
	return &realCluster{Cluster: stand.Brokers(b, kafka.Options{
		Version: kafka.Kafka41, TieredStorage: kafka.TieredStorageOn, HeapMiB: 1024, Properties: properties, JVM: stand.QuietJava(),
		Nodes: []kafka.NodeOptions{{NodeID: 1}, {NodeID: 2, Role: kafka.RoleBroker}},
	})}
}

// grow adds topics until the cluster has that many partitions.
func (c *realCluster) grow(b *testing.B, partitions int) subject {
	var names []string
	var records []*kgo.Record
	for ; c.topics*realPartitionsEach < partitions; c.topics++ {
		name := fmt.Sprint("topic-", c.topics)
		names = append(names, name)
		for p := range int32(realPartitionsEach) {
			records = append(records, &kgo.Record{Topic: name, Partition: p})
		}
	}
	must(b, c.CreateTopics(b.Context(), names, realPartitionsEach, 1, map[string]string{"remote.storage.enable": "true", "segment.index.bytes": "65536"}))
	producer, err := c.Client()
	must(b, err)
	defer producer.Close()
	must(b, producer.ProduceSync(b.Context(), records...).FirstErr())
	return subject{address: c.BootstrapServers()[0], partitions: partitions, properties: c.Node(2).PropertiesPath(), node: 2}
}
