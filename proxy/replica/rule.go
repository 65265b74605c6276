// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/upstream/lookup"
)

// Brokers is tiergate's own client.
type Brokers interface {
	// Request sends a request to a broker or, with a node id below 0, to any.
	Request(ctx context.Context, nodeID int32, req kmsg.Request) (kmsg.Response, error)
}

// Question is about one replica.
type Question struct {
	// Leader needs DESCRIBE and READ on the topic.
	Leader kmsg.Requestor
	// Brokers tells where other replicas end, and the topic's config if Leader may not read it. It may be nil.
	Brokers            Brokers
	Topic              string
	Partition, Replica int32
	// LeaderEpoch is the one that the replica knows, or -1.
	LeaderEpoch int32
	// Requested is set if the follower itself requests X (KIP-1023), which its owner has then chosen for every topic.
	Requested bool
	// TrustMetadataManager is the operator's word for the metadata of a cluster without __remote_log_metadata.
	TrustMetadataManager bool
}

func (q Question) at() partitionAt { return partitionAt{q.Topic, q.Partition, q.LeaderEpoch} }

// Decide says whether a replica may start at X.
func Decide(ctx context.Context, q Question) Decision {
	topics, err := describe(ctx, q.Leader, []kmsg.MetadataRequestTopic{{Topic: &q.Topic}})
	if err != nil {
		return failure(-1, err)
	}
	return q.decide(ctx, topics[0])
}

func (q Question) decide(ctx context.Context, t *topic) Decision {
	if t.err != nil {
		return failure(-1, t.err)
	}
	// With the replica's id, a tiergate in front of the leader would return X for -4.
	logs, err := lookUpLogs(ctx, q.Leader, []partitionAt{q.at()})
	if err != nil {
		return failure(-1, err)
	}
	return q.decideFor(ctx, t, logs[0])
}

func (q Question) decideFor(ctx context.Context, t *topic, log leaderLog) Decision {
	if log.err != nil {
		return failure(-1, log.err)
	}
	outcome, err := q.rule(ctx, t, log)
	switch {
	case err != nil:
		return failure(log.local.offset, err)
	case outcome == Skipped:
		return Decision{Outcome: Skipped, Start: log.pending(), Local: log.local.offset}
	}
	return Decision{Outcome: outcome, Start: log.local.offset, Local: log.local.offset}
}

// rule has every condition of a skip. The one that transfers records comes last.
func (q Question) rule(ctx context.Context, t *topic, log leaderLog) (Outcome, error) {
	x, local := log.pending(), log.local.offset
	if x < local || x >= log.end.offset || x == local && log.entirelyLocal() {
		return NothingToSkip, nil
	}
	if x == local {
		// The replica starts there anyway, so this is only for the warning.
		if first, err := q.firstAborted(ctx, t, x, x); err == nil && first < x {
			return NoSafeStart, nil
		}
		return NothingToSkip, nil
	}

	// After an unclean election -5 is cut to the end of its epoch, while the remote segment goes on with records
	// that the log has lost. A replica would start after these, and lose its epochs when it truncates.
	if same, err := q.epochContinues(ctx, log); err != nil || !same {
		return EpochBoundary, err
	}

	if against, err := ByConfig(t.lookUpConfig(ctx, q.Leader, q.Brokers), q.Requested); against != Undecided {
		return against, err
	}

	// The skipped records can be found only through the metadata topic, whereas a copy would not depend on it.
	if against, err := q.checkMetadata(ctx, t); against != Undecided {
		return against, err
	}

	// If such a replica becomes leader, this one truncates below its first segment, and loses its epochs.
	if lags, err := q.otherEndsBelow(ctx, t, x, q.followerLog); err != nil || lags {
		return LaggingReplica, err
	}

	// A replica that is built from remote storage has no producer state. It does not index the abort of a
	// transaction that began below its start, and as leader it delivers the records to read_committed consumers.
	// That is harmless only if the abort is uploaded, since the remote segment has the index.
	switch first, err := q.firstAborted(ctx, t, x-1, x); {
	case err != nil:
		return Failed, err
	case first < local && !log.entirelyLocal():
		return NoSafeStart, nil
	case first < x:
		return AbortedTransaction, nil
	}
	return Skipped, nil
}

// epochContinues reports whether X has the leader epoch of the offset before it.
func (q Question) epochContinues(ctx context.Context, log leaderLog) (bool, error) {
	if log.tiered.epoch < 0 {
		return false, nil
	}
	if log.uploadedInCurrentEpoch() {
		return true, nil
	}
	ends, err := lookup.EpochEnds(ctx, q.Leader, []lookup.Row{q.at().row(int64(log.tiered.epoch))})
	if err != nil {
		return false, err
	}
	return log.epochReachesPending(ends[0]), ends[0].Err
}

// uploadedInCurrentEpoch reports whether the last uploaded offset has the leader's own epoch, which reaches to the log end.
func (l leaderLog) uploadedInCurrentEpoch() bool { return l.tiered.epoch == l.end.epoch }

// epochReachesPending takes the leader's response to OffsetForLeaderEpoch for the epoch of the last uploaded offset.
func (l leaderLog) epochReachesPending(end lookup.Offset) bool {
	return end.Epoch == l.tiered.epoch && end.Offset > l.pending()
}

// otherEndsBelow reports whether another replica may have records and end below x. Those in the ISR do not.
func (q Question) otherEndsBelow(ctx context.Context, t *topic, x int64, logOf func(context.Context, int32) followerLog) (bool, error) {
	p, err := t.partition(q.Partition, q.LeaderEpoch)
	if err != nil {
		return false, err
	}
	for _, id := range p.Replicas {
		if id == q.Replica || slices.Contains(p.ISR, id) {
			continue
		}
		if q.Brokers == nil {
			return true, nil
		}
		if slices.Contains(t.brokers, id) {
			if log := logOf(ctx, id); log.known && (log.end >= x || log.end <= max(log.start, 0)) {
				continue
			}
		}
		// A dead broker is usually replaced by a reassignment, which removes its replica.
		if !slices.Contains(t.removing(ctx, q.Brokers, q.Partition), id) {
			return true, ctx.Err()
		}
	}
	return false, nil
}

func (q Question) followerLog(ctx context.Context, id int32) followerLog {
	return lookUpFollower(ctx, q.Brokers, id, []lookup.Partition{{Topic: q.Topic, Index: q.Partition}})[0]
}

// errNoList is a Fetch response whose list of aborted transactions may be incomplete.
var errNoList = errors.New("the Fetch response does not list the aborted transactions")

// firstAborted returns the lowest first offset of the aborted transactions that reach the offset from, or x if that
// is lower. Kafka uploads only below the last stable offset, so every transaction that began below x has ended.
//
// The Fetch is a consumer's: with the replica's id it would tell the leader that the replica has that offset. It
// gets one batch, since the broker makes the list only for records that it returns.
func (q Question) firstAborted(ctx context.Context, t *topic, from, x int64) (int64, error) {
	p, err := lookup.FetchOneBatch(ctx, q.Leader, t.id, q.at().row(from))
	if err != nil {
		return 0, err
	}
	if len(p.RecordBatches) == 0 {
		return 0, errNoList
	}
	return firstAbortedIn(p, x)
}

func firstAbortedIn(p lookup.Fetched, x int64) (int64, error) {
	if p.AbortedTransactions == nil || p.LastStableOffset < x {
		return 0, errNoList
	}
	for _, aborted := range p.AbortedTransactions {
		x = min(x, aborted.FirstOffset)
	}
	return x, nil
}
