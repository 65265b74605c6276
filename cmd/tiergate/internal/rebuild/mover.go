// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"tiergate/cmd/tiergate/internal/placement"
	"tiergate/cmd/tiergate/internal/policy"
	"tiergate/internal/lookup"
	"tiergate/internal/number"
	"tiergate/internal/replica"
)

const (
	// proofPatience is how long other replicas wait for the first skip. They are copied afterwards,
	// and skip once it has succeeded.
	proofPatience = 30 * time.Second
	// maxRefusals is how many first skips may be unsafe before the others stop waiting.
	maxRefusals = 5
	// firstLost is the time without a Fetch after which another replica takes the place of the first.
	firstLost = 10 * time.Second
	// firstPause is the time without skips after a failed download. It doubles, since each try drops a log.
	firstPause = time.Minute
	maxPause   = time.Hour
)

// fate is what has become of one replica.
type fate struct {
	// why it was last copied, unless it skipped.
	why policy.Reason
	// chosen: it was sent to X, and the result is not known. expected is what that saves and drops.
	chosen   bool
	expected saving
	// start is the offset of its last skip, 0 without one, and total what its skips saved and dropped.
	start int64
	total saving
}

// saving has estimates, in bytes.
type saving struct{ saved, dropped int64 }

func (s *saving) add(t saving) { s.saved, s.dropped = s.saved+t.saved, s.dropped+t.dropped }

// mover is the replica.Mover of a run. A follower drops its log before it reads remote storage, so
// one replica goes first, and the others follow when it has proved that the broker can.
type mover struct {
	policy policy.Policy
	self   int32
	// lookUp completes facts that have only their offsets.
	lookUp func(context.Context, []*policy.Facts)
	note   func(string)
	now    func() time.Time

	mu      sync.Mutex
	fates   map[lookup.Partition]*fate
	proven  bool
	leaving bool
	// moved is when a replica was last chosen.
	moved time.Time
	// first is the replica that is to prove it, and firstSeen its last Fetch; zero without one.
	first     lookup.Partition
	firstSeen time.Time
	// The others wait until waitEnd, which is zero before the first try.
	waitEnd time.Time
	// startEnd is when they stop waiting for the broker's start; zero unless it is starting.
	startEnd time.Time
	refusals int
	pause    time.Duration
	pauseEnd time.Time
}

func (m *mover) fate(p lookup.Partition) *fate {
	if m.fates[p] == nil {
		m.fates[p] = &fate{}
	}
	return m.fates[p]
}

// copied notes a reason. Each copy ends with little to go, which does not replace why it was needed.
func (f *fate) copied(why policy.Reason) {
	if late := why == policy.InSync || why == policy.NothingToSkip || why == policy.SmallSaving || why == policy.LargeLocalLog; !late || f.why == "" {
		f.why = why
	}
}

// Choose implements replica.Mover.
func (m *mover) Choose(ctx context.Context, candidates []replica.Candidate) []replica.Choice {
	all, reasons := make([]policy.Facts, len(candidates)), make([]policy.Reason, len(candidates))
	var open []*policy.Facts
	for i, c := range candidates {
		all[i] = policy.Facts{
			Assigned: placement.Assigned{Partition: lookup.Partition{Topic: c.Topic, Index: c.Partition}},
			End:      c.End, LogStart: c.LogStart, LocalStart: c.LocalStart, Pending: c.Pending, LeaderEnd: c.LeaderEnd,
		}
		if reasons[i] = m.policy.ByOffsets(&all[i]); c.Replica != m.self {
			reasons[i] = policy.NotChosen
		}
		if reasons[i] == "" {
			open = append(open, &all[i])
		}
	}
	if len(open) > 0 {
		m.lookUp(ctx, open)
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	var wanted []*policy.Facts
	for i := range all {
		if reasons[i] == "" {
			if reasons[i] = m.policy.Against(&all[i]); reasons[i] == "" {
				wanted = append(wanted, &all[i])
			}
		}
	}
	starting := m.starting(wanted)
	if !starting {
		m.pickFirst(wanted)
	}
	choices := make([]replica.Choice, len(all))
	for i := range all {
		f, fate := &all[i], m.fate(all[i].Partition)
		switch {
		case m.leaving:
		case reasons[i] != "":
			fate.copied(reasons[i])
		case starting:
			choices[i] = replica.Wait
		case m.proven || f.Partition == m.first:
			// At a retry the replica may have dropped its log already.
			fate.expected = saving{f.Saved(), max(f.Dropped(), fate.expected.dropped)}
			choices[i], fate.chosen, m.moved = replica.Move, true, m.now()
		default:
			if fate.why = cmp.Or(fate.why, policy.Unproven); m.now().Before(m.waitEnd) {
				choices[i] = replica.Wait
			}
		}
	}
	return choices
}

// starting reports whether replicas wait for the broker's start. It reads the metadata of remote segments only afterwards.
func (m *mover) starting(wanted []*policy.Facts) bool {
	if len(wanted) == 0 {
		return false
	}
	if !wanted[0].Starting {
		m.startEnd = time.Time{}
	} else if m.startEnd.IsZero() {
		m.startEnd = m.now().Add(proofPatience)
	}
	return m.now().Before(m.startEnd)
}

// pickFirst chooses the replica that has the least to lose, unless one is under way.
func (m *mover) pickFirst(wanted []*policy.Facts) {
	now := m.now()
	switch {
	case m.proven || len(wanted) == 0 || now.Before(m.pauseEnd):
		return
	case slices.ContainsFunc(wanted, func(f *policy.Facts) bool { return f.Partition == m.first }):
	case now.Sub(m.firstSeen) < firstLost:
		return
	default:
		m.first = slices.MinFunc(wanted, func(a, b *policy.Facts) int { return int(a.Dropped() - b.Dropped()) }).Partition
	}
	if m.firstSeen = now; m.waitEnd.IsZero() {
		m.waitEnd = now.Add(proofPatience)
	}
}

// Observe implements replica.Mover.
func (m *mover) Observe(e replica.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p, now := lookup.Partition{Topic: e.Topic, Index: e.Partition}, m.now()
	f := m.fates[p]
	if f == nil || !f.chosen || e.Replica != m.self {
		return
	}
	switch {
	case e.Kind == replica.Built:
		f.total.add(f.expected)
		f.start, f.chosen, f.expected = e.Decision.Start, false, saving{}
		if !m.proven {
			m.note(fmt.Sprintf("%s has skipped, so the broker can read remote storage.", p))
		}
		m.proven, m.first, m.firstSeen = true, lookup.Partition{}, time.Time{}
	case e.Kind == replica.HeldBack && e.Reason == replica.NoEpochs:
		f.why, f.chosen, f.expected = policy.Unproven, false, saving{}
		if now.Before(m.pauseEnd) {
			return // the same outage
		}
		m.pause = min(max(2*m.pause, firstPause), maxPause)
		m.proven, m.first, m.firstSeen, m.waitEnd, m.pauseEnd = false, lookup.Partition{}, time.Time{}, now, now.Add(m.pause)
		m.note(fmt.Sprintf("The broker could not read the leader epochs of %s from remote storage: see its log. Nothing skips for %s.", p, number.Duration(m.pause)))
	case e.Kind == replica.Decided && e.Decision.Outcome == replica.NotBuilt:
		// Its next Fetch may show that it has dropped its log, so no other replica goes first yet.
		if f.why = policy.Reason(e.Decision.Outcome.String()); p == m.first {
			m.firstSeen = now
		}
	case e.Kind == replica.Decided && e.Decision.Outcome != replica.Skipped:
		f.copied(policy.Reason(e.Decision.Outcome.String()))
		if f.chosen = false; p != m.first {
			return
		}
		m.first, m.firstSeen = lookup.Partition{}, time.Time{}
		if m.refusals++; m.refusals >= maxRefusals {
			m.waitEnd = now
		}
	}
}

// leave takes back the skips that are under way, and begins no other.
func (m *mover) leave() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leaving = true
}

func (m *mover) choseWithin(d time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now().Sub(m.moved) < d
}

// snapshot returns a copy of the fates.
func (m *mover) snapshot() map[lookup.Partition]fate {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := make(map[lookup.Partition]fate, len(m.fates))
	for p, f := range m.fates {
		all[p] = *f
	}
	return all
}

// complete adds the ISR, the topic's config and the sizes to facts. Nothing is cached: the follower's
// retries are a second apart, and a copy changes the sizes.
func complete(ctx context.Context, c *placement.Cluster, all []*policy.Facts) {
	byID, topics := map[lookup.Partition]*policy.Facts{}, map[string]bool{}
	for _, f := range all {
		f.LeaderBytes, f.OwnBytes, byID[f.Partition], topics[f.Topic] = placement.Unknown, placement.Unknown, f, true
	}
	names := slices.Sorted(maps.Keys(topics))
	configs := c.Configs(ctx, names)
	for _, f := range all {
		f.Config = configs[f.Topic]
	}
	v, err := c.Describe(ctx, c.Client, names)
	if err != nil {
		return
	}
	for _, f := range all {
		f.Starting = !v.Lists(c.Self)
	}
	replicas := slices.DeleteFunc(v.Replicas, func(a placement.Assigned) bool { return byID[a.Partition] == nil })
	var kept []lookup.Partition
	for _, a := range replicas {
		if byID[a.Partition].Assigned = a; byID[a.Partition].KeepsLog() {
			kept = append(kept, a.Partition)
		}
	}
	placement.EachLeader(replicas, func(leader int32, partitions []lookup.Partition) {
		sizes, _ := c.Sizes(ctx, leader, partitions) // they stay unknown
		for _, p := range partitions {
			byID[p].LeaderBytes = sizes.Of(p)
		}
	})
	if len(kept) > 0 && v.Lists(c.Self) {
		ctx, cancel := context.WithTimeout(ctx, time.Second) // the Fetch waits, and dropped has an estimate
		defer cancel()
		sizes, _ := c.Sizes(ctx, c.Self, kept)
		for _, p := range kept {
			byID[p].OwnBytes = sizes.Of(p)
		}
	}
}
