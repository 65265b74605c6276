// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A broker's accept queue has 50 places by default. If a burst of dials overflows it, the kernel drops their packets, and
// they come again in waves that are seconds apart. Meanwhile the broker is idle, or accepts connections whose clients
// have given up. So sessions wait in the proxy instead, where the order is fair and a client that leaves costs nothing.
//
// A window limits the connections that the broker has not acknowledged, much like TCP's congestion window. The
// acknowledgement is the broker's TLS handshake or its first response. It is cumulative, because a broker accepts
// connections in order. So one slow request or one lost packet holds nobody up.
//
// The window grows while acknowledgements stay quick. But on a busy machine, the first ones are slow too, and a full queue
// then looks no slower. So the window also shrinks if a connection is overtaken before its TCP handshake has ended.
//
// On a busy proxy, acknowledgements are slow because a connection waits for the loop, and no queue forms at the broker.
// The broker's kernel completes the TCP handshake whether or not the broker accepts. So if the acknowledgement takes no
// longer than the connection took until its first request, the window grows up to lagWindow.
const (
	// minWindow leaves room in the accept queue for a broker's bootstrap and node ports, and for other clients.
	minWindow = 16
	// lagWindow just fits into the accept queue. The proxy's own delay can hide a queue, so it justifies no more.
	lagWindow = 48
	// windowStep is what a quick acknowledgement adds to a full window. A broker that is only far away gets eight times
	// as many connections with each round trip.
	windowStep = 7
	// turnLifetime is how long a connection without an acknowledgement occupies the window.
	turnLifetime = time.Second
	// baseLifetime is how long a full window goes without a quick acknowledgement until it measures its base again.
	baseLifetime = 2 * time.Second
	// maxWaitFactor times DialTimeout limits the wait for a turn. The session then dials out of turn.
	maxWaitFactor = 3
)

// pacer has a window for each broker of an endpoint that is being dialed. The zero value is ready for use.
type pacer struct {
	mu      sync.Mutex
	windows map[string]*window
}

// window paces the dials to one broker. It exists only while it is used, so each burst measures the broker anew. The
// pacer's lock guards it.
type window struct {
	pacer *pacer
	name  string
	// slots has size places, and the sessions that wait for one. Their addresses take turns.
	slots   handshakeSlots
	size    int
	waiting int
	// sent has the connections without an acknowledgement, the oldest first.
	sent []*turn
	// base is the shortest time that an acknowledgement has taken, or 0. confirmed is when one last took about as long.
	base      time.Duration
	confirmed time.Time
	// probing is set while the window empties, so that a single connection can measure the base without a queue.
	probing bool
	// overflowed is set once a SYN seems to have been dropped. From then on, the window at most doubles in a round trip.
	overflowed bool
	// heard is the time of the last acknowledgement.
	heard time.Time
	// expiry ends the turns that are older than turnLifetime. It runs only while sessions wait.
	expiry *time.Timer
}

// turn is a connection's place in a window. Its methods may be called on nil, and more than once. Any goroutine may call
// release.
type turn struct {
	window *window
	began  time.Time
	// requested is when the broker got the first bytes that it must acknowledge. Only the turn's session uses it.
	requested time.Time
	// probe is set if the connection measures the base. ended is set once its session has reported the result.
	probe, ended bool
	// connected is set once the TCP handshake has ended.
	connected atomic.Bool
}

// await blocks until a client may dial a broker, or ctx ends. It returns the deadline for that dial. Waiting counts
// against the timeout only while the broker acknowledges nothing. After half of the timeout, such a broker is dialed out
// of turn, so that pacing never is the reason for a failure. The turn is nil then.
func (p *pacer) await(ctx context.Context, broker string, client netip.Addr, timeout time.Duration) (*turn, time.Time) {
	began := time.Now()
	w, granted := p.join(broker, client)
	if granted != nil && !w.awaitSlot(ctx, granted, began, timeout) {
		w.slots.abandon(&w.slots.beginning, client, granted)
		return nil, w.leave(began).Add(timeout)
	}
	t := w.begin()
	return t, w.leave(began).Add(timeout)
}

// join adds a session to the waiting ones. granted is nil if the session has a slot already.
func (p *pacer) join(broker string, client netip.Addr) (w *window, granted chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w = p.windows[broker]
	if w == nil {
		w = &window{pacer: p, name: broker}
		w.resize(minWindow)
		if p.windows == nil {
			p.windows = map[string]*window{}
		}
		p.windows[broker] = w
	}
	w.waiting++
	granted = w.slots.join(&w.slots.beginning, client)
	if granted != nil {
		w.watchExpiry()
	}
	return w, granted
}

// awaitSlot reports whether the session has got its slot in time.
func (w *window) awaitSlot(ctx context.Context, granted <-chan struct{}, began time.Time, timeout time.Duration) bool {
	for {
		w.pacer.mu.Lock()
		patience := timeout/2 - time.Since(w.silentSince(began))
		w.pacer.mu.Unlock()
		if patience <= 0 || time.Since(began)/maxWaitFactor >= timeout {
			return false
		}
		select {
		case <-granted:
			return true
		case <-ctx.Done():
			w.slots.gaveUp()
			return false
		case <-time.After(patience):
		}
	}
}

// silentSince returns the time from which a session that began to wait at began has seen no acknowledgement.
func (w *window) silentSince(began time.Time) time.Time {
	if w.heard.After(began) {
		return w.heard
	}
	return began
}

// begin turns a slot into a turn.
func (w *window) begin() *turn {
	w.pacer.mu.Lock()
	defer w.pacer.mu.Unlock()
	t := &turn{window: w, began: time.Now(), probe: w.probing && len(w.sent) == 0}
	w.sent = append(w.sent, t)
	return t
}

// leave undoes join, and returns the result of silentSince.
func (w *window) leave(began time.Time) time.Time {
	w.pacer.mu.Lock()
	defer w.pacer.mu.Unlock()
	w.waiting--
	w.closeIfUnused()
	return w.silentSince(began)
}

// noteConnected reports that the connection is in the broker's accept queue, or beyond it.
func (t *turn) noteConnected() {
	if t != nil {
		t.connected.Store(true)
		t.noteRequest()
	}
}

// noteRequest reports that the broker gets its first bytes now.
func (t *turn) noteRequest() {
	if t != nil {
		t.requested = time.Now()
	}
}

// lagged reports whether the proxy's own delay explains an acknowledgement that has taken this long. A connection whose
// SYN was repeated does not count.
func (t *turn) lagged(took time.Duration) bool {
	own := t.requested.Sub(t.began)
	return took <= 2*own && own < turnLifetime
}

// acknowledge reports that the broker has accepted the connection, and so all earlier ones too.
func (t *turn) acknowledge() {
	t.end(func(w *window, i int) {
		w.heard = time.Now()
		took := w.heard.Sub(t.began)
		if t.probe {
			w.base = 0
		}
		lagged := t.lagged(took)
		if quick := w.grow(took); lagged && !quick && w.size < lagWindow {
			w.widen(1)
		}
		if i < 0 {
			return // A connection that was overtaken has not waited in the accept queue.
		}
		if !lagged {
			w.shrink(took)
		}
		w.backOff(w.sent[:i])
		w.free(0, i+1)
	})
}

// pass ends the turn of an open connection that gets no quick acknowledgement. Only the proxy's own delay limits such
// connections, so the window grows.
func (t *turn) pass() {
	t.end(func(w *window, i int) {
		if i >= 0 {
			w.widen(1)
			w.free(i, i+1)
		}
	})
}

// release gives up a turn that tells nothing about the broker.
func (t *turn) release() {
	t.end(func(w *window, i int) {
		if i >= 0 {
			w.free(i, i+1)
		}
	})
}

// end calls report under the lock, unless the turn has ended before. i is its index in sent, or -1.
func (t *turn) end(report func(w *window, i int)) {
	if t == nil {
		return
	}
	w := t.window
	w.pacer.mu.Lock()
	defer w.pacer.mu.Unlock()
	if !t.ended {
		t.ended = true
		report(w, slices.Index(w.sent, t))
	}
}

// grow reports whether an acknowledgement shows no sign of a queue. If so, it updates the base, and enlarges the window.
func (w *window) grow(took time.Duration) (quick bool) {
	if took > w.base*5/4 && w.base != 0 {
		return false
	}
	if took < w.base/2 {
		w.resize(minWindow) // The window has grown by a base that included a queue or a pause.
	}
	if took < w.base || w.base == 0 {
		w.base = took
	}
	w.confirmed = w.heard
	if w.overflowed {
		w.widen(1)
	} else {
		w.widen(windowStep)
	}
	return true
}

// widen adds places to a window for which sessions wait.
func (w *window) widen(places int) {
	if w.waiting > 0 {
		w.resize(w.size + places)
	}
}

// backOff halves the window for each overtaken connection whose SYN has had no response.
func (w *window) backOff(overtaken []*turn) {
	for _, t := range overtaken {
		if !t.connected.Load() {
			w.overflowed = true
			w.resize(max(minWindow, w.size/2))
		}
	}
}

// shrink makes the window smaller if an acknowledgement shows a queue. If all have done so for long, the broker may
// just have become slower, so shrink starts a probe.
func (w *window) shrink(took time.Duration) {
	if took <= w.base*3/2 {
		return
	}
	if w.waiting > minWindow && w.heard.Sub(w.confirmed) >= baseLifetime {
		w.probing = true
	}
	w.resize(max(minWindow, w.size-1))
}

func (w *window) resize(size int) {
	w.size = size
	if w.probing {
		size = 1
	}
	w.slots.bound(size)
}

// free gives the slots of sent[from:to] to waiting sessions.
func (w *window) free(from, to int) {
	for _, t := range w.sent[from:to] {
		if t.probe {
			w.probing = false
			w.confirmed = time.Now()
			w.resize(w.size)
		}
		w.slots.give()
	}
	w.sent = slices.Delete(w.sent, from, to)
	w.closeIfUnused()
}

// watchExpiry starts the timer for the oldest turn, unless it runs.
func (w *window) watchExpiry() {
	if w.expiry != nil {
		return
	}
	left := turnLifetime
	if len(w.sent) > 0 {
		left -= time.Since(w.sent[0].began)
	}
	w.expiry = time.AfterFunc(left, w.expire)
}

func (w *window) expire() {
	w.pacer.mu.Lock()
	defer w.pacer.mu.Unlock()
	w.expiry = nil
	old := 0
	for old < len(w.sent) && time.Since(w.sent[old].began) >= turnLifetime {
		old++
	}
	w.free(0, old)
	if w.waiting > 0 {
		w.watchExpiry()
	}
}

func (w *window) closeIfUnused() {
	if w.waiting > 0 || len(w.sent) > 0 || w.pacer.windows[w.name] != w {
		return
	}
	delete(w.pacer.windows, w.name)
	if w.expiry != nil {
		w.expiry.Stop()
	}
}
