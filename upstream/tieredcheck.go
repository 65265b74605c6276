// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// checkPatience bounds how long CheckTieredOffsets reads. 500,000 records take a second.
const checkPatience = 30 * time.Second

// CheckTieredOffsets reads __remote_log_metadata to its end, as a Cluster with TieredOffsets does after Start. It
// returns the problems that it finds, with advice. It blocks for at most 30 s plus one RequestTimeout for each
// broker, or until ctx ends.
func (c *Cluster) CheckTieredOffsets(ctx context.Context) []error {
	ctx, cancel := context.WithTimeout(ctx, checkPatience)
	defer cancel()
	var faults []error
	for _, node := range c.nodes.Snapshot() {
		if err := c.otherManager(ctx, node.NodeID); err != nil {
			faults = append(faults, err)
		}
	}
	if len(faults) > 0 {
		return faults // the topic may be there, and out of date
	}
	return c.readOnce(ctx)
}

// TieredOffsetsFaults returns what the running reader of __remote_log_metadata has found wrong, if waiting does not
// help. It never blocks.
func (c *Cluster) TieredOffsetsFaults() []error {
	if err := c.TieredOffsetsReady(); IsUnreadable(err) {
		return []error{err}
	}
	if c.tieredReader == nil {
		return nil
	}
	c.tieredReader.mu.RLock()
	defer c.tieredReader.mu.RUnlock()
	return c.tieredReader.faults()
}

// otherManager returns an UnreadableError if a broker says that its RemoteLogMetadataManager does not write the topic.
// The request needs DESCRIBE_CONFIGS on the cluster.
func (c *Cluster) otherManager(ctx context.Context, nodeID int32) error {
	if nodeID < 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.opts.RequestTimeout)
	defer cancel()
	class, said := lookup.BrokerConfigs(ctx, c.client.Broker(int(nodeID)), nodeID, codec.MetadataManagerClass).Values[codec.MetadataManagerClass]
	if !said || class == codec.TopicBasedManager {
		return nil
	}
	return UnreadableError{fmt.Errorf("node %d has %s=%s: what is uploaded is not in the topic %s; only %s writes it",
		nodeID, codec.MetadataManagerClass, class, codec.RemoteLogMetadata, codec.TopicBasedManager)}
}

// readOnce reads the topic until its end was seen, and returns what it found.
func (c *Cluster) readOnce(ctx context.Context) []error {
	r := newTieredReader(c)
	ctx, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	var reading sync.WaitGroup
	reading.Go(func() { ended <- r.read(ctx) })
	defer reading.Wait()
	defer stop()
	for {
		r.mu.RLock()
		progress, complete, faults := r.progress, r.complete, r.faults()
		r.mu.RUnlock()
		if complete {
			return faults
		}
		select {
		case <-progress:
		case err := <-ended:
			return []error{c.explainTiered(err)}
		}
	}
}

// faults are the partitions of the topic that cannot be relied on. The caller holds the lock.
func (r *tieredReader) faults() []error {
	var faults []error
	for i := range r.sources {
		if err := r.index.Fault(int32(i)); err != nil {
			faults = append(faults, fmt.Errorf("partition %d of %s: %w", i, codec.RemoteLogMetadata, err))
		}
	}
	return faults
}

// explainTiered says what to do about an error of reading the topic.
func (c *Cluster) explainTiered(err error) error {
	err = c.unreadable(err)
	switch {
	case IsUnreadable(err):
		return err
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%s was not read to its end within %v", codec.RemoteLogMetadata, checkPatience)
	}
	return fmt.Errorf("%s cannot be read: %w", codec.RemoteLogMetadata, err)
}
