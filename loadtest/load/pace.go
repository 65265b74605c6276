// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"time"
)

// pace computes when operations are due. Operation n is due at start + n/rate, however long the earlier ones took. Only
// one goroutine may use a pace.
type pace struct {
	start time.Time
	gap   float64 // nanoseconds between two operations
	next  int64
	timer *time.Timer
	// ended returns when the measured time ended, and is called once stop is closed. The current time would not do,
	// because a stalled client notices stop late. end keeps the result.
	ended func() time.Time
	end   time.Time
}

// shortestWait is the shortest timer. Operations that are due within it are sent together.
const shortestWait = 100 * time.Microsecond

// newPace returns the pace of client i of n. The clients take turns, and together do rate operations per second.
func newPace(start time.Time, rate float64, i, n int) *pace {
	gap := float64(n) * float64(time.Second) / rate
	return &pace{start: start.Add(time.Duration(gap * float64(i) / float64(n))), gap: gap, timer: time.NewTimer(0), ended: time.Now}
}

// due returns when the next operation is due, without waiting.
func (p *pace) due() time.Time {
	return p.start.Add(time.Duration(float64(p.next) * p.gap))
}

// skipTo leaves out the operations that are due before a time. In a closed loop p is nil, and there are none.
func (p *pace) skipTo(at time.Time) {
	for p != nil && p.due().Before(at) {
		p.next++
	}
}

// catchUp is how long after the end of the measured time a client still starts overdue operations, if the target did
// not keep up.
const catchUp = time.Minute

// wait waits until the next operation is due, and returns its due time. It returns false if ctx has ended, or if stop
// is closed and no overdue operation is left. In a closed loop p is nil, and an operation is always due now.
func (p *pace) wait(ctx context.Context, stop <-chan struct{}) (time.Time, bool) {
	if p == nil {
		return time.Now(), pause(ctx, stop, 0)
	}
	for due := p.due(); ; {
		select {
		case <-stop:
			if p.end.IsZero() {
				p.end = p.ended()
			}
			if !due.Before(p.end) || time.Since(p.end) > catchUp {
				return due, false
			}
		case <-ctx.Done():
			return due, false
		default:
		}
		left := time.Until(due)
		if left <= 0 {
			p.next++
			return due, true
		}
		p.timer.Reset(max(left, shortestWait))
		select {
		case <-p.timer.C:
		case <-stop:
		case <-ctx.Done():
		}
	}
}

// missed returns the due times of the operations that were never started.
func (p *pace) missed() []time.Time {
	var list []time.Time
	for p != nil && !p.end.IsZero() && p.due().Before(p.end) {
		list = append(list, p.due())
		p.next++
	}
	return list
}

// pause waits. It returns false if stop or ctx ended first.
func pause(ctx context.Context, stop <-chan struct{}, d time.Duration) bool {
	select {
	case <-stop:
		return false
	case <-ctx.Done():
		return false
	default:
	}
	if d <= 0 {
		return true
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-stop:
	case <-ctx.Done():
	}
	return false
}
