// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"sync"
	"time"

	"tiergate/internal/program"
)

// clock is the time of a run.
type clock interface {
	now() time.Time
	// sleep returns false if ctx ends first.
	sleep(ctx context.Context, d time.Duration) bool
	withTimeout(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc)
	// every calls f beside the caller, with a pause between the calls, until stop is called.
	every(pause time.Duration, f func(context.Context)) (stop func())
}

type systemClock struct{}

func (systemClock) now() time.Time { return time.Now() }

func (systemClock) sleep(ctx context.Context, d time.Duration) bool {
	return program.Sleep(ctx, d) == nil
}

func (systemClock) withTimeout(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, d, cause)
}

func (systemClock) every(pause time.Duration, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var loop sync.WaitGroup
	loop.Go(func() {
		for program.Sleep(ctx, pause) == nil {
			f(ctx)
		}
	})
	return func() { cancel(); loop.Wait() }
}
