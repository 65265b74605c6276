// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/upstream/lookup"
)

// deniedFor is how long DeniedConfigs tries a topic again after a lookup was denied. The topic may have been deleted since.
const deniedFor = 15 * time.Minute

// deniedTopic is a topic for which a lookup of the remote storage status was denied.
type deniedTopic struct {
	name string
	at   time.Time
}

// DeniedConfigs tests the service client's DESCRIBE_CONFIGS. limited is true if it is denied for some topics. denied has
// the topic of the last denied lookup, if that is still denied. A failed request shows no denial. The method blocks for at
// most RequestTimeout, and leaves the caches and the metrics of the lookups alone.
func (s *Statuses) DeniedConfigs(ctx context.Context) (limited bool, denied []string) {
	const madeUp = "tiergate-check" // The topic need not exist, because brokers check the permission first.
	topics := []string{madeUp}
	if last := s.lastDenied.Load(); last != nil && s.opts.Now().Sub(last.at) < deniedFor {
		topics = append(topics, last.name)
	}
	ctx, cancel := context.WithTimeout(ctx, s.opts.RequestTimeout)
	defer cancel()
	configs, _ := lookup.TopicConfigs(ctx, s.client, topics, remoteStorageEnable)
	for name, config := range configs {
		if !errors.Is(config.Err, kerr.TopicAuthorizationFailed) {
			continue
		}
		limited = true
		if name != madeUp {
			denied = append(denied, name)
		}
	}
	return limited, denied
}
