// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
	"tiergate/upstream/remotemetadata"
)

const (
	// DefaultSample is the default of Options.Sample.
	DefaultSample = 10
	// triesPerBatch allows for a broker that spends its first try on downloading the segment's index.
	triesPerBatch = 3
	// maxRounds is enough for all tries of two batches. It ends a read whose log start keeps rising.
	maxRounds = 2 * triesPerBatch
)

var (
	errNoRecords = errors.New("the broker returned no records: remote storage is slower than remote.fetch.max.wait.ms, or a quota is used up")
	errSentAway  = errors.New("the broker's replica.selector.class sends the consumer to another replica")
	errNoTime    = errors.New("no time was left for the read")
	errDeleted   = errors.New("the records were deleted before each read")
)

// trial is the read of one replica's remote log.
type trial struct {
	partition *Partition
	replica   *Replica
	// offsets are still to be read: the oldest that is only remote, and the newest.
	offsets []int64
	// err is that of the last try of offsets[0].
	err   error
	tries int
	// rounds does not count those that Options.Patience has added.
	rounds  int
	manager managerState
	// isProbe means that the trial is for Options.Probe.
	isProbe bool
}

// readRemote reads replicas through their own brokers. Offsets cannot show that a broker has
// the wrong bucket, credentials or key: only a consumer's Fetch makes it download a segment.
func (s *survey) readRemote(ctx context.Context, byNode map[int32][]*trial) {
	var delivered atomic.Int64
	total := 0
	for _, trials := range byNode {
		total += len(trials)
	}
	for round := 1; len(byNode) > 0; round++ {
		var brokers sync.WaitGroup
		for id, trials := range byNode {
			brokers.Go(func() {
				for _, t := range trials {
					s.opts.OnProgress(Progress{ReadingSegments, int(delivered.Load()), total})
					t.try(ctx, s.nodes[id])
					if len(t.offsets) == 0 {
						delivered.Add(1)
					}
				}
			})
		}
		brokers.Wait()
		s.ignoreDeleted(ctx, byNode)
		s.askManagers(ctx, byNode)
		s.askForRemoteQuotas(ctx, byNode)
		for id, trials := range byNode {
			trials = slices.DeleteFunc(trials, func(t *trial) bool {
				over := ctx.Err() != nil || len(t.offsets) == 0 || s.nodes[id].err != nil || !s.waitsFor(t) && t.endRound()
				if over {
					t.conclude()
				}
				return over
			})
			byNode[id] = trials
			if len(trials) == 0 {
				delete(byNode, id)
			}
		}
		pause := s.opts.Pause
		if round >= maxRounds {
			pause *= 2 // The broker logs each failure with its stack.
		}
		if len(byNode) > 0 {
			_ = program.Sleep(ctx, pause) // If ctx ends, the next round is the last.
		}
	}
}

// endRound counts a round, and reports whether the trial has had its tries.
func (t *trial) endRound() bool {
	t.rounds++
	return t.rounds >= maxRounds || t.tries >= triesPerBatch || t.isFutile()
}

// sample chooses the replicas that each broker reads for Options.Read.
func (s *survey) sample(partitions []*Partition) map[int32][]*trial {
	byNode := s.trials(partitions)
	for id, trials := range byNode {
		byNode[id] = trials[:min(len(trials), s.opts.Sample-s.sampled[id])]
	}
	return byNode
}

// countReads returns the number of replicas that each broker was asked to read.
func countReads(partitions []*Partition) map[int32]int {
	counts := map[int32]int{}
	for _, p := range partitions {
		for _, r := range p.Replicas {
			if r.wasRead() {
				counts[r.Node]++
			}
		}
	}
	return counts
}

func (r *Replica) wasRead() bool { return r.Read != "" && r.Read != ReadSkipped }

// trials returns the replicas that each broker could read, and marks them as skipped. Every topic has one before any has a second.
func (s *survey) trials(partitions []*Partition) map[int32][]*trial {
	type topicOnNode struct {
		topic string
		node  int32
	}
	byNode, counts, ranks := map[int32][]*trial{}, map[topicOnNode]int{}, map[*trial]int{}
	for _, p := range partitions {
		for _, r := range p.Replicas {
			oldest := r.LogStart
			if leader := p.Replica(p.Leader); leader != nil {
				oldest = max(oldest, leader.LogStart)
			}
			if r.State != Intact || r.wasRead() || r.LocalStart <= oldest || s.opts.Node != nil && r.Node != *s.opts.Node {
				continue
			}
			t := &trial{partition: p, replica: r, offsets: slices.Compact([]int64{oldest, r.LocalStart - 1})}
			r.Read, byNode[r.Node] = ReadSkipped, append(byNode[r.Node], t)
			counts[topicOnNode{p.Topic, r.Node}]++
			ranks[t] = counts[topicOnNode{p.Topic, r.Node}]
		}
	}
	for _, trials := range byNode {
		slices.SortStableFunc(trials, func(a, b *trial) int { return cmp.Compare(ranks[a], ranks[b]) })
	}
	return byNode
}

// try reads the offsets that remain, up to the first failure. A try that the end of ctx cuts short does not count.
func (t *trial) try(ctx context.Context, n *node) {
	for len(t.offsets) > 0 {
		_, err := n.readBatches(ctx, t.partition, t.offsets[0], readUncommitted, 1)
		switch {
		case err == nil:
			t.offsets = t.offsets[1:]
			t.err = nil
			t.tries = 0
			continue
		case ctx.Err() != nil:
			t.err = cmp.Or(t.err, errNoTime)
		default:
			t.err, t.tries = err, t.tries+1
		}
		return
	}
}

// isFutile reports whether further tries of a probe would only take time. They serve to confirm an error of remote storage,
// and to let the broker download the segment's index.
func (t *trial) isFutile() bool {
	return t.isProbe && !errors.Is(t.err, errNoRecords) && !errors.Is(t.err, errDeleted) && storageFault(t.err) == ""
}

// storageFault returns the reason that a Fetch error stands for, or "". An exception of the plug-in has no error code of its own.
// An offset for which the broker's metadata has no segment is out of range, and the plug-in is not called (RemoteLogManager.read).
func storageFault(err error) Reason {
	switch {
	case errors.Is(err, kerr.OffsetOutOfRange):
		return NoMetadata
	case errors.Is(err, kerr.UnknownServerError) || errors.Is(err, kerr.CorruptMessage):
		return RemoteReadFails
	}
	return ""
}

// The isolation levels of a Fetch. With readCommitted, a broker downloads the transaction index of every later segment.
const (
	readUncommitted int8 = 0
	readCommitted   int8 = 1
)

// readBatches fetches one batch, and further ones up to limit bytes. It is a request of its own, since brokers before
// Kafka 4.2 read remote storage for only one partition of a Fetch.
func (n *node) readBatches(ctx context.Context, p *Partition, offset int64, isolation int8, limit int32) (lookup.Fetched, error) {
	patient := requestor(func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		fetch := req.(*kmsg.FetchRequest)
		fetch.IsolationLevel = isolation
		fetch.MaxBytes = limit
		fetch.Topics[0].Partitions[0].PartitionMaxBytes = limit
		// Before Kafka 3.8, the wait of the Fetch bounds the download.
		fetch.MinBytes = 1
		fetch.MaxWaitMillis = int32(min(n.opts.Timeout.Milliseconds()/2, 60_000)) //nolint:gosec // The value is at most 60,000.
		return n.Request(ctx, fetch)
	})
	got, err := lookup.FetchOneBatch(ctx, patient, p.TopicID, p.row(offset))
	switch {
	case errors.Is(err, lookup.ErrOmitted):
		return got, errNoRecords
	case err != nil:
		return got, err
	case len(got.RecordBatches) > 0:
		return got, nil
	case got.PreferredReadReplica >= 0:
		return got, errSentAway
	}
	return got, errNoRecords
}

// ignoreDeleted does not count a failure if the leader's log start has passed the offset meanwhile.
func (s *survey) ignoreDeleted(ctx context.Context, byNode map[int32][]*trial) {
	var queries []*query
	failed := map[*Partition][]*trial{}
	for _, trials := range byNode {
		for _, t := range trials {
			p := t.partition
			if leader := p.Replica(p.Leader); t.err != nil && leader != nil {
				if failed[p] == nil {
					queries = append(queries, &query{partition: p, replica: leader, timestamp: codec.EarliestTimestamp})
				}
				failed[p] = append(failed[p], t)
			}
		}
	}
	s.lookUp(ctx, queries)
	for _, q := range queries {
		for _, t := range failed[q.partition] {
			if start := q.got.Offset; q.got.Err == nil && start > t.offsets[0] {
				t.offsets = slices.Compact([]int64{start, t.replica.LocalStart - 1})
				if t.isProbe {
					t.offsets = t.offsets[:1]
				}
				t.err = errDeleted
				t.tries = 0
				if start >= t.replica.LocalStart {
					t.offsets = nil
				}
			}
		}
	}
}

// conclude sets what the tries have shown.
func (t *trial) conclude() {
	r := t.replica
	if len(t.offsets) == 0 {
		r.Read = ReadOK
		if t.err != nil {
			r.Read = "" // all records that were only remote have been deleted
		}
		return
	}
	mayBeStarting := t.manager == managerMayLoad && errors.Is(t.err, kerr.UnknownServerError)
	switch reason := storageFault(t.err); {
	case reason != "" && t.tries >= triesPerBatch && !mayBeStarting:
		r.State, r.Reason = Unreadable, reason
	case t.isProbe:
		r.Read, r.ReadErr = ReadUnknown, t.err
		return
	default:
		r.State, r.Reason = Unknown, NotRead
	}
	r.Read = ReadFailed
	r.Err = t.failure()
}

func (t *trial) failure() error { return fmt.Errorf("offset %d: %w", t.offsets[0], t.err) }

// explainFailedReads blames the metadata topic where it is offline. A broker that has started meanwhile has not loaded the
// metadata of its remote segments, and its errors look like those of the plug-in.
func (s *survey) explainFailedReads(ctx context.Context, all []*Partition) {
	failed := func(r *Replica) bool {
		return (r.Read == ReadFailed || r.Reason == NotRead) && !errors.Is(r.Err, kerr.TopicAuthorizationFailed)
	}
	partitions := having(all, failed)
	if len(partitions) == 0 {
		return
	}
	resp, err := s.metadata(ctx, []string{codec.RemoteLogMetadata})
	var topic remotemetadata.Topic
	if err == nil {
		topic, err = remotemetadata.TopicIn(resp)
	}
	if err != nil {
		return // the reasons stay as the reads have shown them
	}
	for _, p := range partitions {
		if topic.Sources[topic.SourceOf(remotemetadata.ID{Topic: p.TopicID, Partition: p.Partition})].Leader >= 0 {
			continue
		}
		for _, r := range p.Replicas {
			if failed(r) {
				r.Reason = MetadataOffline
			}
		}
	}
}

// FailedAtStorage reports whether the replica's broker was asked for remote records, and failed or did not deliver them in time.
func (r *Replica) FailedAtStorage() bool {
	slow := errors.Is(r.Err, errNoRecords) || errors.Is(r.Err, kerr.RequestTimedOut)
	return r.Reason == RemoteReadFails || r.Reason == NotRead && slow
}
