// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package oracle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
	"tiergate/upstream/remotemetadata"
)

const (
	// requestTime bounds a request to one broker, so that a silent broker leaves time for further rounds.
	requestTime = 15 * time.Second
	// chunkSize bounds the partitions of one request. Even with the longest topic names, a request to the gateway stays below
	// the default of limits.max_unauthenticated_bytes.
	chunkSize = 5000

	remoteStorageEnable, cleanupPolicy = "remote.storage.enable", "cleanup.policy"
)

// topic is a topic of a Metadata response.
type topic struct {
	id         [16]byte
	partitions map[int32]kmsg.MetadataResponseTopicPartition
	err        error
}

// describe returns an entry for each name.
func (c *Cluster) describe(ctx context.Context, names []string) (map[string]topic, error) {
	c.OnProgress("the leaders of " + program.Count(len(names), "topic"))
	resp, err := lookup.Metadata(ctx, c.Broker(-1), append([]string{}, names...)) // Nil would request all topics.
	if err != nil {
		return nil, err
	}
	topics := make(map[string]topic, len(names))
	for _, name := range names {
		topics[name] = topic{err: lookup.ErrOmitted}
	}
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		one := topic{id: t.TopicID, partitions: map[int32]kmsg.MetadataResponseTopicPartition{}, err: kerr.ErrorForCode(t.ErrorCode)}
		if errors.Is(one.err, kerr.UnknownTopicOrPartition) {
			one.err = ErrNoTopic
		}
		for _, p := range t.Partitions {
			one.partitions[p.Partition] = p
		}
		topics[*t.Topic] = one
	}
	return topics, nil
}

// topicsOf returns the topics of sorted partitions.
func topicsOf(sorted []*comparison) []string {
	var names []string
	for _, p := range sorted {
		names = append(names, p.Topic)
	}
	return slices.Compact(names)
}

func (c *Cluster) readConfigs(ctx context.Context, open []*comparison) {
	names := topicsOf(filter(open, nil))
	c.OnProgress("the configs of " + program.Count(len(names), "topic"))
	configs, _ := lookup.TopicConfigs(ctx, c.Broker(-1), names, remoteStorageEnable, cleanupPolicy) // Each topic has its error.
	for _, p := range open {
		p.config = configs[p.Topic]
		if p.config.Err != nil && slices.Contains(c.TieredTopics, p.Topic) {
			p.config = lookup.Config{Values: map[string]string{remoteStorageEnable: "true"}}
		}
	}
}

// mayBeTiered reports whether the topic has remote storage, or has unknown configs. Source: UnifiedLog.isRemoteLogEnabled.
func (p *comparison) mayBeTiered() bool {
	enabled, _ := strconv.ParseBool(p.config.Values[remoteStorageEnable])
	compacted := strings.Contains(p.config.Values[cleanupPolicy], "compact")
	return !codec.NeverTiered(p.Topic) && (p.config.Err != nil || enabled && !compacted)
}

// readStates reads the State of each partition from its leader. Each request names the leader epoch, so that an election
// shows as an error.
func (c *Cluster) readStates(ctx context.Context, open []*comparison) {
	step := fmt.Sprintf("the brokers' own offsets of %s", program.Count(len(open), "partition"))
	read := func(leader int32, led []*comparison, timestamp int64, take func(*comparison, Position)) {
		c.OnProgress(step)
		c.lookUp(ctx, listOffsets, leader, led, func(*comparison) int64 { return timestamp }, take)
	}
	lacksTiered := func(leader int32) bool { return c.Nodes[leader].ListOffsets < codec.ListOffsetsTiered }

	eachLeader(open, func(leader int32, led []*comparison) {
		read(leader, led, codec.EarliestLocalTimestamp, func(p *comparison, at Position) {
			p.State = State{Local: at, Tiered: Position{-1, -1}, RemoteStorage: p.mayBeTiered()}
		})
		read(leader, led, codec.EarliestTimestamp, func(p *comparison, at Position) { p.State.Start = at })
		if !lacksTiered(leader) {
			read(leader, led, codec.LatestTieredTimestamp, func(p *comparison, at Position) { p.State.Tiered = at })
		}
	})
	c.readUploads(ctx, filter(open, func(p *comparison) bool { return lacksTiered(p.Leader) && p.State.RemoteStorage }))
	eachLeader(open, func(leader int32, led []*comparison) {
		c.findTiered(ctx, leader, led)
		read(leader, led, codec.LatestTimestamp, func(p *comparison, at Position) { p.State.Last = at })

		// Without an upload, only the config says whether the log start is pending.
		unknown := filter(led, func(p *comparison) bool {
			return p.config.Err != nil && p.State.Tiered.Offset < 0 && p.State.Pending() >= 0
		})
		if c.Nodes[leader].ListOffsets >= codec.ListOffsetsPendingUpload {
			read(leader, unknown, codec.EarliestPendingUploadTimestamp, func(p *comparison, at Position) { p.State.RemoteStorage = at.Offset >= 0 })
			return
		}
		for _, p := range unknown {
			p.Err = fmt.Errorf("%w: %w", ErrConfigs, p.config.Err)
		}
	})
}

// isLasting reports whether waiting does not cure an error of a broker.
func isLasting(err error) bool {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return !code.Retriable
	}
	return slices.ContainsFunc(
		[]error{lookup.ErrTooOld, remotemetadata.ErrNoTopic, remotemetadata.ErrHeadLost, remotemetadata.ErrUnreadable},
		func(lasting error) bool { return errors.Is(err, lasting) })
}

// filter returns the partitions that are still in the round, and that match unless matches is nil.
func filter(all []*comparison, matches func(*comparison) bool) (some []*comparison) {
	for _, p := range all {
		if p.Err == nil && (matches == nil || matches(p)) {
			some = append(some, p)
		}
	}
	return some
}

// eachLeader calls f for all leaders at a time, with those of their partitions that are still in the round.
func eachLeader(all []*comparison, f func(leader int32, led []*comparison)) {
	byLeader := map[int32][]*comparison{}
	for _, p := range filter(all, nil) {
		byLeader[p.Leader] = append(byLeader[p.Leader], p)
	}
	var leaders sync.WaitGroup
	for leader, led := range byLeader {
		leaders.Go(func() { f(leader, led) })
	}
	leaders.Wait()
}

// query is a request of package lookup.
type query func(context.Context, kmsg.Requestor, []lookup.Row) ([]lookup.Offset, error)

func listOffsets(ctx context.Context, to kmsg.Requestor, rows []lookup.Row) ([]lookup.Offset, error) {
	return lookup.ListOffsets(ctx, to, lookup.Consumer, rows)
}

// lookUp sends a query directly to the leader. A partition with an error leaves the round, and take gets the others.
func (c *Cluster) lookUp(
	ctx context.Context, q query, leader int32, led []*comparison, at func(*comparison) int64, take func(*comparison, Position),
) {
	led = filter(led, nil)
	rows := make([]lookup.Row, len(led))
	for i, p := range led {
		rows[i] = lookup.Row{Partition: p.Partition, LeaderEpoch: p.leaderEpoch, At: at(p)}
	}
	for i, found := range inChunks(ctx, q, c.Broker(leader), rows) {
		led[i].Err = found.Err
		if found.Err == nil {
			take(led[i], Position{found.Offset, found.Epoch})
		}
	}
}

// inChunks returns a result for each row. After a request has failed, all further rows get its error.
func inChunks(ctx context.Context, q query, to kmsg.Requestor, rows []lookup.Row) (all []lookup.Offset) {
	for chunk := range slices.Chunk(rows, chunkSize) {
		limited, cancel := context.WithTimeout(ctx, requestTime)
		found, err := q(limited, lookup.Reconnecting{Requestor: to}, chunk)
		cancel()
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return append(all, slices.Repeat([]lookup.Offset{{Err: err}}, len(rows)-len(all))...)
		}
		all = append(all, found...)
	}
	return all
}
