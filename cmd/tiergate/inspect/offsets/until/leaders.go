// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package until

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor"
	"tiergate/upstream/remotemetadata"
)

var (
	errTopicDeleted   = errors.New("the topic was deleted")
	errTopicRecreated = errors.New("the topic was deleted and created again")
	errEpochsChanged  = errors.New("the leader epochs have changed while they were read")
)

// The kinds of a target, as the JSON output has them.
const logEnd, highWatermark, atTime = "log_end", "high_watermark", "time"

// partition is one partition during the whole wait.
type partition struct {
	lookup.Partition
	topicID [16]byte

	// first is the first complete reading, and target the offset after the last record that counts. targetIs is "" until then.
	first    reading
	target   int64
	targetIs string
	// firstPending is the first offset that was not uploaded at the start, or nil until the metadata topic is read.
	firstPending *int64

	// now is the reading of this round. It is complete unless err is set.
	now reading
	err error

	status
	// doubt is a finding of this round that the next one must confirm.
	doubt *status
	waiting
}

func (p *partition) id() remotemetadata.ID {
	return remotemetadata.ID{Topic: p.topicID, Partition: p.Index}
}

// reading is a leader's log.
type reading struct {
	leader, leaderEpoch int32
	// node is nil until the leader has responded in this leader epoch, and since is when it did.
	node  *node
	since time.Time
	// consumerOnly means that the user may not request the log end, so end is the high watermark.
	consumerOnly           bool
	start, localStart, end int64
	// startEpoch is -1 if the leader's epochs do not reach down to its log start.
	startEpoch int32
	// tiered is the leader's offset for -5, or -1.
	tiered int64
	// epochs cover the log from its start. There are none if the log is empty, or if startEpoch is -1.
	epochs []tiered.EpochOffset
}

// epochsBelow returns the leader epochs that begin below an offset.
func (r *reading) epochsBelow(offset int64) []tiered.EpochOffset {
	n, _ := slices.BinarySearchFunc(r.epochs, offset, func(e tiered.EpochOffset, offset int64) int { return cmp.Compare(e.Offset, offset) })
	return r.epochs[:n]
}

// epochAt returns the leader epoch of an offset, or -1.
func (r *reading) epochAt(offset int64) int32 {
	if epochs := r.epochsBelow(offset + 1); len(epochs) > 0 {
		return epochs[len(epochs)-1].Epoch
	}
	return -1
}

// readLeaders gives each partition a reading or an error, and notes the targets that are still missing.
func (w *wait) readLeaders(ctx context.Context) {
	w.locate(ctx)
	eachLeader(where(w.partitions, nil), func(leader int32, led []*partition) {
		if unmet := where(led, func(p *partition) bool { return p.now.node == nil }); len(unmet) > 0 {
			n, err := w.cluster.describeNode(ctx, leader)
			for _, p := range unmet {
				p.err = err
				p.now.node, p.now.since = n, time.Now()
			}
		}
		w.readOffsets(ctx, leader, led)
		w.readEpochs(ctx, leader, led)
		w.readTargets(ctx, leader, where(led, func(p *partition) bool { return p.targetIs == "" }))
	})
}

// locate finds the leaders.
func (w *wait) locate(ctx context.Context) {
	resp, err := lookup.Metadata(ctx, w.cluster, w.topics)
	if err != nil {
		err = w.cluster.Explain(err)
		for _, p := range w.partitions {
			p.err = err
		}
		return
	}
	ids, errs := map[string][16]byte{}, map[string]error{}
	for _, t := range resp.Topics {
		name := *cmp.Or(t.Topic, new(""))
		ids[name], errs[name] = t.TopicID, kerr.ErrorForCode(t.ErrorCode)
	}
	places := monitor.Placements(resp.Topics)
	for _, p := range w.partitions {
		i, found := slices.BinarySearchFunc(places, p.Partition, func(at monitor.Placement, p lookup.Partition) int { return at.Compare(p) })
		switch id, listed := ids[p.Topic]; {
		case errors.Is(errs[p.Topic], kerr.UnknownTopicOrPartition):
			p.err = errTopicDeleted
		case listed && errs[p.Topic] == nil && id != p.topicID:
			p.err = errTopicRecreated
		case !found || errs[p.Topic] != nil:
			p.err = cmp.Or(errs[p.Topic], lookup.ErrOmitted)
		case places[i].Leader < 0:
			p.err = remotemetadata.ErrNoLeader
		default:
			p.err = nil
			if at := places[i]; at.Leader != p.now.leader || at.LeaderEpoch != p.now.leaderEpoch {
				p.now = reading{leader: at.Leader, leaderEpoch: at.LeaderEpoch, consumerOnly: p.now.consumerOnly}
			}
		}
	}
}

func isDenial(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed)
}

// required returns the offset, and fails the reading if there is none.
func (p *partition) required(found lookup.Offset) int64 {
	if !found.Known() {
		p.err = cmp.Or(found.Err, lookup.ErrOmitted)
	}
	return found.Offset
}

// readOffsets reads the local start before the log start, so that a deletion in between does not look like a gap.
func (w *wait) readOffsets(ctx context.Context, leader int32, led []*partition) {
	read := func(q query, some []*partition, timestamp int64, take func(*partition, lookup.Offset)) {
		w.cluster.lookUp(ctx, q, leader, some, always(timestamp), take)
	}
	read(asReplica, where(led, func(p *partition) bool { return !p.now.consumerOnly }), codec.LatestTimestamp, func(p *partition, found lookup.Offset) {
		if p.now.consumerOnly = isDenial(found.Err); !p.now.consumerOnly {
			p.now.end = p.required(found)
		}
	})
	read(asConsumer, where(led, func(p *partition) bool { return p.now.consumerOnly }), codec.LatestTimestamp, func(p *partition, found lookup.Offset) {
		p.now.end = p.required(found)
	})
	read(asConsumer, where(led, nil), codec.EarliestLocalTimestamp, func(p *partition, found lookup.Offset) { p.now.localStart = p.required(found) })
	read(asConsumer, where(led, nil), codec.EarliestTimestamp, func(p *partition, found lookup.Offset) {
		p.now.start = p.required(found)
		p.now.startEpoch = found.Epoch
		p.now.tiered = -1
	})
	read(asConsumer, where(led, func(p *partition) bool { return p.now.node.hasTiered }), codec.LatestTieredTimestamp, func(p *partition, found lookup.Offset) {
		if found.Known() { // The proof does not need it.
			p.now.tiered = found.Offset
		}
	})
}

// readEpochs goes down the leader epochs of the logs that lack them. They stay valid for as long as the leader epoch does.
// OffsetForLeaderEpoch for the number below an epoch returns the epoch before it, and the offset at which this one begins.
func (w *wait) readEpochs(ctx context.Context, leader int32, led []*partition) {
	open := where(led, func(p *partition) bool {
		return len(p.now.epochs) == 0 && p.now.start < p.now.end && p.now.startEpoch >= 0
	})
	// The first epoch of each list is the one whose offset is looked up next. Until then, it has the offset at which it ends.
	found := map[*partition][]tiered.EpochOffset{}
	for _, p := range open {
		found[p] = []tiered.EpochOffset{{Epoch: p.now.leaderEpoch, Offset: math.MaxInt64}}
	}
	finish := func(p *partition) {
		found[p][0].Offset = p.now.start
		p.now.epochs = found[p]
	}
	below := func(p *partition) int64 { return int64(found[p][0].Epoch - 1) }
	for len(open) > 0 {
		for _, p := range open {
			if found[p][0].Epoch == p.now.startEpoch {
				finish(p)
			}
		}
		open = where(open, func(p *partition) bool { return len(p.now.epochs) == 0 })
		w.cluster.lookUp(ctx, lookup.EpochEnds, leader, open, below, func(p *partition, before lookup.Offset) {
			switch last := &found[p][0]; {
			case !before.Known():
				p.err = cmp.Or(before.Err, errEpochsChanged)
			case before.Offset <= p.now.start:
				finish(p)
			// Below its first epoch, a leader returns the number that was requested, and the same offset again.
			case before.Offset >= last.Offset || before.Epoch >= last.Epoch || before.Epoch < p.now.startEpoch:
				p.err = errEpochsChanged
			default:
				last.Offset = before.Offset
				found[p] = slices.Insert(found[p], 0, tiered.EpochOffset{Epoch: before.Epoch, Offset: before.Offset})
			}
		})
		open = where(open, func(p *partition) bool { return len(p.now.epochs) == 0 })
	}
}

// readTargets notes the ends as targets, or the first offsets at the time of --before.
func (w *wait) readTargets(ctx context.Context, leader int32, led []*partition) {
	note := func(p *partition, found lookup.Offset) {
		if p.err = found.Err; p.err != nil {
			return
		}
		p.first = p.now
		switch {
		case found.Known() && found.Offset < p.now.end:
			p.target, p.targetIs = found.Offset, atTime
		case p.now.consumerOnly:
			p.target, p.targetIs = p.now.end, highWatermark
		default:
			p.target, p.targetIs = p.now.end, logEnd
		}
	}
	if !w.Before.IsZero() {
		// A consumer finds no record above the high watermark. The target is the end then, which is never too low.
		w.cluster.lookUp(ctx, asConsumer, leader, led, always(w.Before.UnixMilli()), note)
		return
	}
	for _, p := range led {
		note(p, lookup.Offset{Offset: -1})
	}
}
