// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"cmp"
	"encoding/binary"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/internal/program"
)

// Roll closes the active segment of a partition. Until then, all that is not uploaded is in that segment.
func (c *Cluster) Roll(name string, index int32) error {
	return c.withPartition(name, index, func(t *topic, p *partition) error {
		c.catchUp(t)
		p.activeFrom = p.log.LogEnd()
		return nil
	})
}

// ServeEmptyFetches makes a Fetch of NoRecords topics succeed without records, where kfake would call each offset out of
// range. It applies to the topics that exist now, and to requests that name no other topic.
func (c *Cluster) ServeEmptyFetches() {
	c.mu.Lock()
	defer c.mu.Unlock()
	names, ids := map[string]bool{}, map[[16]byte]bool{}
	for _, t := range c.topics {
		if t.records == NoRecords {
			names[t.name] = true
			ids[t.id] = true
		}
	}
	c.kfake.ControlKey(kmsg.Fetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.kfake.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		for _, t := range req.(*kmsg.FetchRequest).Topics {
			if !names[t.Topic] && !ids[t.TopicID] {
				return nil, nil, false
			}
			read := kmsg.FetchResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
			for _, p := range t.Partitions {
				read.Partitions = append(read.Partitions, kmsg.FetchResponseTopicPartition{Partition: p.Partition, PreferredReadReplica: -1})
			}
			resp.Topics = append(resp.Topics, read)
		}
		return resp, nil, len(resp.Topics) > 0
	})
}

// delayFetch treats a Fetch for more bytes than any response has as a broker does: it waits, unless
// an offset is in a closed segment (DelayedFetch.tryComplete). kfake then responds at once.
func (c *Cluster) delayFetch(req *kmsg.FetchRequest, body []byte) {
	limits := body
	if req.Version < 15 && len(body) >= 4 { // the replica id is first
		limits = body[4:]
	}
	if len(limits) < 8 || binary.BigEndian.Uint32(limits[4:]) != math.MaxInt32 || req.ReadFrom(body) != nil {
		return
	}
	clear(limits[:4]) // MaxWaitMillis
	if !c.readsClosedSegment(req) {
		_ = program.Sleep(c.ctx, time.Duration(req.MaxWaitMillis)*time.Millisecond)
	}
}

func (c *Cluster) readsClosedSegment(req *kmsg.FetchRequest) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range req.Topics {
		t.Topic = cmp.Or(t.Topic, c.names[t.TopicID])
		for _, wanted := range t.Partitions {
			if _, p, err := c.partition(t.Topic, wanted.Partition); err == nil && wanted.FetchOffset < max(p.activeFrom, p.log.HighestRemote()+1) {
				return true
			}
		}
	}
	return false
}
