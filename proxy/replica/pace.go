// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import "time"

// A fetcher thread builds one replica after the other, with two downloads for each, and fetches nothing meanwhile.
// So every write to its other partitions waits. Each build begins with a request for the start, before the log is
// dropped: that is where it can be put off.
//
//	Fetch  -4 ▪▪▪▪ -1  -4 ▪▪▪▪ -1  -4 (put off) …  Fetch  Fetch  Fetch  Fetch  -4 ▪▪▪▪ -1
//	╰──────────── at most burst ─────────────────╯╰─ rest, half as long ─╯
const (
	// burst is how long a fetcher may go without a Fetch. The first build after one may always begin.
	burst = 1500 * time.Millisecond
	// maxMoves bounds the replicas that one Fetch moves, however fast they are built.
	maxMoves = 64

	// slowBuild is the time above which a build is slow.
	slowBuild = 2 * time.Second
	// After a slow build that fails, the next ones wait restPerFailure times as long, up to maxRest.
	restPerFailure = 3
	maxRest        = 5 * time.Minute
	// turnTTL is how long a replica keeps its place in the queue without a retry.
	turnTTL = 5 * time.Second
)

// pace is what is known of the builds of one fetcher thread.
type pace struct {
	// fetched is the time of the last Fetch, and builds the number of builds since.
	fetched time.Time
	builds  int
	// building is the replica that has been under way since began, or nil.
	building *partition
	began    time.Time
	// took is the duration of the last build, or 0 before the first.
	took time.Duration
	// No build begins before restEnd.
	restEnd time.Time
	// fewest is the lowest number of failures of a replica that was put off, last at the time queued.
	fewest int
	queued time.Time
}

// admits reports whether a build may begin. Replicas that have failed less go first, so that one whose segment
// cannot be read does not take every turn.
func (p *pace) admits(r *partition, now time.Time) bool {
	if p.fetched.IsZero() {
		return true // nothing is replicated on this connection
	}
	overtakes := now.Sub(p.queued) < turnTTL && r.failures > p.fewest
	if !overtakes && !now.Before(p.restEnd) && (p.builds == 0 || now.Sub(p.fetched)+p.took <= burst) {
		return true
	}
	if !overtakes {
		p.fewest, p.queued = r.failures, now
	}
	return false
}

// room returns how many replicas a Fetch may move: one at first, and then as many as fit into a burst.
func (p *pace) room(now time.Time) int {
	switch {
	case now.Before(p.restEnd):
		return 0
	case p.took == 0:
		return 1
	}
	return int(min(max(1, burst/p.took), maxMoves))
}

// begin takes the response that lets a build go on.
func (p *pace) begin(r *partition, now time.Time) {
	p.building = r
	p.began = now
	p.builds = p.builds + 1
}

// succeed ends the build that is under way.
func (p *pace) succeed(now time.Time) {
	p.building.failures = 0
	p.end(now)
}

// fail ends the build that is under way, if there is one.
func (p *pace) fail(now time.Time) {
	r := p.building
	if r == nil {
		return
	}
	p.end(now)
	if p.took > slowBuild {
		r.failures++
		p.restEnd = now.Add(min(restPerFailure*p.took, maxRest))
	}
}

func (p *pace) end(now time.Time) {
	p.building, p.took = nil, max(now.Sub(p.began), time.Millisecond)
}

// fetch takes a Fetch, which ends a burst. The rest lets the other partitions catch up.
func (p *pace) fetch(now time.Time) {
	p.fail(now)
	if rest := now.Add(min(now.Sub(p.fetched)/2, maxRest)); p.builds > 0 && !p.fetched.IsZero() && rest.After(p.restEnd) {
		p.restEnd = rest
	}
	p.fetched, p.builds = now, 0
}

// wake takes a Fetch before which the fetcher may have slept, since it had no other partition. That is no measure.
func (p *pace) wake(now time.Time) {
	p.fetched = now
	p.builds = 0
	p.building = nil
}
