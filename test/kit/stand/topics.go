// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package stand

import (
	"crypto/rand"
	"maps"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
)

// TieredConfigs returns the configs of a tiered topic that keeps all records locally. Later overrides win.
func TieredConfigs(overrides ...map[string]string) map[string]string {
	configs := map[string]string{"remote.storage.enable": "true", "retention.ms": "-1", "local.retention.ms": cluster.LongLocalRetention}
	for _, override := range overrides {
		maps.Copy(configs, override)
	}
	return configs
}

// SegmentConfigs returns the topic configs for segments of a size, with small index files. The key is segment.bytes, or
// the result of SegmentKey.
func SegmentConfigs(key string, bytes int) map[string]string {
	return map[string]string{key: strconv.Itoa(bytes), "segment.index.bytes": "4096"}
}

// SegmentKey returns the topic config for the size of segments that accepts less than 1 MiB. If the nodes have
// different versions, that of node 1 decides.
func (l *Lab) SegmentKey() string {
	if kafka.AtLeast(l.Node(1).Version(), 4, 1) {
		return "internal.segment.bytes"
	}
	return "segment.bytes"
}

// RandomRecord returns a record without a key, whose value cannot be compressed.
func RandomRecord(topic string, partition int32, bytes int) *kgo.Record {
	value := make([]byte, bytes)
	rand.Read(value)
	return &kgo.Record{Topic: topic, Partition: partition, Value: value}
}

// Fill writes random records to partition 0, each in its own batch. Even after an error, it returns the offset after
// the last acknowledged record, or 0 if there is none. Any goroutine may call it.
func (l *Lab) Fill(client *kgo.Client, topic string, records, recordBytes int) (end int64, err error) {
	for range records {
		written, err := client.ProduceSync(l.Ctx, RandomRecord(topic, 0, recordBytes)).First()
		if err != nil {
			return end, err
		}
		end = written.Offset + 1
	}
	return end, nil
}

// Records returns what the leader of partition 0 delivers.
func (l *Lab) Records(topic string, level cluster.Isolation) []cluster.Record {
	l.T.Helper()
	records, err := l.Read(l.Ctx, topic, 0, level)
	l.Must(err)
	return records
}
