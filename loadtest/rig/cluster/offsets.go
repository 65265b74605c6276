// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/kafka"
)

// Offset sends a ListOffsets request for one partition, such as one from kafka.ListOffsetsRequest.
func Offset(ctx context.Context, broker kmsg.Requestor, req *kmsg.ListOffsetsRequest) (kafka.Position, error) {
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return kafka.Position{}, err
	}
	got := resp.Topics[0].Partitions[0]
	return kafka.Position{Offset: got.Offset, Epoch: got.LeaderEpoch}, kerr.ErrorForCode(got.ErrorCode)
}

// LocalLog is a replica's segment files.
type LocalLog struct {
	// Start is the base offset of the first segment.
	Start int64
	// Bytes is the size of all segments.
	Bytes int64
}

// LocalLog returns what a node has of a partition on its disk.
func (c *Cluster) LocalLog(node int32, topic string, partition int32) (LocalLog, error) {
	folder := filepath.Join(c.Node(node).DataDir(), fmt.Sprintf("%s-%d", topic, partition))
	entries, err := os.ReadDir(folder) // sorted by name, and so by base offset
	if err != nil {
		return LocalLog{}, err
	}
	log := LocalLog{Start: -1}
	for _, e := range entries {
		base, err := strconv.ParseInt(strings.TrimSuffix(e.Name(), ".log"), 10, 64)
		if err != nil {
			continue // not a segment
		}
		info, err := e.Info()
		if err != nil {
			continue // retention has just deleted it
		}
		log.Bytes += info.Size()
		if log.Start < 0 {
			log.Start = base
		}
	}
	if log.Start < 0 {
		return log, fmt.Errorf("%s has no segment", folder)
	}
	return log, nil
}
