// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// TestLeftoverSegment stops an empty leader at the deletion of the last remote segment, which Kafka 3.9 never resumes.
// The next leader takes that segment for its log start, although its own log ends below it, and so uploads nothing.
// Source: RemoteLogManager.findLogStartOffset.
func TestLeftoverSegment(t *testing.T) {
	stand.Tier(t, stand.Suite)
	stand.NeedBrokers(t)
	if *onKafka != "" && *onKafka != kafka.Kafka39 {
		t.Skip("runs only on Kafka", kafka.Kafka39)
	}
	config := topicConfig{minISR: 2, trimmed: true}
	p := partition{config.name(), 0}
	var tb *table
	var tc testCase
	stand.SetUp(t, func(int) error {
		if tb != nil {
			tb.Close()
		}
		tb, tc = leaveLastSegment(t, config, p)
		alone := tb.conclude(nil, func() {})[p]
		t.Logf("Kafka alone:\n%s", alone)
		for _, f := range leftoverOutages {
			if !slices.Contains(tc.faults(alone), f) {
				return fmt.Errorf("the partition lacks the fault %q", f)
			}
		}
		return nil
	})

	op := newOperator(tb.lossLab, []partition{p})
	repaired := tb.conclude(nil, op.finish)[p]
	t.Logf("After the repair:\n%sThe operator:\n  %s", repaired, strings.Join(op.diary[p], "\n  "))
	for _, f := range append(leftoverOutages, writeLost, stuckStable) {
		if slices.Contains(tc.faults(repaired), f) {
			t.Errorf("after the repair, %s", f)
		}
	}
}

var leftoverOutages = []fault{unreadable, cannotLead, noWrite, noUpload}

// leaveLastSegment starts a cluster in which remote storage has only the last segment of a partition.
func leaveLastSegment(t *testing.T, config topicConfig, p partition) (*table, testCase) {
	only := []partition{p}
	s := &slot{partition: p, config: config, crossing: aborted, replicas: assignments[0], copies: map[int64]files{}}
	tb := &table{lossLab: launch(t, kafka.Kafka39, spare, nil), slots: []*slot{s}}
	tb.donors = tb.writeHistory(tb.slots)
	tc := testCase{s, [3]state{absent, short, absent}}
	tb.begin([]testCase{tc})

	const lastSegment = remoteEnd - 2
	resume := tb.stallDeletion(only, lastSegment)
	tb.start(2)
	tb.Await("the deletion of the other segments", func(context.Context) error {
		if left := tb.originalSegments(only)[p]; !slices.Equal(left, []int64{lastSegment}) {
			return fmt.Errorf("remote storage has %v", left)
		}
		return nil
	})
	// The files of a segment vanish before its deletion is recorded, and until then it would count as the log start.
	tb.Await("the attempt to delete the last segment", func(context.Context) error {
		log, err := os.ReadFile(tb.Node(2).LogPath())
		if err == nil && !strings.Contains(string(log), "Found unexpected directory") {
			return errors.New("LocalTieredStorage has refused no deletion")
		}
		return err
	})
	tb.stop(2)
	resume()
	tb.start(3)
	tb.Must(tb.requestElections(kadm.ElectLiveReplica, only))
	tb.start(2, 4)
	return tb, tc
}

// repairLeftoverSegments takes the step of docs/early-start.md for partitions that stay unconfirmed after the restarts.
func (op *operator) repairLeftoverSegments(findings []finding, o *observer) {
	v := op.view()
	for _, f := range findings {
		if f.Reason != "changing" || f.Replica != v.leader(f.partition) {
			continue
		}
		log, err := os.ReadFile(op.Node(f.Replica).LogPath())
		op.Must(err)
		if !strings.Contains(string(log), fmt.Sprintf("of partition %s since it is larger than the high watermark", f.partition)) {
			continue
		}
		end, known := o.listOffsets(v, []partition{f.partition}, codec.LatestTimestamp)[f.partition]
		if !known {
			continue // The next round tries again.
		}
		plan := fmt.Sprintf(`{"version":1,"partitions":[{"topic":%q,"partition":%d,"offset":%d}]}`, f.Topic, f.Index, end)
		op.runCommand(stand.ShellLine("echo", plan) + " | kafka-delete-records.sh --offset-json-file /dev/stdin --bootstrap-server " +
			op.Node(survivor).Address())
	}
}
