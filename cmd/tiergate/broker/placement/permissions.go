// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package placement

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/upstream/lookup"
)

// CheckPermissions returns an error if the client may not do all that a run needs. Metadata omits the
// topics that it may not describe, so their names are taken from the brokers' log directories.
func (c *Cluster) CheckPermissions(ctx context.Context, v *View, chosen func(topic string) bool) error {
	stored, err := c.storedTopics(ctx, v.Brokers)
	if err != nil {
		return err
	}
	req := lookup.MetadataRequest(slices.AppendSeq([]string{}, maps.Keys(stored)))
	req.IncludeTopicAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return fmt.Errorf("no metadata from the cluster: %w", err)
	}
	missing := map[string][]string{}
	neverSkips := func(topic string) bool { return codec.NeverTiered(topic) || !chosen(topic) }
	configs := c.Configs(ctx, slices.DeleteFunc(TopicsOf(v.Replicas), neverSkips))
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		switch config := configs[*t.Topic]; {
		case t.ErrorCode == kerr.TopicAuthorizationFailed.Code:
			missing["DESCRIBE"] = append(missing["DESCRIBE"], *t.Topic)
		case errors.Is(config.Err, kerr.TopicAuthorizationFailed):
			missing["DESCRIBE_CONFIGS"] = append(missing["DESCRIBE_CONFIGS"], *t.Topic)
		case config.Tiered && t.ErrorCode == 0 && t.AuthorizedOperations&(1<<kmsg.ACLOperationRead) == 0:
			missing["READ"] = append(missing["READ"], *t.Topic)
		}
	}
	var all []string
	for _, operation := range slices.Sorted(maps.Keys(missing)) {
		all = append(all, operation+" on "+output.Listed(slices.Sorted(slices.Values(missing[operation]))))
	}
	if len(all) > 0 {
		return c.Lacks(strings.Join(all, "; "))
	}
	return nil
}

// brokersAtOnce bounds the responses with all logs of a broker that are in memory at a time.
const brokersAtOnce = 16

// storedTopics returns the topics in the log directories of the brokers that respond.
func (c *Cluster) storedTopics(ctx context.Context, brokers []codec.Node) (map[string]bool, error) {
	var mu sync.Mutex
	stored := map[string]bool{}
	requests, ctx := errgroup.WithContext(ctx) // Brokers log each denial, so the first one ends the requests.
	requests.SetLimit(brokersAtOnce)
	for _, n := range brokers {
		requests.Go(func() error {
			sizes, err := c.Sizes(ctx, n.NodeID, nil)
			if errors.Is(err, kerr.ClusterAuthorizationFailed) {
				return c.Lacks("DESCRIBE on the cluster")
			}
			mu.Lock()
			defer mu.Unlock()
			for p := range sizes {
				stored[p.Topic] = true
			}
			return nil
		})
	}
	return stored, requests.Wait()
}
