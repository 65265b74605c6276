// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

const (
	// MaxFetch is the largest Fetch request that is watched, in bytes: some 80,000 partitions.
	MaxFetch = 4 << 20
	// maxChecks is how many partitions of one Fetch are looked into. Further ones wait if they are in doubt.
	maxChecks = 2048
	// rewindEvery is the least time between two rewinds of a replica. It waits meanwhile.
	rewindEvery = 5 * time.Second
	// harmlessFor is how long an offset without epochs is not looked into again.
	harmlessFor = time.Minute
	// unknownAfter is how long lookups may fail before operators hear of it. They do at every election.
	unknownAfter = 10 * time.Second
)

// watch is what is known of a replica's leader epochs.
type watch struct {
	reason Reason
	// A Fetch without epochs up to the offset harmless may pass until harmlessUntil.
	harmless      int64
	harmlessUntil time.Time
	rewinds       int
	rewound       time.Time
	failingSince  time.Time
}

// suspect reports whether a Fetch may be that of a replica which has lost its epochs.
func (w *watch) suspect(r row, now time.Time) bool {
	return !r.hasEpochs() && r.offset() > 0 && (r.offset() > w.harmless || !now.Before(w.harmlessUntil))
}

// check is a partition of a Fetch that is looked into.
type check struct {
	row
	p *partition
	// topic and log are nil and zero until lookUp; err is its error.
	topic *topic
	log   leaderLog
	err   error
}

// round is the work on one Fetch.
type round struct {
	*Follower
	leader *conn
	edits  Edits
}

// partitions returns the map whose keys a Fetch uses.
func (f *Follower) partitions(frame []byte) map[key]*partition {
	if codec.RequestVersion(frame) >= fetchTopicIDs {
		return f.byID
	}
	return f.byName
}

// Passes takes each Fetch of the follower first, and reports whether it goes to the leader as it is.
// Otherwise Fetch must be called. It allocates nothing.
func (f *Follower) Passes(frame []byte) bool {
	f.fetched, f.rewinds = true, nil
	if f.highest >= 0 && f.highest < codec.ListOffsetsLocal {
		return true // such a leader has no tiered storage
	}
	known, passes := f.partitions(frame), true
	var now time.Time
	if len(known) > 0 {
		now = f.opts.Now()
	}
	replica := eachRow(frame, func(r row) { passes = f.settled(known[key{string(r.topic), r.index()}], r, now) && passes })
	return passes || replica < 0
}

// settled reports whether nothing is to be done about a partition of a Fetch. p may be nil.
func (f *Follower) settled(p *partition, r row, now time.Time) bool {
	if p == nil {
		return f.opts.Mover == nil && (r.hasEpochs() || r.offset() <= 0)
	}
	p.seen = now
	return p.leaderEpoch == r.leaderEpoch() && !p.suspect(r, now) && p.reason == 0 && !p.underWay() && !f.due(p, now)
}

// Fetch looks into a Fetch request, and changes it in place. The edits, unless nil, are for its response.
// When ctx ends, what is in doubt waits for the follower's next try. The error is ErrMuted.
func (f *Follower) Fetch(ctx context.Context, send RoundTrip, frame []byte) (*Edits, error) {
	f.trim()
	clientID, _, _ := codec.RequestBody(frame, codec.Flexible)
	r := &round{Follower: f, leader: &conn{follower: f, send: send, clientID: string(clientID)}}
	known, now := f.partitions(frame), f.opts.Now()
	var open []row
	replica := eachRow(frame, func(one row) {
		switch p := known[key{string(one.topic), one.index()}]; {
		case f.settled(p, one, now):
		case len(open) < maxChecks:
			open = append(open, one)
		case !one.hasEpochs() && one.offset() > 0, p != nil && p.underWay():
			one.hide()
		}
	})

	var checks []*check
	for _, one := range open {
		c := &check{row: one, p: f.partition(known, key{string(one.topic), one.index()}, replica, one.leaderEpoch())}
		f.follow(c)
		switch doubt := c.doubt(now); {
		case doubt != 0 && now.Sub(c.p.rewound) < rewindEvery:
			c.hide()
			f.post(c.p, doubt)
		case doubt != 0, f.due(c.p, now):
			checks = append(checks, c)
		default:
			r.proceed(c)
		}
	}
	r.lookUp(ctx, checks, codec.RequestVersion(frame))
	if f.highest >= 0 && f.highest < codec.ListOffsetsLocal {
		return nil, nil
	}
	r.move(ctx, slices.DeleteFunc(checks, func(c *check) bool { return r.holdBack(c, now) }))
	if len(r.edits.errors) == 0 {
		return nil, r.leader.muted
	}
	return &r.edits, r.leader.muted
}

// doubt returns why the leader may have to be kept from seeing a Fetch, if so.
func (c *check) doubt(now time.Time) Reason {
	switch {
	case c.p.suspect(c.row, now):
		return NoEpochs
	case c.p.state == missed:
		return UncheckedStart
	}
	return 0
}

// holdBack rewinds a replica that must not join the ISR, and reports whether the leader does not get its Fetch.
func (r *round) holdBack(c *check, now time.Time) bool {
	p, doubt := c.p, c.doubt(now)
	if doubt == 0 {
		return false
	}
	var state kmsg.MetadataResponseTopicPartition
	err := c.err
	if err == nil {
		state, err = c.topic.partition(p.index, p.leaderEpoch)
	}
	if err != nil {
		c.hide()
		if p.failingSince = cmp.Or(p.failingSince, now); now.Sub(p.failingSince) >= unknownAfter {
			r.post(p, Unknown)
		}
		return true
	}
	p.failingSince = time.Time{}
	switch {
	case c.offset() <= c.log.start.offset:
		p.harmless = c.log.start.offset
	case slices.Contains(state.ISR, p.replica), !slices.Contains(state.Replicas, p.replica):
		// The end of a replica in the ISR must not go back. One that is empty may be above a new leader's log start.
		p.harmless = c.offset()
	case c.log.start.epoch < 0 && c.log.whollyLocal() && c.log.pending() < 0:
		p.harmless = math.MaxInt64 // records of the old message formats have no epochs, and are never tiered
	default:
		p.rewinds, p.rewound, p.nextLook = p.rewinds+1, now, time.Time{}
		p.move.becomeUnmoved()
		r.rewind(c)
		r.post(p, doubt)
		return true
	}
	p.harmlessUntil = now.Add(harmlessFor)
	p.becomeUnbuilt()
	if p.reason == Unknown || slices.Contains(state.ISR, p.replica) {
		r.post(p, 0)
	}
	return false
}

// proceed lets the leader see a Fetch that raises no doubt, unless the replica must first start anew.
func (r *round) proceed(c *check) {
	p := c.p
	switch {
	case p.move != unmoved:
		p.move.becomeReturning()
		r.fail(c, edit{kerr.OffsetOutOfRange.Code, -1})
		r.post(p, Moving)
	case p.state == recovered, p.state == atLogStart && c.offset() == 0:
		p.becomeRewound()
		r.rewind(c)
	case c.hasEpochs(), p.reason == Moving:
		r.post(p, 0)
	}
}

// rewind has the follower empty its log, and start at offset 0.
func (r *round) rewind(c *check) {
	r.fail(c, edit{kerr.OffsetOutOfRange.Code, -1})
	if r.rewinds == nil {
		r.rewinds = map[partitionAt]bool{}
	}
	r.rewinds[c.p.partitionAt] = true
}

// fail hides a partition from the leader, and gives the follower an error for it.
func (r *round) fail(c *check, e edit) {
	if r.edits.errors == nil {
		r.edits.errors = map[key]edit{}
	}
	r.edits.errors[key{string(c.row.topic), c.index()}] = e
	c.hide()
}

// lookUp gives the checks their topics and the leader's offsets, with five requests for all of them.
func (r *round) lookUp(ctx context.Context, checks []*check, version int16) {
	if len(checks) == 0 {
		return
	}
	err := r.leader.learnVersions(ctx)
	if err == nil && r.highest >= codec.ListOffsetsLocal {
		if err = r.lookUpTopics(ctx, checks, version); err == nil {
			err = r.lookUpLogs(ctx, slices.DeleteFunc(slices.Clone(checks), func(c *check) bool { return c.err != nil }))
		}
	}
	for _, c := range checks {
		c.err = cmp.Or(c.err, err)
	}
}

func (r *round) lookUpTopics(ctx context.Context, checks []*check, version int16) error {
	var wanted []kmsg.MetadataRequestTopic
	places := map[string]int{}
	for _, c := range checks {
		name := string(c.row.topic)
		if _, ok := places[name]; ok {
			continue
		}
		places[name] = len(wanted)
		if version >= fetchTopicIDs {
			wanted = append(wanted, kmsg.MetadataRequestTopic{TopicID: [16]byte(c.row.topic)})
		} else {
			wanted = append(wanted, kmsg.MetadataRequestTopic{Topic: &name})
		}
	}
	topics, err := describe(ctx, r.leader, wanted)
	if err != nil {
		return err
	}
	for _, c := range checks {
		c.topic = topics[places[string(c.row.topic)]]
		c.err = c.topic.err
		r.identify(c.p, c.topic)
	}
	return nil
}

func (r *round) lookUpLogs(ctx context.Context, checks []*check) error {
	if len(checks) == 0 {
		return nil
	}
	wanted := make([]partitionAt, len(checks))
	for i, c := range checks {
		wanted[i] = c.p.partitionAt
	}
	logs, err := lookUpLogs(ctx, r.leader, checks[0].p.replica, wanted)
	for i, log := range logs {
		checks[i].log, checks[i].err = log, log.err
	}
	return err
}
