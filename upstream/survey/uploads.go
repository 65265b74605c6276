// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/upstream/lookup"
	"tiergate/upstream/remotemetadata"
)

// ErrOutOfTime is the Partition.RemoteLogErr that a later deadline cures.
var ErrOutOfTime = errors.New("the time was too short to read " + codec.RemoteLogMetadata)

var (
	errNoLeader     = errors.New("no leader has returned its offsets")
	errUnsoundLead  = errors.New("the leader must be repaired first")
	errNoTieredEnds = errors.New("brokers before Kafka 3.9 do not report what they have uploaded")
)

// checkRemoteLogs compares what the replicas count as uploaded with the metadata topic. The order of the steps rules out
// races: a broker raises -5 after the record of an upload is committed, and the log start before it deletes a segment.
func (s *survey) checkRemoteLogs(ctx context.Context, all []*Partition) {
	partitions := s.readTieredEnds(ctx, all)
	leaderless := slices.DeleteFunc(slices.Clone(all), func(p *Partition) bool {
		return !s.opts.Elections || p.Leader >= 0 || p.Leaderless.hasUploads || len(p.Electable()) == 0
	})
	if len(partitions) == 0 && len(leaderless) == 0 {
		return
	}

	reading := ctx
	if deadline, limited := ctx.Deadline(); limited {
		var cancel context.CancelFunc
		reading, cancel = context.WithDeadline(ctx, deadline.Add(-s.opts.Timeout/2)) // The last step needs time too.
		defer cancel()
	}
	s.readUploads(reading, slices.Concat(partitions, leaderless))

	var starts []*query
	for _, p := range partitions {
		switch leader := p.Replica(p.Leader); {
		case p.RemoteLogErr != nil:
		case p.agreesWithUploads(): // An election during the long read changes nothing about that.
			p.concludeRemoteLog(leader.LogStart)
		default:
			starts = append(starts, &query{partition: p, replica: leader, timestamp: codec.EarliestTimestamp})
		}
	}
	s.lookUp(ctx, starts)
	for _, q := range starts {
		q.partition.RemoteLogErr = q.got.Err
		if q.got.Err == nil {
			q.partition.concludeRemoteLog(q.got.Offset)
		}
	}
	s.explainByManager(ctx, partitions)
}

// markUnread makes intact replicas Unknown if their remote log could not be checked. If the leader is the cause, that has a
// finding of its own, and its repair needs to know which followers are sound.
func markUnread(all []*Partition) {
	for _, p := range all {
		if !p.LacksRemoteLogCheck() || errors.Is(p.RemoteLogErr, errNoLeader) || errors.Is(p.RemoteLogErr, errUnsoundLead) {
			continue
		}
		for _, r := range p.Replicas {
			if r.State == Intact {
				r.State = Unknown
				r.Reason = RemoteLogUnread
				r.Err = p.RemoteLogErr
			}
		}
	}
}

// LacksRemoteLogCheck reports whether Options.RemoteLog has failed, in a cluster in which it can work.
func (p *Partition) LacksRemoteLogCheck() bool {
	return p.RemoteLogErr != nil && !errors.Is(p.RemoteLogErr, ErrOtherManager) && !errors.Is(p.RemoteLogErr, errNoTieredEnds)
}

// readTieredEnds requests -5 of the replicas, and returns the partitions that can be compared with the metadata topic.
func (s *survey) readTieredEnds(ctx context.Context, all []*Partition) (partitions []*Partition) {
	var tieredEnds []*query
	for _, p := range all {
		for _, r := range p.Replicas {
			r.tiered = lookup.Offset{Err: errNoLeader}
			if r.End >= 0 {
				tieredEnds = append(tieredEnds, &query{partition: p, replica: r, timestamp: codec.LatestTieredTimestamp})
			}
		}
	}
	s.lookUp(ctx, tieredEnds)
	for _, q := range tieredEnds {
		r := q.replica
		r.tiered = q.got
		if errors.Is(q.got.Err, errTooOld) || errors.Is(q.got.Err, kerr.UnsupportedVersion) {
			r.tiered.Err = errNoTieredEnds
		}
	}

	for _, p := range all {
		switch leader := p.Replica(p.Leader); {
		case leader == nil:
			p.RemoteLogErr = errNoLeader
		case ctx.Err() != nil:
			p.RemoteLogErr = ErrOutOfTime
		case leader.tiered.Err != nil:
			p.RemoteLogErr = leader.tiered.Err
		default:
			partitions = append(partitions, p)
		}
	}
	return partitions
}

// readUploads compares each partition with its uploads, or sets its RemoteLogErr. A partition without a leader gets
// Leaderless.UploadedEnd or Leaderless.UploadsErr.
func (s *survey) readUploads(ctx context.Context, partitions []*Partition) {
	var wanted []remotemetadata.Wanted
	for _, p := range partitions {
		done := func(segments *tiered.Segments, err error) {
			if err != nil && ctx.Err() != nil {
				err = ErrOutOfTime
			}
			switch {
			case err != nil && p.Leader < 0:
				p.Leaderless.UploadsErr = err
			case err != nil:
				p.RemoteLogErr = err
			case p.Leader < 0:
				p.Leaderless.UploadedEnd = uploadedEnd(segments.Uploads(p.TopicID, p.Partition))
				p.Leaderless.hasUploads = true
			default:
				p.compareUploads(segments.Uploads(p.TopicID, p.Partition))
			}
		}
		one := remotemetadata.Wanted{TopicID: p.TopicID, Partition: p.Partition, Done: done}
		if leader := p.Replica(p.Leader); leader != nil {
			one.DeletedFrom = new(leader.LogStart)
		}
		wanted = append(wanted, one)
	}
	reader := remotemetadata.Reader{
		Cluster: s.cluster,
		// The survey's own nodes are for one goroutine, and get no request after one has failed.
		Broker:  func(id int32) kmsg.Requestor { return &node{opts: &s.opts, to: s.broker(id)} },
		Timeout: s.opts.Timeout, Pause: s.opts.Pause, AllowsLostHead: true,
		OnProgress: func(read, total int) { s.opts.OnProgress(Progress{ReadingMetadata, read, total}) },
	}
	reader.DescribeAndRead(ctx, wanted)
}
