// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/proxy/replica"
	"tiergate/upstream/lookup"
)

const (
	// watchPause is the time between two rounds of the watch, and watchTimeout bounds the lookups of one.
	watchPause   = time.Second
	watchTimeout = 2 * time.Second
	// After a longer gap between two rounds, tiergate itself did not run, and the watch begins anew.
	maxWatchGap = 2 * (watchPause + watchTimeout)
	// maxDialsWithoutFetch is the number of rounds in which the broker may dial a leader without a Fetch getting through.
	// Dials that are more than dialGap apart are unrelated.
	maxDialsWithoutFetch = 3
	dialGap              = 3 * time.Second
)

// lagTime is the leaders' replica.lag.time.max.ms. The limits of the watch are parts of it.
type lagTime time.Duration

// behind is how long a replica in the ISR may be behind before the run ends.
func (l lagTime) behind() time.Duration { return time.Duration(l) / 3 }

// letGo is how long a replica may stand still in tiergate's hands.
func (l lagTime) letGo() time.Duration { return time.Duration(l) / 2 }

// giveUp is how long it may do so in all, and how long the watch may be blind.
func (l lagTime) giveUp() time.Duration { return time.Duration(l) * 2 / 3 }

// download is giveUp for a replica that has dropped its log. If tiergate leaves then, nothing keeps it out of the ISR.
func (l lagTime) download() time.Duration { return time.Duration(l) * 2 }

// watch judges tiergate by what happens to the broker, since no list of causes is complete. Each round compares the
// ends of the broker's logs with those of their leaders.
type watch struct {
	*run
	last      time.Time
	leaders   map[int32]*leaderWatch
	followers map[lookup.Partition]follower
	held      map[lookup.Partition]logEnd
}

// leaderWatch is how the broker gets on with one leader.
type leaderWatch struct {
	traffic
	// fetching: a Fetch has come since the last round. moving and heldBack: the leader has such replicas.
	fetching, moving, heldBack bool
	// dialsWithoutFetch counts the rounds with a dial since the last Fetch. The last of them was at dialed.
	dialsWithoutFetch int
	dialed            time.Time
	// downloading is when the broker may last have waited for remote storage, and not for tiergate.
	downloading time.Time
}

// follower is a replica in the ISR. As for Kafka, it is caught up when it has what its leader had at some time.
type follower struct {
	leader int32
	// mark is where the leader ended at the time since. read is when both ends were last known.
	mark        int64
	since, read time.Time
}

// reading is one round's ends of the logs.
type reading struct {
	now         time.Time
	own, leader placement.Numbers
	// responded has the leaders that have returned an end.
	responded map[int32]bool
}

// round returns why tiergate must stop redirecting, or nil.
func (w *watch) round(ctx context.Context) error {
	v, runs, now := w.view.Load(), w.path.brokerRuns(), w.clock.now()
	active := runs && v.Lists(w.broker.ID)
	if !active || now.Sub(w.last) > maxWatchGap {
		w.leaders = map[int32]*leaderWatch{}
		w.followers = nil
		w.held = nil
	}
	w.last = now
	if !active {
		return w.checkFound(ctx, runs)
	}
	followed := slices.DeleteFunc(slices.Clone(v.Replicas), func(a placement.Assigned) bool {
		return a.Leader < 0 || a.Leader == w.broker.ID || a.Offline
	})
	r := w.read(ctx, followed)
	if ctx.Err() != nil || r.now.Sub(now) > maxWatchGap {
		return nil //nolint:nilerr // the reading says nothing of the broker
	}
	moving := w.noteTraffic(r, followed)
	if err := w.checkDials(ctx); err != nil {
		return err
	}
	return cmp.Or(w.checkFollowers(r, followed), w.checkHeld(r, followed, moving))
}

func (w *watch) read(ctx context.Context, followed []placement.Assigned) reading {
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	r := reading{leader: placement.Numbers{}, responded: map[int32]bool{}}
	var mu sync.Mutex
	var own sync.WaitGroup
	if len(followed) > 0 {
		own.Go(func() {
			r.own = w.cluster.Offsets(ctx, w.broker.ID, placement.PartitionsOf(followed), codec.LatestTimestamp)
		})
	}
	placement.EachLeader(followed, func(leader int32, partitions []lookup.Partition) {
		ends := w.cluster.Offsets(ctx, leader, partitions, codec.LatestTimestamp)
		mu.Lock()
		defer mu.Unlock()
		maps.Copy(r.leader, ends)
		r.responded[leader] = len(ends) > 0
	})
	own.Wait()
	r.now = w.clock.now()
	return r
}

// noteTraffic updates the leaders, and returns the replicas whose skip is under way.
func (w *watch) noteTraffic(r reading, followed []placement.Assigned) (moving map[lookup.Partition]bool) {
	counts, leaders := w.path.traffic(), map[int32]*leaderWatch{}
	for id, responded := range r.responded {
		now := counts[id]
		l := cmp.Or(w.leaders[id], &leaderWatch{traffic: now})
		l.fetching = now.fetches != l.fetches
		if l.fetching || !responded || r.now.Sub(l.dialed) > dialGap {
			l.dialsWithoutFetch = 0
		}
		if now.dials != l.dials && !l.fetching && responded {
			l.dialsWithoutFetch++
			l.dialed = r.now
		}
		l.traffic = now
		l.moving = false
		l.heldBack = false
		leaders[id] = l
	}
	w.leaders, moving = leaders, map[lookup.Partition]bool{}
	for _, s := range w.path.unfinished() {
		p := lookup.Partition{Topic: s.Topic, Index: s.Partition}
		if i, ok := slices.BinarySearchFunc(followed, p, placement.Assigned.Compare); ok {
			l := leaders[followed[i].Leader]
			moving[p] = s.Reason == replica.Moving
			l.moving = l.moving || moving[p]
			l.heldBack = l.heldBack || s.Reason.HeldBack()
		}
	}
	for _, l := range leaders {
		if l.moving || l.heldBack && !l.fetching {
			l.downloading = r.now
		}
	}
	return moving
}

// checkDials finds a leader that responds to tiergate's client, and to which the broker connects without ever fetching.
func (w *watch) checkDials(ctx context.Context) error {
	for _, id := range slices.Sorted(maps.Keys(w.leaders)) {
		l, limit := w.leaders[id], maxDialsWithoutFetch
		if l.moving { // the fetcher may be downloading, while the broker's other clients connect
			limit *= 2
		}
		if l.dialsWithoutFetch >= limit {
			why := cmp.Or(w.path.explain(ctx, id), errors.New("it connects again and again, and sends no Fetch: see its log"))
			return fmt.Errorf("the broker does not get through tiergate to node %d: %w", id, why)
		}
	}
	return nil
}

// checkFollowers finds replicas in the ISR that fall behind. Writes with acks=all wait for them.
func (w *watch) checkFollowers(r reading, followed []placement.Assigned) error {
	next := map[lookup.Partition]follower{}
	var behind, unseen []string
	for _, a := range followed {
		if !a.InSync {
			continue
		}
		f, known := w.followers[a.Partition]
		if !known || f.leader != a.Leader {
			f = follower{leader: a.Leader, since: r.now, read: r.now}
		}
		l := w.leaders[a.Leader]
		switch own, end := r.own.Of(a.Partition), r.leader.Of(a.Partition); {
		case own < 0 || end < 0:
			if r.now.Sub(f.read) >= w.lag.giveUp() {
				unseen = append(unseen, a.String())
			}
		case own >= min(f.mark, end):
			f.mark = end
			f.since = r.now
			f.read = r.now
		default:
			f.read = r.now
			// A fetcher that downloads is not freed if tiergate leaves.
			if min(r.now.Sub(f.since), r.now.Sub(l.downloading)) >= w.lag.behind() {
				behind = append(behind, a.String())
			}
		}
		next[a.Partition] = f
	}
	w.followers = next
	switch {
	case len(behind) > 0:
		return fmt.Errorf("replicas in the ISR have been behind their leaders for %s: %s",
			output.Duration(w.lag.behind()), output.Listed(behind))
	case len(unseen) > 0:
		return fmt.Errorf("tiergate's client has got no offsets for %s, so it cannot tell whether replicas in the ISR keep up: %s",
			output.Duration(w.lag.giveUp()), output.Listed(unseen))
	}
	return nil
}

// checkHeld finds replicas that stand still while tiergate lets them wait or skip. One that is kept out of the ISR
// for lack of leader epochs is not among them: leaving would let it in.
func (w *watch) checkHeld(r reading, followed []placement.Assigned, moving map[lookup.Partition]bool) error {
	next, histories, built := map[lookup.Partition]logEnd{}, w.mover.snapshot(), w.mover.lastBuilt()
	var still []lookup.Partition
	var stuck []string
	for _, a := range followed {
		h, end := histories[a.Partition], r.own.Of(a.Partition)
		if a.InSync || end < 0 || !h.held && !moving[a.Partition] {
			continue
		}
		s, known := w.held[a.Partition]
		if !known || s.end != end || built.After(s.since) { // those that wait for their turn advance with each skip
			s = logEnd{end, r.now}
		}
		next[a.Partition] = s
		limit := w.lag.giveUp()
		if end != h.end {
			limit = w.lag.download()
		}
		// tiergate can let go of a replica only in a Fetch that has it. Under a throttle, a follower leaves
		// a partition out of its requests for some seconds.
		cannotLetGo := moving[a.Partition] || r.now.Sub(h.asked) >= w.lag.letGo()
		switch since := r.now.Sub(s.since); {
		case since >= limit && cannotLetGo && w.leaders[a.Leader].fetching:
			stuck = append(stuck, a.String())
		case since >= w.lag.letGo():
			still = append(still, a.Partition)
		}
	}
	w.held = next
	w.mover.letGo(still, w.lag.letGo())
	if len(stuck) > 0 {
		return fmt.Errorf("replicas that tiergate has let go of still make no progress: %s", output.Listed(stuck))
	}
	return nil
}
