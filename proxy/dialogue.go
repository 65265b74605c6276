// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"context"

	"tiergate/codec"
	"tiergate/proxy/replica"
	"tiergate/rewrite/pendingupload"
)

// dialogue is a function that sends lookups and waits for their responses. It runs off the loop.
type dialogue struct {
	// expire cancels the optional lookups.
	expire context.CancelFunc
	// waiting has a channel for each lookup without a response, the oldest first.
	waiting []chan []byte
}

// respond takes the response to the oldest lookup.
func (w *dialogue) respond(frame []byte) {
	w.waiting[0] <- bytes.Clone(frame)
	w.waiting = w.waiting[1:]
}

// converse stalls the requests, runs work, and then finish on the loop. What finish returns goes to the
// client. size is that of the request that was collected.
func (s *session) converse(size int, work func(context.Context, replica.RoundTrip) error, finish func() ([]byte, error)) {
	ctx, expire := context.WithCancel(s.ctx)
	w, l := &dialogue{expire: expire}, s.loop
	current := &lookup{dialogue: w, size: int64(size) * requestCost, began: l.now, heard: l.now}
	s.lookup = current
	s.requests.stall = stallLookup

	send := func(ctx context.Context, frame []byte) ([]byte, error) {
		response := make(chan []byte, 1)
		l.post(func() {
			l.guard(s, func() {
				if s.state == stateOpen && s.lookup == current {
					w.waiting = append(w.waiting, response)
					s.sendLookup(pendingupload.Lookup{Key: codec.RequestKey(frame), Version: codec.RequestVersion(frame), Frame: frame})
				}
			})
		})
		select {
		case frame := <-response:
			return frame, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-s.ctx.Done():
			return nil, s.ctx.Err()
		}
	}
	var failed error
	s.offLoop(0, func(context.Context) error {
		defer expire()
		failed = work(ctx, send)
		return nil
	}, func(err error) {
		s.resume(err, func() ([]byte, error) {
			s.lookups.abandoned += len(w.waiting)
			s.lookup = nil
			if failed != nil || s.state != stateOpen {
				return nil, failed
			}
			return finish()
		})
	})
}

// expireDialogue ends the lookups of a dialogue when they take too long. It is called at each tick.
func (s *session) expireDialogue() {
	// The limit is at most half of LookupTimeout, because reaching LookupTimeout would close the session.
	if l := s.lookup; l != nil && l.dialogue != nil && s.loop.now.Sub(l.began) >= min(replicaTimeout, s.opts().LookupTimeout/2) {
		l.dialogue.expire()
	}
}
