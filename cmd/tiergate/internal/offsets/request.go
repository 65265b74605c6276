// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/internal/bootstrap"
	"tiergate/cmd/tiergate/internal/check"
	"tiergate/codec"
	"tiergate/internal/lookup"
	"tiergate/internal/overdue"
	"tiergate/internal/upload"
)

// column is an offset of the table.
type column struct {
	name, json string
	timestamp  int64
	// since is the first version of ListOffsets with the timestamp.
	since int16
}

// Columns of the table, from left to right. They are requested in this order: offsets only
// grow, and each is at most the next one, so the number of pending records is not negative.
const (
	columnLogStart = iota
	columnLocalLogStart
	columnLatestTiered
	columnPendingUpload
	columnEnd
	columnCount
)

// columns describes them. The timestamps are those of ListOffsetsRequest.java.
func columns() [columnCount]column {
	return [columnCount]column{
		columnLogStart:      {"LOG START", "log_start", codec.EarliestTimestamp, 1},
		columnLocalLogStart: {"LOCAL START", "local_log_start", codec.EarliestLocalTimestamp, codec.ListOffsetsLocal},
		columnLatestTiered:  {"LATEST TIERED", "latest_tiered", codec.LatestTieredTimestamp, codec.ListOffsetsTiered},
		columnPendingUpload: {
			"PENDING UPLOAD", "earliest_pending_upload",
			codec.EarliestPendingUploadTimestamp, codec.ListOffsetsPendingUpload,
		},
		columnEnd: {"END", "end", codec.LatestTimestamp, 1},
	}
}

// cell is one offset of one partition. The zero value means that no response had the partition.
type cell struct {
	offset int64 // in cellReturned; -1: there is none
	state  cellState
	err    error // in cellFailed
}

type cellState uint8

const (
	// cellMissing: no response has the partition.
	cellMissing cellState = iota
	// cellReturned: the broker returned offset.
	cellReturned
	// cellUnsupported: the leader's ListOffsets does not support the timestamp.
	cellUnsupported
	// cellFailed: err is why there is no offset.
	cellFailed
)

type partitionID struct {
	topic     string
	partition int32
}

// partitionRow is a line of the table.
type partitionRow struct {
	partitionID
	leader  int32 // -1: none
	cells   [columnCount]cell
	topicID [16]byte
	// config is read only if the offsets do not show how far the partition is uploaded.
	config upload.Topic
	// oldest is the timestamp of the first record that is not uploaded yet, with --watch.
	oldest time.Time
	// localBytes is the size of the leader's log, which only --watch reads. It is nil if the size is unknown.
	localBytes, pendingBytes *int64
	// verdict says whether the uploads are overdue, with --watch.
	verdict overdue.Verdict
}

// leaderVersions is what one broker supports.
type leaderVersions struct {
	address     string
	listOffsets int16
	release     string
	err         error
}

// offsetTable has partitions sorted by topic and number, and what their leaders support.
type offsetTable struct {
	rows    []*partitionRow
	leaders map[int32]*leaderVersions
	// watched is true if the table has the columns for the oldest pending record, the bytes and overdue uploads.
	watched bool
}

func requestOffsets(ctx context.Context, client *bootstrap.Client, topics []string) (*offsetTable, error) {
	topics, err := expand(ctx, client, topics)
	if err != nil {
		return nil, err
	}
	t := &offsetTable{leaders: map[int32]*leaderVersions{}}
	if err := t.requestPartitions(ctx, client, topics); err != nil {
		return nil, err
	}
	byLeader := map[int32][]*partitionRow{}
	for _, r := range t.rows {
		if t.leaders[r.leader] != nil { // otherwise requestPartitions has set an error
			byLeader[r.leader] = append(byLeader[r.leader], r)
		}
	}
	// Each leader gets the whole timeout, so a leader that does not respond affects only its own partitions.
	var leaders sync.WaitGroup
	for id, rows := range byLeader {
		leaders.Go(func() { t.leaders[id].requestRows(bootstrap.Patient(ctx), client, id, rows) })
	}
	leaders.Wait()
	return t, nil
}

// requestPartitions fills in the rows, without offsets.
func (t *offsetTable) requestPartitions(ctx context.Context, client *bootstrap.Client, topics []string) error {
	req := lookup.MetadataRequest(slices.Compact(slices.Sorted(slices.Values(topics))))
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return fmt.Errorf("no broker can be reached: %w", inWords(err))
	}
	for _, b := range resp.Brokers {
		t.leaders[b.NodeID] = &leaderVersions{address: codec.Node{Host: b.Host, Port: b.Port}.Address(), listOffsets: -1}
	}
	var errs []error
	for _, topic := range resp.Topics {
		name := *cmp.Or(topic.Topic, new(""))
		if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
			errs = append(errs, fmt.Errorf("topic %q: %w", name, err))
			continue
		}
		if len(topics) == 0 && (topic.IsInternal || codec.NeverTiered(name)) {
			continue
		}
		for _, p := range topic.Partitions {
			r := &partitionRow{partitionID: partitionID{name, p.Partition}, leader: p.Leader, topicID: topic.TopicID}
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil && p.Leader < 0 {
				r.fail(err)
			}
			t.rows = append(t.rows, r)
		}
	}
	slices.SortFunc(t.rows, func(a, b *partitionRow) int {
		return cmp.Or(strings.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
	return errors.Join(errs...)
}

// fail sets err in every cell that has no response.
func (r *partitionRow) fail(err error) {
	for i := range r.cells {
		if r.cells[i].state == cellMissing {
			r.cells[i] = cell{state: cellFailed, err: err}
		}
	}
}

// requestRows fills in the partitions of one leader. Only timestamps that it supports are requested.
func (l *leaderVersions) requestRows(ctx context.Context, client *bootstrap.Client, nodeID int32, rows []*partitionRow) {
	l.request(ctx, client, nodeID)
	broker := client.Broker(int(nodeID))
	byID := make(map[partitionID]*partitionRow, len(rows))
	for _, r := range rows {
		byID[r.partitionID] = r
		if l.err != nil {
			r.fail(l.err)
		}
	}
	for i := range columnCount {
		req := l.columnRequest(i, rows)
		if len(req.Topics) == 0 {
			continue
		}
		resp, err := req.RequestWith(ctx, broker)
		takeShard(kgo.ResponseShard{Req: req, Resp: resp, Err: err}, i, byID)
		if ctx.Err() == nil && (err != nil || mayHaveMoved(resp)) {
			// The client finds the current leaders and retries. That involves other brokers.
			for _, shard := range client.RequestSharded(ctx, req) {
				if !errors.Is(shard.Err, context.DeadlineExceeded) { // The first result says more than a timeout.
					takeShard(shard, i, byID)
				}
			}
		}
		for _, r := range rows {
			if r.cells[i].notLeader() { // The retries for the next columns would only use up the time.
				r.fail(r.cells[i].err)
			}
		}
	}
	requestConfigs(ctx, broker, rows)
}

// notLeader reports whether the broker at the leader's address has denied that it is the leader.
func (c cell) notLeader() bool { return errors.Is(c.err, kerr.NotLeaderForPartition) }

// inWords replaces the text of an expired context, which names no cause.
func inWords(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no response within --timeout%.0w", err)
	}
	return err
}

func mayHaveMoved(resp *kmsg.ListOffsetsResponse) bool {
	return slices.ContainsFunc(resp.Topics, func(t kmsg.ListOffsetsResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.ListOffsetsResponseTopicPartition) bool {
			return kerr.IsRetriable(kerr.ErrorForCode(p.ErrorCode))
		})
	})
}

func (l *leaderVersions) request(ctx context.Context, client *bootstrap.Client, nodeID int32) {
	versions, err := client.Versions(ctx, nodeID)
	if err == nil {
		// The node id needs no check, because only the leader of a partition returns its offsets.
		err = client.VerifyCluster(ctx, nodeID)
	}
	if err != nil {
		l.err = cmp.Or(client.Unreachable(l.address), fmt.Errorf("%s: %w", l.address, inWords(err)))
		return
	}
	l.release = versions.VersionGuess()
	if v, ok := versions.LookupMaxKeyVersion(int16(kmsg.ListOffsets)); ok {
		l.listOffsets = v
	}
}

// columnRequest returns the request for one offset of rows, or marks it as unsupported.
func (l *leaderVersions) columnRequest(i int, rows []*partitionRow) *kmsg.ListOffsetsRequest {
	col := columns()[i]
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	for _, r := range rows {
		switch {
		case r.cells[i].state != cellMissing:
			continue
		case l.listOffsets < col.since:
			r.cells[i] = cell{state: cellUnsupported}
			continue
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != r.topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: r.topic})
		}
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Partition = r.partition
		rp.Timestamp = col.timestamp
		rp.CurrentLeaderEpoch = -1
		rt := &req.Topics[len(req.Topics)-1]
		rt.Partitions = append(rt.Partitions, rp)
	}
	return req
}

func takeShard(shard kgo.ResponseShard, i int, byID map[partitionID]*partitionRow) {
	if shard.Err != nil {
		for _, topic := range shard.Req.(*kmsg.ListOffsetsRequest).Topics {
			for _, p := range topic.Partitions {
				byID[partitionID{topic.Topic, p.Partition}].cells[i] = cell{state: cellFailed, err: inWords(shard.Err)}
			}
		}
		return
	}
	for _, topic := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range topic.Partitions {
			r := byID[partitionID{topic.Topic, p.Partition}]
			switch err := kerr.ErrorForCode(p.ErrorCode); {
			case r == nil: // not requested
			case err != nil:
				r.cells[i] = cell{state: cellFailed, err: err}
			default:
				r.cells[i] = cell{offset: p.Offset, state: cellReturned}
			}
		}
	}
}

// incomplete reports whether an offset is missing.
func (t *offsetTable) incomplete() bool {
	return slices.ContainsFunc(t.rows, func(r *partitionRow) bool {
		return slices.ContainsFunc(r.cells[:], func(c cell) bool { return c.state != cellReturned })
	})
}

// reasons are why offsets are missing.
func (t *offsetTable) reasons() error {
	if text := strings.TrimSpace(strings.Join(append(t.unreachable(), t.olderBrokers()), "\n")); text != "" {
		return errors.New(text)
	}
	return nil
}

// unreachable returns why leaders were not reached, without duplicates.
func (t *offsetTable) unreachable() []string {
	reasons := map[string]bool{}
	var code *kerr.Error
	for _, r := range t.rows {
		for _, c := range r.cells {
			if c.state == cellFailed && !errors.As(c.err, &code) {
				reasons[c.err.Error()] = true
			}
			if l := t.leaders[r.leader]; l != nil && c.notLeader() {
				reasons[fmt.Sprintf("%s: the broker says that it is not the leader; if that lasts, this address leads to another node than %d: "+
					"check advertised.listeners, any port forward, and --connect-to, also that of a tiergate in between", l.address, r.leader)] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(reasons))
}

// olderBrokers names the leaders that do not support -6, and the remedy. It is empty if all
// leaders support -6.
func (t *offsetTable) olderBrokers() string {
	old := map[int32]bool{}
	for _, r := range t.rows {
		if r.cells[columnPendingUpload].state == cellUnsupported {
			old[r.leader] = true
		}
	}
	var names, hopeless []string
	for _, id := range slices.Sorted(maps.Keys(old)) {
		l := t.leaders[id]
		name := fmt.Sprintf("node %d at %s (Kafka %s, ListOffsets up to %d)",
			id, l.address, check.Release(l.release, l.listOffsets), l.listOffsets)
		if l.listOffsets < codec.ListOffsetsLocal {
			hopeless = append(hopeless, name)
		} else {
			names = append(names, name)
		}
	}
	var texts []string
	if len(names) > 0 {
		texts = append(texts,
			fmt.Sprintf("older brokers do not support EARLIEST_PENDING_UPLOAD (-6), which needs ListOffsets version %d: %s.\n"+
				"Run tiergate in front of them, and use its bootstrap address: tiergate serve --bootstrap-server HOST:PORT. "+
				"In a configuration for Kafka 3.6 to 3.8, also set earliest_pending_upload: metadata_topic",
				codec.ListOffsetsPendingUpload, strings.Join(names, "; ")))
	}
	if len(hopeless) > 0 {
		texts = append(texts, fmt.Sprintf("brokers without ListOffsets version %d have no offsets of Kafka's tiered storage, and tiergate cannot add them: %s.\n"+
			"Upgrade Apache Kafka to 3.6 or later. For another Kafka-compatible server, use its own tools",
			codec.ListOffsetsLocal, strings.Join(hopeless, "; ")))
	}
	return strings.Join(texts, "\n")
}
