// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/proxy/replica"
	"tiergate/upstream/lookup"
	"tiergate/upstream/survey"
)

const mib = 1 << 20

// moves is a mover with three partitions, of which number 1 skips the least.
type moves struct {
	*mover
	t      *testing.T
	clock  time.Time
	fenced bool
}

func newMoves(t *testing.T) *moves {
	m := &moves{t: t, clock: time.Unix(1e9, 0)}
	m.mover = &mover{self: 3, note: func(string) {}, now: func() time.Time { return m.clock }, histories: map[lookup.Partition]*history{}}
	m.lookUp = func(_ context.Context, all []*policy.Facts) map[lookup.Partition]bool {
		for _, f := range all {
			f.Config, f.LeaderBytes = placement.TopicConfig{Tiered: true, SegmentBytes: 10 * mib}, 1000*mib
			f.Starting = m.fenced
		}
		return nil
	}
	return m
}

// expect has the replicas fetch after some time. want has C, M or W for each, and - for one that does not fetch.
func (m *moves) expect(after time.Duration, want string) {
	m.t.Helper()
	m.clock = m.clock.Add(after)
	var candidates []replica.Candidate
	for i, pending := range []int64{1000, 900, 1050} {
		if c := (replica.Candidate{Topic: "orders", Replica: 3, LocalStart: 100, LeaderEnd: 1100}); want[i] != '-' {
			c.Partition, c.Pending = int32(i), pending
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
	m.wasRead(&survey.Replica{Read: survey.ReadOK})
	m.expect(time.Second, "M-M")
	if got, want := m.snapshot()[lookup.Partition{Topic: "orders", Index: 1}].saved, int64(800*mib); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	m.leave()
	m.expect(time.Second, "C-C")
}

func TestReplicasWaitForTheBrokersStart(t *testing.T) {
	m := newMoves(t)
	m.fenced = true
	m.expect(0, "WWW")
	m.expect(startPatience-time.Second, "WWW")
	m.expect(time.Second, "WMW")
}

// A broker that still reads the metadata of remote segments builds nothing. The others must not be built at L when it is ready.
func TestOthersWaitWhileTheFirstIsLetGo(t *testing.T) {
	m := newMoves(t)
	m.expect(0, "WMW")
	m.letGo([]lookup.Partition{{Topic: "orders"}, {Topic: "orders", Index: 1}, {Topic: "orders", Index: 2}}, time.Minute)
	m.expect(time.Second, "WCW")
	m.expect(firstLost, "MCW")
}

func TestAnotherReplicaGoesFirst(t *testing.T) {
	m := newMoves(t)
	m.expect(0, "WMW")
	m.event(1, replica.Decided, replica.LaggingReplica)
	m.expect(time.Second, "M-W")
	m.expect(time.Second, "--W")
	m.expect(firstLost, "--M")
	if got := m.snapshot()[lookup.Partition{Topic: "orders", Index: 1}].why; got != "lagging_replica" {
		t.Errorf("got the reason %q", got)
	}
}

func TestAFailedDownloadPausesAllSkips(t *testing.T) {
	m := newMoves(t)
	m.expect(0, "WMW")
	m.event(1, replica.Built, replica.Skipped)
	m.wasRead(&survey.Replica{Read: survey.ReadOK})
	m.expect(time.Second, "M-M")
	for _, pause := range []time.Duration{firstPause, 2 * firstPause} {
		m.event(0, replica.HeldBack, 0)
		m.event(2, replica.HeldBack, 0)
		m.expect(pause-time.Second, "C-C")
		m.expect(time.Second, "M-C")
	}
}

func TestOnlyTheBrokersReplicasMove(t *testing.T) {
	m, c := newMoves(t), (replica.Candidate{Topic: "orders", Replica: 3, LocalStart: 100, Pending: 1000, LeaderEnd: 1100})
	c.Replica = 2
	if got := m.Choose(t.Context(), []replica.Candidate{c}); !slices.Equal(got, []replica.Choice{replica.Copy}) {
		t.Errorf("got %v", got)
	}
}

func TestOthersWaitUntilTheFirstIsRead(t *testing.T) {
	m := newMoves(t)
	m.expect(0, "WMW")
	m.event(1, replica.Built, replica.Skipped)
	m.expect(firstLost, "WWW") // the first does not skip again either
	for _, state := range []survey.State{survey.Unreadable, survey.Unknown} {
		if p, due := m.toRead(); !due || p.Index != 1 {
			t.Fatalf("got %s, %t", p, due)
		}
		m.wasRead(&survey.Replica{State: state})
		m.expect(firstPause, "C-C")
	}
	m.wasRead(&survey.Replica{Read: survey.ReadOK})
	m.expect(0, "M-M")
}

// A replica that its leader lets copy neither moves nor waits, and an earlier reason stays.
func TestACopyIsLeftToKafka(t *testing.T) {
	for before, want := range map[policy.Reason]policy.Reason{"": policy.Copying, policy.NoUploadKnown: policy.Copying, "lagging_replica": "lagging_replica"} {
		m, p := newMoves(t), lookup.Partition{Topic: "orders"}
		m.history(p).why = before
		got := m.Choose(t.Context(), []replica.Candidate{{Topic: "orders", Replica: 3, End: 100, LocalStart: 100, Pending: 1000, LeaderEnd: 1100}})
		if why := m.snapshot()[p].why; got[0] != replica.Copy || why != want {
			t.Errorf("after %q: got %v and %q, want %q", before, got, why, want)
		}
	}
}

func TestASlowLookupHoldsNoFetchUp(t *testing.T) {
	m, release := newMoves(t), make(chan struct{})
	quick, lookups := m.lookUp, 0
	facts := &factSource{known: map[lookup.Partition]*knownFacts{}, lookUp: func(ctx context.Context, all []*policy.Facts) {
		<-release
		lookups++
		quick(ctx, all)
	}, found: m.explainCopies}
	m.lookUp = facts.fill
	m.history(lookup.Partition{Topic: "orders", Index: 2}).why = policy.LargeLocalLog
	m.expect(0, "WWC")
	m.expect(0, "WWC")
	close(release)
	facts.patience = time.Minute
	if m.expect(0, "WMW"); lookups != 1 {
		t.Errorf("%d lookups, want 1", lookups)
	}
}

// The replica fetches once, and is in sync before the lookup ends.
func TestACopyGetsItsReasonFromALateLookup(t *testing.T) {
	for want, config := range map[policy.Reason]placement.TopicConfig{
		policy.Copying: {Tiered: true},
		policy.Unclean: {Tiered: true, Unclean: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			release := make(chan struct{})
			facts := &factSource{patience: factsPatience, known: map[lookup.Partition]*knownFacts{}, lookUp: func(_ context.Context, all []*policy.Facts) {
				<-release
				all[0].Config = config
				all[0].LeaderBytes = 1000 * mib
				all[0].InSync = true
			}}
			m := newMover(policy.Policy{}, 3, facts, func(string) {}, time.Now)
			m.Choose(t.Context(), []replica.Candidate{{Topic: "orders", Replica: 3, Pending: 1000, LeaderEnd: 1100}})
			close(release)
			synctest.Wait()
			if got := m.snapshot()[lookup.Partition{Topic: "orders"}].why; got != want {
				t.Errorf("got the reason %q, want %q", got, want)
			}
			if got := m.copying([]placement.Assigned{{Topic: "orders"}}); got != nil { // The run's view is older than the lookup.
				t.Errorf("got advice for %q", got)
			}
		})
	}
}

func TestAFailedLateLookupKeepsTheReason(t *testing.T) {
	m, p := newMoves(t), lookup.Partition{Topic: "orders"}
	m.history(p).why = policy.Unclean
	m.explainCopies([]*policy.Facts{{Partition: p, Pending: 1000, LeaderEnd: 1100, LeaderBytes: placement.Unknown}})
	if got := m.snapshot()[p].why; got != policy.Unclean {
		t.Errorf("got the reason %q, want %q", got, policy.Unclean)
	}
}

func TestAFinishedCopyGetsNoAdvice(t *testing.T) {
	m := newMoves(t)
	expect := func(when string, inSync bool, want ...string) {
		t.Helper()
		if got := m.copying([]placement.Assigned{{Topic: "orders", InSync: inSync}}); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
	}
	for range 2 { // The broker loses its disk a second time.
		m.Choose(t.Context(), []replica.Candidate{{Topic: "orders", Replica: 3, Pending: 1000, LeaderEnd: 1100}})
		expect("during the copy", false, "orders-0")
		expect("after the copy", true)
		expect("after the broker has stopped", false)
	}
}
