// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"tiergate/internal/replica"
)

const mib = 1 << 20

// usual is an empty replica. Each offset has 1 MiB, and a segment 10.
func usual() facts {
	return facts{
		assigned:  assigned{partitionID: partitionID{"orders", 0}},
		Candidate: replica.Candidate{Topic: "orders", Replica: 3, LocalStart: 100, Pending: 1000, LeaderEnd: 1100},
		config:    topicConfig{tiered: true, segmentBytes: 10 * mib}, leaderBytes: 1000 * mib, ownBytes: unknown,
	}
}

func TestPolicy(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*facts, *policy)
		want   reason
	}{
		"empty":                       {func(*facts, *policy) {}, ""},
		"wholly local":                {func(f *facts, _ *policy) { f.LocalStart = 0 }, ""},
		"half copied":                 {func(f *facts, _ *policy) { f.End, f.ownBytes = 550, 450*mib }, ""},
		"one small segment":           {func(f *facts, _ *policy) { f.Pending = 102 }, ""},
		"a log that Kafka would drop": {func(f *facts, _ *policy) { f.End, f.ownBytes = 99, 1<<40 }, ""},
		"chosen":                      {func(_ *facts, p *policy) { p.topics = []string{"x", "ord*"} }, ""},
		"in sync":                     {func(f *facts, _ *policy) { f.inSync = true }, inSync},
		"other topics":                {func(_ *facts, p *policy) { p.topics = []string{"order"} }, notChosen},
		"excluded":                    {func(_ *facts, p *policy) { p.topics, p.excluded = []string{"*"}, []string{"order?"} }, notChosen},
		"not tiered":                  {func(f *facts, _ *policy) { f.config.tiered = false }, notTiered},
		"unclean":                     {func(f *facts, _ *policy) { f.config.unclean = true }, unclean},
		"no config":                   {func(f *facts, _ *policy) { f.config.err = errors.New("denied") }, notKnown},
		"no size":                     {func(f *facts, _ *policy) { f.leaderBytes = unknown }, notKnown},
		"no end":                      {func(f *facts, _ *policy) { f.End = unknown }, notKnown},
		"a new leader":                {func(f *facts, _ *policy) { f.Pending = unknown }, noUploadKnown},
		"past the upload":             {func(f *facts, _ *policy) { f.End = 1000 }, nothingToSkip},
		"less than a segment":         {func(f *facts, _ *policy) { f.End, f.ownBytes = 991, mib }, smallSaving},
		"less than --min-saving":      {func(_ *facts, p *policy) { p.minSaving = 901 * mib }, smallSaving},
		"nearly copied":               {func(f *facts, _ *policy) { f.End, f.ownBytes = 900, 800*mib }, largeLocalLog},
		"its size is unknown":         {func(f *facts, _ *policy) { f.End = 900 }, largeLocalLog},
	} {
		f, p := usual(), policy{minSaving: mib}
		if c.change(&f, &p); p.against(&f) != c.want {
			t.Errorf("%s: got %q, want %q", name, p.against(&f), c.want)
		}
	}
}

func TestEveryOutcomeHasASentence(t *testing.T) {
	for o := replica.Skipped + 1; o < replica.Outcomes; o++ {
		if sentences[reason(o.String())] == "" {
			t.Errorf("%s has none", o)
		}
	}
}

// moves is a mover with three partitions, of which number 1 has the least to lose.
type moves struct {
	*mover
	t      *testing.T
	clock  time.Time
	fenced bool
}

func newMoves(t *testing.T) *moves {
	m := &moves{t: t, clock: time.Unix(1e9, 0)}
	m.mover = &mover{self: 3, note: func(string) {}, now: func() time.Time { return m.clock }, fates: map[partitionID]*fate{}}
	m.lookUp = func(_ context.Context, all []*facts) {
		for _, f := range all {
			f.config, f.leaderBytes, f.ownBytes = usual().config, usual().leaderBytes, (f.End-f.LocalStart)*mib
			f.starting = m.fenced
		}
	}
	return m
}

// expect has the replicas fetch after some time. want has C, M or W for each, and - for one that does not fetch.
func (m *moves) expect(after time.Duration, want string) {
	m.t.Helper()
	m.clock = m.clock.Add(after)
	var candidates []replica.Candidate
	for i, end := range []int64{300, 200, 400} {
		if c := usual().Candidate; want[i] != '-' {
			c.Partition, c.End = int32(i), end
			candidates = append(candidates, c)
		}
	}
	got := []byte("---")
	for i, choice := range m.Choose(m.t.Context(), candidates) {
		got[candidates[i].Partition] = map[replica.Choice]byte{replica.Copy: 'C', replica.Move: 'M', replica.Wait: 'W'}[choice]
	}
	if string(got) != want {
		m.t.Fatalf("got %s, want %s", got, want)
	}
}

func (m *moves) event(partition int32, kind replica.EventKind, outcome replica.Outcome) {
	m.Observe(replica.Event{Kind: kind, Topic: "orders", Partition: partition, Replica: 3, Reason: replica.NoEpochs, Decision: replica.Decision{Outcome: outcome, Start: 1000}})
}

func TestOneReplicaGoesFirst(t *testing.T) {
	m := newMoves(t)
	m.expect(0, "WMW")
	m.expect(time.Second, "W-W")
	m.expect(proofPatience, "CMC")
	m.event(1, replica.Built, replica.Skipped)
	m.expect(time.Second, "M-M")
	if got, want := m.snapshot()[partitionID{"orders", 1}].total, (saving{800 * mib, 100 * mib}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	m.leave()
	m.expect(time.Second, "C-C")
}

func TestReplicasWaitForTheBrokersStart(t *testing.T) {
	m := newMoves(t)
	m.fenced = true
	m.expect(0, "WWW")
	m.expect(proofPatience-time.Second, "WWW")
	m.expect(time.Second, "WMW")
}

func TestAnotherReplicaGoesFirst(t *testing.T) {
	m := newMoves(t)
	m.expect(0, "WMW")
	m.event(1, replica.Decided, replica.LaggingReplica)
	m.expect(time.Second, "M-W")
	m.expect(time.Second, "--W")
	m.expect(firstLost, "--M")
	if got := m.snapshot()[partitionID{"orders", 1}].why; got != "lagging_replica" {
		t.Errorf("got the reason %q", got)
	}
}

func TestAFailedDownloadPausesAllSkips(t *testing.T) {
	m := newMoves(t)
	m.expect(0, "WMW")
	m.event(1, replica.Built, replica.Skipped)
	m.expect(time.Second, "M-M")
	for _, pause := range []time.Duration{firstPause, 2 * firstPause} {
		m.event(0, replica.HeldBack, 0)
		m.event(2, replica.HeldBack, 0)
		m.expect(pause-time.Second, "C-C")
		m.expect(time.Second, "M-C")
	}
}

func TestOnlyTheBrokersReplicasMove(t *testing.T) {
	m, c := newMoves(t), usual().Candidate
	c.Replica = 2
	if got := m.Choose(t.Context(), []replica.Candidate{c}); !slices.Equal(got, []replica.Choice{replica.Copy}) {
		t.Errorf("got %v", got)
	}
}
