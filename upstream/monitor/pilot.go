// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/codec"
	"tiergate/upstream/lookup"
	"tiergate/upstream/remotemetadata"
)

const (
	// smallBatch is the size up to which the probes of a round fit into the default budget of bytes.
	smallBatch = 16 << 10
	// pilotEvery is the pause after a search for a pilot that has found none.
	pilotEvery = instant(60_000)
)

// findPilot looks for a pilot, which is a small batch in an active segment. A response has the batch of the first partition
// that has records, and nothing of the others. So a probe that begins with a pilot costs almost no bytes.
//
// The records of __remote_log_metadata are small. Otherwise the partition with the fewest writes is the best guess, if
// those are clearly less than the large batch that a probe has returned.
func (b *broker) findPilot(ctx context.Context, large int) {
	if b.pilot != nil || b.round < b.pilotAfter {
		return
	}
	b.pilotAfter = b.round + pilotEvery
	if b.round >= b.metadataAfter {
		b.tryMetadata(ctx)
	}
	// The newest batch of a partition is at most as large as its last growth.
	most := func(p *Partition) float64 { return float64(cmp.Or(p.backlog.Growth, p.Pending())) * p.recordBytes() }
	quiet := where(b.partitions, func(p *Partition) bool { return most(p) > 0 && most(p) < float64(large)/2 && !b.isDenied(p.Topic) })
	if b.pilot == nil && len(quiet) > 0 {
		p := slices.MinFunc(quiet, func(a, b *Partition) int { return cmp.Compare(most(a), most(b)) })
		b.tryPilot(ctx, question{Partition: p, offset: p.End - 1})
	}
}

// tryMetadata tries the last record of a partition of __remote_log_metadata.
func (b *broker) tryMetadata(ctx context.Context) {
	logs, err := b.segments.metadataLogs(ctx)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		b.metadataAfter = b.round + deniedFor
	}
	ends, _ := b.segments.ends(ctx, logs, highWatermark) // Without them, there is no such pilot.
	if i := slices.IndexFunc(ends, func(end lookup.Offset) bool { return end.Known() && end.Offset > 0 }); i >= 0 {
		b.tryPilot(ctx, question{Partition: logs[i], offset: ends[i].Offset - 1})
	}
}

// tryPilot makes a batch the pilot if it is small, and its segment does not seem to be closed.
func (b *broker) tryPilot(ctx context.Context, candidate question) {
	b.pilot = nil
	b.promised = !b.throttled
	q := inquiry{broker: b, quickest: b.latency}
	if result := q.time(ctx, []question{candidate}, q.brief()); result != early && result != void && q.batch <= smallBatch {
		b.pilot = &candidate
		b.pilotAfter = 0
	}
}

// piloted returns the questions of a probe, beginning with the pilot. A request cannot name a partition twice, so a question
// about the pilot's partition takes its place.
func (q *inquiry) piloted(questions []question) (_ []question, hasPilot bool) {
	if !q.canPilot() {
		return questions, false
	}
	if i := slices.IndexFunc(questions, func(one question) bool { return one.identity() == q.pilot.identity() }); i >= 0 {
		return slices.Concat(questions[i:], questions[:i]), false
	}
	return slices.Concat([]question{*q.pilot}, questions), true
}

// canPilot reports whether there is a pilot below the horizon. One above it ends every probe at once (DelayedFetch.tryComplete).
// A pilot is below its high watermark, but only __remote_log_metadata is sure to have no open transaction.
func (q *inquiry) canPilot() bool {
	return q.pilot != nil && (q.to != lastStable || q.pilot.Topic == codec.RemoteLogMetadata)
}

// metadataLogs implements segments.
func (b *broker) metadataLogs(ctx context.Context) (logs []*Partition, _ error) {
	topic, err := remotemetadata.Describe(ctx, b.node)
	for i, source := range topic.Sources {
		if source.Leader == b.id {
			logs = append(logs, &Partition{Topic: codec.RemoteLogMetadata, topicID: topic.ID, Partition: int32(i)})
		}
	}
	return logs, err
}
