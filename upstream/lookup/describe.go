// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// TopicsPerRequest bounds one DescribeConfigs. With two configs of each topic, the response has about 100 KB.
	TopicsPerRequest = 500
	// describeConfigsVersion is for a Requestor that does not choose one. Kafka has it since 2.8.
	describeConfigsVersion = 4
)

// ConfigsRequest returns a request for the named configs of topics or brokers. Without names, it requests all configs.
func ConfigsRequest(kind kmsg.ConfigResourceType, resources []string, names ...string) *kmsg.DescribeConfigsRequest {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, resource := range resources {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kind, ResourceName: resource, ConfigNames: names,
		})
	}
	return req
}

// Config has the values of one topic or broker. A config that the broker does not have is missing.
type Config struct {
	Values map[string]string
	// Err is the resource's error code as a *kerr.Error, ErrOmitted, or the error of the request.
	Err error
}

// Configs returns the named configs of each topic or broker, with one request. A sensitive value, which a broker returns
// as null, is missing. If the request fails, every resource has its error too.
func Configs(
	ctx context.Context, broker kmsg.Requestor, kind kmsg.ConfigResourceType, resources []string, names ...string,
) (map[string]Config, error) {
	req := ConfigsRequest(kind, resources, names...)
	req.Version = describeConfigsVersion
	resp, err := req.RequestWith(ctx, broker)
	all := make(map[string]Config, len(resources))
	for _, resource := range resources {
		all[resource] = Config{Err: cmp.Or(err, ErrOmitted)}
	}
	if err != nil {
		return all, err
	}
	for _, r := range resp.Resources {
		config := Config{Values: make(map[string]string, len(r.Configs)), Err: kerr.ErrorForCode(r.ErrorCode)}
		for _, c := range r.Configs {
			if c.Value != nil {
				config.Values[c.Name] = *c.Value
			}
		}
		all[r.ResourceName] = config
	}
	return all, nil
}

// TopicConfigs returns the named configs of each topic. The error is that of the first request that failed, and
// the topics that remain have it too.
func TopicConfigs(ctx context.Context, broker kmsg.Requestor, topics []string, names ...string) (_ map[string]Config, err error) {
	all := make(map[string]Config, len(topics))
	for chunk := range slices.Chunk(topics, TopicsPerRequest) {
		var configs map[string]Config
		if err == nil {
			configs, err = Configs(ctx, broker, kmsg.ConfigResourceTypeTopic, chunk, names...)
		}
		for _, topic := range chunk {
			all[topic] = Config{Err: err}
		}
		maps.Copy(all, configs)
	}
	return all, err
}

// BrokerConfigs returns the named configs of a node, which only that node describes. It needs DESCRIBE_CONFIGS on the cluster.
func BrokerConfigs(ctx context.Context, broker kmsg.Requestor, nodeID int32, names ...string) Config {
	node := strconv.Itoa(int(nodeID))
	all, _ := Configs(ctx, broker, kmsg.ConfigResourceTypeBroker, []string{node}, names...) // The node has the error too.
	return all[node]
}

// LogDirs returns a broker's log directories with the given partitions, or with all if partitions is nil.
func LogDirs(ctx context.Context, broker kmsg.Requestor, partitions []Partition) ([]kmsg.DescribeLogDirsResponseDir, error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	if partitions != nil {
		req.Topics = []kmsg.DescribeLogDirsRequestTopic{}
	}
	for _, topic := range byTopic(Rows(partitions, 0)) {
		t := kmsg.DescribeLogDirsRequestTopic{Topic: topic[0].Topic}
		for _, row := range topic {
			t.Partitions = append(t.Partitions, row.Index)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, broker)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	return resp.Dirs, nil
}

// Sizes returns the bytes that a broker has locally of partitions; nil: of all. A copy that is under way between
// two of its log directories does not count.
func Sizes(ctx context.Context, broker kmsg.Requestor, partitions []Partition) (map[Partition]int64, error) {
	dirs, err := LogDirs(ctx, broker, partitions)
	if err != nil {
		return nil, err
	}
	sizes := map[Partition]int64{}
	for _, dir := range dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				if !p.IsFuture {
					sizes[Partition{t.Topic, p.Partition}] = p.Size
				}
			}
		}
	}
	return sizes, nil
}
