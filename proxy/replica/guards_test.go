// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

func TestRemovedReplicaIsLeftAlone(t *testing.T) {
	w := newWorld(usualLeader(), requested, nil)
	changes(func(r *kmsg.MetadataResponse) { r.Topics[0].Partitions[0].Replicas = []int32{1, third} })(w.leader)
	w.failDownload(400)
	if w.step(); len(w.events) > 0 {
		t.Errorf("got %q", w.story())
	}
}

func TestExemptionOfTheISRExpires(t *testing.T) {
	w := newWorld(usualLeader(), requested, nil)
	w.isr = append(w.isr, self)
	w.failDownload(450)
	w.step()
	w.isr, w.now = []int32{1, third}, w.now.Add(harmlessFor)
	if w.step(); w.logEnd != 0 {
		t.Errorf("its log ends at %d, want 0", w.logEnd)
	}
}

func TestErrorOfTheFollowerProvesNoRecords(t *testing.T) {
	w := newWorld(usualLeader(), requested, nil)
	w.failDownload(400)
	w.followerErr = kerr.NotLeaderForPartition.Code
	if w.steps(3); w.harm != "" || w.logEnd != 400 {
		t.Errorf("its log ends at %d, harm %q: %q", w.logEnd, w.harm, w.story())
	}
}

// Only the leader of the epoch in which the log was proven empty may end the rewind.
func TestRewindKeepsAnErrorOfTheLeader(t *testing.T) {
	w := newWorld(usualLeader(), requested, nil)
	w.failDownload(400)
	w.sendFetch(w.gates, w.frame())
	changes(func(r *kmsg.ListOffsetsResponse) { r.Topics[0].Partitions[0].ErrorCode = kerr.FencedLeaderEpoch.Code })(w.leader)
	if end, ok := w.listOffset(codec.LatestTimestamp); ok || end != 450 {
		t.Errorf("got the end %d, without an error: %t", end, ok)
	}
}

// requestStarts sends one request for -4 of all replicas.
func (f *fetcher) requestStarts(replica int32) {
	req := &kmsg.ListOffsetsRequest{Version: 10, ReplicaID: replica}
	for _, w := range f.replicas {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{
			Topic: w.name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: w.epoch, Timestamp: codec.EarliestLocalTimestamp}},
		})
	}
	_, _ = f.send(context.Background(), f.gates, kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
}

func TestOneRequestCostsBoundedLookups(t *testing.T) {
	f := newFetcher(everyone, nil)
	for range 2 * maxServed {
		f.add(usualLeader())
	}
	if f.requestStarts(self); len(f.events) != maxServed {
		t.Errorf("%d decisions, want %d", len(f.events), maxServed)
	}
}

func TestDecisionIsOfOneReplica(t *testing.T) {
	w := newWorld(usualLeader(), everyone, nil)
	w.blind = true
	w.step()
	w.now = w.now.Add(time.Second)
	w.sendFetch(w.gates, w.frame())
	if w.requestStarts(third); len(w.events) != 2 || w.events[1].Replica != third {
		t.Errorf("events %+v", w.events)
	}
}

// The segment before L may be why it loses its epochs again and again.
func TestSecondRewindAppliesTheRule(t *testing.T) {
	w := newWorld(usualLeader(), requested, nil)
	for range 2 {
		w.now = w.now.Add(rewindEvery)
		w.failDownload(100)
		w.step()
	}
	if w.run(10) < 0 || !skipped(w) {
		t.Errorf("it starts at %d: %q", w.base, w.story())
	}
}

func TestWaitingForATurnIsNoFailure(t *testing.T) {
	mover := &always{Move}
	w := newWorld(usualLeader(), requested, mover)
	w.start = 50 // The follower first moves to the log start, so it has not got X after one step.
	w.step()
	mover.choice = Wait
	w.steps(int(2 * patience / time.Second))
	if mover.choice = Move; w.run(5) < 0 || !skipped(w) || slices.Contains(w.story(), "not_built 100") {
		t.Errorf("it starts at %d: %q", w.base, w.story())
	}
}

// The connection broke after the build. The follower repeats the build, and is moved again.
func TestMoveOnANewConnection(t *testing.T) {
	w := newWorld(usualLeader(), requested, &always{Move})
	w.downloading = func() bool {
		w.connect()
		w.downloading = nil
		return true
	}
	if w.run(10) < 0 || w.builds != 2 || !skipped(w) || w.harm != "" {
		t.Errorf("%d builds, harm %q", w.builds, w.harm)
	}
}

func TestMoveIsTakenBackWhileTheLookupsFail(t *testing.T) {
	w := newWorld(usualLeader(), requested, &always{Move})
	w.downloading = func() bool {
		w.connect()
		w.downloading = nil
		changes(func(r *kmsg.MetadataResponse) { r.Topics[0].ErrorCode = kerr.UnknownServerError.Code })(w.leader)
		return true
	}
	if w.run(10) < 0 || w.harm != "" {
		t.Errorf("harm %q", w.harm)
	}
}

// tardy is a Mover whose lookups take long.
type tardy struct {
	always
	*fetcher
	calls int
}

func (m *tardy) Choose(ctx context.Context, all []Candidate) []Choice {
	m.now, m.calls = m.now.Add(moveBudget), m.calls+1
	return m.always.Choose(ctx, all)
}

func TestSlowLookupsMoveOneReplicaForEachFetch(t *testing.T) {
	mover := &tardy{always: always{Move}}
	f, _ := crowd(requested, &always{Copy}, 10, usualLeader)
	f.mover, mover.fetcher = mover, f
	f.connect()
	for want := 1; want <= 3; want++ {
		if f.runFor(time.Minute, func() bool { return f.count(skipped) >= want }); f.count(skipped) != want {
			t.Fatalf("%d have skipped, want %d", f.count(skipped), want)
		}
	}
}

func TestSlowLookupsLeaveTimeForOtherPartitions(t *testing.T) {
	mover := &tardy{always: always{Wait}}
	f, _ := crowd(requested, &always{Copy}, 10, usualLeader)
	f.mover, mover.fetcher, f.backoff = mover, f, 100*time.Millisecond
	f.connect()
	if f.runFor(time.Minute, nil); mover.calls < 10 || mover.calls > 21 {
		t.Errorf("%d rounds of lookups of 1 s in a minute, want a third of the time", mover.calls)
	}
}

func TestWaitingReplicasCostNoLookupsDuringARest(t *testing.T) {
	f, _ := crowd(requested, &always{Move}, 3, usualLeader)
	f.download, f.backoff = 4*time.Second, 100*time.Millisecond
	f.fetch()
	f.fetch()
	waiter := f.replicas[3]
	before := waiter.sent[kmsg.Metadata]
	if f.runFor(1500*time.Millisecond, nil); waiter.sent[kmsg.Metadata] != before || waiter.logEnd != 0 {
		t.Errorf("%d more lookups, and its log ends at %d", waiter.sent[kmsg.Metadata]-before, waiter.logEnd)
	}
}

func TestOnlyWhatAMoverChoosesSkips(t *testing.T) {
	w := newWorld(usualLeader(), requested, &always{Copy})
	if w.run(20) < 0 || w.base != 100 {
		t.Errorf("it starts at %d: %q", w.base, w.story())
	}
}

func TestBoardIsBounded(t *testing.T) {
	var b Board
	now := time.Unix(1e9, 0)
	for i := range int32(maxStatuses + 1) {
		b.post(statusKey{partition: i}, NoEpochs, now)
	}
	if n := len(b.statuses); n != maxStatuses {
		t.Errorf("it has %d replicas", n)
	}
}

func TestBuildThatWouldNotFitIsPutOff(t *testing.T) {
	f, bystander := crowd(everyone, nil, 5, usualLeader)
	f.download = burst - 100*time.Millisecond
	if !f.runFor(time.Minute, f.allInSync) || bystander.longestWait > 2*time.Second {
		t.Errorf("the longest wait is %v", bystander.longestWait)
	}
}
