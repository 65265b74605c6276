// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
	"tiergate/upstream/remotemetadata"
)

// UnreadableError is a reason for which __remote_log_metadata cannot be read until an operator acts. Its text names the
// remedy.
type UnreadableError struct{ error }

// Unwrap returns the cause.
func (e UnreadableError) Unwrap() error { return e.error }

// IsUnreadable reports whether err is an UnreadableError.
func IsUnreadable(err error) bool { return errors.As(err, new(UnreadableError)) }

// unreadable turns an error of reading the topic into an UnreadableError, if another reading would fail in the same way.
func (c *Cluster) unreadable(err error) error {
	switch loginErr := c.lastingLoginFailure(err); {
	case IsUnreadable(err):
		return err
	case loginErr != nil:
		return UnreadableError{loginErr}
	case errors.Is(err, errNoMetadataTopic):
		return UnreadableError{fmt.Errorf("%w: tiered storage is off in the brokers, or another RemoteLogMetadataManager is in use", err)}
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return UnreadableError{fmt.Errorf("tiergate is not allowed to read %s: grant READ on the topic to the service client (client id %s), "+
			"which gets TOPIC_AUTHORIZATION_FAILED%.0w", codec.RemoteLogMetadata, c.opts.ClientID, err)}
	}
	return err
}

// stillDenied returns the last failure if that was a missing READ, and the ACL is still missing. Brokers log each denial,
// so it first looks at the list of all topics, for which they log none.
func (r *tieredReader) stillDenied(ctx context.Context, client *kgo.Client) error {
	r.mu.RLock()
	last := r.failed
	r.mu.RUnlock()
	if !errors.Is(last, kerr.TopicAuthorizationFailed) {
		return nil
	}
	topics, err := lookup.Permissions(ctx, client)
	if listed, visible := topics[codec.RemoteLogMetadata]; err != nil || !visible || lookup.Denies(listed, kmsg.ACLOperationRead) {
		return last
	}
	// Not every server reports permissions. An empty topic would count as read again and again, each time until the
	// denial arrives.
	topic, err := remotemetadata.Describe(ctx, client)
	if err != nil || topic.Sources[0].Leader < 0 {
		return nil // The reading says what is wrong.
	}
	first := lookup.Rows([]lookup.Partition{{Topic: codec.RemoteLogMetadata}}, 0)[0]
	_, err = lookup.FetchOneBatch(ctx, client.Broker(int(topic.Sources[0].Leader)), topic.ID, first)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return last
	}
	return nil
}
