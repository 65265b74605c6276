// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package until

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
	"tiergate/upstream/remotemetadata"
)

// The causes of a partition that is pending.
const (
	unavailable     cause = "unavailable"
	copying         cause = "copying"
	copiesFail      cause = cause(overdue.CopiesFail)
	openTransaction cause = cause(overdue.OpenTransaction)
	notReplicated   cause = "not_replicated"
	delayed         cause = "delayed"
	notStarted      cause = "not_started"
	activeSegment   cause = "active_segment"
)

// copyMargin allows for a leader that looks for closed segments a little late.
const copyMargin = 5 * time.Second

// waiting is what keeps the rest of a log from remote storage, also beyond the target.
type waiting struct {
	// obstacle is activeSegment if no closed segment waits, and "" if the whole log is uploaded.
	obstacle cause
	// committed is the high watermark, and stable the last stable offset.
	committed, stable horizon
	// blockedAt is when something last kept the leader from copying.
	blockedAt time.Time
	// localBytes is the size of the leader's log, or -1.
	localBytes int64
	sizeDenied bool
	// transactionalID is that of the transaction at the offset namedAt, or "".
	transactionalID string
	namedAt         *int64
}

// horizon is an offset up to which a leader may upload. It is -1 if it is not known.
type horizon struct {
	offset int64
	// isRead is true from the first round on, isCompared from the second, and stands if the offset is that of the round before.
	isRead, isCompared, stands bool
}

func (h *horizon) move(to lookup.Offset) {
	*h = horizon{offset: to.Offset, isRead: true, isCompared: h.isRead, stands: h.isRead && to.Known() && to.Offset == h.offset}
}

// explain finds the obstacles, and gives the pending partitions their causes.
func (w *wait) explain(ctx context.Context) {
	for _, p := range w.partitions {
		p.obstacle = ""
		if p.cause != "" {
			p.obstacle = unavailable
		}
	}
	open := where(w.partitions, func(p *partition) bool { return p.obstacle == "" && p.covered < p.now.end })
	eachLeader(open, func(leader int32, led []*partition) {
		w.cluster.lookUp(ctx, asConsumer, leader, led, always(codec.LatestTimestamp), func(p *partition, at lookup.Offset) { p.committed.move(at) })
		w.cluster.lookUp(ctx, asCommittedConsumer, leader, led, always(codec.LatestTimestamp), func(p *partition, at lookup.Offset) { p.stable.move(at) })
		w.readSizes(ctx, leader, led)
		w.nameTransactions(ctx, leader, where(led, func(p *partition) bool {
			return p.result == pending && p.hasOpenTransaction() && (p.namedAt == nil || *p.namedAt != p.stable.offset)
		}))
	})
	for _, p := range open {
		history, _ := w.metadata.History(p.id()) // With an error, the cause is unavailable.
		var text string
		p.obstacle, text = p.findObstacle(history, w.configs[p.Topic])
		if p.result == pending {
			p.cause, p.finding = p.obstacle, text
			p.pendingBytes = p.estimateBytes(history.Segments)
		}
	}
}

func idsOf(partitions []*partition) (ids []lookup.Partition) {
	for _, p := range partitions {
		ids = append(ids, p.Partition)
	}
	return ids
}

// readSizes needs DESCRIBE on the cluster.
func (w *wait) readSizes(ctx context.Context, leader int32, led []*partition) {
	var sizes map[lookup.Partition]int64
	denied := slices.ContainsFunc(led, func(p *partition) bool { return p.sizeDenied })
	if !denied {
		var err error
		sizes, err = lookup.Sizes(ctx, w.cluster.broker(leader), idsOf(led))
		denied = isDenial(err)
	}
	for _, p := range led {
		p.localBytes, p.sizeDenied = -1, denied
		if size, known := sizes[p.Partition]; known {
			p.localBytes = size
		}
	}
}

// nameTransactions tries once for each transaction, because it needs READ on the topic and DESCRIBE on the transactional id.
func (w *wait) nameTransactions(ctx context.Context, leader int32, led []*partition) {
	if len(led) == 0 {
		return
	}
	held := map[int64][]*partition{}
	var producers []int64
	for i, state := range lookup.Producers(ctx, w.cluster.broker(leader), idsOf(led)) {
		p := led[i]
		p.transactionalID, p.namedAt = "", new(p.stable.offset)
		for _, producer := range state.Active {
			if producer.CurrentTxnStartOffset == p.stable.offset {
				held[producer.ProducerID] = append(held[producer.ProducerID], p)
				producers = append(producers, producer.ProducerID)
			}
		}
	}
	for _, t := range lookup.OpenTransactions(ctx, w.cluster, producers) {
		for _, p := range held[t.ProducerID] {
			p.transactionalID = t.TransactionalID
		}
	}
}

// hasOpenTransaction leaves out the short transactions that come and go beyond the target.
func (p *partition) hasOpenTransaction() bool {
	return p.stable.offset >= 0 && p.stable.offset < p.committed.offset && (p.stable.offset < p.target || p.stable.stands)
}

// findObstacle says why the next segment is not uploaded. Without a Fetch, no request shows where the active segment begins.
// But a leader begins to copy a closed segment within its copy interval, unless one of the other cases applies.
func (p *partition) findObstacle(history remotemetadata.History, config lookup.Config) (cause, string) {
	log, copies := &p.now, history.Copies
	attempted := copies.Covers(p.covered) && copies.Outcome != remotemetadata.Finished && copies.Broker == log.leader
	if attempted && copies.Failed == 0 {
		return copying, fmt.Sprintf("node %d has been copying the segment at offset %d since %s",
			log.leader, copies.Start, time.UnixMilli(copies.Last).UTC().Format(time.RFC3339))
	}
	blocked := func(c cause, format string, args ...any) (cause, string) {
		p.blockedAt = time.Now()
		return c, fmt.Sprintf(format, args...)
	}
	limit, _ := strconv.ParseInt(config.Values[segmentBytes], 10, 64) // It is 0 if the config is not known.
	exceedsSegment := limit > 0 && p.leastLocalOnlyBytes(history.Segments) > limit
	patience := log.node.copyInterval + min(log.node.copyInterval, copyMargin)
	switch {
	case attempted:
		return blocked(copiesFail, "node %d has failed to copy the segment at offset %d, %d times so far", log.leader, copies.Start, copies.Failed)
	case p.hasOpenTransaction() && p.transactionalID != "":
		return blocked(openTransaction, "the transaction of %q is open since offset %d, and Kafka uploads only below it", p.transactionalID, p.stable.offset)
	case p.hasOpenTransaction():
		return blocked(openTransaction, "a transaction is open since offset %d, and Kafka uploads only below it", p.stable.offset)
	case p.committed.stands && p.committed.offset < log.end:
		return blocked(notReplicated, "the high watermark stands at offset %d, because replicas are missing or behind", p.committed.offset)
	case p.committed.offset < 0 || p.stable.offset < 0:
		return blocked(unavailable, "its leader does not return the high watermark")
	case log.node.hasTiered && log.tiered < 0 && p.covered > log.start:
		return blocked(notStarted, "node %d has not found its earlier uploads yet", log.leader)
	case delays(config) && (exceedsSegment || p.localBytes < 0):
		return blocked(delayed, "%s and %s delay the uploads", copyLagTime, copyLagBytes)
	case exceedsSegment:
		return blocked(notStarted, "closed segments wait, and node %d has not begun to copy them", log.leader)
	case !p.committed.isCompared || time.Since(log.since) < patience || time.Since(p.blockedAt) < patience:
		return notStarted, fmt.Sprintf("no copy is running; a longer run says how to close the active segment, once it has seen none for %v", patience)
	}
	return activeSegment, "only the active segment remains, which Kafka does not upload until it is closed"
}

// delays reports whether a topic of Kafka 4.4 delays uploads. Source: RLMCopyTask.isEligibleForUpload.
func delays(config lookup.Config) bool {
	lag, canDelay := config.Values[copyLagTime]
	return canDelay && lag != "0" && config.Values[copyLagBytes] != "0"
}

// leastLocalOnlyBytes is exact unless remote segments overlap, as after an election. It is negative without the size of the log.
func (p *partition) leastLocalOnlyBytes(segments *tiered.Segments) int64 {
	return p.localBytes - segments.BytesFrom(p.topicID, p.Index, p.now.localStart)
}

// estimateBytes returns the bytes from the uploads up to the target, or nil.
func (p *partition) estimateBytes(segments *tiered.Segments) *int64 {
	bytes, from := p.leastLocalOnlyBytes(segments), p.covered
	if bytes <= 0 {
		bytes, from = p.localBytes, p.now.localStart
	}
	if bytes < 0 {
		return nil
	}
	return new(int64(float64(bytes) * float64(p.target-p.covered) / float64(p.now.end-from)))
}
