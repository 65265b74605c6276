// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package placement

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/internal/broker/brokerfile"
	"tiergate/codec"
	"tiergate/internal/lookup"
)

const (
	// controllerTimeout bounds the requests to one controller.
	controllerTimeout = 5 * time.Second
	// firstSeed is the node id that kgo gives its first seed broker. A controller is in no broker list.
	firstSeed = math.MinInt32
)

// History says whether brokers have ever run in a cluster.
type History uint8

// Only a controller that has loaded the cluster's metadata knows the history, and loading needs a quorum.
const (
	UnknownHistory History = iota
	NewCluster
	ExistingCluster
)

// Quorum is what the other controllers say.
type Quorum struct {
	// Responding is their number. Silent are the ids of the rest, and of this node if it is a controller.
	Responding int
	Silent     []int32
	// Active means that one of them leads the quorum.
	Active bool
	// Followed is a node that one of them takes for the leader, or -1.
	Followed int32
	History  History
}

// NeedsFirst reports whether a node is among the fewest silent voters whose start gives the quorum a majority. All
// nodes come to the same choice. The others should wait, because voters with new disks can elect each other, which
// loses the cluster's metadata. The former leader comes last: Kafka ends if others still follow it after its wipe.
func (q Quorum) NeedsFirst(node int32) bool {
	order := slices.Sorted(slices.Values(q.Silent))
	if i := slices.Index(order, q.Followed); i >= 0 {
		order = append(slices.Delete(order, i, i+1), q.Followed)
	}
	majority := (q.Responding+len(q.Silent))/2 + 1
	return slices.Contains(order[:max(majority-q.Responding, 0)], node)
}

// DescribeQuorum asks all controllers in a broker's settings, with the broker's own login. It changes nothing.
func DescribeQuorum(ctx context.Context, b *brokerfile.Broker, o Options) Quorum {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()

	client := b.ForControllers()
	controllers := b.Controllers()
	responses := make([]*Quorum, len(controllers))
	var requests sync.WaitGroup
	for i, controller := range controllers {
		if controller.ID != b.ID {
			requests.Go(func() { responses[i] = askController(ctx, client, o, controller.Address) })
		}
	}
	requests.Wait()

	q := Quorum{Followed: -1}
	for i, one := range responses {
		if one == nil {
			q.Silent = append(q.Silent, controllers[i].ID)
			continue
		}
		q.Responding++
		q.Active = q.Active || one.Active
		q.Followed = max(q.Followed, one.Followed)
		q.History = max(q.History, one.History)
	}
	return q
}

// askController returns nil if the controller does not respond, or refuses the principal.
func askController(ctx context.Context, b *brokerfile.Broker, o Options, address string) *Quorum {
	o.Servers = []string{address}
	c, err := newCluster(b, o)
	if err != nil {
		return nil
	}
	defer c.Close()
	controller := c.Client.Broker(firstSeed)

	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{Partition: 0}}},
	}
	resp, err := req.RequestWith(ctx, controller)
	if err != nil || resp.ErrorCode != 0 || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return nil
	}

	if resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return &Quorum{Followed: followedBy(ctx, controller)}
	}
	return &Quorum{Active: true, Followed: -1, History: historyOf(ctx, controller)}
}

// followedBy returns the leader that a controller knows, or -1. Only the refusal of a Fetch names it.
func followedBy(ctx context.Context, controller kmsg.Requestor) int32 {
	row := kmsg.NewFetchRequestTopicPartition()
	row.CurrentLeaderEpoch = 0
	row.LastFetchedEpoch = 0
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{
		{Topic: "__cluster_metadata", TopicID: [16]byte{15: 1}, Partitions: []kmsg.FetchRequestTopicPartition{row}},
	}

	resp, err := req.RequestWith(ctx, controller)
	if err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return -1
	}
	return resp.Topics[0].Partitions[0].CurrentLeader.LeaderID
}

// historyOf looks for the topics that brokers create by themselves. A controller lists neither topics nor brokers, but
// it describes the config of a topic (KIP-919).
func historyOf(ctx context.Context, controller kmsg.Requestor) History {
	// Until it has loaded the metadata, a controller knows no topic, and has no finalized features.
	versions, err := versionsRequest().RequestWith(ctx, controller)
	if err != nil || versions.FinalizedFeaturesEpoch < 0 {
		return UnknownHistory
	}

	topics := []string{codec.RemoteLogMetadata, "__consumer_offsets"}
	configs, _ := lookup.TopicConfigs(ctx, controller, topics, "cleanup.policy") // The topics have the error too.
	history := NewCluster
	for _, config := range configs {
		if config.Err == nil {
			return ExistingCluster
		}
		if !errors.Is(config.Err, kerr.UnknownTopicOrPartition) {
			history = UnknownHistory
		}
	}
	return history
}
