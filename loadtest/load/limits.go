// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/kafka"
)

// limits are the settings that a cluster would give to a topic. Brokers return them only to a user with the ACL
// DESCRIBE_CONFIGS.
type limits struct{ kadm.CreateTopicResponse }

// limitsOf lets the controller validate a topic without creating it. That applies the cluster's ACLs, policy and
// defaults (KIP-525), and needs no permission on the cluster itself.
func (c *cluster) limitsOf(ctx context.Context, t Topic) (limits, error) {
	configs := make(map[string]*string)
	for key, value := range t.configs() {
		configs[key] = &value
	}
	all, err := kadm.NewClient(c.admin).ValidateCreateTopics(ctx, int32(t.Partitions), c.replicas(t), configs, t.Name)
	if err != nil {
		return limits{}, err
	}

	topic := all[t.Name]
	if topic.Err != nil {
		return limits{}, fmt.Errorf("cannot create topic %s: %w (%s)", t.Name, topic.Err, topic.ErrMessage)
	}
	return limits{topic}, nil
}

// text returns a config, or "" if it is unknown.
func (l limits) text(key string) string {
	config := l.Configs[key]
	return config.MaybeValue()
}

// number returns a config, or 0 if it is unknown.
func (l limits) number(key string) int64 {
	n, _ := strconv.ParseInt(l.text(key), 10, 64)
	return n
}

// largestBatch returns the size of the largest batch that the topic accepts, or 0 if it is unknown.
func (l limits) largestBatch() Size {
	limit := l.number("max.message.bytes")
	if segment := l.number("segment.bytes"); segment > 0 {
		limit = min(limit, segment)
	}
	return Size(limit)
}

// deleteDelay returns how long the brokers keep the files of the topic after its deletion.
func (l limits) deleteDelay() time.Duration {
	const key = "file.delete.delay.ms"
	if l.text(key) == "" {
		return defaultDeleteDelay
	}
	const longest = 365 * 24 * time.Hour // The config may be too large for a Duration.
	return time.Duration(min(l.number(key), longest.Milliseconds())) * time.Millisecond
}

// checkACLs returns an error that names the ACLs which the user lacks for a topic that does not exist yet. CREATE is
// left to limitsOf, because an ACL on the cluster can grant it too.
func checkACLs(ctx context.Context, client *kgo.Client, topic string, needed ...kadm.ACLOperation) error {
	req := kafka.MetadataRequest(topic)
	req.AllowAutoTopicCreation = false
	req.IncludeTopicAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, client)
	if err != nil || len(resp.Topics) != 1 {
		return err
	}
	allowed := kadm.DecodeACLOperations(resp.Topics[0].AuthorizedOperations)
	denied := resp.Topics[0].ErrorCode == kerr.TopicAuthorizationFailed.Code
	if !denied && !slices.Contains(allowed, kadm.OpDescribe) {
		return nil // This server does not tell the permissions.
	}

	var missing []string
	for _, operation := range needed {
		if !slices.Contains(allowed, operation) {
			missing = append(missing, operation.String())
		}
	}
	if len(missing) > 0 {
		user := "the user"
		if !slices.Contains(allowed, kadm.OpCreate) {
			user += " needs CREATE on the topic or on the cluster, and"
		}
		err = fmt.Errorf("%s lacks these ACLs on topic %s: %s", user, topic, strings.Join(missing, ", "))
	}
	if denied {
		return fmt.Errorf("%w; if the user's ACLs are for another prefix, set --prefix", err)
	}
	return err
}
