// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

// topicsPerRequest bounds one DescribeConfigs.
const topicsPerRequest = 500

// Tiered returns topics without those that are known to have no remote storage. Topics whose config
// is denied stay: a survey does not need it.
func Tiered(ctx context.Context, client kmsg.Requestor, topics []string) ([]string, error) {
	topics = slices.DeleteFunc(slices.Clone(topics), codec.NeverTiered)
	enabled, err := readConfig(ctx, client, topics, "remote.storage.enable", func() {})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(topics, func(topic string) bool {
		value, read := enabled[topic]
		return read && value != "true"
	}), nil
}

// readConfig returns one config by topic. It is "" where brokers have no such config, and missing
// where they return an error.
func readConfig(ctx context.Context, client kmsg.Requestor, topics []string, name string, onRequest func()) (map[string]string, error) {
	values := map[string]string{}
	for chunk := range slices.Chunk(topics, topicsPerRequest) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, topic := range chunk {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{name},
			})
		}
		onRequest()
		resp, err := req.RequestWith(ctx, client)
		if err != nil {
			return values, fmt.Errorf("configs of topics: %w", err)
		}
		for _, r := range resp.Resources {
			if r.ErrorCode != 0 {
				continue
			}
			values[r.ResourceName] = ""
			for _, c := range r.Configs {
				if c.Name == name && c.Value != nil {
					values[r.ResourceName] = *c.Value
				}
			}
		}
	}
	return values, nil
}
