// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/internal/lookup"
)

// These limits keep the memory for reading the metadata topic below about 150 MB.
const (
	maxReaders  = 4
	maxSegments = 250_000
)

// metadataTries is how often in a row a request for the metadata topic may fail. A quota throttles single responses.
const metadataTries = 3

// These are causes of Partition.RemoteLogErr for which an operator can do something.
var (
	ErrNoMetadataTopic = errors.New("the cluster has no topic " + codec.RemoteLogMetadata)
	ErrOutOfTime       = errors.New("the time was too short to read " + codec.RemoteLogMetadata)
)

var (
	errNoLeader     = errors.New("no leader has returned its offsets")
	errUnsoundLead  = errors.New("the leader must be repaired first")
	errNoTieredEnds = errors.New("brokers before Kafka 3.9 do not report what they have uploaded")
)

// uploadsReader reads what Kafka has uploaded and deleted of some partitions.
type uploadsReader struct {
	*survey
	topicID [16]byte
	// read and total count the records of the metadata topic.
	read, total atomic.Int64
}

// source is a partition of the metadata topic, with the partitions that it describes.
type source struct {
	lookup.Partition
	leader    int32
	end       int64
	described []*Partition
}

// checkRemoteLogs compares what the replicas count as uploaded with the metadata topic. The order of the steps rules out
// races: a broker raises -5 after the record of an upload is committed, and the log start before it deletes a segment.
func (s *survey) checkRemoteLogs(ctx context.Context, all []*Partition) {
	partitions := s.readTieredEnds(ctx, all)
	if len(partitions) == 0 {
		return
	}

	reading := ctx
	if deadline, limited := ctx.Deadline(); limited {
		var cancel context.CancelFunc
		reading, cancel = context.WithDeadline(ctx, deadline.Add(-s.opts.Timeout/2)) // The last step needs time too.
		defer cancel()
	}
	(&uploadsReader{survey: s}).readAll(reading, partitions)

	var starts []*query
	for _, p := range partitions {
		if p.RemoteLogErr == nil {
			starts = append(starts, &query{partition: p, replica: p.Replica(p.Leader), timestamp: codec.EarliestTimestamp})
		}
	}
	s.lookUp(ctx, starts)
	for _, q := range starts {
		q.partition.RemoteLogErr = q.got.Err
		if q.got.Err == nil {
			q.partition.concludeRemoteLog(q.got.Offset)
		}
	}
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

// readAll compares each partition with its uploads, or sets its RemoteLogErr.
func (u *uploadsReader) readAll(ctx context.Context, partitions []*Partition) {
	fail := func(failed []*Partition, err error) {
		if err != nil && ctx.Err() != nil {
			err = ErrOutOfTime
		}
		for _, p := range failed {
			p.RemoteLogErr = err
		}
	}
	sources, err := u.sourcesOf(ctx, partitions)
	if err != nil {
		fail(partitions, err)
		return
	}

	// All ends are read first, so that the progress has a total.
	for _, step := range []func(context.Context, *source) error{u.readEnd, u.readRecords} {
		var readers errgroup.Group
		readers.SetLimit(maxReaders)
		for _, from := range sources {
			if len(from.described) == 0 || from.described[0].RemoteLogErr != nil {
				continue
			}
			readers.Go(func() error {
				if err := step(ctx, from); err != nil {
					fail(from.described, fmt.Errorf("%s: %w", from, err))
				}
				return nil
			})
		}
		_ = readers.Wait() // The partitions have the errors.
	}
}

func (u *uploadsReader) sourcesOf(ctx context.Context, partitions []*Partition) (map[int32]*source, error) {
	resp, err := lookup.Metadata(ctx, u.cluster, []string{codec.RemoteLogMetadata})
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 {
		return nil, lookup.ErrOmitted
	}
	topic := resp.Topics[0]
	if topic.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return nil, ErrNoMetadataTopic
	}
	if topic.ErrorCode != 0 || len(topic.Partitions) == 0 {
		return nil, fmt.Errorf("%s: %w", codec.RemoteLogMetadata, cmp.Or(kerr.ErrorForCode(topic.ErrorCode), lookup.ErrOmitted))
	}

	u.topicID = topic.TopicID
	sources := map[int32]*source{}
	for _, m := range topic.Partitions {
		sources[m.Partition] = &source{Partition: lookup.Partition{Topic: codec.RemoteLogMetadata, Index: m.Partition}, leader: m.Leader}
	}
	for _, p := range partitions {
		from := sources[tiered.MetadataPartition(p.topicID, p.Partition, len(sources))]
		if from == nil {
			return nil, fmt.Errorf("%s: %w", codec.RemoteLogMetadata, lookup.ErrOmitted)
		}
		from.described = append(from.described, p)
	}
	return sources, nil
}

func (u *uploadsReader) readEnd(ctx context.Context, from *source) error {
	err := u.retry(ctx, from, func(leader kmsg.Requestor) (err error) {
		from.end, err = lookup.RemoteMetadataEnd(ctx, leader, lookup.Consumer, from.Partition)
		return err
	})
	u.total.Add(from.end)
	return err
}

func (u *uploadsReader) readRecords(ctx context.Context, from *source) error {
	segments := tiered.NewSegments(maxSegments)
	for _, p := range from.described {
		segments.Choose(p.topicID, p.Partition)
		segments.KeepDeleted(p.topicID, p.Partition, p.Replica(p.Leader).LogStart)
	}
	for next := int64(0); next < from.end; {
		before := next
		err := u.retry(ctx, from, func(leader kmsg.Requestor) (err error) {
			next, err = lookup.FetchRemoteMetadata(ctx, leader, from.Partition, u.topicID, next, segments)
			return err
		})
		if err != nil {
			return err
		}
		u.opts.OnProgress(Progress{ReadingMetadata, int(u.read.Add(min(next, from.end) - before)), int(u.total.Load())})
	}
	for _, p := range from.described {
		p.compareUploads(segments.Uploads(p.topicID, p.Partition))
	}
	return nil
}

// retry calls f with the leader of a source. It does not use the survey's nodes, which only one goroutine may use.
func (u *uploadsReader) retry(ctx context.Context, from *source, f func(leader kmsg.Requestor) error) error {
	if from.leader < 0 {
		return errors.New("it has no leader")
	}
	for try := 1; ; try++ {
		err := f(&node{opts: &u.opts, to: u.broker(from.leader)})
		mayPass := kerr.IsRetriable(err) || errors.Is(err, lookup.ErrOmitted)
		if !mayPass || try == metadataTries || !sleep(ctx, u.opts.Pause) {
			return err
		}
	}
}
