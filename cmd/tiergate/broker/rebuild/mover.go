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

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/internal/output"
	"tiergate/proxy/replica"
	"tiergate/upstream/lookup"
	"tiergate/upstream/survey"
)

const (
	// startPatience is how long replicas wait for the broker to be listed.
	startPatience = 30 * time.Second
	// proofPatience is how long other replicas wait for the first skip. Kafka builds them afterwards, which ends their chance.
	// A broker that has just started can build none until it has read the metadata of remote segments, which can take minutes.
	proofPatience = 5 * time.Minute
	// maxRefusals is how many first skips may be unsafe before the others stop waiting.
	maxRefusals = 5
	// firstLost is the time without a Fetch after which another replica takes the place of the first.
	firstLost = 10 * time.Second
	// firstPause is the time without skips after a failed download. It doubles with each failure.
	firstPause = time.Minute
	maxPause   = time.Hour
)

// history is what has become of one replica.
type history struct {
	// why is the reason for which the replica was last left to copy.
	why policy.Reason
	// copying is set from when a Fetch shows that the replica copies what it could skip until it is seen in sync.
	copying bool
	// skipWouldPay is what the last lookup found of a copy. It stands in for the facts of a later Fetch, if those come late.
	skipWouldPay bool
	// chosen is set from the decision for a skip until its result is known. expected is what that skip saves, in bytes.
	chosen   bool
	expected int64
	// held is set if the replica was last told to wait or to move. That was at the time asked, when its log ended at end.
	held  bool
	asked time.Time
	end   int64
	// free is the time until which the replica is left to Kafka, because it made no progress.
	free time.Time
	// start is the offset of its last skip, or 0. saved estimates what its skips have saved, in bytes.
	start int64
	saved int64
}

// release notes that no skip of the replica is under way any longer.
func (h *history) release() {
	h.chosen = false
	h.held = false
}

// proofState says how far the broker has shown that it can read remote storage.
//
//	proofNeeded ──► proofPending ──► proofGiven ──► (a download fails) proofNeeded
//	                     ╰──► proofFailed ──╯
type proofState uint8

const (
	// proofNeeded: only the first replica may skip.
	proofNeeded proofState = iota
	// proofPending: the first replica has skipped, and its skipped records have not been read yet.
	proofPending
	// proofFailed: the broker could not deliver those records. They are read again from time to time.
	proofFailed
	// proofGiven: all replicas may skip.
	proofGiven
)

// mover is the replica.Mover of a run. A replica that has skipped depends on remote storage for more of its records. So one
// replica goes first, and the others follow once the broker has delivered that replica's skipped records.
type mover struct {
	policy policy.Policy
	self   int32
	// lookUp completes facts that have only their offsets. It returns the partitions whose facts are not available yet.
	lookUp func(context.Context, []*policy.Facts) (late map[lookup.Partition]bool)
	note   func(string)
	now    func() time.Time

	mu        sync.Mutex
	histories map[lookup.Partition]*history
	// leaving is set once the run is ending.
	leaving bool
	// denied is set if the broker's principal may not look up a topic, not even its name.
	denied bool
	// moved is when a replica was last chosen, and built when one last completed its skip.
	moved, built time.Time

	proof proofState
	// first is the replica that gives the proof, and firstSeen the time of its last Fetch. Both are zero if there is none.
	first     lookup.Partition
	firstSeen time.Time
	// readAt is when the skipped records of the first replica are read, in the states proofPending and proofFailed.
	readAt time.Time
	// refusals counts the first replicas that the rule did not allow to skip.
	refusals int
	// The other replicas wait for the proof until waitEnd, which is zero before the first try.
	waitEnd time.Time
	// Replicas wait for the broker's start until startEnd, which is zero unless the broker is starting.
	startEnd time.Time

	// No replica skips before pauseEnd. pause is the length of the last pause.
	pause    time.Duration
	pauseEnd time.Time
}

func (m *mover) firstHasSkipped() bool { return m.proof == proofPending || m.proof == proofFailed }

func (m *mover) forgetFirst() {
	m.first = lookup.Partition{}
	m.firstSeen = time.Time{}
}

func newMover(p policy.Policy, self int32, facts *factSource, note func(string), now func() time.Time) *mover {
	m := &mover{policy: p, self: self, lookUp: facts.fill, note: note, now: now, histories: map[lookup.Partition]*history{}}
	facts.found = m.explainCopies
	return m
}

func (m *mover) history(p lookup.Partition) *history {
	if m.histories[p] == nil {
		m.histories[p] = &history{}
	}
	return m.histories[p]
}

// littleToSkip reports whether a reason says only that a skip did not pay at that time.
func littleToSkip(why policy.Reason) bool {
	return why == policy.InSync || why == policy.NothingToSkip || why == policy.SmallSaving || why == policy.LargeLocalLog
}

// copied records why the replica is copied. Every copy is under way at some time, and near its end has too little left to
// skip. So such a reason replaces only one that says less.
func (h *history) copied(why policy.Reason) {
	saysLittle := h.why == policy.NoUploadKnown || h.why == policy.NotKnown || littleToSkip(h.why)
	if h.why == "" || !littleToSkip(why) && (why != policy.Copying || saysLittle) {
		h.why = why
	}
}

// Choose implements replica.Mover.
func (m *mover) Choose(ctx context.Context, candidates []replica.Candidate) []replica.Choice {
	all, reasons := make([]policy.Facts, len(candidates)), make([]policy.Reason, len(candidates))
	var open []*policy.Facts
	for i, c := range candidates {
		all[i] = policy.Facts{
			Topic: c.Topic, Index: c.Partition, OwnBytes: placement.Unknown,
			End: c.End, LogStart: c.LogStart, LocalStart: c.LocalStart, Pending: c.Pending, LeaderEnd: c.LeaderEnd,
		}
		reasons[i] = m.policy.ByOffsets(&all[i])
		if c.Replica != m.self {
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
			reasons[i] = cmp.Or(against(m.policy, &all[i]), m.against(p))
			if reasons[i] == "" {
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
		f := &all[i]
		h := m.history(f.Partition)
		switch {
		case m.leaving:
		case reasons[i] != "":
			h.copied(reasons[i])
			h.copying = h.copying || reasons[i] == policy.Copying
		case late[f.Partition]:
			if h.skipWouldPay {
				h.copied(policy.Copying)
				h.copying = true
			}
			// It ends below X, so it is not in sync. One that copies for a reason goes on with that.
			if h.held || h.why == "" {
				choices[i] = replica.Wait
			}
		case starting:
			choices[i] = replica.Wait
		case m.proof == proofGiven, m.proof == proofNeeded && f.Partition == m.first:
			h.expected = f.Saved()
			h.chosen = true
			m.moved = m.now()
			choices[i] = replica.Move
		default:
			h.why = cmp.Or(h.why, policy.Unproven)
			if m.now().Before(m.waitEnd) {
				choices[i] = replica.Wait
			}
		}
		h.held = choices[i] != replica.Copy
		h.asked = m.now()
		h.end = f.End
	}
	return choices
}

// explainCopies records a first reason for the replicas that Kafka copies whatever the choice. If their facts come late,
// a short copy ends before Choose sees it again. So these facts lead to advice only if another Fetch follows.
func (m *mover) explainCopies(all []*policy.Facts) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range all {
		seen := *f
		seen.InSync = false // It ended below X when the lookup began.
		h, why := m.history(f.Partition), against(m.policy, &seen)
		h.skipWouldPay = why == policy.Copying
		if h.why == "" && !f.Downloads() {
			h.copied(why)
		}
	}
}

// against returns why a replica is not to skip, or "". One that Kafka copies gets policy.Copying only if a skip would pay.
func against(p policy.Policy, f *policy.Facts) policy.Reason {
	why := p.Against(f)
	if why == "" && !f.Downloads() {
		return policy.Copying
	}
	return why
}

// against returns why this run leaves a replica to Kafka for now, or "".
func (m *mover) against(p lookup.Partition) policy.Reason {
	switch now := m.now(); {
	case now.Before(m.pauseEnd):
		return policy.Unproven
	case now.Before(m.history(p).free):
		return cmp.Or(m.history(p).why, policy.NoProgress)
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
		m.startEnd = m.now().Add(startPatience)
	}
	return m.now().Before(m.startEnd)
}

// pickFirst chooses the replica that skips the least, unless one is under way.
func (m *mover) pickFirst(wanted []*policy.Facts) {
	now := m.now()
	switch {
	case m.proof != proofNeeded || len(wanted) == 0:
		return
	case slices.ContainsFunc(wanted, func(f *policy.Facts) bool { return f.Partition == m.first }):
	case now.Sub(m.firstSeen) < firstLost:
		return
	default:
		m.first = slices.MinFunc(wanted, func(a, b *policy.Facts) int { return cmp.Compare(a.Saved(), b.Saved()) }).Partition
	}
	m.firstSeen = now
	if m.waitEnd.IsZero() {
		m.waitEnd = now.Add(proofPatience)
	}
}

// Observe implements replica.Mover.
func (m *mover) Observe(e replica.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := lookup.Partition{Topic: e.Topic, Index: e.Partition}
	h := m.histories[p]
	switch {
	case e.Replica != m.self:
	case e.Kind == replica.Built: // With KIP-1023, a follower skips without being chosen.
		m.observeSkip(p, m.history(p), e.Decision.Start)
	case h == nil || !h.chosen:
		m.observeFailedLookup(p, e)
	case e.Kind == replica.HeldBack && e.Reason == replica.NoEpochs:
		h.release()
		h.why = policy.Unproven
		h.expected = 0
		m.pauseSkips(fmt.Sprintf("The broker could not read the leader epochs of %s from remote storage: see its log.", p))
	case e.Kind == replica.Decided && e.Decision.Outcome == replica.NotBuilt:
		h.why = policy.Reason(replica.NotBuilt.String())
		h.held = false
		// Its next Fetch may show that it has dropped its log, so no other replica goes first yet.
		if p == m.first {
			m.firstSeen = m.now()
			m.note(fmt.Sprintf("The broker has not built %s from remote storage in time: see its log.", p))
		}
	case e.Kind == replica.Decided && e.Decision.Outcome != replica.Skipped:
		m.observeRefusal(p, h, e.Decision.Outcome)
	}
}

// observeFailedLookup records the reason for a replica whose lookups fail, since Choose never gets to see it.
func (m *mover) observeFailedLookup(p lookup.Partition, e replica.Event) {
	switch outcome := e.Decision.Outcome; {
	case e.Kind != replica.Decided, outcome != replica.Denied && outcome != replica.Failed:
	case p.Topic != "":
		m.history(p).copied(policy.Reason(outcome.String()))
	case outcome == replica.Denied:
		m.denied = true
	}
}

func (m *mover) observeSkip(p lookup.Partition, h *history, start int64) {
	h.release()
	h.start = start
	h.saved += h.expected
	h.expected = 0
	m.built = m.now()
	if m.proof == proofNeeded {
		m.proof = proofPending
		m.first = p
		m.readAt = m.built
	}
}

func (m *mover) observeRefusal(p lookup.Partition, h *history, why replica.Outcome) {
	h.release()
	h.copied(policy.Reason(why.String()))
	if p != m.first || m.firstHasSkipped() {
		return
	}
	m.forgetFirst()
	m.refusals++
	if m.refusals >= maxRefusals {
		m.waitEnd = m.now()
	}
}

// pauseSkips leaves all replicas to Kafka for a while. Afterwards one replica goes first again.
func (m *mover) pauseSkips(cause string) {
	now := m.now()
	if now.Before(m.pauseEnd) {
		return // the same outage
	}
	m.pause = min(max(2*m.pause, firstPause), maxPause)
	m.pauseEnd = now.Add(m.pause)
	m.waitEnd = now
	if !m.firstHasSkipped() {
		m.proof = proofNeeded
		m.forgetFirst()
	}
	m.note(fmt.Sprintf("%s Nothing skips for %s.", cause, output.Duration(m.pause)))
}

// letGo leaves replicas to Kafka for a while. Those that wait for the first skip have a limit of their own.
func (m *mover) letGo(replicas []lookup.Partition, d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var names []string
	now := m.now()
	for _, p := range replicas {
		h := m.history(p)
		awaitsProof := !h.chosen && m.proof != proofGiven && now.Before(m.waitEnd)
		if !awaitsProof && !now.Before(h.free) {
			h.free = now.Add(d)
			names = append(names, p.String())
			if h.chosen {
				h.why = policy.NoProgress
			}
		}
	}
	if len(names) > 0 {
		m.note(fmt.Sprintf("No progress for %s in %s. tiergate lets go, and tries again later.", output.Duration(d), output.Listed(names)))
	}
}

// toRead returns the first replica, if its skipped records are to be read now.
func (m *mover) toRead() (lookup.Partition, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.first, m.firstHasSkipped() && !m.now().Before(m.readAt)
}

// wasRead takes the result for toRead. A read that shows nothing does not stop the skips, and does not resume them.
func (m *mover) wasRead(s *survey.Replica) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch now := m.now(); {
	case s.Read == survey.ReadOK:
		m.note(fmt.Sprintf("%s has skipped, and the broker delivers its records from remote storage.", m.first))
	case s.State == survey.Unreadable || m.proof == proofFailed:
		if m.proof != proofFailed {
			m.note(fmt.Sprintf("%s has skipped, but the broker cannot read its records from remote storage (%v): see its log. "+
				"No other replica skips until it can.", m.first, s.Err))
		}
		m.proof = proofFailed
		m.waitEnd = now
		m.readAt = now.Add(firstPause)
		return
	default:
		m.note(fmt.Sprintf("%s has skipped, so the broker can read leader epochs from remote storage. Its records are read at the end.", m.first))
	}
	m.proof = proofGiven
	m.forgetFirst()
}

// copying returns the replicas that Kafka copies although a skip would pay. One that has been in sync since then
// has its records, also if it leaves the ISR again.
func (m *mover) copying(replicas []placement.Assigned) (names []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, a := range replicas {
		switch h := m.histories[a.Partition]; {
		case h == nil:
		case a.InSync:
			h.copying = false
			h.skipWouldPay = false
		case h.copying && h.why == policy.Copying:
			names = append(names, a.String())
		}
	}
	return names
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

// snapshot returns a copy of the histories.
func (m *mover) snapshot() map[lookup.Partition]history {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := make(map[lookup.Partition]history, len(m.histories))
	for p, h := range m.histories {
		all[p] = *h
	}
	return all
}
