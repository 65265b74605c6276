// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"maps"
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

// fleet is a leader of many partitions, whose probes take simulated time.
type fleet struct {
	segments
	r      *rand.Rand
	closed map[int32]bool
	// rollsEvery is the mean time between two rolls of one partition, or 0. A probe takes at least latency.
	rollsEvery, latency time.Duration
	spent               time.Duration
	requests            int
}

func (f *fleet) probe(_ context.Context, questions []question, _ horizon, wait time.Duration) (timing, map[*Partition]error, error) {
	f.requests++
	took := wait
	for _, q := range questions {
		if f.closed[q.Partition.Partition] {
			took = 0
		}
	}
	if roll := time.Duration(f.r.ExpFloat64() * float64(f.rollsEvery) / float64(len(questions))); f.rollsEvery > 0 && roll < took {
		f.closed[questions[f.r.IntN(len(questions))].Partition.Partition] = true
		took = roll
	}
	took += f.latency
	f.spent += took
	switch {
	case took > wait*3/2:
		return late, nil, nil
	case took >= wait*9/10:
		return punctual, nil, nil
	}
	return early, nil, nil
}

func TestInquiry(t *testing.T) {
	for name, c := range map[string]struct {
		partitions, closed  int
		rollsEvery, latency time.Duration
		// rounds is how many it may take to answer for all partitions, and spent is the most time in one of them.
		rounds int
		spent  time.Duration
	}{
		"healthy":                 {partitions: 4000, rounds: 1, spent: confirmWait},
		"one among many":          {partitions: 4000, closed: 1, rounds: 1, spent: 2 * time.Second},
		"segments that roll":      {partitions: 4000, closed: 17, rollsEvery: time.Hour, rounds: 1, spent: 6 * time.Second},
		"segments that roll fast": {partitions: 4000, closed: 100, rollsEvery: 10 * time.Minute, rounds: 3, spent: evidenceTime},
		"an outage":               {partitions: 4000, closed: 4000, rounds: 4000/searchesPerRound + 1, spent: evidenceTime},
		"a slow leader":           {partitions: 100, closed: 1, latency: 200 * time.Millisecond, rounds: 1, spent: evidenceTime},
		"a very slow leader":      {partitions: 1, closed: 1, latency: 2 * time.Second, rounds: 1, spent: evidenceTime},
	} {
		f := &fleet{r: rand.New(rand.NewPCG(1, 2)), closed: map[int32]bool{}, rollsEvery: c.rollsEvery, latency: c.latency}
		for _, i := range f.r.Perm(c.partitions)[:c.closed] {
			f.closed[int32(i)] = true
		}
		closedBefore := maps.Clone(f.closed)
		b := &broker{segments: f, configs: map[string]topicConfig{"t": {segmentMs: math.MaxInt64}}}
		var all []*Partition
		for i := range int32(c.partitions) {
			all = append(all, &Partition{Topic: "t", Partition: i, LatestTiered: -1, End: 10})
		}
		now := time.Now()
		for range c.rounds {
			now = now.Add(time.Second)
			f.spent, f.requests = 0, 0
			for _, p := range all {
				p.observe(instantOf(now))
			}
			newInquiry(b).ask(t.Context(), b.questions(all, func() time.Time { return now }), logEnd)
			if f.spent > c.spent || f.requests > searchesPerRound+confirmationsPerRound {
				t.Errorf("%s: a round takes %v and %d requests", name, f.spent, f.requests)
			}
		}
		wrong := where(all, func(p *Partition) bool {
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
