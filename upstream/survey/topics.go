// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

const remoteStorageEnable = "remote.storage.enable"

// Tiered returns topics without those that are known to have no remote storage. Topics whose config
// is denied stay: a survey does not need it.
func Tiered(ctx context.Context, client kmsg.Requestor, topics []string) ([]string, error) {
	topics = slices.DeleteFunc(slices.Clone(topics), codec.NeverTiered)
	configs, err := lookup.TopicConfigs(ctx, client, topics, remoteStorageEnable)
	if err != nil {
		return nil, fmt.Errorf("configs of topics: %w", err)
	}
	return slices.DeleteFunc(topics, func(topic string) bool {
		return configs[topic].Err == nil && configs[topic].Values[remoteStorageEnable] != "true"
	}), nil
}
