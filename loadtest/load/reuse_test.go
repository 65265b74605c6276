// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/report"
)

func TestPeak(t *testing.T) {
	// Each turn needs one unit.
	const unit = partitionOverhead + leastAllowance
	f := func(phase string, delay time.Duration, want float64) {
		t.Helper()
		s, err := Parse("s.yaml", []byte("name: s\ntargets: [{kind: direct}]\nphases: [{name: p, "+phase+
			", workloads: [{kind: produce, partitions: 1, record_size: 896}]}]"))
		if err != nil {
			t.Fatal(err)
		}
		if got := s.demandOn("main", nil).peak(s.windows("main", delay)) / unit; got != want {
			t.Errorf("%s, with a delay of %v: %v turns on the disks, want %v", phase, delay, got, want)
		}
	}
	f("rounds: 1, duration: 1h", time.Minute, 1)
	f("rounds: 100, duration: 1h", time.Minute, 2)
	f("rounds: 1000000000, duration: 25s", time.Minute, 4)
	f("rounds: 100, duration: 25s", time.Hour, 100)
	f("rounds: 100, duration: 1h, may_end_early: true", time.Minute, 100)
}

// The run writes three times its limit. The simulated disk never loses space.
const soak = `phases:
  - {name: p, rounds: 9, duration: 100ms, workloads: [{kind: produce, rate: 20, partitions: 10, in_flight: 10, configs: {file.delete.delay.ms: "0"}}]}`

func TestSoakReusesTheRoomOfDeletedTopics(t *testing.T) {
	w := startWatched(t, 10<<20)
	r, err := w.run(t, Options{}, soak)
	wantOutcome(t, r, err, report.Passed, "on the disks at one time")
}

func (w *watched) refuseDeletions() {
	w.Kfake().ControlKey(kmsg.DeleteTopics.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		w.Kfake().KeepControl()
		resp := req.ResponseKind().(*kmsg.DeleteTopicsResponse)
		for _, topic := range req.(*kmsg.DeleteTopicsRequest).Topics {
			resp.Topics = append(resp.Topics, kmsg.DeleteTopicsResponseTopic{Topic: topic.Topic, ErrorCode: kerr.TopicDeletionDisabled.Code})
		}
		return resp, nil, true
	})
}

// The shares of the turns count on the room of deleted topics, but the run fits into its limit without that room too.
func TestARunThatFitsNeedsNoRoomBack(t *testing.T) {
	w := startWatched(t, 10<<30)
	w.refuseDeletions()
	const limit = 8 << 20
	r, err := w.run(t, Options{WriteLimit: limit}, `phases:
  - {name: p, rounds: 3, duration: 300ms, workloads: [{kind: group-churn, every: 100ms, partitions: 1, in_flight: 100, configs: {file.delete.delay.ms: "0"}}]}`)
	wantOutcome(t, r, err, report.Passed, "on the disks at one time")
	if written, _ := w.seen(); written > limit {
		t.Errorf("the run has written %d bytes", written)
	}
}

func TestSoakStopsIfDeletionsFail(t *testing.T) {
	w := startWatched(t, 10<<20)
	w.refuseDeletions()
	r, err := w.run(t, Options{}, soak)
	if err == nil || !strings.Contains(err.Error(), "was not deleted: TOPIC_DELETION_DISABLED") {
		t.Fatalf("error %v, want one that names the failed deletion", err)
	}
	if _, names := w.seen(); len(names) > 3 || !strings.Contains(strings.Join(r.Notes, "\n"), "--delete --topic 'load-produce-direct-") {
		t.Errorf("topics %q, notes %q", names, r.Notes)
	}
}
