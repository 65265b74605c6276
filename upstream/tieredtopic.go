// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/lookup"
)

// metadataTopic is the topic __remote_log_metadata as a broker describes it.
type metadataTopic struct {
	id         [16]byte
	partitions int
}

// describeMetadataTopic sends its request to any broker. It needs DESCRIBE on the topic, which READ implies.
func describeMetadataTopic(ctx context.Context, client *kgo.Client) (metadataTopic, error) {
	resp, err := lookup.MetadataRequest([]string{codec.RemoteLogMetadata}).RequestWith(ctx, client)
	if err != nil {
		return metadataTopic{}, fmt.Errorf("topic %s: %w", codec.RemoteLogMetadata, err)
	}
	for _, t := range resp.Topics {
		if t.Topic == nil || *t.Topic != codec.RemoteLogMetadata {
			continue
		}
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return metadataTopic{}, fmt.Errorf("topic %s: %w", codec.RemoteLogMetadata, err)
		}
		if len(t.Partitions) > 0 {
			return metadataTopic{id: t.TopicID, partitions: len(t.Partitions)}, nil
		}
	}
	return metadataTopic{}, fmt.Errorf("topic %s: the Metadata response describes no partition of it", codec.RemoteLogMetadata)
}

// offsets requests the offset at a timestamp from the leaders of all partitions. The result lacks the partitions
// whose leader returned no offset. If one leader fails, the error is that leader's, and the result still has the
// partitions of the other leaders.
func (m metadataTopic) offsets(ctx context.Context, client *kgo.Client, timestamp int64) (map[int32]int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = codec.RemoteLogMetadata
	for i := range int32(m.partitions) { //nolint:gosec // a broker gave fewer
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = i, timestamp
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, client) // both: kgo joins the responses of all leaders
	if err != nil {
		err = fmt.Errorf("offsets of %s: %w", codec.RemoteLogMetadata, err)
	}
	if resp == nil {
		return nil, err
	}
	offsets := make(map[int32]int64, m.partitions)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if t.Topic == codec.RemoteLogMetadata && p.ErrorCode == 0 && p.Offset >= 0 && p.Partition >= 0 && int(p.Partition) < m.partitions {
				offsets[p.Partition] = p.Offset
			}
		}
	}
	return offsets, err
}
