// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache/tiered"
	"tiergate/codec"
	labcluster "tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/upstream/lookup"
)

// cluster simulates a metadata topic with one partition. It has three segments for each of the partitions 0 to 3.
type cluster struct {
	records [][]byte
	leader  int32
	start   int64
	// silent is a node that never responds, and code the error of each Fetch.
	silent  int32
	code    int16
	onFetch func(offset int64)
	fetches int
}

func newCluster() *cluster {
	c := &cluster{leader: 1, onFetch: func(int64) {}}
	for i := range int64(12) {
		first := i / 4 * 100
		s := tierlog.RemoteSegment{Topic: "t", Partition: int32(i % 4), Start: first, End: first + 99, Epochs: []tierlog.EpochStart{{Offset: first}}}
		s.ID[0] = byte(i + 1)
		c.records = append(c.records, s.Record(), s.Update(tierlog.CopySegmentFinished))
	}
	return c
}

func (c *cluster) batch(offset int64) []byte {
	header := labcluster.BatchHeader(time.Now())
	header.FirstOffset = offset
	return labcluster.Batch(header, kmsg.Record{Value: c.records[offset]})
}

type broker struct {
	*cluster
	id int32
}

func (b broker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	const name = codec.RemoteLogMetadata
	if b.id == b.silent {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	switch req := req.(type) {
	case *kmsg.ListOffsetsRequest:
		p := kmsg.ListOffsetsResponseTopicPartition{Offset: b.start}
		if req.Topics[0].Partitions[0].Timestamp == codec.LatestTimestamp {
			p.Offset = int64(len(b.records))
		}
		if b.id != b.leader && req.ReplicaID == lookup.Consumer {
			p.ErrorCode = kerr.NotLeaderForPartition.Code
		}
		topic := kmsg.ListOffsetsResponseTopic{Topic: name, Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{topic}}, nil
	case *kmsg.FetchRequest:
		offset := req.Topics[0].Partitions[0].FetchOffset
		b.fetches++
		b.onFetch(offset)
		p := kmsg.FetchResponseTopicPartition{ErrorCode: b.code, RecordBatches: b.batch(offset)}
		// A follower's high watermark is one record behind.
		if b.id != b.leader && req.ReplicaID == lookup.Consumer && offset == int64(len(b.records)-1) {
			p.RecordBatches = nil
		}
		return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Topic: name, Partitions: []kmsg.FetchResponseTopicPartition{p}}}}, nil
	}
	topic := kmsg.MetadataResponseTopic{Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: b.leader}}}
	return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{topic}}, nil
}

func TestRead(t *testing.T) {
	const whole, failed = "3 segments", codec.RemoteLogMetadata + "-0: "
	for name, c := range map[string]struct {
		change  func(c *cluster, r *Reader, s *Source)
		want    string
		fetches int
	}{
		"a leader":                  {func(*cluster, *Reader, *Source) {}, whole, 24},
		"a new leader at the start": {func(c *cluster, _ *Reader, _ *Source) { c.leader = 2 }, whole, 24},
		"a leader that stops in the middle": {func(c *cluster, _ *Reader, _ *Source) {
			c.onFetch = func(offset int64) {
				if offset == 10 {
					c.silent, c.leader = 1, 2
				}
			}
		}, whole, 24},
		"a presumed leader": {func(_ *cluster, _ *Reader, s *Source) { *s = Source{Leader: 2, Presumed: true} }, whole, 24},
		"a local log": {func(c *cluster, _ *Reader, s *Source) {
			s.Leader = -1
			s.Local = &LocalLog{End: 16, ReadBatches: func(end int64, f func([]byte) error) (err error) {
				for offset := int64(0); offset < end && err == nil; offset++ {
					err = f(c.batch(offset))
				}
				return err
			}}
		}, "2 segments", 0},
		"room for half of the segments": {func(_ *cluster, r *Reader, _ *Source) { r.MaxSegments = 6 }, whole, 13 + 2*24},

		"no leader": {func(_ *cluster, _ *Reader, s *Source) { s.Leader = -1 }, failed + "it has no leader", 0},
		"a leader that is known to be down": {func(_ *cluster, r *Reader, _ *Source) {
			r.Broker = func(int32) kmsg.Requestor { return nil }
		}, failed + "it has no leader", 0},
		"a silent leader": {func(c *cluster, _ *Reader, _ *Source) { c.silent = 1 }, failed + "context deadline exceeded", 0},
		"an error that may pass": {func(c *cluster, _ *Reader, _ *Source) {
			c.code = kerr.KafkaStorageError.Code
		}, failed + kerr.KafkaStorageError.Error(), 3},
		"no READ": {func(c *cluster, _ *Reader, _ *Source) {
			c.code = kerr.TopicAuthorizationFailed.Code
		}, failed + kerr.TopicAuthorizationFailed.Error(), 1},
		"a lost head": {func(c *cluster, _ *Reader, _ *Source) { c.start = 2 }, failed + "its first records are deleted: it begins at offset 2", 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				simulated := newCluster()
				var read, total int
				reader := Reader{
					Cluster: broker{simulated, 3}, Broker: func(id int32) kmsg.Requestor { return broker{simulated, id} },
					Timeout: time.Second, Pause: time.Second, Tries: 3, Parallel: 1, MaxSegments: 12,
					OnProgress: func(r, t int) { read, total = r, t },
				}
				topic, err := Describe(t.Context(), reader.Cluster)
				if err != nil {
					t.Fatal(err)
				}
				c.change(simulated, &reader, &topic.Sources[0])

				var got []string
				var wanted []Wanted
				for i := range int32(4) {
					wanted = append(wanted, Wanted{Partition: i, Done: func(segments *tiered.Segments, err error) {
						if err != nil {
							got = append(got, err.Error())
						} else {
							got = append(got, fmt.Sprint(len(segments.Uploads(tiered.UUID{}, i)), " segments"))
						}
					}})
				}
				reader.Read(t.Context(), topic, wanted)

				if !slices.Equal(got, slices.Repeat([]string{c.want}, 4)) || simulated.fetches != c.fetches {
					t.Errorf("got %q after %d fetches, want four times %q after %d", got, simulated.fetches, c.want, c.fetches)
				}
				if c.want == whole && read != total {
					t.Errorf("the progress ends at %d of %d records", read, total)
				}
			})
		})
	}
}
