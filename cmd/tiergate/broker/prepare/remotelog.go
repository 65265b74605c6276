// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache/tiered"
	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/upstream/lookup"
	"tiergate/upstream/remotemetadata"
)

const (
	// maxSegments bounds the memory of a restore to about 75 MB. With more, the metadata is read for fewer partitions at a time.
	maxSegments = 500_000
	// fetchTries is how often in a row a partition of the metadata topic may fail: its leader may be changing.
	fetchTries = 5
)

var (
	errUnreadable      = remotemetadata.ErrUnreadable
	errNoMetadataTopic = fmt.Errorf("%w, or the principal may not describe it", remotemetadata.ErrNoTopic)
	errHeadLost        = remotemetadata.ErrHeadLost
)

// remoteLog is what remote storage has of a partition, or why that is not known.
type remoteLog struct {
	tiered.Log
	err error
}

// metadataReader reads __remote_log_metadata.
type metadataReader struct {
	*site
	maxSegments int
	// once means that a request that fails is not repeated.
	once bool
	// allowsLostHead is that of remotemetadata.Reader.
	allowsLostHead bool
	// own are the partitions of the metadata topic that are read from the broker's disk.
	own map[lookup.Partition]*judgment
}

// readAll returns a result for each partition.
func (m *metadataReader) readAll(ctx context.Context, partitions []*partition) map[lookup.Partition]remoteLog {
	logs := map[lookup.Partition]remoteLog{}
	var wanted []remotemetadata.Wanted
	for _, p := range partitions {
		done := func(segments *tiered.Segments, err error) {
			found := remoteLog{err: err}
			if err == nil {
				found.Log, found.err = segments.Log(p.topicID, p.Index)
			}
			logs[p.Partition] = found
		}
		wanted = append(wanted, remotemetadata.Wanted{TopicID: p.topicID, Partition: p.Index, Done: done})
	}
	m.read(ctx, wanted)
	return logs
}

// readBranches finds the records that the remote logs of restored partitions lack, in the uploads and in the local logs.
// This is a pass of its own, because deleted segments count toward maxSegments, and must not keep a log from its restore.
func (m *metadataReader) readBranches(ctx context.Context, all judgments) (first error) {
	var wanted []remotemetadata.Wanted
	for _, j := range all {
		restored := j.facts.Remote.History
		done := func(segments *tiered.Segments, err error) {
			if err != nil {
				first = cmp.Or(first, fmt.Errorf("the earlier uploads of %s: %w", j.Partition, err))
				return
			}
			j.branches = recovery.Branches{}
			j.branches.Add(restored, j.facts.Local.History)
			for _, upload := range segments.Uploads(j.topicID, j.Index) {
				j.branches.Add(restored, historyOf(upload.Epochs, upload.End))
			}
		}
		wanted = append(wanted, remotemetadata.Wanted{TopicID: j.topicID, Partition: j.Index, DeletedFrom: new(restored.Start()), Done: done})
	}
	m.read(ctx, wanted)
	return first
}

func historyOf(epochs []tiered.EpochOffset, end int64) recovery.History {
	history := recovery.History{End: end}
	for _, e := range epochs {
		history.Epochs = append(history.Epochs, recovery.Epoch(e))
	}
	return history
}

func (m *metadataReader) read(ctx context.Context, wanted []remotemetadata.Wanted) {
	topic := m.topic()
	if len(topic.Sources) == 0 {
		for _, w := range wanted {
			w.Done(nil, errNoMetadataTopic)
		}
		return
	}

	reader := remotemetadata.Reader{
		Cluster: m.cluster.Client, Broker: m.otherBroker,
		Timeout: placement.RequestTimeout, Pause: 2 * lookEvery, Tries: fetchTries, AllowsLostHead: m.allowsLostHead,
		Parallel: 1, MaxSegments: m.maxSegments, OnProgress: m.showProgress, // The display and logs are for one goroutine at a time.
	}
	if m.once {
		reader.Tries = 1
	}
	reader.Read(ctx, topic, wanted)
}

// topic returns where each partition of the metadata topic is read.
func (m *metadataReader) topic() (topic remotemetadata.Topic) {
	for _, p := range m.metadata.where(func(p *partition) bool { return p.Topic == codec.RemoteLogMetadata }) {
		source := remotemetadata.Source{Leader: p.leader, Presumed: p.presumed}
		if own := m.own[p.Partition]; own != nil {
			source.Local = &remotemetadata.LocalLog{End: own.facts.Local.End, ReadBatches: own.partitionDir.ReadBatches}
		}
		topic.ID = p.topicID
		topic.Sources = append(topic.Sources, source)
	}
	return topic
}

// otherBroker returns nil for this broker if it is stopped. The cluster may still name it as a leader.
func (m *metadataReader) otherBroker(node int32) kmsg.Requestor {
	if node == m.broker.ID && !m.dirs.Running {
		return nil
	}
	return m.cluster.Client.Broker(int(node))
}

func (m *metadataReader) showProgress(read, total int) {
	m.display.slowProgress("reading", read, total, func() string {
		return fmt.Sprintf("%s of %s records of %s are read.", output.Grouped(read), output.Grouped(total), codec.RemoteLogMetadata)
	})
}

// refusalOf returns the reason for an error of reading a remote log, or "" for nil.
func refusalOf(err error) outcome.Reason {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, tiered.ErrNoSegment):
		return outcome.NoSegment
	case errors.Is(err, tiered.ErrGap):
		return outcome.Gap
	case errors.Is(err, tiered.ErrAmbiguous):
		return outcome.Ambiguous
	case errors.Is(err, tiered.ErrFull):
		return outcome.TooManySegments
	case errors.Is(err, errUnreadable):
		return outcome.Unreadable
	case errors.Is(err, errHeadLost):
		return outcome.MetadataCut
	case errors.Is(err, errNoMetadataTopic):
		return outcome.MetadataMissing
	case errors.Is(err, kerr.OffsetNotAvailable):
		return outcome.MetadataStalled
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return outcome.MetadataDenied
	}
	return outcome.MetadataOffline
}

func knowledgeOf(refusal outcome.Reason) recovery.Knowledge {
	lasting := []outcome.Reason{
		outcome.OtherManager, outcome.Gap, outcome.Ambiguous, outcome.Unreadable, outcome.MetadataCut, outcome.MetadataMissing,
		outcome.TooManySegments,
	}
	switch {
	case refusal == "":
		return recovery.Known
	case refusal == outcome.NotTiered || refusal == outcome.NoSegment:
		return recovery.NoSegments
	case slices.Contains(lasting, refusal):
		return recovery.Unusable
	}
	return recovery.Unavailable
}
