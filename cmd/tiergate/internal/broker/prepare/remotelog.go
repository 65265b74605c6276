// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache/tiered"
	"tiergate/cmd/tiergate/internal/broker/placement"
	"tiergate/codec"
	"tiergate/internal/lookup"
	"tiergate/internal/number"
	"tiergate/internal/program"
)

const (
	// maxSegments bounds the memory of a restore to about 75 MB. With more, the metadata is read for fewer partitions at a time.
	maxSegments = 500_000
	// fetchTries is how often in a row a partition of the metadata topic may fail: its leader may be changing.
	fetchTries = 5
)

var (
	errUnreadable      = lookup.ErrUnreadable
	errNoMetadataTopic = fmt.Errorf("the cluster has no topic %s, or the principal may not describe it", codec.RemoteLogMetadata)
	errHeadLost        = lookup.ErrHeadLost
)

// remoteLog is what remote storage has of a partition, or why that is not known.
type remoteLog struct {
	tiered.Log
	err error
}

// metadataReader reads __remote_log_metadata once, a partition at a time. The proxy's reader cannot be used for this: it
// needs every partition of that topic, and some may be offline here.
type metadataReader struct {
	*site
	maxSegments int
	// once means that a request that fails is not repeated.
	once bool
	// own are the partitions of the metadata topic that are read from the broker's disk.
	own map[lookup.Partition]*judgment
	// read and total count records, for the progress.
	read, total int
	logs        map[lookup.Partition]remoteLog
}

// readAll returns a result for each partition.
func (m *metadataReader) readAll(ctx context.Context, wanted []*partition) map[lookup.Partition]remoteLog {
	m.logs = map[lookup.Partition]remoteLog{}
	sources := m.metadata.where(func(p *partition) bool { return p.Topic == codec.RemoteLogMetadata })
	if len(sources) == 0 {
		m.fail(wanted, errNoMetadataTopic)
		return m.logs
	}
	bySource := make([][]*partition, len(sources))
	for _, p := range wanted {
		i := tiered.MetadataPartition(p.topicID, p.Index, len(sources))
		bySource[i] = append(bySource[i], p)
	}
	ends := make([]int64, len(sources))
	errs := make([]error, len(sources))
	var lookups sync.WaitGroup
	for i, source := range sources {
		if len(bySource[i]) == 0 {
			continue
		}
		if own := m.own[source.Partition]; own != nil {
			ends[i] = own.facts.Local.End
			continue
		}
		lookups.Go(func() {
			errs[i] = m.retry(ctx, source, func(ctx context.Context, leader kmsg.Requestor) (err error) {
				ends[i], err = committedEnd(ctx, leader, source)
				return err
			})
		})
	}
	lookups.Wait()
	for _, end := range ends {
		m.total += int(end)
	}
	for i, source := range sources {
		if errs[i] != nil {
			m.fail(bySource[i], fmt.Errorf("%s: %w", source, errs[i]))
		} else if len(bySource[i]) > 0 {
			m.readFor(ctx, source, ends[i], bySource[i])
		}
	}
	return m.logs
}

func (m *metadataReader) fail(partitions []*partition, err error) {
	for _, p := range partitions {
		m.logs[p.Partition] = remoteLog{err: err}
	}
}

// retry calls f with the leader of a partition of the metadata topic.
func (m *metadataReader) retry(ctx context.Context, source *partition, f func(context.Context, kmsg.Requestor) error) error {
	for try := 1; ; try++ {
		if source.leader < 0 || source.leader == m.broker.ID {
			return errors.New("it has no leader")
		}
		limited, cancel := context.WithTimeout(ctx, placement.RequestTimeout)
		err := f(limited, m.cluster.Client.Broker(int(source.leader)))
		cancel()
		mayPass := refusalOf(err) == metadataOffline || refusalOf(err) == metadataStalled
		if !mayPass || m.once || try == fetchTries || program.Sleep(ctx, 2*lookEvery) != nil {
			return err
		}
		if source.presumed {
			continue
		}
		if now, err := describe(ctx, m.cluster.Client, []string{source.Topic}); err == nil && now.partitions[source.Partition] != nil {
			source.leader = now.partitions[source.Partition].leader
		}
	}
}

// committedEnd returns the offset up to which the records of a source count.
func committedEnd(ctx context.Context, leader kmsg.Requestor, source *partition) (int64, error) {
	replicaID := int32(lookup.Consumer)
	if source.presumed {
		replicaID = lookup.AnyReplica // This gives a follower's log end, all of which will count once it leads.
	}
	return lookup.RemoteMetadataEnd(ctx, leader, replicaID, source.Partition)
}

// readFor reads one partition of the metadata topic up to an end, for partitions whose records it has.
func (m *metadataReader) readFor(ctx context.Context, source *partition, end int64, partitions []*partition) {
	segments := tiered.NewSegments(m.maxSegments)
	for _, p := range partitions {
		segments.Choose(p.topicID, p.Index)
	}
	read := m.fetchAll
	if m.own[source.Partition] != nil {
		read = m.readOwn
	}
	before := m.read
	err := read(ctx, source, end, segments)
	switch half := len(partitions) / 2; {
	case errors.Is(err, tiered.ErrFull) && half > 0:
		m.total += int(end) + m.read - before
		m.readFor(ctx, source, end, partitions[:half])
		m.readFor(ctx, source, end, partitions[half:])
	case err != nil:
		m.fail(partitions, fmt.Errorf("%s: %w", source, err))
	default:
		for _, p := range partitions {
			log, err := segments.Log(p.topicID, p.Index)
			m.logs[p.Partition] = remoteLog{log, err}
		}
	}
}

func (m *metadataReader) fetchAll(ctx context.Context, source *partition, end int64, segments *tiered.Segments) (err error) {
	for next := int64(0); next < end && err == nil; {
		from := next
		err = m.retry(ctx, source, func(ctx context.Context, leader kmsg.Requestor) (err error) {
			next, err = lookup.FetchRemoteMetadata(ctx, leader, source.Partition, source.topicID, next, segments)
			return err
		})
		m.advance(min(next, end) - from)
	}
	return err
}

func (m *metadataReader) readOwn(ctx context.Context, source *partition, end int64, segments *tiered.Segments) error {
	var next int64
	return m.own[source.Partition].partitionDir.ReadBatches(end, func(batch []byte) (err error) {
		from := next
		next, err = lookup.ApplyRemoteMetadata(batch, from, segments)
		m.advance(next - from)
		return cmp.Or(err, ctx.Err())
	})
}

func (m *metadataReader) advance(records int64) {
	m.read += int(records)
	m.display.slowProgress("reading", m.read, m.total, func() string {
		return fmt.Sprintf("%s of %s records of %s are read.", number.Grouped(m.read), number.Grouped(m.total), codec.RemoteLogMetadata)
	})
}
