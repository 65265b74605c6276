// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
	"tiergate/upstream/remotemetadata"
)

// brokersAtOnce bounds the brokers that are waited for at a time.
const brokersAtOnce = 8

// Prober runs rounds. Each round continues the history of the one before. One goroutine at a time may use it.
type Prober struct {
	opts     *Options
	client   *sparing
	requests prometheus.Counter
	catalog  *catalog
	notices  notices

	last *Round
	// restored is the history of another process, until a round has partitions.
	restored []*Partition

	brokers map[int32]*broker
	// clocks outlive the brokers, as the connections do that report to them.
	clocks  map[int32]*lookup.FetchClock
	connect func(node int32) connection
	// segments replaces those of the brokers in tests.
	segments func(*broker) segments

	// tail follows __remote_log_metadata. After a denial, it is not read before attemptsAfter.
	tail          remotemetadata.Tail
	attemptsAfter time.Time
}

// NewProber returns a prober without a history.
func NewProber(opts Options) *Prober {
	pr := &Prober{
		opts: opts.withDefaults(), requests: newRequestCounter(), last: &Round{},
		brokers: map[int32]*broker{}, clocks: map[int32]*lookup.FetchClock{},
		connect: func(node int32) connection { return opts.Client.Broker(int(node)) },
	}
	pr.client = &sparing{opts: pr.opts}
	pr.catalog = &catalog{opts: pr.opts, client: pr.client, requests: pr.requests}
	return pr
}

// Round locates the monitored partitions, requests their offsets, and gives each a verdict. The requests to the leaders
// may take Options.Interval, or longer if the leaders are slow.
func (pr *Prober) Round(ctx context.Context) *Round {
	limited, cancel := context.WithTimeout(ctx, pr.timeFor(overdue.RoundRequests, max(pr.opts.Interval, minRoundTime)))
	defer cancel()
	return pr.round(ctx, limited)
}

// round is Round with a second context, which ends the requests to the leaders. A silent leader uses up all of that
// time, and the partitions of the other leaders still need their verdicts.
func (pr *Prober) round(ctx, limited context.Context) *Round {
	r := &Round{at: pr.opts.Now(), troubles: pr.last.troubles}
	pr.client.beginRound(r.at)
	listed := pr.catalog.list(limited, r, pr.last.Partitions)
	if limit := pr.opts.MaxPartitions; len(r.Partitions) > limit && !pr.opts.ByTopic {
		r.overLimit = len(r.Partitions) - limit
		r.cutTopic = r.Partitions[limit].Topic
		r.Partitions = slices.Clone(r.Partitions[:limit]) // The copy lets the rest be collected.
	}
	pr.notices.logLimit(pr.opts, r.overLimit)

	history := pr.last.Partitions
	if len(history) == 0 {
		history = pr.restored
	}
	inherit(r.Partitions, history)
	if listed {
		pr.restored = nil
	}
	pr.fill(limited, r, pr.catalog.nodes, func(b *broker, partitions []*Partition) (asked, seen time.Time, err error) {
		asked = pr.opts.Now()
		err = b.offsets(limited, partitions)
		return asked, pr.opts.Now(), err
	})
	pr.judge(ctx, r.Partitions)
	if !pr.opts.ByTopic {
		extendTrends(r.Partitions)
	}
	if i := slices.IndexFunc(r.Partitions, (*Partition).faulty); i >= 0 {
		first := r.Partitions[i]
		r.Err = errors.Join(r.Err, fmt.Errorf("%s: %w", first.name(), first.Err))
	}
	r.singleReplica = pr.tail.SingleReplica()

	pr.notices.logDenials(pr.opts.Logger, pr.brokers)
	if listed {
		r.troubles.logChanges(pr.opts, r, pr.last)
	}
	r.duration = pr.opts.Now().Sub(r.at)
	pr.last = r
	return r
}

// offsetsOf sets the offsets of a leader's partitions, and returns the times between which they were requested.
type offsetsOf func(b *broker, partitions []*Partition) (asked, seen time.Time, err error)

// fill adds to a round what the leaders know of its partitions, and the log directories of all nodes.
func (pr *Prober) fill(ctx context.Context, r *Round, nodes []int32, offsets offsetsOf) {
	r.configs = pr.catalog.configs
	led := byLeader(where(r.Partitions, func(p *Partition) bool { return p.Err == nil }))
	for _, id := range nodes {
		if led[id] == nil { // A broker that leads nothing still has disks.
			led[id] = nil
		}
	}
	maps.DeleteFunc(pr.brokers, func(id int32, _ *broker) bool {
		_, listed := led[id]
		return !listed
	})
	var brokers sync.WaitGroup
	slots := make(chan struct{}, brokersAtOnce)
	for id, partitions := range led {
		b := pr.broker(id)
		brokers.Go(func() {
			// A broker that failed last time may be silent for the whole round, so it takes no slot. Probes wait on
			// purpose, so they run after the slot is released.
			limited := !b.failed && len(partitions) > 0
			if limited {
				slots <- struct{}{}
			}
			pr.read(ctx, b, partitions, offsets)
			if limited {
				<-slots
			}
			if !b.failed {
				b.gather(ctx, partitions, pr.opts.Now)
			}
		})
	}
	brokers.Wait()
	for _, b := range pr.brokers {
		r.LogDirs = append(r.LogDirs, b.dirs...)
		r.sizesDenied = r.sizesDenied || b.sizesDenied
	}
	slices.SortFunc(r.LogDirs, func(a, b LogDir) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Path, b.Path)) })
	r.Disks.Known = fullestFirst(r.LogDirs)
	for _, id := range nodes {
		b := pr.brokers[id]
		r.Disks.Denied = r.Disks.Denied || b.sizesDenied
		if !b.hasAllDirs {
			r.Disks.Unknown = append(r.Disks.Unknown, id)
		}
	}
}

func byLeader(partitions []*Partition) map[int32][]*Partition {
	led := map[int32][]*Partition{}
	for _, p := range partitions {
		led[p.Leader] = append(led[p.Leader], p)
	}
	return led
}

// broker returns a broker that is ready for a round.
func (pr *Prober) broker(id int32) *broker {
	b := pr.brokers[id]
	if b == nil {
		b = newBroker(id)
		b.least = max(b.least, pr.opts.FetchBudget)
		b.withoutRead = pr.opts.WithoutRead
		b.takesTurns = pr.opts.takesTurns()
		b.storage, b.uploads = pr.client, pr.opts.Uploads
		b.reader = NewReader(b, b.storage, b.uploads)
		if pr.segments != nil {
			b.segments = pr.segments(b)
		}
		b.silence, _ = pr.opts.Client.(silence)
		pr.brokers[id] = b
	}
	b.node = pr.node(id)
	b.configs = pr.catalog.configs
	b.dirs, b.hasAllDirs = nil, false
	return b
}

// read adds the offsets of a broker's partitions to their history, and then requests their sizes.
func (pr *Prober) read(ctx context.Context, b *broker, partitions []*Partition, offsets offsetsOf) {
	var asked, seen time.Time
	var err error
	if len(partitions) > 0 {
		asked, seen, err = offsets(b, partitions)
	}
	b.failed = err != nil
	for _, p := range partitions {
		switch {
		case b.failed:
			p.Err = fmt.Errorf("node %d: %w", b.id, err)
		case p.Err == nil:
			p.observe(instantOf(asked), instantOf(seen), instant(pr.opts.OverdueAfter.Milliseconds()))
		}
	}
	if !b.failed {
		b.sizes(ctx, partitions, instantOf(pr.opts.Now()))
	}
}

// readAges comes after the verdicts, which need the budget more.
func (pr *Prober) readAges(ctx context.Context, all []*Partition) {
	ctx, cancel := context.WithTimeout(ctx, 2*agesTime)
	defer cancel()
	var leaders sync.WaitGroup
	for id, partitions := range byLeader(where(all, func(p *Partition) bool { return p.Err == nil && !pr.opts.NoAges })) {
		b := pr.brokers[id]
		leaders.Go(func() { b.readAges(ctx, partitions) })
	}
	leaders.Wait()
}
