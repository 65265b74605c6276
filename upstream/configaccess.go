// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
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
func (c *Cluster) DeniedConfigs(ctx context.Context) (limited bool, denied []string) {
	const madeUp = "tiergate-check" // The topic need not exist, because brokers check the permission first.
	topics := []string{madeUp}
	if last := c.lastDenied.Load(); last != nil && c.now().Sub(last.at) < deniedFor {
		topics = append(topics, last.name)
	}
	ctx, cancel := context.WithTimeout(ctx, c.opts.RequestTimeout)
	defer cancel()
	configs, _ := lookup.TopicConfigs(ctx, c.client, topics, remoteStorageEnable)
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

// lastingLoginFailure returns the cause and the remedy if a request of the service client has failed with err because of
// its login, and a retry would not help. Otherwise it returns nil.
func (c *Cluster) lastingLoginFailure(err error) error {
	if err == nil {
		return nil
	}
	if isRefusal(err) {
		return fmt.Errorf("the login of the service client is refused, so correct upstream.sasl: %w", err)
	}
	// A broker that restarts also hangs up, but the service client has had a broker list before that.
	if last := c.refusedBy.Load(); last != nil && IsLoginError(*last) && c.opts.SASL == nil && !c.listed.Load() {
		return fmt.Errorf("the brokers want a login, so give the service client one with upstream.sasl: %w", err)
	}
	return nil
}
