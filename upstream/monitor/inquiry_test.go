// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
)

// fleet is a leader of many partitions, whose probes take simulated time.
type fleet struct {
	*broker
	r      *rand.Rand
	all    []*Partition
	now    time.Time
	closed map[int32]bool
	// rollsEvery is the mean time between two rolls of one partition, or 0. Partitions get records unless they are idle.
	rollsEvery   time.Duration
	idle, noRead bool
	// stalls is how many of the next probes take their whole wait in any case.
	stalls int
	// Each response has a batch of that size, and takes download.
	batch    []byte
	download time.Duration
	// The partitions below oversized have a batch of 3 MB instead, which is above fetch.max.bytes.
	oversized int32

	// These count one round.
	took                              time.Duration
	requests, bytes, denials, largest int
}

func newFleet(partitions, closed, topics int) *fleet {
	f := &fleet{broker: newBroker(0), r: rand.New(rand.NewPCG(1, 2)), closed: map[int32]bool{}, now: time.Now()}
	f.segments, f.configs, f.belowFetchMax = f, map[string]topicConfig{}, math.MaxInt32
	for _, i := range f.r.Perm(partitions)[:closed] {
		f.closed[int32(i)] = true
	}
	for i := range partitions {
		p := &Partition{Topic: fmt.Sprint(i * topics / partitions), Partition: int32(i), LatestTiered: -1, End: 10}
		f.configs[p.Topic] = topicConfig{segmentMs: math.MaxInt64}
		f.all = append(f.all, p)
	}
	return f
}

func (*fleet) ends(context.Context, []*Partition, horizon) ([]lookup.Offset, error) { return nil, nil }

func (*fleet) metadataLogs(context.Context) ([]*Partition, error) { return nil, nil }

func (f *fleet) fetch(_ context.Context, questions []question, _ horizon, _ int32, wait time.Duration) (fetched, error) {
	f.requests++
	f.largest = max(f.largest, len(questions))
	if f.noRead {
		failed, topics := map[*Partition]error{}, map[string]bool{}
		for _, q := range questions {
			failed[q.Partition] = kerr.TopicAuthorizationFailed
			topics[q.Topic] = true
		}
		f.denials += len(topics)
		return fetched{failed: failed}, nil
	}
	if questions[0].Partition.Partition < f.oversized {
		return fetched{records: make([]byte, 3e6)}, nil
	}
	waited := wait
	for _, q := range questions {
		if f.closed[q.Partition.Partition] && q.offset == q.backlog.First {
			waited = 0
		}
	}
	if roll := time.Duration(f.r.ExpFloat64() * float64(f.rollsEvery) / float64(len(questions))); f.rollsEvery > 0 && roll < waited {
		f.closed[questions[f.r.IntN(len(questions))].Partition.Partition] = true
		waited = roll
	}
	if f.stalls > 0 {
		f.stalls--
		waited = wait
	}
	f.bytes += len(f.batch)
	f.took += waited + f.latency + f.download
	f.deadline = time.Now().Add(time.Hour)
	if f.took >= evidenceTime {
		f.deadline = time.Time{}
	}
	return fetched{waited: waited + f.latency, transfer: f.download, records: f.batch}, nil
}

func (f *fleet) round(t *testing.T) {
	f.now = f.now.Add(30 * time.Second)
	f.took, f.requests, f.bytes, f.denials, f.largest = 0, 0, 0, 0, 0
	for _, p := range f.all {
		if !f.idle {
			p.End++
		}
		p.observe(instantOf(f.now), instantOf(f.now), after)
	}
	f.gather(t.Context(), f.all, func() time.Time { return f.now })
}

func TestInquiry(t *testing.T) {
	const far = 100 * time.Millisecond
	for name, c := range map[string]struct {
		partitions, closed, batch     int
		rollsEvery, latency, download time.Duration
		// rounds is how many it may take until each partition is on time, or has a proved closed segment.
		rounds int
	}{
		"healthy":                 {partitions: 4000, rounds: 1},
		"one among many":          {partitions: 4000, closed: 1, rounds: 1},
		"segments that roll":      {partitions: 4000, closed: 17, rollsEvery: time.Hour, rounds: 2},
		"segments that roll fast": {partitions: 4000, closed: 100, rollsEvery: 10 * time.Minute, rounds: 3},
		"an outage":               {partitions: 4000, closed: 4000, rounds: 9},
		"far away":                {partitions: 1000, latency: far, rounds: 1},
		"far away, and rolling":   {partitions: 1000, closed: 5, rollsEvery: time.Hour, latency: far, rounds: 2},
		"a very slow leader":      {partitions: 1, closed: 1, latency: 2 * time.Second, rounds: 1},
		"large batches":           {partitions: 1000, closed: 1, batch: 1e6, rounds: 4},
		"a slow link":             {partitions: 100, closed: 1, batch: 1e6, download: 4 * time.Second, rounds: 4},
		"batches above a budget":  {partitions: 16, closed: 1, batch: 9 << 20, rounds: 20},
	} {
		f := newFleet(c.partitions, c.closed, 1)
		f.rollsEvery, f.latency, f.download, f.batch = c.rollsEvery, c.latency, c.download, make([]byte, c.batch)
		closedBefore := maps.Clone(f.closed)
		for range c.rounds {
			f.round(t)
			if f.requests > documentedFetches+1 || f.bytes > documentedBytes+2*c.batch || f.largest > documentedProbe {
				t.Errorf("%s: a round has %d requests, %d bytes, and a probe of %d partitions", name, f.requests, f.bytes, f.largest)
			}
		}
		wrong := where(f.all, func(p *Partition) bool {
			if p.backlog.proved() {
				return !f.closed[p.Partition]
			}
			return !p.backlog.onTime() || closedBefore[p.Partition]
		})
		if len(wrong) > 0 {
			t.Errorf("%s: %d partitions have no answer, or a wrong one", name, len(wrong))
		}
	}
}

// A first verdict does not rest on one response that happens to take as long as the wait.
func TestStallIsNoWait(t *testing.T) {
	f := newFleet(10, 1, 1)
	f.stalls = 1
	f.round(t)
	for _, p := range f.all {
		if closed := f.closed[p.Partition]; p.backlog.proved() != closed || p.backlog.onTime() == closed {
			t.Errorf("partition %d: proved %t, on time %t; its segment is closed: %t", p.Partition, p.backlog.proved(), p.backlog.onTime(), closed)
		}
	}
}

func TestOversizedBatchesDoNotStarveOthers(t *testing.T) {
	f := newFleet(6, 0, 1)
	f.oversized, f.belowFetchMax = 2, leastFetchMax-1
	for round := range 10 {
		f.round(t)
		for _, p := range f.all {
			want := overdue.Verdict{State: overdue.OnTime}
			if p.Partition < f.oversized {
				want = overdue.Without(overdue.LargeBatch)
			}
			if got := p.verdictBy(f.configs[p.Topic]); got != want && round >= 3 {
				t.Fatalf("round %d, partition %d: %+v, want %+v", round, p.Partition, got, want)
			}
		}
	}
}

func TestIdlePartitionsShareProbes(t *testing.T) {
	f := newFleet(4000, 0, 1)
	f.idle = true
	for range 3 { // The first two rounds confirm their verdicts.
		f.round(t)
	}
	if f.requests != 4000/documentedIdleProbe {
		t.Errorf("%d probes, want %d", f.requests, 4000/documentedIdleProbe)
	}
}

func TestDenialsPauseProbesAndAges(t *testing.T) {
	const topics, rounds = 100, 19
	f := newFleet(300, 0, topics)
	f.noRead = true
	denials := 0
	for range rounds {
		f.round(t)
		f.readAges(t.Context(), f.all)
		denials += f.denials
	}
	if want := topics + rounds - 1; denials != want {
		t.Errorf("%d denials, want %d", denials, want)
	}
	f.noRead = false
	f.round(t)
	f.round(t)
	if len(f.denied.All()) > 0 {
		t.Errorf("%d topics are still left alone", len(f.denied.All()))
	}
}

func TestAgesLeaveBytesForVerdicts(t *testing.T) {
	f := newFleet(120, 0, 1)
	f.batch = make([]byte, 1e6)
	for range 3 {
		f.round(t)
		f.readAges(t.Context(), f.all)
		unknown := where(f.all, func(p *Partition) bool { return !p.backlog.onTime() })
		if len(unknown) > 0 || f.bytes > documentedBytes/2+len(f.batch) {
			t.Errorf("%d partitions are unknown after %d bytes", len(unknown), f.bytes)
		}
	}
}
