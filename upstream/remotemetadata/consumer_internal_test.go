// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tiergate/cache/tiered"
)

// These are for the tests that connect a Consumer through package upstream, which imports this package.

func (c *Consumer) Options() *ConsumerOptions { return &c.opts }
func (c *Consumer) Kick() chan<- struct{}     { return c.kick }
func (c *Consumer) Index() *tiered.Index      { return c.index }

var Ends = Topic.ends

// While one partition of the topic lags, a call that waits for it sends a request every 20 ms, and
// not one after each partition that was compared with its end.
func TestAwaitTieredPausesBetweenRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewConsumer(ConsumerOptions{Now: time.Now})
		ctx, cancel := context.WithTimeout(t.Context(), 10*kickEvery-time.Millisecond)
		defer cancel()
		kicks := 0
		var verifying sync.WaitGroup
		verifying.Go(func() {
			for {
				select {
				case <-r.kick:
				case <-ctx.Done():
					return
				}
				kicks++
				r.mu.Lock()
				close(r.progress)
				r.progress = make(chan struct{})
				r.mu.Unlock()
			}
		})
		if err := r.Await(ctx, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("await ended with %v", err)
		}
		verifying.Wait()
		if kicks != 10 {
			t.Errorf("%d requests, want 10", kicks)
		}
	})
}
