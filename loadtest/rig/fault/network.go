// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"
)

// NewLatency returns a fault that delays every byte in each direction by latency plus or minus
// jitter, which is at most latency. The order is kept. The time to connect does not change.
// Delayed bytes are sent at once when the fault ends.
func NewLatency(latency, jitter time.Duration, relays ...*Relay) Fault {
	text := fmt.Sprintf("%v more in each direction", latency)
	if jitter > 0 {
		text = fmt.Sprintf("%v ± %v more in each direction", latency, jitter)
	}
	return Fault{
		Kind:   KindLatency,
		Begin:  change(relays, func(c *condition) { c.latency, c.jitter = latency, min(jitter, latency) }),
		End:    change(relays, func(c *condition) { c.latency, c.jitter = 0, 0 }),
		String: func() string { return text },
	}
}

// NewBandwidth returns a fault that limits each relay to a rate in bytes per second, at least
// 1 KiB, in each direction, for all its connections together.
func NewBandwidth(bytesPerSecond int64, relays ...*Relay) Fault {
	bytesPerSecond = max(bytesPerSecond, 1<<10)
	return Fault{
		Kind:   KindBandwidth,
		Begin:  change(relays, func(c *condition) { c.rate = bytesPerSecond }),
		End:    change(relays, func(c *condition) { c.rate = 0 }),
		String: func() string { return fmt.Sprintf("%d bytes per second in each direction", bytesPerSecond) },
	}
}

// change returns a function that edits the condition of some relays.
func change(relays []*Relay, edit func(*condition)) func(context.Context) error {
	return func(context.Context) error {
		for _, r := range relays {
			r.change(edit)
		}
		return nil
	}
}

// cut ends connections, or makes them silent.
type cut struct {
	kind   Kind
	way    way
	share  float64
	random *rand.Rand
	relays []*Relay
	// hit has the connections that the last Begin affected. of is how many connections were open then.
	hit   []*pair
	of    int
	begun bool
}

// way is what a cut does to a connection, and the words for it.
type way struct {
	text string
	act  func(*pair) bool
}

// ways returns the way of each kind of cut.
func ways() map[Kind]way {
	return map[Kind]way{
		KindCutFIN:    {"cut by FIN", (*pair).finish},
		KindCutRST:    {"cut by RST", (*pair).reset},
		KindHalfOpen:  {"silent", (*pair).silence},
		KindBlackhole: {"silent, and new ones too", (*pair).silence},
	}
}

// NewCut returns a fault that affects a random share of the open connections, and at least one. share is above 0 and at
// most 1.
//
//   - KindCutFIN and KindCutRST cut them. Bytes that the relay has buffered for them are lost.
//   - KindHalfOpen makes them silent: for each peer, the other one accepts all bytes and sends
//     nothing, not even a close. New connections are served. At the end the silent connections are
//     reset, as by a peer that has restarted.
//   - KindBlackhole is the same, and new connections are silent too while it is in force: they are
//     not connected to the target.
func NewCut(kind Kind, share float64, seed uint64, relays ...*Relay) Fault {
	f := &cut{kind: kind, way: ways()[kind], share: share, random: rand.New(rand.NewPCG(seed, 0)), relays: relays}
	return Fault{kind, f.begin, f.end, f.text}
}

func (f *cut) text() string {
	if !f.begun {
		return fmt.Sprintf("%g %% of the connections %s", 100*f.share, f.way.text)
	}
	return fmt.Sprintf("%d of %d connections %s", len(f.hit), f.of, f.way.text)
}

func (f *cut) begin(context.Context) error {
	var open []*pair
	for _, r := range f.relays {
		if f.kind == KindBlackhole {
			r.swallow.Store(true)
		}
		open = append(open, r.open()...)
	}
	f.hit = nil
	f.of = len(open)
	f.begun = true
	for _, p := range choose(f.random, open, f.share) {
		if f.way.act(p) {
			f.hit = append(f.hit, p)
		}
	}
	return nil
}

func (f *cut) end(context.Context) error {
	if f.kind == KindBlackhole {
		for _, r := range f.relays {
			r.swallow.Store(false)
			for _, p := range r.open() {
				if p.is(silent) {
					p.reset()
				}
			}
		}
	}
	if f.kind == KindHalfOpen {
		for _, p := range f.hit {
			p.reset()
		}
	}
	return nil
}

// choose returns a random share of from, at least one, in the same order.
func choose[T any](random *rand.Rand, from []T, share float64) []T {
	if len(from) == 0 {
		return nil
	}
	n := min(max(1, int(share*float64(len(from))+0.5)), len(from))
	chosen := make([]T, 0, n)
	for i := range from { // Knuth 2, 3.4.2, algorithm S
		if random.IntN(len(from)-i) < n-len(chosen) {
			chosen = append(chosen, from[i])
		}
	}
	return chosen
}
