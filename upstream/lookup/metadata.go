// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

// MetadataRequest returns a request for topics, which never creates one. As in Kafka's protocol, nil requests all
// topics, and an empty list requests none.
func MetadataRequest(topics []string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	if topics != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, len(topics))
	}
	for i, topic := range topics {
		req.Topics[i].Topic = &topic
	}
	return req
}

// BrokersRequest returns a Metadata request for only the brokers and the cluster id.
func BrokersRequest() *kmsg.MetadataRequest { return MetadataRequest([]string{}) }

// Metadata sends a MetadataRequest. It returns the error code of the whole response as an error, but not those of topics.
func Metadata(ctx context.Context, broker kmsg.Requestor, topics []string) (*kmsg.MetadataResponse, error) {
	resp, err := MetadataRequest(topics).RequestWith(ctx, broker)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// Brokers returns the brokers of a response. Kafka lists only those that are running and not fenced.
func Brokers(resp *kmsg.MetadataResponse) []codec.Node {
	var nodes []codec.Node
	for _, b := range resp.Brokers {
		nodes = append(nodes, codec.Node{NodeID: b.NodeID, Host: b.Host, Port: b.Port})
	}
	return nodes
}

// InCluster returns an error unless a broker belongs to the cluster with that id. An empty id matches every cluster.
func InCluster(ctx context.Context, broker kmsg.Requestor, clusterID string) error {
	if clusterID == "" {
		return nil
	}
	resp, err := Metadata(ctx, broker, []string{})
	if err != nil {
		return err
	}
	return FromCluster(resp, clusterID)
}

// FromCluster is InCluster for a response.
func FromCluster(resp *kmsg.MetadataResponse, clusterID string) error {
	if resp.ClusterID == nil || *resp.ClusterID == clusterID {
		return nil
	}
	return fmt.Errorf("an advertised address leads to the cluster %q, but the bootstrap server belongs to %q; "+
		"if this machine reaches the brokers at other addresses, name those with --connect-to", *resp.ClusterID, clusterID)
}
