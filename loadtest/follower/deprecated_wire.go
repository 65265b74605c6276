// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/kafka"
)

// clientID of the follower's connections, in brokers' request logs and metrics.
const clientID = "tiergate-follower"

// playedNode is the node whose membership Peers.InSync waits for.
const playedNode int32 = 3

// fetchMaxBytes is the default of replica.fetch.response.max.bytes.
const fetchMaxBytes = 10 << 20

// fetchMaxWaitMillis is how long a Fetch without records waits. A broker's
// replica.fetch.wait.max.ms is 500; nothing that is measured waits for it.
const fetchMaxWaitMillis = 100

// session is a connection whose requests have the highest version that both sides know.
type session struct {
	conn     *kafka.Conn
	versions map[int16]int16
	broken   bool // a request failed
}

// dial connects and requests the versions of the other side.
func dial(ctx context.Context, address string) (*session, error) {
	conn, err := kafka.Dial(ctx, address, clientID)
	if err != nil {
		return nil, err
	}
	s := &session{conn: conn, versions: make(map[int16]int16)}
	resp, err := conn.Request(ctx, apiVersions())
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	for _, key := range resp.(*kmsg.ApiVersionsResponse).ApiKeys {
		s.versions[key.ApiKey] = key.MaxVersion
	}
	return s, nil
}

func apiVersions() *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version = 3
	req.ClientSoftwareName = clientID
	req.ClientSoftwareVersion = "1"
	return req
}

// request sends a request at the highest common version and returns the response.
func (s *session) request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	req.SetVersion(min(s.versions[req.Key()], req.MaxVersion()))
	resp, err := s.conn.Request(ctx, req)
	s.broken = s.broken || err != nil
	return resp, err
}

// Identity is a replica, by its node id and broker epoch (KIP-903).
//
// Deprecated: only the simulated replica needs it; Run measures a real broker.
type Identity struct {
	NodeID      int32
	BrokerEpoch int64
}

// Peers are the brokers of a cluster, at the addresses in its metadata: their own, or those of a
// proxy. It is a Finder, and the Leader that it found last. It is not safe for concurrent use.
//
// Deprecated: only the simulated replica needs it; Run measures a real broker.
type Peers struct {
	// Bootstrap is the address for metadata requests.
	Bootstrap string
	// Topic whose partition 0 is followed.
	Topic string
	// As is the replica.
	As Identity
	// MaxBytes is replica.fetch.max.bytes. Default: Kafka's, 1 MiB.
	MaxBytes int32

	sessions map[string]*session
	leader   *session
	topicID  [16]byte
}

// Close closes all connections.
func (p *Peers) Close() {
	for _, s := range p.sessions {
		s.conn.Close()
	}
	p.sessions = nil
}

// session returns the connection to an address.
func (p *Peers) session(ctx context.Context, address string) (*session, error) {
	if s := p.sessions[address]; s != nil {
		if !s.broken {
			return s, nil
		}
		s.conn.Close()
	}
	s, err := dial(ctx, address)
	if err != nil {
		return nil, err
	}
	if p.sessions == nil {
		p.sessions = make(map[string]*session)
	}
	p.sessions[address] = s
	return s, nil
}

// metadata returns the brokers' addresses and partition 0 of the topic.
func (p *Peers) metadata(ctx context.Context) (map[int32]string, kmsg.MetadataResponseTopicPartition, error) {
	none := kmsg.MetadataResponseTopicPartition{}
	s, err := p.session(ctx, p.Bootstrap)
	if err != nil {
		return nil, none, err
	}
	req := kmsg.NewPtrMetadataRequest()
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = kmsg.StringPtr(p.Topic)
	req.Topics = append(req.Topics, topic)
	resp, err := s.request(ctx, req)
	if err != nil {
		return nil, none, err
	}
	m := resp.(*kmsg.MetadataResponse)
	addresses := make(map[int32]string)
	for _, b := range m.Brokers {
		addresses[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	for _, t := range m.Topics {
		for _, partition := range t.Partitions {
			if partition.Partition == 0 {
				p.topicID = t.TopicID
				return addresses, partition, nil
			}
		}
	}
	return nil, none, fmt.Errorf("no partition 0 of %s in the metadata", p.Topic)
}

// Leader waits until the topic has a leader and returns it.
func (p *Peers) Leader(ctx context.Context) (Leader, int32, error) {
	var epoch int32
	err := kafka.Poll(ctx, "a leader of "+p.Topic, func(ctx context.Context) error {
		addresses, partition, err := p.metadata(ctx)
		if err != nil {
			return err
		}
		address, ok := addresses[partition.Leader]
		if !ok {
			return fmt.Errorf("leader is %d (error code %d)", partition.Leader, partition.ErrorCode)
		}
		epoch = partition.LeaderEpoch
		p.leader, err = p.session(ctx, address)
		return err
	})
	return p, epoch, err
}

// InSync waits until the membership of node 3 in the ISR is want.
func (p *Peers) InSync(ctx context.Context, want Membership) error {
	return kafka.Poll(ctx, fmt.Sprintf("replica of %s %s", p.Topic, want), func(ctx context.Context) error {
		_, partition, err := p.metadata(ctx)
		if err == nil && slices.Contains(partition.ISR, playedNode) != (want == InISR) {
			err = fmt.Errorf("the ISR is %v", partition.ISR)
		}
		return err
	})
}

// Membership is whether a replica is in the ISR, according to the leader and the controller.
//
// Deprecated: only the simulated replica needs it; Run measures a real broker.
type Membership string

const (
	// InISR is a replica that is in the ISR.
	//
	// Deprecated: see Membership.
	InISR Membership = "in the ISR"
	// OutOfISR is one that is not.
	//
	// Deprecated: see Membership.
	OutOfISR Membership = "out of the ISR"
)

// Fetch is RemoteLeaderEndPoint.buildFetch, without a fetch session.
func (p *Peers) Fetch(ctx context.Context, request FetchRequest) (Fetched, error) {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID = p.As.NodeID // up to v14
	req.ReplicaState.ID, req.ReplicaState.Epoch = p.As.NodeID, p.As.BrokerEpoch
	req.MaxWaitMillis = fetchMaxWaitMillis
	req.MinBytes = 1
	req.MaxBytes = fetchMaxBytes
	from := kmsg.NewFetchRequestTopicPartition()
	from.CurrentLeaderEpoch = request.CurrentEpoch
	from.FetchOffset = request.Offset
	from.LastFetchedEpoch = request.LastFetchedEpoch
	from.LogStartOffset, from.PartitionMaxBytes = request.LogStart, cmp.Or(p.MaxBytes, 1<<20)
	req.Topics = []kmsg.FetchRequestTopic{{Topic: p.Topic, TopicID: p.topicID, Partitions: []kmsg.FetchRequestTopicPartition{from}}}
	resp, err := p.leader.request(ctx, req)
	if err != nil {
		return Fetched{}, err
	}
	r := resp.(*kmsg.FetchResponse)
	if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
		return Fetched{}, err
	}
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return Fetched{}, fmt.Errorf("Fetch of one partition brought %d topics", len(r.Topics))
	}
	got := r.Topics[0].Partitions[0]
	fetched := Fetched{Batches: got.RecordBatches, HighWatermark: got.HighWatermark, LogStart: got.LogStartOffset}
	if d := got.DivergingEpoch; d.Epoch >= 0 {
		fetched.Diverging = &EpochEnd{Epoch: d.Epoch, Offset: d.EndOffset}
	}
	return fetched, kerr.ErrorForCode(got.ErrorCode)
}

// ListOffset sends the replica's id, as RemoteLeaderEndPoint.fetchOffset does.
func (p *Peers) ListOffset(ctx context.Context, currentEpoch int32, timestamp int64) (kafka.Position, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID, req.TimeoutMillis = p.As.NodeID, 30_000
	at := kmsg.NewListOffsetsRequestTopicPartition()
	at.CurrentLeaderEpoch, at.Timestamp = currentEpoch, timestamp
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: p.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{at}}}
	resp, err := p.leader.request(ctx, req)
	if err != nil {
		return kafka.Position{}, err
	}
	r := resp.(*kmsg.ListOffsetsResponse)
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return kafka.Position{}, fmt.Errorf("ListOffsets of one partition brought %d topics", len(r.Topics))
	}
	got := r.Topics[0].Partitions[0]
	return kafka.Position{Offset: got.Offset, Epoch: got.LeaderEpoch}, kerr.ErrorForCode(got.ErrorCode)
}

// EpochEnds lists the partition once for each epoch. Brokers return them in the same order.
func (p *Peers) EpochEnds(ctx context.Context, currentEpoch int32, epochs []int32) ([]EpochEnd, error) {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = p.As.NodeID
	topic := kmsg.OffsetForLeaderEpochRequestTopic{Topic: p.Topic}
	for _, epoch := range epochs {
		end := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		end.CurrentLeaderEpoch, end.LeaderEpoch = currentEpoch, epoch
		topic.Partitions = append(topic.Partitions, end)
	}
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{topic}
	resp, err := p.leader.request(ctx, req)
	if err != nil {
		return nil, err
	}
	var ends []EpochEnd
	for _, t := range resp.(*kmsg.OffsetForLeaderEpochResponse).Topics {
		for _, end := range t.Partitions {
			if err := kerr.ErrorForCode(end.ErrorCode); err != nil {
				return nil, err
			}
			ends = append(ends, EpochEnd{Epoch: end.LeaderEpoch, Offset: end.EndOffset})
		}
	}
	if len(ends) != len(epochs) {
		return nil, fmt.Errorf("OffsetForLeaderEpoch returned %d of %d epochs", len(ends), len(epochs))
	}
	return ends, nil
}
