// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"tiergate/cmd/tiergate/internal/placement"
	"tiergate/cmd/tiergate/internal/policy"
	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/lookup"
	"tiergate/internal/number"
	"tiergate/internal/replica"
	"tiergate/internal/survey"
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
	// held: it was last told to wait or to move. That was at the time asked, when its log ended at end.
	held  bool
	asked time.Time
	end   int64
	// free is the time until which it is left to Kafka, since it made no progress.
	free time.Time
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
	// lookUp completes facts that have only their offsets, and returns those that it will have only later.
	lookUp func(context.Context, []*policy.Facts) (late map[lookup.Partition]bool)
	note   func(string)
	now    func() time.Time

	mu      sync.Mutex
	fates   map[lookup.Partition]*fate
	proven  bool
	leaving bool
	// denied: the broker's principal may not look up a topic, not even its name.
	denied bool
	// moved is when a replica was last chosen, and built when one last completed its skip.
	moved, built time.Time
	// first is the replica that is to prove it, and firstSeen its last Fetch; zero without one.
	first     lookup.Partition
	firstSeen time.Time
	// readAt is when the records that the first has skipped are to be read; zero before its skip.
	readAt     time.Time
	unreadable bool
	// The others wait until waitEnd, which is zero before the first try.
	waitEnd time.Time
	// startEnd is when they stop waiting for the broker's start; zero unless it is starting.
	startEnd time.Time
	refusals int
	pause    time.Duration
	pauseEnd time.Time
	pauseWhy policy.Reason
}

func newMover(p policy.Policy, self int32, facts *factSource, note func(string), now func() time.Time) *mover {
	return &mover{policy: p, self: self, lookUp: facts.fill, note: note, now: now, fates: map[lookup.Partition]*fate{}}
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
	var late map[lookup.Partition]bool
	if len(open) > 0 {
		late = m.lookUp(ctx, open)
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	var wanted []*policy.Facts
	for i := range all {
		switch p := all[i].Partition; {
		case reasons[i] != "":
		case late[p]:
			reasons[i] = m.against(p)
		default:
			if reasons[i] = cmp.Or(m.policy.Against(&all[i]), m.against(all[i].Partition)); reasons[i] == "" {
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
		case late[f.Partition]:
			// It ends below X, so it is not in sync. One that copies for a reason goes on with that.
			if fate.held || fate.why == "" {
				choices[i] = replica.Wait
			}
		case starting:
			choices[i] = replica.Wait
		case m.proven || f.Partition == m.first && m.readAt.IsZero():
			// At a retry the replica may have dropped its log already.
			fate.expected = saving{f.Saved(), max(f.Dropped(), fate.expected.dropped)}
			choices[i], fate.chosen, m.moved = replica.Move, true, m.now()
		default:
			if fate.why = cmp.Or(fate.why, policy.Unproven); m.now().Before(m.waitEnd) {
				choices[i] = replica.Wait
			}
		}
		fate.held, fate.asked, fate.end = choices[i] != replica.Copy, m.now(), f.End
	}
	return choices
}

// against returns why this run leaves a replica to Kafka for now, or "".
func (m *mover) against(p lookup.Partition) policy.Reason {
	switch now := m.now(); {
	case now.Before(m.pauseEnd):
		return m.pauseWhy
	case now.Before(m.fate(p).free):
		return cmp.Or(m.fate(p).why, policy.NoProgress)
	}
	return ""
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
	case m.proven || len(wanted) == 0 || !m.readAt.IsZero():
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
	switch outcome := e.Decision.Outcome; {
	case e.Replica != m.self:
	case f == nil || !f.chosen:
		// A replica whose lookups fail never gets to Choose.
		if e.Kind != replica.Decided || outcome != replica.Denied && outcome != replica.Failed {
			return
		}
		if e.Topic != "" {
			m.fate(p).copied(policy.Reason(outcome.String()))
		}
		m.denied = m.denied || e.Topic == "" && outcome == replica.Denied
	case e.Kind == replica.Built:
		f.total.add(f.expected)
		f.start, f.chosen, f.held, f.expected, m.built = e.Decision.Start, false, false, saving{}, now
		if !m.proven && m.readAt.IsZero() {
			m.first, m.readAt = p, now
		}
	case e.Kind == replica.HeldBack && e.Reason == replica.NoEpochs:
		f.why, f.chosen, f.held, f.expected = policy.Unproven, false, false, saving{}
		m.pauseSkips(policy.Unproven, fmt.Sprintf("The broker could not read the leader epochs of %s from remote storage: see its log.", p))
	case e.Kind == replica.Decided && e.Decision.Outcome == replica.NotBuilt:
		// Its next Fetch may show that it has dropped its log, so no other replica goes first yet.
		if f.why, f.held = policy.Reason(e.Decision.Outcome.String()), false; p == m.first {
			m.firstSeen = now
		}
	case e.Kind == replica.Decided && e.Decision.Outcome != replica.Skipped:
		f.copied(policy.Reason(e.Decision.Outcome.String()))
		if f.chosen, f.held = false, false; p != m.first || !m.readAt.IsZero() {
			return
		}
		m.first, m.firstSeen = lookup.Partition{}, time.Time{}
		if m.refusals++; m.refusals >= maxRefusals {
			m.waitEnd = now
		}
	}
}

// pauseSkips leaves all replicas to Kafka for a while. Afterwards one goes first again.
func (m *mover) pauseSkips(why policy.Reason, cause string) {
	now := m.now()
	if now.Before(m.pauseEnd) {
		return // the same outage
	}
	m.pause = min(max(2*m.pause, firstPause), maxPause)
	m.proven, m.waitEnd, m.pauseEnd, m.pauseWhy = false, now, now.Add(m.pause), why
	if m.readAt.IsZero() {
		m.first, m.firstSeen = lookup.Partition{}, time.Time{}
	}
	m.note(fmt.Sprintf("%s Nothing skips for %s.", cause, number.Duration(m.pause)))
}

// slow pauses the skips, since a download has held up other replicas.
func (m *mover) slow(cause string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.leaving {
		m.pauseSkips(policy.SlowStorage, cause)
	}
}

// letGo leaves replicas to Kafka for a while, and no other waits for the first skip any longer.
func (m *mover) letGo(replicas []lookup.Partition, d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var names []string
	now := m.now()
	for _, p := range replicas {
		if f := m.fate(p); !now.Before(f.free) {
			f.free, m.waitEnd, names = now.Add(d), now, append(names, p.String())
			if f.chosen {
				f.why = policy.NoProgress
			}
		}
	}
	if len(names) > 0 {
		m.note(fmt.Sprintf("No progress for %s in %s. tiergate lets go, and tries again later.", number.Duration(d), terminal.Listed(names)))
	}
}

// toRead returns the first replica, if its skipped records are to be read now.
func (m *mover) toRead() (lookup.Partition, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.first, !m.readAt.IsZero() && !m.now().Before(m.readAt)
}

// wasRead takes the result for toRead. A read that shows nothing does not stop the skips, and does not resume them.
func (m *mover) wasRead(s *survey.Replica) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch now := m.now(); {
	case s.Read == survey.ReadOK:
		m.note(fmt.Sprintf("%s has skipped, and the broker delivers its records from remote storage.", m.first))
	case s.State == survey.Unreadable || m.unreadable:
		if !m.unreadable {
			m.note(fmt.Sprintf("%s has skipped, but the broker cannot read its records from remote storage (%v): see its log. "+
				"No other replica skips until it can.", m.first, s.Err))
		}
		m.unreadable, m.waitEnd, m.readAt = true, now, now.Add(firstPause)
		return
	default:
		m.note(fmt.Sprintf("%s has skipped, so the broker can read leader epochs from remote storage. Its records are read at the end.", m.first))
	}
	m.proven, m.unreadable, m.first, m.firstSeen, m.readAt = true, false, lookup.Partition{}, time.Time{}, time.Time{}
}

func (m *mover) lastBuilt() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.built
}

func (m *mover) wasDenied() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.denied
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
