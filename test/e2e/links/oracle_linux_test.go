// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package links

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"tiergate/test/kit/stand"
)

// drawsAtOnce keeps the test short, because a draw mostly waits.
const drawsAtOnce = 4

func TestNoWorseThanDirectly(t *testing.T) {
	stand.Tier(t, stand.Release)
	draws, random := knownDraws(), uint64(5)
	if stand.Includes(stand.Suite) {
		random = 40
	}
	for i := range random {
		draws[fmt.Sprint("seed ", *seed+i)] = randomDraw(*seed + i)
	}
	// A large burst can stall this process for seconds. The clients of other draws then come together, and would exceed
	// a limit of sessions, or give up only after their writes have arrived. So those draws run first.
	for _, first := range []bool{true, false} {
		var all errgroup.Group // t.Parallel would allow only one draw for each core.
		all.SetLimit(drawsAtOnce)
		for _, name := range slices.Sorted(maps.Keys(draws)) {
			if d := draws[name]; d.first == first {
				all.Go(func() error {
					t.Run(name, d.compare)
					return nil
				})
			}
		}
		must(t, all.Wait())
	}
}

// These draws run one at a time, because each takes 7,200 descriptors. On an overloaded machine the broker accepts too slowly.
func TestAPoolSpeaksAtOnce(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for name, d := range poolDraws() {
		t.Run(name, d.compare)
	}
}

// compare gives each way a broker of its own. All ways run at the same time, so a busy machine slows them alike.
func (d draw) compare(t *testing.T) {
	t.Log(d)
	h := d.link.open(t)
	var brokers []*broker
	var all []*clients
	for _, w := range ways() {
		b, c := d.setUp(t, h, w)
		brokers = append(brokers, b)
		all = append(all, c)
	}

	outcomes := make([]outcome, len(all))
	var running sync.WaitGroup
	for i, c := range all {
		running.Go(func() {
			pooled := c.fillPools(d.crowds)
			running.Go(func() {
				if err := d.fault(brokers[i], c); err != nil {
					t.Error(err)
				}
			})
			c.run(d.crowds, pooled)
			outcomes[i] = c.outcome(brokers[i].stored)
		})
	}
	running.Wait()
	judge(t, outcomes)
}

func (d draw) setUp(t *testing.T, h hosts, w way) (*broker, *clients) {
	t.Helper()
	b, foreign := newBroker(t, h, "served"), newBroker(t, h, "foreign")
	switch d.broker {
	case uneven:
		b.slowest = 2 * time.Second
	case paused:
		b.backlog = kafkaBacklog
	case sluggish:
		b.backlog = kafkaBacklog
		b.acceptEvery = 5 * time.Millisecond
	case besideDead:
		b.listsDead = true
	case quick, restarting:
	}
	s := site{healthy: b.at(h.far), dead: b.at(h.dead), sessionsPerClient: d.sessionsPerClient}
	if d.secured && w.binary != "" {
		s.caFile = b.secure(t)
	}
	must(t, b.start())

	if d.outdated {
		s.outdated = foreign.at(h.far)
	}
	c := w.open(t, s)
	// Behind a full accept queue, the kernel now and then resets many connections together, on any way.
	c.retries = d.broker == restarting || d.broker == paused
	// Any earlier record with acks=0 can still be on its way when the broker stops, so only those after the outage count.
	c.down.Store(d.broker == restarting)
	if d.broker == paused {
		// After a full accept queue, TCP repeats requests in waves. A deadline near one of them would make the counts random.
		c.patience = requestPatience
	}
	must(t, foreign.start()) // tiergate is ready, so it has chosen its cluster.
	return b, c
}

// fault pauses or restarts the broker by the timetable.
func (d draw) fault(b *broker, c *clients) error {
	wait := time.Sleep //nolint:forbidigo // The fault follows a timetable.
	wait(faultAt)
	switch d.broker {
	case paused:
		b.pause.Lock()
		defer b.pause.Unlock()
		wait(faultFor)
	case restarting:
		defer c.down.Store(false)
		b.stop()
		wait(faultFor)
		return b.start()
	case quick, uneven, sluggish, besideDead:
	}
	return nil
}
