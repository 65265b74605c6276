// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package until

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/upstream/lookup"
	"tiergate/upstream/remotemetadata"
)

// Topic configs. Source: TopicConfig of Kafka 4.4.
const (
	remoteStorageEnable, copyDisable, cleanupPolicy = "remote.storage.enable", "remote.log.copy.disable", "cleanup.policy"
	copyLagTime, copyLagBytes                       = "remote.copy.lag.ms", "remote.copy.lag.bytes"
	localRetention, segmentBytes                    = "local.retention.ms", "segment.bytes"
)

// loadTime is how long a new leader may need to find its uploads. Until then, its log start can be below segments that
// retention has deleted. Source: RLMCopyTask.maybeUpdateLogStartOffsetOnBecomingLeader.
const loadTime = time.Minute

// result is a value of the JSON output, and so is cause.
type (
	result string
	cause  string
)

const (
	uploaded   result = "uploaded"
	pending    result = "pending"
	impossible result = "impossible"
	unknown    result = "unknown"
)

// status is what the last complete round has found.
type status struct {
	result  result
	cause   cause
	finding string
	// covered is the offset up to which remote storage has the log from start on, or -1 if that is not known.
	start, covered int64
	// pendingBytes is an estimate of the bytes from covered up to the target, or nil.
	pendingBytes *int64
}

func finding(r result, c cause, format string, args ...any) status {
	return status{result: r, cause: c, finding: fmt.Sprintf(format, args...), covered: -1}
}

// readConfigs does not repeat a request that was denied, since brokers log each denial.
func (w *wait) readConfigs(ctx context.Context) {
	allowed := slices.DeleteFunc(slices.Clone(w.topics), func(topic string) bool { return isDenial(w.configs[topic].Err) })
	configs, _ := lookup.TopicConfigs(ctx, w.cluster, allowed, // Each topic has the error too.
		remoteStorageEnable, copyDisable, cleanupPolicy, copyLagTime, copyLagBytes, segmentBytes, localRetention)
	maps.Copy(w.configs, configs)
}

// judge sets the status of a partition. A finding that would end the wait counts only if the round before has had it too.
func (w *wait) judge(p *partition) {
	found, before := w.statusOf(p), p.doubt
	p.doubt = nil
	confirmed := before != nil && before.cause == found.cause && before.covered == found.covered
	if (found.result == impossible || found.result == unknown) && !confirmed {
		p.doubt = new(found)
		found.result, found.cause = pending, unavailable
	}
	p.status = found
}

func (w *wait) statusOf(p *partition) status {
	config := w.configs[p.Topic]
	history, err := w.metadata.History(p.id())
	switch {
	case errors.Is(p.err, errTopicDeleted):
		return finding(impossible, "topic_deleted", "%v", p.err)
	case errors.Is(p.err, errTopicRecreated):
		return finding(impossible, "topic_recreated", "%v", p.err)
	case config.Err == nil && !isTiered(p.Topic, config):
		return finding(impossible, "no_remote_storage", "the topic has no remote storage")
	case isDenial(p.err):
		return finding(unknown, "denied", "this user needs DESCRIBE on the topic")
	case errors.Is(p.err, lookup.ErrTooOld):
		return finding(impossible, "no_remote_storage", "its leader is older than Kafka 3.6")
	case p.err != nil:
		return finding(pending, unavailable, "its offsets cannot be read: %v", p.err)
	case p.now.node.manager != "" && p.now.node.manager != codec.TopicBasedManager:
		return finding(unknown, "other_manager", "the brokers use another metadata manager, %s", p.now.node.manager)
	case errors.Is(err, remotemetadata.ErrNoTopic):
		return finding(unknown, "other_manager", "%v, so the brokers use another metadata manager, or none", err)
	case isDenial(err):
		return finding(unknown, "denied", "this user needs READ on %s", codec.RemoteLogMetadata)
	case errors.Is(err, tiered.ErrFull):
		return finding(unknown, "metadata_unusable", "the topics have too many remote segments for one run: select fewer with --topic")
	case remotemetadata.IsLasting(err):
		return finding(unknown, "metadata_unusable", "%v", err)
	case err != nil:
		return finding(pending, unavailable, "its uploads cannot be read: %v", err)
	case config.Err != nil && !isDenial(config.Err):
		return finding(pending, unavailable, "the topic's config cannot be read: %v", config.Err)
	}

	if lost, isLost := p.lossSinceStart(history.Segments); isLost {
		return lost
	}
	if p.now.start < p.target && len(p.now.epochs) == 0 {
		return finding(unknown, "no_epochs", "its leader lacks the leader epochs of its log, and may be damaged: run tiergate replicas now")
	}
	covered := p.coveredTo(history.Segments)
	found := p.compare(history, covered, config)
	found.start, found.covered = p.now.start, covered
	return found
}

// isTiered follows UnifiedLog.isRemoteLogEnabled.
func isTiered(topic string, config lookup.Config) bool {
	return config.Values[remoteStorageEnable] == "true" && !strings.Contains(config.Values[cleanupPolicy], "compact") && !codec.NeverTiered(topic)
}

// lossSinceStart finds records below the target that the log has lost during the wait.
func (p *partition) lossSinceStart(segments *tiered.Segments) (_ status, isLost bool) {
	if p.firstPending == nil {
		p.firstPending = new(segments.CopiedTo(p.topicID, p.Index, p.first.epochs, p.first.start, p.first.end))
	}
	last := p.target - 1
	was, is := p.first.epochAt(last), p.now.epochAt(last)
	switch {
	case p.now.end < p.target:
		return finding(impossible, "truncated", "the log was truncated to offset %d, below the target %d", p.now.end, p.target), true
	case was >= 0 && is >= 0 && was != is:
		return finding(impossible, "truncated", "the log was truncated: offset %d had the leader epoch %d, and now has %d", last, was, is), true
	case *p.firstPending < min(p.now.start, p.target):
		return finding(impossible, "deleted", "the offsets %d to %d were pending at the start, and have been deleted",
			*p.firstPending, min(p.now.start, p.target)-1), true
	}
	return status{}, false
}

// coveredTo returns the offset up to which remote storage has the leader's log. That can be beyond the target.
func (p *partition) coveredTo(segments *tiered.Segments) int64 {
	return segments.CoveredTo(p.topicID, p.Index, p.now.epochs, p.now.start, p.now.end)
}

// gapEnd returns the offset below which Kafka will upload nothing more.
func (p *partition) gapEnd(segments *tiered.Segments) int64 {
	return max(p.now.localStart, segments.CopiedTo(p.topicID, p.Index, p.now.epochs, p.now.start, p.now.end))
}

func (p *partition) deliversLostRecords(segments *tiered.Segments, end int64) bool {
	return p.now.start < end && segments.DeliverLostRecords(p.topicID, p.Index, p.now.epochsBelow(end), p.now.start, end)
}

// compare judges the remote segments against the leader's log.
func (p *partition) compare(history remotemetadata.History, covered int64, config lookup.Config) status {
	segments, log := history.Segments, &p.now
	if p.deliversLostRecords(segments, p.target) {
		return finding(impossible, "diverged_segment", "a remote segment has records that the log has lost in an unclean election, and consumers would get them")
	}
	if covered >= p.target {
		return status{result: uploaded}
	}

	gapEnd := p.gapEnd(segments)
	hasNone := len(segments.Uploads(p.topicID, p.Index)) == 0
	switch hasGap := gapEnd > covered || hasNone && log.tiered >= covered; {
	case hasGap && covered == log.start && log.tiered < log.start && time.Since(log.since) < loadTime:
		return finding(pending, unavailable, "no remote segment has the log start, which a new leader may still raise")
	case hasGap && history.HeadLost:
		return finding(unknown, "metadata_unusable", "%s has lost its first records, and shows no segment for offset %d", codec.RemoteLogMetadata, covered)
	case hasGap && hasNone:
		return finding(unknown, "other_manager", "%s shows none of the leader's uploads, as with another metadata manager", codec.RemoteLogMetadata)
	case hasGap:
		return finding(impossible, "gap", "the remote log has a gap at offset %d, and Kafka uploads nothing below offset %d: run tiergate replicas", covered, gapEnd)
	case config.Values[copyDisable] == "true":
		return finding(impossible, "copy_disabled", "copying is disabled (%s=true)", copyDisable)
	case config.Err != nil && hasNone && history.Copies.Last == 0:
		return finding(unknown, "denied", "nothing is uploaded, and this user needs DESCRIBE_CONFIGS to see whether the topic has remote storage")
	}
	return status{result: pending}
}

// isStillPending reports whether the new records of the metadata topic are too few to be worth a round.
func (w *wait) isStillPending(p *partition) bool {
	if p.result != pending {
		return false
	}
	history, err := w.metadata.History(p.id())
	return err != nil || p.cause == unavailable || p.coveredTo(history.Segments) < p.target
}
