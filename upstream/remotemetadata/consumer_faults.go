// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// UnreadableError is a reason for which __remote_log_metadata cannot be read until an operator acts. Its text names the
// remedy.
type UnreadableError struct{ error }

// Unwrap returns the cause.
func (e UnreadableError) Unwrap() error { return e.error }

// IsUnreadable reports whether err is an UnreadableError.
func IsUnreadable(err error) bool { return errors.As(err, new(UnreadableError)) }

// unreadable turns an error of reading the topic into an UnreadableError, if another reading would fail in the same way.
func (c *Consumer) unreadable(err error) error {
	switch loginErr := c.opts.LoginFailure(err); {
	case IsUnreadable(err):
		return err
	case loginErr != nil:
		return UnreadableError{loginErr}
	case errors.Is(err, ErrNoTopic):
		return UnreadableError{fmt.Errorf("%w: tiered storage is off in the brokers, or another RemoteLogMetadataManager is in use", err)}
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return UnreadableError{fmt.Errorf("tiergate is not allowed to read %s: grant READ on the topic to the service client (client id %s), "+
			"which gets TOPIC_AUTHORIZATION_FAILED%.0w", codec.RemoteLogMetadata, c.opts.ClientID, err)}
	}
	return err
}

// stillDenied returns the last failure if that was a missing READ, and the ACL is still missing. Brokers log each denial,
// so it first looks at the list of all topics, for which they log none.
func (c *Consumer) stillDenied(ctx context.Context, client *kgo.Client) error {
	c.mu.RLock()
	last := c.failed
	c.mu.RUnlock()
	if !errors.Is(last, kerr.TopicAuthorizationFailed) {
		return nil
	}
	topics, err := lookup.Permissions(ctx, client)
	if listed, visible := topics[codec.RemoteLogMetadata]; err != nil || !visible || lookup.Denies(listed, kmsg.ACLOperationRead) {
		return last
	}
	// Not every server reports permissions. An empty topic would count as read again and again, each time until the
	// denial arrives.
	topic, err := Describe(ctx, client)
	if err != nil || topic.Sources[0].Leader < 0 {
		return nil // The reading says what is wrong.
	}
	first := lookup.Rows(topic.partitions(), 0)[0]
	_, err = lookup.FetchOneBatch(ctx, client.Broker(int(topic.Sources[0].Leader)), topic.ID, first)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return last
	}
	return nil
}

// otherManager returns an UnreadableError if a broker says that its RemoteLogMetadataManager does not write the topic.
// The request needs DESCRIBE_CONFIGS on the cluster.
func (c *Consumer) otherManager(ctx context.Context, nodeID int32) error {
	if nodeID < 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.opts.RequestTimeout)
	defer cancel()
	class, said := lookup.BrokerConfigs(ctx, c.opts.Broker(int(nodeID)), nodeID, codec.MetadataManagerClass).Values[codec.MetadataManagerClass]
	if !said || class == codec.TopicBasedManager {
		return nil
	}
	return UnreadableError{fmt.Errorf("node %d has %s=%s: what is uploaded is not in the topic %s; only %s writes it",
		nodeID, codec.MetadataManagerClass, class, codec.RemoteLogMetadata, codec.TopicBasedManager)}
}

// checkPatience bounds how long Check reads. 500,000 records take a second.
const checkPatience = 30 * time.Second

// Check reads the topic to its end as Run would, but leaves c alone. It returns the problems that it finds with the topic or
// with the nodes' configs, with advice. It blocks for at most 30 s, or until ctx ends.
func (c *Consumer) Check(ctx context.Context, nodes []codec.Node) []error {
	ctx, cancel := context.WithTimeout(ctx, checkPatience)
	defer cancel()
	var faults []error
	for _, node := range nodes {
		if err := c.otherManager(ctx, node.NodeID); err != nil {
			faults = append(faults, err)
		}
	}
	if len(faults) > 0 {
		return faults // the topic may be there, and out of date
	}
	return NewConsumer(c.opts).readOnce(ctx)
}

// readOnce reads the topic until its end was seen, and returns what it found.
func (c *Consumer) readOnce(ctx context.Context) []error {
	ctx, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	var reading sync.WaitGroup
	reading.Go(func() { ended <- c.read(ctx) })
	defer reading.Wait()
	defer stop()
	for {
		c.mu.RLock()
		progress, complete, faults := c.progress, c.complete, c.faults()
		c.mu.RUnlock()
		if complete {
			return faults
		}
		select {
		case <-progress:
		case err := <-ended:
			return []error{c.explain(err)}
		}
	}
}

// explain says what to do about an error of reading the topic.
func (c *Consumer) explain(err error) error {
	err = c.unreadable(err)
	switch {
	case IsUnreadable(err):
		return err
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%s was not read to its end within %v", codec.RemoteLogMetadata, checkPatience)
	}
	return fmt.Errorf("%s cannot be read: %w", codec.RemoteLogMetadata, err)
}

// Faults returns what Run has found wrong, if waiting does not help. It never blocks.
func (c *Consumer) Faults() []error {
	if err := c.Ready(); IsUnreadable(err) {
		return []error{err}
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.faults()
}

// faults are the partitions of the topic that cannot be relied on. The caller holds the lock.
func (c *Consumer) faults() []error {
	var faults []error
	for i := range c.sources {
		if err := c.index.Fault(int32(i)); err != nil {
			faults = append(faults, fmt.Errorf("partition %d of %s: %w", i, codec.RemoteLogMetadata, err))
		}
	}
	return faults
}
