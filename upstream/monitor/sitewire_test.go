// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache/tiered"
	"tiergate/codec"
)

// metadataPartitions is the size of a site's __remote_log_metadata. Its two nodes lead them in turn.
const metadataPartitions = 4

// wire is what the monitor may see of a site, and what it has cost the site.
type wire struct {
	// These say that the monitor lacks READ on __remote_log_metadata, and DESCRIBE on the cluster.
	noMetadata, noSizes bool
	latency             time.Duration
	fetchBudget         int64

	// metadata has the batches of __remote_log_metadata.
	metadata [metadataPartitions][][]byte
	// buffers has the response of each node.
	buffers [2][]byte
	// fetched has the bytes of records that each node has sent outside the reading of __remote_log_metadata, and widest the
	// most partitions of a probe.
	fetched [2]int64
	widest  int
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// record appends what a leader says of its latest attempt to __remote_log_metadata.
func (s *site) record(l *siteLog, state int8) {
	if s.noMetadata {
		return
	}
	key := byte(tiered.KeySegmentUpdate)
	if state == tiered.CopyStarted {
		key = tiered.KeySegment
	}
	v := append(kbin.AppendCompactString([]byte{1, key, 0}, l.topic), l.topicID[:]...)
	v = append(kbin.AppendInt32(v, l.index), 0)
	v = append(binary.BigEndian.AppendUint64(kbin.AppendInt64(v, 0), l.attempt), 0)
	if state == tiered.CopyStarted {
		first := l.pending * l.perSegment
		v = kbin.AppendInt32(kbin.AppendInt64(kbin.AppendInt64(v, first), first+l.perSegment-1), l.node)
		v = kbin.AppendInt64(kbin.AppendInt64(v, int64(s.now)), int64(s.now))
		v = append(kbin.AppendInt64(kbin.AppendInt32(append(v, 2), l.epoch), first), 0)
		v = kbin.AppendInt32(v, int32(l.perSegment*l.batch))
	} else {
		v = kbin.AppendInt64(kbin.AppendInt32(v, l.node), int64(s.now))
	}
	record := kmsg.Record{Value: append(v, 0, byte(state), 0)}
	record.Length = int32(len(record.AppendTo(nil)) - 1)

	log := &s.metadata[tiered.MetadataPartition(l.topicID, l.index, metadataPartitions)]
	batch := (&kmsg.RecordBatch{FirstOffset: int64(len(*log)), Magic: 2, ProducerID: -1, NumRecords: 1, Records: record.AppendTo(nil)}).AppendTo(nil)
	binary.BigEndian.PutUint32(batch[8:], uint32(len(batch)-12))
	binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], castagnoli))
	*log = append(*log, batch)
}

// siteNode is the connection to one node of a site. That of node 0 also serves as the monitor's Client.
type siteNode struct {
	*site
	id int32
}

func (siteNode) Broker(int) *kgo.Broker { return nil }
func (siteNode) Close()                 {}

func (n siteNode) RetriableRequest(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return n.Request(ctx, req)
}

// pause lets the time of the bubble pass.
func pause(d time.Duration) {
	time.Sleep(d) //nolint:forbidigo // The time is that of synctest.
}

func (n siteNode) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, wait := n.respond(req)
	pause(n.latency + wait)
	if resp == nil {
		return nil, errors.ErrUnsupported
	}
	resp.SetVersion(req.MaxVersion())
	return resp, ctx.Err()
}

func (n siteNode) respond(req kmsg.Request) (_ kmsg.Response, wait time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.run()
	switch req := req.(type) {
	case *kmsg.FetchRequest:
		return n.fetch(req)
	case *kmsg.ListOffsetsRequest:
		return n.listOffsets(req), 0
	case *kmsg.DescribeLogDirsRequest:
		return n.logDirs(req), 0
	case *kmsg.DescribeConfigsRequest:
		return n.configs(req), 0
	case *kmsg.MetadataRequest:
		return n.metadataTopic(), 0
	}
	return nil, 0
}

func (n siteNode) metadataTopic() kmsg.Response {
	topic := kmsg.MetadataResponseTopic{Topic: new(codec.RemoteLogMetadata), TopicID: [16]byte{15: 1}}
	for i := range int32(metadataPartitions) {
		topic.Partitions = append(topic.Partitions, kmsg.MetadataResponseTopicPartition{Partition: i, Leader: i % 2, Replicas: []int32{0, 1}})
	}
	if n.noMetadata {
		topic = kmsg.MetadataResponseTopic{Topic: topic.Topic, ErrorCode: kerr.TopicAuthorizationFailed.Code}
	}
	return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{topic}}
}

func (n siteNode) configs(req *kmsg.DescribeConfigsRequest) kmsg.Response {
	resp := &kmsg.DescribeConfigsResponse{}
	for _, r := range req.Resources {
		resp.Resources = append(resp.Resources, kmsg.DescribeConfigsResponseResource{
			ResourceName: r.ResourceName, Configs: []kmsg.DescribeConfigsResponseResourceConfig{
				{Name: remoteStorageEnable, Value: new("true")},
				{Name: minInSyncReplicas, Value: new("2")},
				{Name: segmentBytes, Value: new(strconv.FormatInt(n.segmentBytes, 10))},
				{Name: segmentTime, Value: new(strconv.FormatInt(n.segmentMs, 10))},
			},
		})
	}
	return resp
}

// logDirs reports logs of which nothing is deleted yet.
func (n siteNode) logDirs(req *kmsg.DescribeLogDirsRequest) kmsg.Response {
	if n.noSizes {
		return &kmsg.DescribeLogDirsResponse{ErrorCode: kerr.ClusterAuthorizationFailed.Code}
	}
	var dir kmsg.DescribeLogDirsResponseDir
	for _, t := range req.Topics {
		topic, logs := kmsg.DescribeLogDirsResponseDirTopic{Topic: t.Topic}, n.byName[t.Topic]
		for _, i := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: i, Size: logs[i].logEnd(n.now) * logs[i].batch})
		}
		dir.Topics = append(dir.Topics, topic)
	}
	return &kmsg.DescribeLogDirsResponse{Dirs: []kmsg.DescribeLogDirsResponseDir{dir}}
}

func horizonOf(replica int32, isolation int8) horizon {
	switch {
	case isolation == 1:
		return lastStable
	case replica == -1:
		return highWatermark
	}
	return logEnd
}

func (n siteNode) listOffsets(req *kmsg.ListOffsetsRequest) kmsg.Response {
	resp := &kmsg.ListOffsetsResponse{}
	for _, t := range req.Topics {
		topic, logs := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}, n.byName[t.Topic]
		for _, p := range t.Partitions {
			one := kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition}
			switch {
			case p.Timestamp == codec.EarliestTimestamp:
			case t.Topic == codec.RemoteLogMetadata:
				one.Offset = int64(len(n.metadata[p.Partition]))
			default:
				one.Offset = logs[p.Partition].end(horizonOf(req.ReplicaID, req.IsolationLevel), n.now)
			}
			topic.Partitions = append(topic.Partitions, one)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// fetch has the rules of ReplicaManager.readFromLog and DelayedFetch.tryComplete: only the first partition with records
// gets a batch above its limit, and a probe ends as soon as an offset is in an older segment than the horizon, or above it.
func (n siteNode) fetch(req *kmsg.FetchRequest) (_ kmsg.Response, wait time.Duration) {
	resp, to := &kmsg.FetchResponse{}, horizonOf(req.ReplicaID, req.IsolationLevel)
	wait = time.Duration(req.MaxWaitMillis) * time.Millisecond
	var sent, partitions int
	for _, t := range req.Topics {
		topic, logs := kmsg.FetchResponseTopic{Topic: t.Topic}, n.byName[t.Topic]
		for _, p := range t.Partitions {
			one := kmsg.FetchResponseTopicPartition{Partition: p.Partition, PreferredReadReplica: -1}
			if t.Topic == codec.RemoteLogMetadata {
				for _, batch := range n.metadata[p.Partition][p.FetchOffset:] {
					if len(one.RecordBatches)+len(batch) > int(p.PartitionMaxBytes) && sent+len(one.RecordBatches) > 0 {
						break
					}
					one.RecordBatches = append(one.RecordBatches, batch...)
				}
			} else {
				partitions++
				l := logs[p.Partition]
				wait = min(wait, l.untilOlder(p.FetchOffset, to, n.now))
				if sent == 0 && p.FetchOffset < l.end(to, n.now) {
					one.RecordBatches = n.batches(l, p.FetchOffset, int64(p.PartitionMaxBytes))
				}
			}
			sent += len(one.RecordBatches)
			topic.Partitions = append(topic.Partitions, one)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	if partitions > 0 || req.MinBytes > 1 {
		n.fetched[n.id] += int64(sent)
		n.widest = max(n.widest, partitions)
	}
	return resp, wait
}

// untilOlder returns the time until an offset is in an older segment than a horizon, or above it.
func (l *siteLog) untilOlder(offset int64, to horizon, now instant) time.Duration {
	segment := offset / l.perSegment
	switch {
	case segment < l.closed(to, now), offset > l.end(to, now):
		return 0
	case l.end(to, now+day) == l.end(to, now):
		return time.Hour
	}
	return (l.born + instant(float64((segment+1)*l.perSegment+1)*l.gap)).sub(now)
}

// batches returns the bytes of a segment from an offset on, of which only the first header is filled in.
func (n siteNode) batches(l *siteLog, offset, limit int64) []byte {
	left := min((offset/l.perSegment+1)*l.perSegment, l.logEnd(n.now)) - offset
	size := max(min(limit, left*l.batch), l.batch)
	if int64(len(n.buffers[n.id])) < size {
		n.buffers[n.id] = make([]byte, size)
	}
	b, stamp := n.buffers[n.id][:size], l.born+instant(float64(offset+1)*l.gap)
	binary.BigEndian.PutUint64(b, uint64(offset))
	binary.BigEndian.PutUint32(b[8:], uint32(l.batch-12))
	b[16] = 2
	binary.BigEndian.PutUint64(b[27:], uint64(stamp))
	binary.BigEndian.PutUint64(b[35:], uint64(stamp))
	return b
}
