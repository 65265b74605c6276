// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

const (
	// MaxFetch is the largest Fetch request that is watched, in bytes: some 80,000 partitions.
	MaxFetch = 4 << 20
	// maxChecks is how many partitions of one Fetch are looked into. Further ones wait if they are in doubt.
	maxChecks = 2048
	// The other partitions of a Fetch wait for its lookups. After those that take slowLookups or longer, the ones that
	// can wait are put off for restPerLookup times as long.
	slowLookups   = 250 * time.Millisecond
	restPerLookup = 2
)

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
	head   head
	// now is when the Fetch came.
	now   time.Time
	edits Edits
}

// partitions returns the map whose keys a Fetch uses.
func (f *Follower) partitions(h head) map[key]*partition {
	if h.version >= fetchTopicIDs {
		return f.byID
	}
	return f.byName
}

// untieredLeader reports whether the leader is known to be older than tiered storage.
func (f *Follower) untieredLeader() bool { return f.highest >= 0 && f.highest < codec.ListOffsetsLocal }

// Passes takes each Fetch of the follower first, and reports whether it goes to the leader as it is.
// Otherwise Fetch must be called. It allocates nothing while all replicas copy or are in sync.
func (f *Follower) Passes(frame []byte) bool {
	h, now := headOf(frame), f.opts.Now()
	// A fetcher sleeps only if it has no session to update, and no partition that is ready.
	known, passes, awake := f.partitions(h), true, h.incremental()
	if eachRow(frame, func(r row) {
		settled := f.settled(known[key{string(r.topic), r.index()}], r, now)
		passes, awake = passes && settled, awake || settled && r.hasEpochs()
	}) < 0 {
		return true
	}
	if f.opts.Mover != nil {
		f.opts.Mover.Observe(Event{Kind: Fetched})
	}
	f.rewinds = nil
	if awake {
		f.pace.fetch(now)
	} else {
		f.pace.wake(now)
	}
	f.session.follow(frame, h, now)
	return !f.session.stuck && (passes || f.untieredLeader())
}

// settled reports whether nothing is to be done about a partition of a Fetch. p may be nil.
func (f *Follower) settled(p *partition, r row, now time.Time) bool {
	switch {
	case r.hidden(): // by another tiergate, which is nearer to the follower
		return true
	case p == nil:
		return f.opts.Mover == nil && (r.hasEpochs() || r.offset() <= 0)
	}
	p.seen = now
	return p.leaderEpoch == r.leaderEpoch() && !p.suspect(r, now) && p.reason == 0 && p.doubted.IsZero() && !p.underWay() && !f.due(p, now)
}

// Fetch looks into a Fetch request, and changes it in place. The edits, unless nil, are for its response.
// When ctx ends, what is in doubt waits for the follower's next try. The error is ErrMuted.
func (f *Follower) Fetch(ctx context.Context, send RoundTrip, frame []byte) (*Edits, error) {
	f.trim()
	clientID, _, _ := codec.RequestBody(frame, codec.Flexible)
	r := &round{Follower: f, leader: &conn{follower: f, send: send, clientID: string(clientID)}, head: headOf(frame), now: f.opts.Now()}
	if f.session.stuck {
		r.head.endSession()
		return nil, nil
	}
	defer r.restLookups()
	checks := slices.DeleteFunc(r.unsettled(frame), r.settleAtOnce)
	r.lookUp(ctx, checks)
	if f.untieredLeader() {
		return nil, nil
	}
	r.move(ctx, r.holdBack(ctx, checks))
	if len(r.edits.rewound) == 0 {
		return nil, r.leader.muted
	}
	return &r.edits, r.leader.muted
}

// restLookups leaves the fetcher alone after lookups that have held it up.
func (r *round) restLookups() {
	if now := r.opts.Now(); now.Sub(r.now) >= slowLookups {
		r.lookupRestEnd = now.Add(restPerLookup * now.Sub(r.now))
	}
}

// unsettled returns the partitions of a Fetch that are looked into.
func (r *round) unsettled(frame []byte) []*check {
	known := r.partitions(r.head)
	var checks []*check
	replica := eachRow(frame, func(one row) {
		switch p := known[key{string(one.topic), one.index()}]; {
		case r.settled(p, one, r.now):
		case len(checks) < maxChecks:
			checks = append(checks, &check{row: one})
		case !one.hasEpochs() && one.offset() > 0, p != nil && p.underWay():
			r.hide(one, p)
		case r.opts.Mover != nil && p == nil && !one.hasEpochs(): // Once it is built, it can no longer skip.
			r.hide(one, p)
		}
	})
	for _, c := range checks {
		c.p = r.partition(known, key{string(c.row.topic), c.index()}, replica, c.leaderEpoch())
		if r.head.version >= fetchTopicIDs {
			c.p.topicID = string(c.row.topic)
		} else {
			c.p.alias = string(c.row.topic[:min(len(c.row.topic), maxTopicName)])
		}
	}
	return checks
}

// settleAtOnce takes what a Fetch says of a replica, and reports whether that needs no lookup.
func (r *round) settleAtOnce(c *check) (settled bool) {
	r.follow(c)
	p, doubt, rests := c.p, c.doubt(r.now), r.now.Before(r.lookupRestEnd)
	if doubt == 0 {
		p.endDoubt()
	}
	switch {
	case doubt != 0 && r.now.Sub(p.rewound) < rewindEvery:
		r.hide(c.row, p)
		r.post(p, doubt)
	case doubt != 0 && rests && !p.doubted.IsZero():
		r.hide(c.row, p)
	case doubt != 0:
		return false
	case !r.due(p, r.now):
		r.proceed(c)
	case p.move == waiting && (rests || r.pace.room(r.now) == 0):
		r.hide(c.row, p)
	case p.move == unmoved && rests && !p.nextLook.IsZero(): // at first sight it may be about to be built
		r.proceed(c)
	default:
		return false
	}
	return true
}

// proceed lets the leader see a Fetch that raises no doubt, unless the replica must first start anew.
func (r *round) proceed(c *check) {
	p := c.p
	p.move.becomeUnmoved()
	switch {
	case p.state == recovered, p.state == atLogStart && c.offset() == 0: // both logs are empty
		p.becomeRewound()
		r.rewind(c)
	case c.hasEpochs(), p.reason == Moving:
		r.post(p, 0)
	}
}

// hide keeps a partition from the leader until the follower names it again. p may be nil.
func (r *round) hide(one row, p *partition) {
	one.hide()
	r.session.await(key{string(one.topic), one.index()}, p, r.now)
}

// lookUp gives the checks their topics and the leader's offsets, with five requests for all of them.
func (r *round) lookUp(ctx context.Context, checks []*check) {
	if len(checks) == 0 {
		return
	}
	err := r.leader.learnVersions(ctx)
	if err == nil && r.highest >= codec.ListOffsetsLocal {
		if err = r.lookUpTopics(ctx, checks); err == nil {
			r.lookUpDeniedNames(ctx, checks)
			err = r.lookUpLogs(ctx, slices.DeleteFunc(slices.Clone(checks), func(c *check) bool { return c.err != nil }))
		}
	}
	for _, c := range checks {
		c.err = cmp.Or(c.err, err)
	}
}

func (r *round) lookUpTopics(ctx context.Context, checks []*check) error {
	topics, err := r.describe(ctx, r.leader, checks)
	for i, t := range topics {
		checks[i].topic, checks[i].err = t, t.err
		r.identify(checks[i].p, t)
	}
	return err
}

// lookUpDeniedNames has tiergate's own client name the topics that the follower may not describe, for the reports.
func (r *round) lookUpDeniedNames(ctx context.Context, checks []*check) {
	checks = slices.DeleteFunc(slices.Clone(checks), func(c *check) bool { return !denied(c.err) || c.p.topic != "" })
	if len(checks) == 0 {
		return
	}
	topics, _ := r.describe(ctx, ownBroker{r.Follower, -1}, checks) // else the reports have their ids
	for i, t := range topics {
		r.identify(checks[i].p, t)
	}
}

// describe returns the topic of each check.
func (r *round) describe(ctx context.Context, broker kmsg.Requestor, checks []*check) ([]*topic, error) {
	var wanted []kmsg.MetadataRequestTopic
	places := map[string]int{}
	for _, c := range checks {
		name := string(c.row.topic)
		if _, ok := places[name]; ok {
			continue
		}
		places[name] = len(wanted)
		if r.head.version >= fetchTopicIDs {
			wanted = append(wanted, kmsg.MetadataRequestTopic{TopicID: [16]byte(c.row.topic)})
		} else {
			wanted = append(wanted, kmsg.MetadataRequestTopic{Topic: &name})
		}
	}
	described, err := describe(ctx, broker, wanted)
	if err != nil {
		return nil, err
	}
	topics := make([]*topic, len(checks))
	for i, c := range checks {
		topics[i] = described[places[string(c.row.topic)]]
	}
	return topics, nil
}

func (r *round) lookUpLogs(ctx context.Context, checks []*check) error {
	if len(checks) == 0 {
		return nil
	}
	wanted := make([]partitionAt, len(checks))
	for i, c := range checks {
		wanted[i] = c.p.partitionAt
	}
	logs, err := lookUpLogs(ctx, r.leader, wanted)
	for i, log := range logs {
		checks[i].log, checks[i].err = log, log.err
	}
	return err
}
