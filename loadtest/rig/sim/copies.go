// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"crypto/rand"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/loadtest/rig/tierlog"
)

// StartCopy closes the active segment of a partition, and writes into __remote_log_metadata that the leader has started to
// copy it some time ago. The copy never ends. The first call creates that topic, with one partition.
func (c *Cluster) StartCopy(name string, index int32, ago time.Duration) error {
	if err := c.Roll(name, index); err != nil {
		return err
	}
	return c.withPartition(name, index, func(_ *topic, p *partition) error {
		first := max(p.log.HighestRemote()+1, p.log.LogStart())
		segment := tierlog.RemoteSegment{
			Topic: name, TopicID: c.kfake.TopicInfo(name).TopicID, Partition: index, Start: first, End: p.log.LogEnd() - 1,
			Epochs: []tierlog.EpochStart{{Epoch: p.log.LeaderEpoch(), Offset: first}},
			Author: &tierlog.Author{Broker: c.kfake.LeaderFor(name, index), Time: time.Now().Add(-ago).UnixMilli()},
		}
		_, _ = rand.Read(segment.ID[:]) // It never fails.
		return c.writeMetadata(segment.Record())
	})
}

// RecordUploads writes into __remote_log_metadata one finished segment for each partition that has new uploads, as the
// brokers would have done. It creates that topic if necessary.
func (c *Cluster) RecordUploads() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var values [][]byte
	for _, t := range c.topics {
		for i, p := range t.partitions {
			start := max(p.log.LogStart(), p.recordedTo)
			if p.log.HighestRemote() < start {
				continue
			}
			segment := tierlog.RemoteSegment{
				Topic: t.name, TopicID: t.id, Partition: int32(i),
				Start: start, End: p.log.HighestRemote(), Epochs: p.log.RemoteEpochs(start),
			}
			p.recordedTo = segment.End + 1
			_, _ = rand.Read(segment.ID[:]) // It never fails.
			values = append(values, segment.Record(), segment.Update(tierlog.CopySegmentFinished))
		}
	}
	return c.writeMetadata(values...)
}

func (c *Cluster) writeMetadata(values ...[]byte) error {
	if c.kfake.TopicInfo(codec.RemoteLogMetadata) == nil {
		if err := c.kfake.CreateTopic(codec.RemoteLogMetadata, 1, map[string]string{"retention.ms": "-1"}); err != nil {
			return fmt.Errorf("sim: %w", err)
		}
	}
	records := make([]*kgo.Record, len(values))
	for i, value := range values {
		records[i] = &kgo.Record{Topic: codec.RemoteLogMetadata, Value: value}
	}
	if err := c.client.ProduceSync(c.ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("sim: produce to %s: %w", codec.RemoteLogMetadata, err)
	}
	return nil
}
