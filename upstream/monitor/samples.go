// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"time"

	"tiergate/upstream/monitor/overdue"
)

// errNoOffsets is a sample without offsets.
var errNoOffsets = errors.New("an offset is missing")

// crowd is the number of samples above which their latency says little about the leaders. The caller requests the offsets of
// all leaders at once, so most of that time is the wait for its own CPU, and each probe would wait twice as long for nothing.
const crowd = 10_000

// Samples are partitions that the caller has located, with the offsets that it has requested.
type Samples struct {
	// Partitions are sorted by topic and partition.
	Partitions []Sample
	// Nodes are all brokers, also those that lead none of the partitions.
	Nodes []int32
	// Began and Ended enclose the requests for the offsets.
	Began, Ended time.Time
}

// Sample is what the caller has read of one partition.
type Sample struct {
	Placement
	// Latency is how long the leader took to return the end.
	Latency time.Duration
	// Responds is true if the leader has returned the end. Its log then has a size, even if other offsets are missing.
	Responds bool
	// Offsets is nil if an offset is missing.
	Offsets       *overdue.Offsets
	LocalLogStart int64
	// Config is needed only if the offsets do not show how far the partition is uploaded.
	Config overdue.Topic
}

// RoundOf is Round for a caller that shows each offset and its error, and therefore requests the offsets itself. The
// round has a partition for each sample, in the same order. Whatever is not found out before ctx ends is unknown. RoundOf
// needs DESCRIBE_CONFIGS on the tiered topics, and READ unless Options.WithoutRead is set.
func (pr *Prober) RoundOf(ctx context.Context, samples Samples) *Round {
	r := &Round{Partitions: make([]*Partition, len(samples.Partitions)), at: samples.Began}
	pr.client.beginRound(r.at)
	pr.catalog.refreshConfigs(ctx, samples.Partitions)
	sampleOf := make(map[*Partition]*Sample, len(r.Partitions))
	for i, s := range samples.Partitions {
		c := pr.catalog.configs[s.Topic]
		outdated := !c.tiered && showsTiering(s) && c.read < instantOf(r.at)
		if c.known() && !outdated && s.Config == (overdue.Topic{}) {
			s.Config = c.uploads()
		}
		r.Partitions[i] = partitionOf(s)
		sampleOf[r.Partitions[i]] = &samples.Partitions[i]
	}
	inherit(r.Partitions, pr.last.Partitions)
	pr.fill(ctx, r, samples.Nodes, func(b *broker, partitions []*Partition) (time.Time, time.Time, error) {
		for _, p := range partitions {
			p.Err = errorOf(p, sampleOf[p])
			b.latency = sampleOf[p].Latency
		}
		b.crowded = len(samples.Partitions) > crowd
		return samples.Began, samples.Ended, nil
	})
	pr.judge(ctx, r.Partitions)
	pr.last = r
	return r
}

func partitionOf(s Sample) *Partition {
	p := newPartition(s.Placement)
	p.LocalLogStart = s.LocalLogStart
	p.config = s.Config
	if s.Offsets == nil && !s.Responds {
		p.Err = errNoOffsets
	}
	if s.Offsets == nil {
		return p
	}
	p.logStart = s.Offsets.LogStart
	p.LatestTiered = s.Offsets.LatestTiered
	p.PendingUpload = s.Offsets.PendingUpload
	p.End = s.Offsets.End
	return p
}

// errorOf returns why a partition whose leader has responded gets no verdict. It still gets its size.
func errorOf(p *Partition, s *Sample) error {
	if s.Offsets == nil {
		return errNoOffsets
	}
	if why := p.Progress().Unknown(); why != "" {
		return why
	}
	return nil
}

func showsTiering(s Sample) bool {
	return s.Offsets != nil && (s.Offsets.LatestTiered >= 0 || s.Offsets.PendingUpload >= 0)
}
