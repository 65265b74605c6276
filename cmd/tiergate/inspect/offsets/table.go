// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/codec"
	"tiergate/upstream/monitor"
	"tiergate/upstream/monitor/overdue"
)

// column is an offset of the table.
type column struct {
	name, json string
	timestamp  int64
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

// columns describes them.
func columns() [columnCount]column {
	return [columnCount]column{
		columnLogStart:      {"LOG START", "log_start", codec.EarliestTimestamp},
		columnLocalLogStart: {"LOCAL START", "local_log_start", codec.EarliestLocalTimestamp},
		columnLatestTiered:  {"LATEST TIERED", "latest_tiered", codec.LatestTieredTimestamp},
		columnPendingUpload: {"PENDING UPLOAD", "earliest_pending_upload", codec.EarliestPendingUploadTimestamp},
		columnEnd:           {"END", "end", codec.LatestTimestamp},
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
	// cellUnknown: -6 cannot be computed, because the topic's config may not be read.
	cellUnknown
)

// notLeader reports whether the broker at the leader's address has denied that it is the leader.
func (c cell) notLeader() bool { return errors.Is(c.err, kerr.NotLeaderForPartition) }

// hopeless reports whether another request would not return the offset either.
func (c cell) hopeless() bool {
	code, fromBroker := errors.AsType[*kerr.Error](c.err)
	return c.state == cellUnsupported || c.state == cellUnknown || fromBroker && !code.Retriable
}

// partitionRow is a line of the table.
type partitionRow struct {
	monitor.Placement
	// server is the leader, or nil if it is not in the broker list.
	server *server
	cells  [columnCount]cell
	// latency is how long the leader took to return the end.
	latency time.Duration
	// computed is true if the leader does not serve -6, so that the cell is computed from other offsets.
	computed bool
	// Without a verdict, config is read only if the offsets do not show how far the partition is uploaded.
	config overdue.Topic

	// The other fields come with the verdict.
	verdict overdue.Verdict
	// seemsHealthy is true if the partition has had a verdict in this run, and no segment is known to have waited for long.
	seemsHealthy bool
	// oldest is the timestamp of the first record that is not uploaded yet, or zero.
	oldest time.Time
	// localBytes is the size of the leader's log, and pendingBytes an estimate. Each is nil if it is not known.
	localBytes, pendingBytes *int64
	// logEnd is that of monitor.Partition.FrozenLogEnd.
	logEnd int64
	// successor is the replica that can take over from a leader whose copy hangs, or nil.
	successor *int32
}

// fail sets err in every cell that has no response.
func (r *partitionRow) fail(err error) {
	for i := range r.cells {
		if r.cells[i].state == cellMissing {
			r.cells[i] = cell{state: cellFailed, err: err}
		}
	}
}

// server is a broker of the broker list.
type server struct {
	address string
	// listOffsets and release are known once it has responded.
	listOffsets int16
	release     string
}

// offsetTable has partitions sorted by topic and number.
type offsetTable struct {
	rows  []*partitionRow
	nodes []int32
	// began and ended enclose the requests for the offsets.
	began, ended time.Time
	// watched is true if the table has the columns for the oldest pending record, the bytes and overdue uploads.
	watched bool
}

// mostOnOneLeader returns the number of partitions of the leader that has most.
func (t *offsetTable) mostOnOneLeader() (most int) {
	led := map[*server]int{}
	for _, r := range t.rows {
		if r.server != nil {
			led[r.server]++
			most = max(most, led[r.server])
		}
	}
	return most
}

// topicsOf returns each topic once, in order.
func topicsOf(rows []*partitionRow) []string {
	topics := make([]string, len(rows))
	for i, r := range rows {
		topics[i] = r.Topic
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// rowsWith returns the rows of which something is true.
func rowsWith(rows []*partitionRow, such func(*partitionRow) bool) []*partitionRow {
	return slices.DeleteFunc(slices.Clone(rows), func(r *partitionRow) bool { return !such(r) })
}
