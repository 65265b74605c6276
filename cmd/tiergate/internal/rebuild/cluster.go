// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/internal/clusters"
	"tiergate/codec"
	"tiergate/upstream"
)

const (
	// requestTimeout bounds one step of lookups.
	requestTimeout = 15 * time.Second
	// topicsPerRequest bounds one DescribeConfigs.
	topicsPerRequest = 500
)

// cluster is the cluster as the broker with the id self sees it.
type cluster struct {
	*upstream.Cluster
	client *upstream.Client
	self   int32
}

type partitionID struct {
	topic string
	index int32
}

func (p partitionID) String() string { return fmt.Sprintf("%s-%d", p.topic, p.index) }

func (p partitionID) compare(q partitionID) int {
	return cmp.Or(strings.Compare(p.topic, q.topic), cmp.Compare(p.index, q.index))
}

// assigned is a partition of which the broker has a replica.
type assigned struct {
	partitionID
	leader int32
	inSync bool
}

// view is one Metadata response.
type view struct {
	brokers []codec.Node
	// replicas are sorted.
	replicas []assigned
}

func (v *view) behind() []assigned {
	return slices.DeleteFunc(slices.Clone(v.replicas), func(a assigned) bool { return a.inSync })
}

func (v *view) lists(id int32) bool {
	return slices.ContainsFunc(v.brokers, func(n codec.Node) bool { return n.NodeID == id })
}

// topicsOf returns the topics of sorted replicas.
func topicsOf(replicas []assigned) []string {
	var topics []string
	for _, a := range replicas {
		topics = append(topics, a.topic)
	}
	return slices.Compact(topics)
}

func newCluster(b *broker, servers []string, software string, control func(string, string, syscall.RawConn) error) (*cluster, error) {
	options := upstream.Options{BootstrapServers: servers, ClientID: "tiergate-rebuild", Version: software, Control: control}
	options.SASL, options.Explain = b.client.SASL, clusters.ExplainTLS
	if b.client.TLS != nil {
		options.TLS = func(name string) *tls.Config {
			config := b.client.TLS.Config()
			config.ServerName = name
			return config
		}
	}
	c := &cluster{self: b.id}
	var err error
	if c.Cluster, err = upstream.New(options); err != nil {
		return nil, err
	}
	if c.client, err = c.NewClient(); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (c *cluster) close() {
	c.client.Close()
	c.Close()
}

// findListener checks that the broker list has the addresses from which the broker replicates.
func (c *cluster) findListener(ctx context.Context, b *broker) error {
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	if id := resp.ClusterID; id != nil && b.clusterID != "" && *id != b.clusterID {
		return fmt.Errorf("the log folder belongs to the cluster %q, but the bootstrap servers to %q", b.clusterID, *id)
	}
	err = errors.New("no other broker is running, so there is no leader to copy from")
	for _, n := range resp.Brokers {
		if n.NodeID == c.self {
			continue
		}
		address := codec.Node{Host: n.Host, Port: n.Port}.Address()
		var found upstream.InterBroker
		switch found, err = c.InterBrokerOf(ctx, address); {
		case err != nil:
			err = fmt.Errorf("cannot read the config of node %d, which needs DESCRIBE_CONFIGS on the cluster: %w", n.NodeID, err)
		case !found.Dialed:
			return fmt.Errorf("%s is not the inter-broker listener %s of node %d: use -b %s", address, found.Listener, n.NodeID, found.Advertised)
		default:
			return nil
		}
	}
	return err
}

// describe requests the metadata of topics; nil: of all.
func (c *cluster) describe(ctx context.Context, from kmsg.Requestor, topics []string) (*view, error) {
	resp, err := metadataRequest(topics).RequestWith(ctx, from)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("no metadata from the cluster: %w", err)
	}
	v := &view{}
	for _, n := range resp.Brokers {
		v.brokers = append(v.brokers, codec.Node{NodeID: n.NodeID, Host: n.Host, Port: n.Port})
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if t.Topic != nil && slices.Contains(p.Replicas, c.self) {
				v.replicas = append(v.replicas, assigned{partitionID{*t.Topic, p.Partition}, p.Leader, slices.Contains(p.ISR, c.self)})
			}
		}
	}
	slices.SortFunc(v.replicas, func(a, b assigned) int { return a.compare(b.partitionID) })
	return v, nil
}

func metadataRequest(topics []string) *kmsg.MetadataRequest {
	req := &kmsg.MetadataRequest{}
	if topics != nil {
		req.Topics = []kmsg.MetadataRequestTopic{}
	}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	return req
}

// topicConfig is what the policy needs of a topic. The other fields are valid if err is nil.
type topicConfig struct {
	err             error
	tiered, unclean bool
	segmentBytes    int64
}

var errOmitted = errors.New("the response omits it")

// configs returns a config for each topic.
func (c *cluster) configs(ctx context.Context, topics []string) map[string]topicConfig {
	const tiered, unclean, segment = "remote.storage.enable", "unclean.leader.election.enable", "segment.bytes"
	all := map[string]topicConfig{}
	for chunk := range slices.Chunk(topics, topicsPerRequest) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, topic := range chunk {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{tiered, unclean, segment},
			})
		}
		resp, err := req.RequestWith(ctx, c.client)
		for _, topic := range chunk {
			all[topic] = topicConfig{err: cmp.Or(err, errOmitted)}
		}
		if err != nil {
			continue
		}
		for _, r := range resp.Resources {
			values := map[string]string{}
			for _, config := range r.Configs {
				values[config.Name] = *cmp.Or(config.Value, new(""))
			}
			size, err := strconv.ParseInt(values[segment], 10, 64)
			all[r.ResourceName] = topicConfig{
				err: cmp.Or(kerr.ErrorForCode(r.ErrorCode), err), segmentBytes: size,
				tiered: values[tiered] == "true" && !codec.NeverTiered(r.ResourceName), unclean: values[unclean] != "false",
			}
		}
	}
	return all
}
