// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package protect

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// A segment has three records. So a tiered topic with fullLog records has two segments in remote storage.
const (
	recordBytes = 300_000
	fullLog     = 8
	remoteEnd   = 6
)

var segmentSize = map[string]string{"segment.bytes": "1048576"}

// The scenes refer to these topics.
const (
	// replicated is on every broker, and node 1 leads it.
	replicated = "tiered-1"
	// withoutNode1 is on the nodes 2 and 3.
	withoutNode1 = "two-replicas"
	// single and otherSingle are only in the layout pair, on node 1.
	single      = "single"
	otherSingle = "other-single"
)

// topic has one partition.
type topic struct {
	name     string
	replicas []int32
	records  int
	// configs override those of a tiered topic with min.insync.replicas=1.
	configs map[string]string
}

func (t topic) isUploaded() bool {
	return t.records == fullLog && t.configs["remote.storage.enable"] != "false"
}

func (c *snapshotLab) topics() []topic {
	trimmed := map[string]string{"local.retention.bytes": "1"}
	if c.layout == pair {
		return []topic{
			{name: replicated, replicas: []int32{1, 2}, records: fullLog},
			{name: single, replicas: []int32{1}, records: fullLog},
			{name: otherSingle, replicas: []int32{1}, records: fullLog, configs: trimmed},
			{name: "unwritten", replicas: []int32{1}},
		}
	}

	plain := map[string]string{"remote.storage.enable": "false"}
	minISR2 := map[string]string{"min.insync.replicas": "2", "local.retention.bytes": "1"}
	all := []topic{{name: withoutNode1, replicas: []int32{2, 3}, records: fullLog, configs: trimmed}}
	for _, replicas := range [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}} {
		leader := fmt.Sprint(replicas[0])
		all = append(all,
			topic{name: "tiered-" + leader, replicas: replicas, records: fullLog},
			topic{name: "min-isr-" + leader, replicas: replicas, records: fullLog, configs: minISR2},
			topic{name: "plain-" + leader, replicas: replicas, records: 2, configs: plain},
			topic{name: "unwritten-" + leader, replicas: replicas[:2]},
			topic{name: "not-uploaded-" + leader, replicas: replicas[:1], records: 1})
	}
	return all
}

// eachTopic calls f for all topics at the same time.
func (c *snapshotLab) eachTopic(f func(topic) error) error {
	var calls errgroup.Group
	for _, t := range c.topics() {
		calls.Go(func() error { return f(t) })
	}
	return calls.Wait()
}

func (c *snapshotLab) writeHistory() {
	client := c.producer()
	defer client.Close()
	c.Must(c.eachTopic(func(t topic) error {
		configs := stand.TieredConfigs(segmentSize, t.configs)
		if err := c.CreateAssigned(c.Ctx, t.name, 1, t.replicas, configs); err != nil {
			return err
		}
		return c.fill(client, t.name, t.records)
	}))

	c.history = map[string][]cluster.Record{}
	for _, t := range c.topics() {
		if t.isUploaded() {
			c.awaitUpload(t.name)
		}
		c.history[t.name] = c.read(t.name)
	}
	c.awaitInSync()
}

func (c *snapshotLab) producer(options ...kgo.Opt) *kgo.Client {
	backoff := kgo.RetryBackoffFn(func(int) time.Duration { return tick })
	client, err := c.Client(append(options, backoff, kgo.MetadataMinAge(2*tick), kgo.DisableIdempotentWrite())...)
	c.Must(err)
	return client
}

// fill writes large records, each in a batch of its own.
func (c *snapshotLab) fill(client *kgo.Client, name string, records int) error {
	ctx, cancel := context.WithTimeout(c.Ctx, kafka.WaitTimeout)
	defer cancel()
	for i := range records {
		record := &kgo.Record{Topic: name, Key: fmt.Append(nil, name, i), Value: make([]byte, recordBytes)}
		if err := client.ProduceSync(ctx, record).FirstErr(); err != nil {
			return fmt.Errorf("write to %s: %w", name, err)
		}
	}
	return nil
}

func (c *snapshotLab) read(name string) []cluster.Record {
	return c.Records(name, cluster.ReadUncommitted)
}

func (c *snapshotLab) awaitUpload(name string) {
	c.Must(cluster.Poll(c.Ctx, "the upload of "+name, func(ctx context.Context) error {
		found, err := c.ListOffsets(ctx, []string{name}, []int32{0}, codec.LatestTieredTimestamp)
		if last := found[name][0].Offset; err == nil && last < remoteEnd-1 {
			return fmt.Errorf("it has reached offset %d", last)
		}
		return err
	}))
}

func (c *snapshotLab) awaitInSync() {
	c.Must(cluster.Poll(c.Ctx, "all replicas in sync", func(ctx context.Context) error {
		if behind := c.notInSync(ctx); len(behind) > 0 {
			time.Sleep(tick) //nolint:forbidigo // Faster polling would take CPU time from the brokers.
			return fmt.Errorf("these are not: %v", behind)
		}
		return nil
	}))
}

// notInSync returns the topics whose ISR is not full, or whose first replica does not lead.
func (c *snapshotLab) notInSync(ctx context.Context) (names []string) {
	known, _ := c.Admin().ListTopicsWithInternal(ctx) // After an error, no topic has a first replica.
	for _, t := range append(c.topics(), topic{name: codec.RemoteLogMetadata}) {
		if p := known[t.name].Partitions[0]; len(p.ISR) < len(p.Replicas) || slices.Index(p.Replicas, p.Leader) != 0 {
			names = append(names, t.name)
		}
	}
	return names
}
