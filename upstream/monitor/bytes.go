// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/upstream/lookup"
)

// sizesTime bounds one DescribeLogDirs, so that a silent broker without leaders does not hold up a round.
const sizesTime = 5 * time.Second

// LogDir is a log directory of a broker.
type LogDir struct {
	Node int32
	// Path is the path that the broker reports. It is untrusted text.
	Path string
	// UsableBytes and TotalBytes are those of its file system.
	UsableBytes, TotalBytes int64
}

// LocalBytes returns the size of the log on the leader's disk.
func (p *Partition) LocalBytes() (bytes int64, known bool) { return p.size, p.sized }

// PendingBytes returns an estimate of the bytes that are not uploaded yet.
func (p *Partition) PendingBytes() (bytes int64, known bool) {
	if records, ok := p.Progress().Pending(); !ok || records == 0 || !p.sized {
		return 0, ok && records == 0
	}
	return p.Progress().PendingBytes(p.size, p.LocalLogStart), true
}

// recordBytes returns the mean size of a local record, or 0.
func (p *Partition) recordBytes() float64 {
	if p.End <= p.LocalLogStart {
		return 0
	}
	return float64(p.size) / float64(p.End-p.LocalLogStart)
}

// sizes requests the space of the broker's log directories and the sizes of partitions. That needs DESCRIBE on the
// cluster.
func (b *broker) sizes(ctx context.Context, partitions []*Partition, now instant) {
	if now < b.sizesAfter {
		return
	}
	wanted := make(map[topicPartition]*Partition, len(partitions))
	for _, p := range partitions {
		wanted[topicPartition{p.Topic, p.Partition}] = p
	}
	ctx, cancel := context.WithTimeout(ctx, sizesTime)
	defer cancel()
	began := time.Now()
	dirs, err := lookup.LogDirs(ctx, b.node, idsOf(partitions))
	denied := errors.Is(err, kerr.ClusterAuthorizationFailed)
	if err != nil && !denied {
		return
	}
	if b.crowded { // This request has the same partitions, and only brokersAtOnce leaders get it at a time.
		b.latency = min(b.latency, time.Since(began))
	}
	b.sizesDenied = denied
	if denied {
		b.sizesAfter = now + deniedFor
	}
	b.hasAllDirs = len(dirs) > 0
	for _, dir := range dirs {
		b.addDir(dir)
		for _, t := range dir.Topics {
			for _, log := range t.Partitions {
				if p := wanted[topicPartition{t.Topic, log.Partition}]; p != nil && !log.IsFuture && log.Size >= 0 {
					p.size, p.sized = log.Size, true
					p.stall.observeSize(p.Leader, log.Size)
				}
			}
		}
	}
}

// addDir adds a log directory whose space is known. Its path becomes a metric label, so it must be valid UTF-8 and
// unique.
func (b *broker) addDir(dir kmsg.DescribeLogDirsResponseDir) {
	b.hasAllDirs = b.hasAllDirs && dir.ErrorCode == 0 && dir.UsableBytes >= 0 && dir.TotalBytes > 0
	path := strings.ToValidUTF8(dir.Dir, "\uFFFD")
	if dir.ErrorCode == 0 && dir.UsableBytes >= 0 && dir.TotalBytes >= 0 &&
		!slices.ContainsFunc(b.dirs, func(d LogDir) bool { return d.Path == path }) {
		b.dirs = append(b.dirs, LogDir{Node: b.id, Path: path, UsableBytes: dir.UsableBytes, TotalBytes: dir.TotalBytes})
	}
}
