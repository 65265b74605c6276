// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor"
)

// The pause before a partition is read again begins at minPause, and doubles up to maxPause.
const minPause, maxPause = 100 * time.Millisecond, 2 * time.Second

// source requests tables.
type source struct {
	client *bootstrap.Client
	// denied are the topics whose configs are not requested.
	denied *lookup.DeniedTopics
	// stepTime bounds each step of a table, such as one column of a leader. So a silent leader holds up a table only for that
	// time, while a slow one gets to its end.
	stepTime time.Duration
}

// table returns the table of some topics, or of all. Partitions with errors that may pass, as after a change of the leader,
// are read again for up to retryFor.
func (s source) table(ctx context.Context, topics []string, retryFor time.Duration) (*offsetTable, error) {
	step, cancel := context.WithTimeout(ctx, s.stepTime)
	defer cancel()
	topics, err := expand(step, s.client, topics)
	if err != nil {
		return nil, err
	}
	t, err := locate(step, s.client, topics)
	if err != nil {
		return nil, err
	}
	limitGarbage(len(t.rows))
	t.began = time.Now()
	// Each leader gets the whole timeout, so a leader that does not respond affects only its own partitions.
	eachLeader(t.rows, func(rows []*partitionRow) {
		if s.readLeader(ctx, rows) {
			s.retry(ctx, rows, time.Now().Add(retryFor))
		}
	})
	t.ended = time.Now()
	return t, nil
}

// locate returns a table without offsets.
func locate(ctx context.Context, client *bootstrap.Client, topics []string) (*offsetTable, error) {
	req := lookup.MetadataRequest(slices.Compact(slices.Sorted(slices.Values(topics))))
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("no broker can be reached: %w", inWords(err))
	}
	t := &offsetTable{}
	servers := map[int32]*server{}
	for _, b := range lookup.Brokers(resp) {
		servers[b.NodeID] = &server{address: b.Address()}
		t.nodes = append(t.nodes, b.NodeID)
	}
	var errs []error
	names := make([]string, 0, len(resp.Topics))
	described := make([]kmsg.MetadataResponseTopic, 0, len(resp.Topics))
	for _, topic := range resp.Topics {
		name := *cmp.Or(topic.Topic, new(""))
		names = append(names, name)
		switch err := kerr.ErrorForCode(topic.ErrorCode); {
		case err != nil:
			errs = append(errs, fmt.Errorf("topic %q: %w", name, err))
		case len(topics) > 0 || !topic.IsInternal && !codec.NeverTiered(name):
			described = append(described, topic)
		}
	}
	// kgo keeps a copy of over 1 KB for each topic. No request needs it, since each goes to a given leader.
	client.PurgeTopicsFromClient(names...)
	for _, at := range monitor.Placements(described) {
		r := &partitionRow{Placement: at, server: servers[at.Leader]}
		if at.LeaderErr != nil {
			r.fail(at.LeaderErr)
		}
		t.rows = append(t.rows, r)
	}
	return t, errors.Join(errs...)
}

// eachLeader calls read with the rows of each leader, for all leaders at the same time.
func eachLeader(rows []*partitionRow, read func([]*partitionRow)) {
	byLeader := map[*server][]*partitionRow{}
	for _, r := range rows {
		if r.server != nil {
			byLeader[r.server] = append(byLeader[r.server], r)
		}
	}
	var leaders sync.WaitGroup
	for _, rows := range byLeader {
		leaders.Go(func() { read(rows) })
	}
	leaders.Wait()
}

// readLeader fills in the offsets of one leader's partitions. It returns false if the leader cannot be reached, or is silent.
func (s source) readLeader(ctx context.Context, rows []*partitionRow) (reached bool) {
	ctx = bootstrap.Patient(ctx)
	id, leader := rows[0].Leader, rows[0].server
	fail := func(err error) {
		err = cmp.Or(s.client.Unreachable(leader.address), fmt.Errorf("%s: %w", leader.address, inWords(err)))
		for _, r := range rows {
			r.fail(err)
		}
	}
	step, cancel := context.WithTimeout(ctx, s.stepTime)
	defer cancel()
	versions, err := s.client.Versions(step, id)
	if err == nil {
		// The node id needs no check, because only the leader of a partition returns its offsets.
		err = s.client.VerifyCluster(step, id)
	}
	if err != nil {
		fail(err)
		return false
	}
	leader.release = versions.VersionGuess()
	leader.listOffsets, _ = versions.LookupMaxKeyVersion(int16(kmsg.ListOffsets))
	configs := newConfigs(lookup.PausingRequestor{Requestor: brokerOf(s.client, id), Denied: s.denied})
	if err := s.readColumns(ctx, monitor.NewReader(brokerOf(s.client, id), configs, nil), rows); err != nil {
		fail(err)
		return !errors.Is(err, context.DeadlineExceeded)
	}
	step, cancel = context.WithTimeout(ctx, s.stepTime)
	defer cancel()
	configs.explain(step, rows)
	return true
}

func brokerOf(client *bootstrap.Client, id int32) kmsg.Requestor {
	return lookup.Reconnecting{Requestor: client.Broker(int(id))}
}

func (s source) readColumns(ctx context.Context, reader *monitor.Reader, rows []*partitionRow) error {
	ids := make([]lookup.Partition, len(rows))
	for i, r := range rows {
		ids[i] = r.Partition
	}
	reading := reader.NewReading(ids)
	for col, of := range columns() {
		step, cancel := context.WithTimeout(ctx, s.stepTime)
		offsets, err := reading.Offsets(step, of.timestamp)
		cancel()
		unsupported := errors.Is(err, monitor.ErrUnsupported)
		if err != nil && !unsupported {
			return err
		}
		for i, r := range rows {
			switch {
			case unsupported:
				r.cells[col] = cell{state: cellUnsupported}
			case errors.Is(offsets[i].Err, lookup.ErrOmitted):
			case offsets[i].Err != nil:
				r.cells[col] = cell{state: cellFailed, err: offsets[i].Err}
			default:
				r.cells[col] = cell{state: cellReturned, offset: offsets[i].Offset}
			}
			r.latency = reading.Latency()
			r.computed = reader.Computes()
		}
	}
	return nil
}

// retry reads rows again from their current leaders, for as long as they have errors that may pass.
func (s source) retry(ctx context.Context, rows []*partitionRow, until time.Time) {
	ctx, cancel := context.WithTimeout(ctx, s.stepTime)
	defer cancel()
	for pause := minPause; time.Until(until) > pause; pause = min(2*pause, maxPause) {
		rows = rowsWith(rows, func(r *partitionRow) bool {
			return slices.ContainsFunc(r.cells[:], func(c cell) bool { return c.state == cellFailed && !c.hopeless() })
		})
		if len(rows) == 0 || program.Sleep(ctx, pause) != nil {
			return
		}
		current, err := locate(ctx, s.client, topicsOf(rows))
		if err != nil {
			return
		}
		failed := map[lookup.Partition]*partitionRow{}
		for _, r := range rows {
			failed[r.Partition] = r
		}
		eachLeader(rowsWith(current.rows, func(r *partitionRow) bool { return failed[r.Partition] != nil }), func(again []*partitionRow) {
			if !s.readLeader(ctx, again) || ctx.Err() != nil {
				return // The earlier error says more than a timeout.
			}
			for _, r := range again {
				*failed[r.Partition] = *r
			}
		})
	}
}

// inWords replaces the text of an expired context, which names no cause.
func inWords(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no response within --timeout%.0w", err)
	}
	return err
}
