// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package links

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// The ways share the broker and its accept queue, so they run one after the other.
func TestLossyLinkToKafka(t *testing.T) {
	stand.Tier(t, stand.Suite)
	const listener = "FAR"
	d := knownDraws()["many clients on a lossy link"]
	d.crowds = append(d.crowds, steady(halfCloses, 50))
	h := d.link.open(t)
	cluster := stand.Brokers(t, kafka.Options{Version: kafka.Kafka41, HeapMiB: 768, Nodes: []kafka.NodeOptions{
		{NodeID: 1, Host: h.near, Listeners: []kafka.Listener{{Name: listener, AdvertisedHost: h.far}}},
	}})
	far := strings.Replace(cluster.Node(1).ListenerAddress(listener), h.near, h.far, 1)

	var outcomes []outcome
	for i, w := range ways() {
		c := w.open(t, site{healthy: far})
		c.topic = fmt.Sprint("records", i)
		must(t, cluster.CreateTopic(t.Context(), c.topic, 1, 1, nil))
		c.run(d.crowds, nil)
		outcomes = append(outcomes, c.outcome(func() map[int32]int { return storedIn(t, cluster, c.topic) }))
	}
	judge(t, outcomes)
}

// storedIn returns how often a topic has each record.
func storedIn(t *testing.T, cluster *kafka.Cluster, topic string) map[int32]int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), kafka.WaitTimeout)
	defer cancel()
	ends, err := cluster.ListOffsets(ctx, []string{topic}, []int32{0}, -1)
	must(t, err)
	consumer, err := cluster.Client(kgo.ConsumeTopics(topic))
	must(t, err)
	defer consumer.Close()

	copies := map[int32]int{}
	for left := ends[topic][0].Offset; left > 0; {
		fetches := consumer.PollFetches(ctx)
		must(t, fetches.Err())
		for _, record := range fetches.Records() {
			copies[int32(binary.BigEndian.Uint32(record.Value))]++
			left--
		}
	}
	return copies
}
