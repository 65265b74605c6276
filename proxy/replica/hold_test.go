// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/rewrite"
)

var allLookups = []kmsg.Key{kmsg.Metadata, kmsg.ListOffsets, kmsg.Fetch, kmsg.DescribeConfigs}

// emptyEpochFile is what an operator does to a corrupt leader-epoch-checkpoint.
func (w *world) emptyEpochFile() {
	w.epochsFrom = -1
	w.reread()
}

// failDownload leaves the log as a failed download does, after the next election.
func (w *world) failDownload(start int64) {
	w.dropLog(start)
	w.logStart = w.start
	w.reread()
}

func TestOnlyAnEmptyLogIsRewound(t *testing.T) {
	full := func(w *world) { w.holds(450).emptyEpochFile() }
	empty := func(w *world) { w.failDownload(400) }
	for name, c := range map[string]struct {
		of    func() *leader
		log   func(*world)
		fault func(*world)
		// base is where its log starts when it is in sync, after at most steps.
		base  int64
		steps int
		want  string
	}{
		"an empty log":                 {usualLeader, empty, func(*world) {}, 100, 12, "held no_epochs, released"},
		"records without epochs":       {usualLeader, full, func(*world) {}, 0, 1, "unchecked has_records"},
		"below the leader's local log": {usualLeader, func(w *world) { w.holds(50).emptyEpochFile() }, func(*world) {}, 100, 12, ""},
		"no remote storage":            {plainLeader, full, func(*world) {}, 0, 1, ""},
		"no remote storage, and empty": {plainLeader, func(w *world) { w.dropLog(400); w.reread() }, func(*world) {}, 400, 2, ""},
		"only tiergate may read the config": {
			plainLeader, full, func(w *world) { w.denies, w.fenced = []kmsg.Key{kmsg.DescribeConfigs}, true }, 0, 1, "",
		},
		"nobody may read the config": {plainLeader, full, func(w *world) {
			w.denies, w.ownErr = []kmsg.Key{kmsg.DescribeConfigs}, kerr.TopicAuthorizationFailed
		}, 0, 1, "unchecked denied"},
		"the brokers have no permission": {plainLeader, func(w *world) {
			w.start, w.local, w.denies = 450, 450, allLookups
			w.dropLog(450)
			w.reread()
		}, func(*world) {}, 450, 1, "unchecked denied"},
		"tiergate cannot reach the follower": {
			usualLeader, full, func(w *world) { w.ownErr = context.DeadlineExceeded }, 0, 60, "held unknown, released, unchecked unknown",
		},
		"the leader's lookups fail for good": {usualLeader, full, func(w *world) {
			changes(func(r *kmsg.MetadataResponse) { r.Topics[0].ErrorCode = kerr.UnknownServerError.Code })(w.leader)
		}, 0, 62, "held unknown, released, unchecked unknown"},
		"the follower is fenced for long": {usualLeader, empty, func(w *world) {
			w.fenced = true
			w.steps(100)
			w.fenced, w.ownErr = false, kerr.BrokerNotAvailable
			w.steps(5)
			w.ownErr = nil
		}, 100, 12, "held unknown, held no_epochs, released"},
		"the follower does not follow a rewind": {usualLeader, empty, func(w *world) { w.old = true }, 400, 65, "held no_epochs, released, unchecked unknown"},
	} {
		w := newWorld(c.of(), requested, nil)
		c.log(w)
		c.fault(w)
		n := w.run(c.steps)
		if got := strings.Join(w.story(), ", "); n < 0 || w.dropped > 0 || w.base != c.base || got != c.want || len(w.board.List(w.now)) > 0 {
			t.Errorf("%s: in sync after %d steps from %d on, %d dropped, board %v\n got %s\nwant %s", name, n, w.base, w.dropped, w.board.List(w.now), got, c.want)
		}
	}
}

// As long as it follows, there is no limit: a broker that cannot read remote storage must not join the ISR.
func TestReplicaThatFollowsIsRewoundForEver(t *testing.T) {
	w := newWorld(usualLeader(), requested, nil)
	for range 3 * maxHeld / time.Second {
		w.failDownload(400)
		w.step()
	}
	if w.harm != "" {
		t.Error(w.harm)
	}
}

// What tiergate has moved needs no lookup at a broker that is still starting.
func TestFailedMoveIsRewoundAtAFencedBroker(t *testing.T) {
	w := newWorld(usualLeader(), requested, &always{Move})
	w.fenced, w.noStorage = true, true
	w.step()
	w.elect()
	w.noStorage = false
	if w.mover.(*always).choice = Copy; w.run(20) < 0 || w.harm != "" {
		t.Errorf("harm %q: %q", w.harm, w.story())
	}
}

func TestSlowOwnClientIsPaused(t *testing.T) {
	w := newWorld(usualLeader(), requested, nil)
	w.failDownload(400)
	w.ownErr = context.DeadlineExceeded
	if w.steps(10); w.ownRequests != 2 {
		t.Errorf("%d requests in 10 steps, want 2", w.ownRequests)
	}
}

func TestReplicaOfAnUnknownTopicIsShown(t *testing.T) {
	w := newWorld(usualLeader(), requested, nil)
	w.failDownload(400)
	changes(func(r *kmsg.MetadataResponse) { r.Topics[0].ErrorCode = kerr.UnknownServerError.Code })(w.leader)
	w.steps(12)
	if all := w.board.List(w.now); len(all) != 1 || all[0].Topic != "dAAAAAAAAAAAAAAAAAAAAA" || all[0].Reason != Unknown {
		t.Errorf("board %v", all)
	}
	w.change = nil
	if w.step(); len(w.board.List(w.now)) != 1 || w.board.List(w.now)[0].Topic != "t" {
		t.Errorf("with the name: board %v", w.board.List(w.now))
	}
}

func TestMoverHearsWhyItGetsNoCandidate(t *testing.T) {
	w := newWorld(localLeader(), requested, &always{Move})
	w.denies = allLookups
	if w.run(20) < 0 || !slices.Equal(w.story(), []string{"denied -1"}) || w.events[0].Topic != "t" {
		t.Errorf("no permission: %+v", w.events)
	}
}

// An offset was harmless for the last leader. This one has a lower log start.
func TestHarmlessEndsWithTheLeaderEpoch(t *testing.T) {
	w := newWorld(usualLeader(), requested, nil)
	w.start, w.local, w.end = 450, 450, 450
	w.dropLog(450)
	w.reread()
	w.step()
	w.start, w.local, w.isr = 0, 0, []int32{1, third}
	w.elect()
	if w.step(); w.inSync() {
		t.Error("it has joined the ISR without epochs")
	}
}

func TestKeptXEndsWhenLHasPassedIt(t *testing.T) {
	for _, mover := range []Mover{nil, &always{Move}} {
		w := newWorld(usualLeader(), everyone, mover)
		w.blind = true
		w.step()
		w.now = w.now.Add(time.Second)
		w.sendFetch(w.gates, w.frame())
		w.local, w.tiered, w.end = 500, 599, 650
		want := int64(600) // a new decision
		if mover != nil {
			want = 500 // the Mover has not seen that X
		}
		if got, _ := w.listOffset(codec.EarliestLocalTimestamp); got != want {
			t.Errorf("got %d, want %d", got, want)
		}
	}
}

// A replica that has got X does not pass unchecked because its Fetch has too many others.
func TestStartIsCheckedBeyondTheLimit(t *testing.T) {
	w := newWorld(usualLeader(), everyone, nil)
	w.remote = append(w.remote, span{350, 419})
	w.step()
	req := parse(w.frame()).(*kmsg.FetchRequest)
	others := kmsg.FetchRequestTopic{TopicID: [16]byte{'u'}}
	for i := range int32(maxChecks) {
		others.Partitions = append(others.Partitions, kmsg.FetchRequestTopicPartition{Partition: i, FetchOffset: 400, LastFetchedEpoch: -1})
	}
	req.Topics = append([]kmsg.FetchRequestTopic{others}, req.Topics...)
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
	_, _ = w.follower.Fetch(t.Context(), w.roundTrip, frame)
	eachRow(frame, func(r row) {
		if !r.hidden() {
			t.Errorf("the leader gets the Fetch at %d", r.offset())
		}
	})
}

// The one that is nearer to the follower decides.
func TestTwoTiergates(t *testing.T) {
	for _, near := range []struct {
		mode  rewrite.ReplicaBootstrap
		mover Mover
	}{{requested, &always{Move}}, {requested, &always{Copy}}, {everyone, nil}} {
		for _, end := range []int64{0, 250, 447} {
			w := newWorld(usualLeader(), near.mode, near.mover)
			far := w.addGate(everyone, nil)
			if end > 0 {
				w.holds(end)
			}
			moved := end < 100 && near.mover != nil && near.mover.(*always).choice == Move
			if w.run(20) < 0 || w.harm != "" || skipped(w) != (moved || end == 0 && near.mover == nil) || w.dropped > 0 {
				t.Errorf("%+v, from %d: starts at %d, %d dropped, harm %q: %q, %q", near, end, w.base, w.dropped, w.harm, w.story(), far.story())
			}
			if moved && len(far.events) > 0 {
				t.Errorf("from %d: the far one takes part in a move: %q", end, far.story())
			}
		}
	}
}

// A replica that the near tiergate hides is none of the far one's business.
func TestHiddenPartitionCostsNoLookup(t *testing.T) {
	w := newWorld(usualLeader(), requested, nil)
	w.failDownload(400)
	frame := w.frame()
	if eachRow(frame, row.hide); !w.follower.Passes(frame) {
		t.Error("it is looked into")
	}
}
