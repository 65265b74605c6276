// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// WipeTopics stops a node and deletes its replicas of the topics. Node.Start starts it again.
func (c *Cluster) WipeTopics(ctx context.Context, node int32, topics ...string) error {
	if err := c.stop(ctx, node, topics); err != nil {
		return err
	}
	entries, err := os.ReadDir(c.Node(node).DataDir())
	for _, e := range entries {
		if dash := strings.LastIndexByte(e.Name(), '-'); dash > 0 && slices.Contains(topics, e.Name()[:dash]) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(c.Node(node).DataDir(), e.Name())))
		}
	}
	return err
}

// WipeDisk stops a node, waits until it has left the ISRs of the topics, and replaces its whole log
// directory by an empty one. Node.Start starts it again.
func (c *Cluster) WipeDisk(ctx context.Context, node int32, topics ...string) error {
	if err := c.stop(ctx, node, topics); err != nil {
		return err
	}
	return c.Node(node).Wipe(ctx)
}

// stop waits for the ISRs, so that a later AwaitISR cannot see the membership from before.
func (c *Cluster) stop(ctx context.Context, node int32, topics []string) error {
	if err := c.Node(node).Stop(ctx); err != nil || len(topics) == 0 {
		return err
	}
	return c.AwaitOutOfISR(ctx, node, topics...)
}
