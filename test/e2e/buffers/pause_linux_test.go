// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package buffers

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"tiergate/test/kit/stand"
)

// pausedFetch is more than the sockets between a broker and a paused consumer usually hold.
const pausedFetch = 20 * mib

// A receive buffer that overflows drops segments. The sender then waits for a retransmission timer that doubles
// throughout the pause, and so resumes up to a whole pause late. This test waits for states, not for times.
func TestPausesDropNoPackets(t *testing.T) {
	stand.Tier(t, stand.Release)
	b := realBroker(t)
	for _, l := range []link{loopback, {mtu: 1500}} {
		t.Run("consumers/"+l.String(), func(t *testing.T) {
			r := newRoute(t, b, l, thisBuild())
			dropped := r.watchDrops(t)
			consumers := r.connect(t, 30)
			// The second pause finds buffers that have grown while the consumers read.
			for range 2 {
				together(t, consumers, func(c *client) error { return c.request(pausedFetch) })
				expectClosedWindows(t, r, len(consumers))
				together(t, consumers, func(c *client) error { return c.receive(pausedFetch) })
			}
			// On loopback, the counters include the consumers' own locked buffers. There, the state of the senders shows drops.
			if found := dropped(); found != "" && l != loopback {
				t.Errorf("packets were dropped: %s", found)
			}
		})
	}
	// On loopback, the counters would include what the broker's own sockets drop.
	t.Run("broker", func(t *testing.T) {
		r := newRoute(t, b, link{mtu: 9000}, thisBuild())
		dropped := r.watchDrops(t)
		producers := r.connect(t, 10)
		together(t, producers, func(c *client) error { return c.fetch(mib, 1) })
		thaw := b.freeze(t)
		frozen, stop := context.WithCancel(t.Context())
		defer stop()
		for _, c := range producers {
			c.startProducing(frozen, b.batch)
		}
		expectClosedWindows(t, r, len(producers))
		stop()
		thaw()
		together(t, producers, (*client).awaitAcks)
		if found := dropped(); found != "" {
			t.Errorf("packets were dropped: %s", found)
		}
	})
}

func expectClosedWindows(t *testing.T, r *route, senders int) {
	t.Helper()
	r.awaitStopped(t, senders)
	if _, retransmitting := r.senders(t); retransmitting > 0 {
		t.Errorf("%d of %d senders wait for a retransmission, want all to wait for the window", retransmitting, senders)
	}
}

var pauses = []time.Duration{time.Second, 15 * time.Second, time.Minute}

// comparison has a route for each link and target, and what their clients saw after each pause.
type comparison struct {
	routes  []*route
	dropped map[*route]func() string
	// waits has the longest wait of a route's clients after each pause.
	waits map[*route][]time.Duration
	// retransmitting is the most senders that waited for a retransmission to the route's proxy at one time.
	retransmitting map[*route]int
}

func newComparison(t *testing.T, b *broker) *comparison {
	c := &comparison{dropped: map[*route]func() string{}, waits: map[*route][]time.Duration{}, retransmitting: map[*route]int{}}
	for _, l := range []link{loopback, {tls: true}, {mtu: 1500}, {mtu: 1500, tls: true}, {mtu: 9000}, {mtu: 9000, tls: true}} {
		for _, through := range []target{direct, haproxyCopying, thisBuild()} {
			r := newRoute(t, b, l, through)
			c.routes = append(c.routes, r)
			c.dropped[r] = r.watchDrops(t)
		}
	}
	return c
}

// connect opens n connections on each route.
func (c *comparison) connect(t *testing.T, n int) (clients []*client) {
	for _, r := range c.routes {
		clients = append(clients, r.connect(t, n)...)
	}
	return clients
}

// sleepUntil returns at the end of a pause. Halfway through a long one, it looks at the senders.
func (c *comparison) sleepUntil(t *testing.T, end time.Time) {
	if left := time.Until(end); left > 5*time.Second {
		time.Sleep(left / 2) //nolint:forbidigo // The pause is what is tested.
		for _, r := range c.routes {
			if r.pid != 0 {
				_, retransmitting := r.senders(t)
				c.retransmitting[r] = max(c.retransmitting[r], retransmitting)
			}
		}
	}
	time.Sleep(time.Until(end)) //nolint:forbidigo // The pause is what is tested.
}

// record notes the waits of clients that have resumed.
func (c *comparison) record(clients []*client) {
	longest := map[*route]time.Duration{}
	for _, client := range clients {
		longest[client.route] = max(longest[client.route], client.longestWait)
	}
	for r, wait := range longest {
		c.waits[r] = append(c.waits[r], wait)
	}
}

// report logs a table, and fails the test if tiergate dropped packets. Times depend on the machine, so they are only shown.
func (c *comparison) report(t *testing.T) {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "link\tthrough\tlongest wait after pauses of %v\tsenders that retransmit\tdrops in the namespace\n", pauses)
	var directWaits []time.Duration
	var late time.Duration
	for _, r := range c.routes {
		var waits []string
		for _, wait := range c.waits[r] {
			waits = append(waits, fmt.Sprintf("%5.2f s", wait.Seconds()))
		}
		dropped, retransmitting := c.dropped[r](), fmt.Sprint(c.retransmitting[r])
		switch r.target {
		case direct:
			directWaits = c.waits[r]
			retransmitting = "-"
		case thisBuild():
			for i, wait := range c.waits[r] {
				late = max(late, wait-directWaits[i])
			}
			if c.retransmitting[r] > 0 || r.namespace != nil && dropped != "" {
				t.Errorf("%v dropped packets", r)
			}
		}
		fmt.Fprintf(table, "%v\t%s\t%s\t%s\t%s\n", r.link, r.target.name, strings.Join(waits, "  "), retransmitting, cmp.Or(dropped, "none"))
	}
	check(t, table.Flush())
	t.Logf("\n%sThe routes on loopback share one namespace with the broker and the clients.", &text)
	t.Logf("through tiergate, the longest wait is at most %.2f s above the direct one (goal: 1 s)", late.Seconds())
}

// Consumers request a large response each and do not read it. Every second one has read a response before.
func TestConsumersPause(t *testing.T) {
	stand.Tier(t, stand.Suite)
	c := newComparison(t, realBroker(t))
	begin := func(pause time.Duration) (consumers []*client, end time.Time) {
		consumers = c.connect(t, 1)
		together(t, consumers, func(c *client) error { return c.fetch(pausedFetch, 1) })
		consumers = append(consumers, c.connect(t, 1)...)
		together(t, consumers, func(c *client) error { return c.request(pausedFetch) })
		return consumers, time.Now().Add(pause)
	}
	resume := func(consumers []*client, end time.Time) {
		c.sleepUntil(t, end)
		together(t, consumers, func(c *client) error { return c.receive(pausedFetch) })
		c.record(consumers)
		closeAll(consumers)
	}
	// The shorter pauses take place during the longest one.
	last := len(pauses) - 1
	longest, end := begin(pauses[last])
	for _, pause := range pauses[:last] {
		resume(begin(pause))
	}
	resume(longest, end)
	c.report(t)
}

// The broker is frozen while producers send as much as their sockets take.
func TestBrokerPauses(t *testing.T) {
	stand.Tier(t, stand.Suite)
	b := realBroker(t)
	c := newComparison(t, b)
	producers := c.connect(t, 2)
	together(t, producers, func(c *client) error { return c.fetch(mib, 1) })
	for _, pause := range pauses {
		thaw := b.freeze(t)
		frozen, stop := context.WithCancel(t.Context())
		for _, producer := range producers {
			producer.startProducing(frozen, b.batch)
		}
		c.sleepUntil(t, time.Now().Add(pause))
		stop()
		thaw()
		together(t, producers, (*client).awaitAcks)
		c.record(producers)
	}
	c.report(t)
}
