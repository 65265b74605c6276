// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"context"
	"slices"
	"strconv"
)

// Case is a state of a leader's log, and of the replica that comes to it.
type Case struct {
	// Name is its row in the table.
	Name string

	shape   shape
	configs map[string]string
	// build brings a new topic into the state, while the follower runs.
	build step
	// stale is done while the follower is down, and the replica keeps its log. If it is nil, the
	// replica is wiped.
	stale step
	// changesLeader is true if a third broker becomes the leader while the replica copies.
	changesLeader bool
	// waitsFor is what a follower that requests -6 itself may wait for, and unblock ends that wait.
	waitsFor string
	unblock  step
}

// shape is the size of a topic's log.
type shape struct {
	partitions     int32
	valueSize      int // of a record, in bytes
	batchRecords   int64
	segmentBatches int // of a full segment
	activeBatches  int // of the active segment
}

// headlineBatchBytes is the size of a batch in the topic of Headline.
const headlineBatchBytes = 262_125

// Headline returns the case whose saving is the headline: most of what the leader has locally is
// in remote storage too. The segments have 2 MiB, and the active ones are half full.
func Headline() Case {
	return Case{
		Name:    "50 partitions, 2250 MiB: 100 uploaded and gone locally, 2100 uploaded and still local, 50 not uploaded",
		shape:   shape{partitions: 50, valueSize: 16*1024 - 16, batchRecords: 16, segmentBatches: 8, activeBatches: 4},
		configs: partLocal((21*8 + 4) * headlineBatchBytes), build: steps(segments(22), active, uploaded(128)),
	}
}

// Cases returns the rows of the table, in order. Their segments have 100 records and 99 KiB, the
// active one 50 records.
func Cases() []Case {
	cases := slices.Concat(emptyCases(), otherCases(), outOfRangeCases())
	for i := range cases {
		cases[i].shape = shape{partitions: 1, valueSize: 1000, batchRecords: 10, segmentBatches: 10, activeBatches: 5}
	}
	return cases
}

// smallBatchBytes is the size of a batch in the topics of Cases.
const smallBatchBytes = 10_151

// keepsThree are the local.retention.bytes that keep three segments and the active one, exactly:
// 35 batches.
const keepsThree = 35 * smallBatchBytes

// tiered returns the configs of a topic that keeps all segments locally.
func tiered() map[string]string { return map[string]string{"remote.storage.enable": "true"} }

// partLocal returns those of a topic whose first segments go locally once uploaded.
func partLocal(bytes int) map[string]string {
	return map[string]string{"remote.storage.enable": "true", "local.retention.bytes": strconv.Itoa(bytes)}
}

// emptyCases are empty replicas of a tiered topic.
func emptyCases() []Case {
	return []Case{
		{Name: "nothing uploaded", configs: tiered(), build: steps(active, uploaded(0))},
		{
			// -6 is the log start, and no remote segment holds the offset before it.
			Name: "nothing uploaded, log start above 0", configs: tiered(), build: steps(active, deleteBefore(25)),
			waitsFor: "an upload", unblock: steps(roll, active, uploaded(25)),
		},
		{Name: "uploaded, all still local", configs: tiered(), build: steps(segments(5), active, uploaded(0))},
		{
			Name: "uploaded, all still local, log start above 0", configs: tiered(),
			build: steps(segments(5), active, uploaded(0), deleteBefore(155), uploaded(155)),
		},
		{Name: "uploaded, part gone locally", configs: partLocal(keepsThree), build: steps(segments(5), active, uploaded(200))},
		{
			Name: "uploaded, part gone locally, log start above 0", configs: partLocal(keepsThree),
			build: steps(segments(5), active, uploaded(200), deleteBefore(155), uploaded(200)),
		},
		{
			// -6 is none and the local log starts after the log. The active segment is rolled and
			// uploaded as loadtest/rig/kafka does it.
			Name: "everything uploaded and gone locally", configs: tiered(),
			build: steps(
				segments(5), alter(map[string]string{"segment.ms": "1000", "local.retention.ms": "1000"}),
				uploaded(500), alter(map[string]string{"segment.ms": strconv.Itoa(segmentMillis), "local.retention.ms": "-2"}),
			),
		},
	}
}

// otherCases are topics without remote storage, and leaders that change.
func otherCases() []Case {
	return []Case{
		{Name: "remote storage off", build: steps(segments(5), active)},
		{Name: "remote storage off, log start above 0", build: steps(segments(5), active, deleteBefore(155))},
		{
			// What is uploaded has several leader epochs, and the leader changes again after the
			// first records that the replica copied.
			Name: "leader change while copying", configs: partLocal(keepsThree),
			build:         steps(segments(2), elect(spareNode), segments(2), elect(leaderNode), segments(1), active, uploaded(200)),
			changesLeader: true,
		},
		{
			Name: "a leader epoch starts at the first offset that is not uploaded", configs: partLocal(keepsThree),
			build: steps(segments(5), elect(wipedNode), elect(leaderNode), active, uploaded(200)),
		},
	}
}

// outOfRangeCases are replicas that are not empty.
func outOfRangeCases() []Case {
	return []Case{
		{
			Name: "replica ends below the log start", configs: partLocal(keepsThree), build: segments(1),
			stale: steps(segments(4), active, uploaded(200), deleteBefore(155), uploaded(200)),
		},
		{
			Name: "replica ends above the end, epoch unknown", configs: tiered(),
			build: steps(segments(5), active, uploaded(0)), stale: extraBatch(99),
		},
		{
			Name: "replica ends above the end, epoch known", configs: tiered(),
			build: steps(segments(5), active, uploaded(0)), stale: extraBatch(0),
		},
	}
}

// step changes a topic, or waits for it.
type step func(context.Context, *topic) error

// steps makes one step of several.
func steps(all ...step) step {
	return func(ctx context.Context, t *topic) error {
		for _, do := range all {
			if err := do(ctx, t); err != nil {
				return err
			}
		}
		return nil
	}
}
