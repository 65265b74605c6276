// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/tierlog"
)

// Config names that a response to DescribeConfigs gets from the simulation.
const (
	topicRemoteStorage  = "remote.storage.enable"
	systemRemoteStorage = "remote.log.storage.system.enable"
)

// fill changes kfake's response into what a broker with tiered storage sends. It runs
// on a connection's writing goroutine. An error closes the connection.
func (c *Cluster) fill(nodeID int32, request kmsg.Request, response kmsg.Response) error {
	switch response := response.(type) {
	case *kmsg.ApiVersionsResponse:
		c.fillApiVersions(nodeID, response) // no lock: the simulation's own client sends it too
		return nil
	case *kmsg.DescribeTopicPartitionsResponse:
		fillDescribeTopicPartitions(response)
		return nil
	case *kmsg.SASLHandshakeResponse:
		c.fillSASLHandshake(response)
		return nil
	case *kmsg.DescribeLogDirsResponse:
		c.fillDescribeLogDirs(nodeID, response)
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return errClosed
	}
	switch request := request.(type) {
	case *kmsg.MetadataRequest:
		c.fillMetadata(response.(*kmsg.MetadataResponse))
	case *kmsg.ListOffsetsRequest:
		c.fillListOffsets(nodeID, request, response.(*kmsg.ListOffsetsResponse))
	case *kmsg.OffsetForLeaderEpochRequest:
		c.fillOffsetForLeaderEpoch(request, response.(*kmsg.OffsetForLeaderEpochResponse))
	case *kmsg.DescribeConfigsRequest:
		c.fillDescribeConfigs(request, response.(*kmsg.DescribeConfigsResponse))
	}
	return nil
}

func (c *Cluster) fillApiVersions(nodeID int32, response *kmsg.ApiVersionsResponse) {
	for i := range response.ApiKeys {
		if row := &response.ApiKeys[i]; row.ApiKey == kmsg.ListOffsets.Int16() {
			row.MinVersion = c.releaseOf(nodeID).minListOffsets
			row.MaxVersion = c.releaseOf(nodeID).maxListOffsets
		}
	}
}

// fillDescribeTopicPartitions gives partitions the empty lists that brokers send where
// kfake sends null: the Java admin client of 4.3 fails at null.
func fillDescribeTopicPartitions(response *kmsg.DescribeTopicPartitionsResponse) {
	for i := range response.Topics {
		for j := range response.Topics[i].Partitions {
			p := &response.Topics[i].Partitions[j]
			p.EligibleLeaderReplicas = append([]int32{}, p.EligibleLeaderReplicas...)
			p.LastKnownELR = append([]int32{}, p.LastKnownELR...)
		}
	}
}

// fillSASLHandshake responds as a listener without SASL does (KafkaApis.handleSaslHandshakeRequest),
// where kfake offers its mechanisms. kfake's options cannot be read, so any of them may enable SASL.
func (c *Cluster) fillSASLHandshake(response *kmsg.SASLHandshakeResponse) {
	if len(c.options.Kfake) == 0 {
		response.ErrorCode, response.SupportedMechanisms = kerr.IllegalSaslState.Code, nil
	}
}

type topicPartition struct {
	topic     string
	partition int32
}

// fillListOffsets fills in the models' offsets where kfake found nothing to refuse.
func (c *Cluster) fillListOffsets(nodeID int32, request *kmsg.ListOffsetsRequest, response *kmsg.ListOffsetsResponse) {
	requested := make(map[topicPartition]*kmsg.ListOffsetsRequestTopicPartition)
	for i := range request.Topics {
		t := &request.Topics[i]
		c.catchUpWithClients(t.Topic)
		for j := range t.Partitions {
			requested[topicPartition{t.Topic, t.Partitions[j].Partition}] = &t.Partitions[j]
		}
	}
	for i := range response.Topics {
		t := &response.Topics[i]
		t.Partitions = withoutDuplicates(t.Partitions)
		for j := range t.Partitions {
			p := &t.Partitions[j]
			wanted := requested[topicPartition{t.Topic, p.Partition}]
			if p.ErrorCode == 0 && wanted != nil && request.Version > 0 {
				c.listOffset(nodeID, request, t.Topic, wanted, p)
			}
		}
		slices.Reverse(t.Partitions)
	}
	// Brokers collect the responses in a hash map (ReplicaManager.fetchOffset), so their
	// order is not the request's. Any other order serves.
	slices.Reverse(response.Topics)
}

// withoutDuplicates leaves one response for each partition: kfake returns a partition
// that is named twice with INVALID_REQUEST twice, a broker once.
func withoutDuplicates(partitions []kmsg.ListOffsetsResponseTopicPartition) []kmsg.ListOffsetsResponseTopicPartition {
	seen := make(map[int32]struct{}, len(partitions))
	return slices.DeleteFunc(partitions, func(p kmsg.ListOffsetsResponseTopicPartition) bool {
		_, again := seen[p.Partition]
		seen[p.Partition] = struct{}{}
		return again
	})
}

// listOffset fills one partition from its model, if it has one.
func (c *Cluster) listOffset(nodeID int32, request *kmsg.ListOffsetsRequest, name string, wanted *kmsg.ListOffsetsRequestTopicPartition, out *kmsg.ListOffsetsResponseTopicPartition) {
	t, p, err := c.partition(name, wanted.Partition)
	if err != nil {
		return // a topic that a client created: kfake's response
	}
	var a tierlog.Response
	ofModel := []int64{codec.LatestTimestamp, codec.EarliestTimestamp, codec.EarliestLocalTimestamp, codec.LatestTieredTimestamp}
	switch own := p.replicas[nodeID]; {
	case own != nil && request.ReplicaID == tierlog.DebuggingReplicaID:
		a = own.ListOffset(wanted.Timestamp, request.IsolationLevel, request.ReplicaID, -1) // kfake has checked the epoch
	case wanted.Timestamp == codec.EarliestPendingUploadTimestamp: // kfake refused it below version 11
		a = p.log.NativeEarliestPendingUpload(request.IsolationLevel, request.ReplicaID, wanted.CurrentLeaderEpoch)
	case t.records == ProducedRecords && !slices.Contains(ofModel, wanted.Timestamp):
		return // kfake has looked at the records
	default:
		a = p.log.ListOffset(wanted.Timestamp, request.IsolationLevel, request.ReplicaID, wanted.CurrentLeaderEpoch)
	}
	out.ErrorCode = a.ErrorCode
	out.Timestamp = a.Timestamp
	out.Offset = a.Offset
	out.LeaderEpoch = a.Epoch
}

// fillOffsetForLeaderEpoch responds in the order of the request, each partition as
// often as it is named: KafkaApis.handleOffsetForLeaderEpochRequest maps over it.
func (c *Cluster) fillOffsetForLeaderEpoch(request *kmsg.OffsetForLeaderEpochRequest, response *kmsg.OffsetForLeaderEpochResponse) {
	found := make(map[string][]kmsg.OffsetForLeaderEpochResponseTopicPartition, len(response.Topics))
	for _, t := range response.Topics { // kfake has one entry for each topic
		found[t.Topic] = t.Partitions
	}
	response.Topics = response.Topics[:0]
	for i := range request.Topics {
		t := &request.Topics[i]
		c.catchUpWithClients(t.Topic)
		out := kmsg.NewOffsetForLeaderEpochResponseTopic()
		out.Topic = t.Topic
		n := len(t.Partitions)
		out.Partitions, found[t.Topic] = found[t.Topic][:n:n], found[t.Topic][n:]
		for j := range out.Partitions {
			c.epochEndOffset(t.Topic, &t.Partitions[j], &out.Partitions[j])
		}
		response.Topics = append(response.Topics, out)
	}
}

func (c *Cluster) epochEndOffset(name string, wanted *kmsg.OffsetForLeaderEpochRequestTopicPartition, out *kmsg.OffsetForLeaderEpochResponseTopicPartition) {
	_, p, err := c.partition(name, wanted.Partition)
	if err != nil || out.ErrorCode != 0 {
		return
	}
	end := p.log.EpochEndOffset(wanted.LeaderEpoch, wanted.CurrentLeaderEpoch)
	out.ErrorCode = end.ErrorCode
	out.LeaderEpoch = end.Epoch
	out.EndOffset = end.EndOffset
}

// fillDescribeConfigs adds the configs of remote storage, or denies everything.
// kfake returns resources in the order of the request.
func (c *Cluster) fillDescribeConfigs(request *kmsg.DescribeConfigsRequest, response *kmsg.DescribeConfigsResponse) {
	for i := range response.Resources {
		r, names := &response.Resources[i], request.Resources[i].ConfigNames
		switch r.ResourceType {
		case kmsg.ConfigResourceTypeTopic:
			if c.describeConfigs == DescribeConfigsDenied {
				deny(r, kerr.TopicAuthorizationFailed)
			}
			addConfig(r, names, topicRemoteStorage, c.topicRemoteStorage(r.ResourceName), kmsg.ConfigSourceDynamicTopicConfig)
		case kmsg.ConfigResourceTypeBroker:
			if c.describeConfigs == DescribeConfigsDenied {
				deny(r, kerr.ClusterAuthorizationFailed)
			}
			if r.ResourceName != "" { // "" names the dynamic defaults of all brokers only
				addConfig(r, names, systemRemoteStorage, c.system, kmsg.ConfigSourceStaticBrokerConfig)
			}
		case kmsg.ConfigResourceTypeUnknown, kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigResourceTypeClientMetrics, kmsg.ConfigResourceTypeGroupConfig:
		}
	}
}

func (c *Cluster) topicRemoteStorage(name string) codec.RemoteStorage {
	if t := c.topics[name]; t != nil && t.partitions[0].log.RemoteStorage() == codec.RemoteStorageEnabled {
		return codec.RemoteStorageEnabled
	}
	return codec.RemoteStorageDisabled
}

func deny(r *kmsg.DescribeConfigsResponseResource, reason *kerr.Error) {
	r.ErrorCode = reason.Code
	r.ErrorMessage = new(reason.Description)
	r.Configs = nil
}

// addConfig adds a config to a resource without error, if it was requested. "true" is
// set at source, "false" is the default.
func addConfig(r *kmsg.DescribeConfigsResponseResource, names []string, name string, value codec.RemoteStorage, source kmsg.ConfigSource) {
	if r.ErrorCode != 0 || names != nil && !slices.Contains(names, name) {
		return
	}
	r.Configs = slices.DeleteFunc(r.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool { return c.Name == name })
	config := kmsg.NewDescribeConfigsResponseResourceConfig()
	config.Name = name
	config.ConfigType = kmsg.ConfigTypeBoolean
	config.Value, config.Source = new("true"), source
	if value != codec.RemoteStorageEnabled {
		config.Value = new("false")
		config.Source = kmsg.ConfigSourceDefaultConfig
		config.IsDefault = true
	}
	config.ReadOnly = r.ResourceType == kmsg.ConfigResourceTypeBroker
	r.Configs = append(r.Configs, config)
}
