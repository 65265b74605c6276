// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package host

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"tiergate/test/kit/fixture"
)

// An event loop that does not respond gets no sign of life sent, and is logged.
func TestWatchdogOfALoopThatHangs(t *testing.T) {
	path, states := fixture.ListenNotify(t)
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", "20000")
	var log fixture.LockedBuffer
	n := NewNotifier(slog.New(slog.NewTextHandler(&log, nil)))
	defer n.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	hangs := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		n.Watch(ctx, func(within context.Context) error {
			select {
			case <-hangs:
				<-within.Done()
				return within.Err()
			default:
				return nil
			}
		})
	}()
	if got := fixture.NextState(t, states); got != Watchdog {
		t.Errorf("%q came, want %q", got, Watchdog)
	}
	close(hangs)
	fixture.Await(t, "the fault in the log", func() bool { return strings.Contains(log.String(), "an event loop does not respond") })
	for len(states) > 0 {
		<-states
	}
	fixture.Await(t, "another fault", func() bool { return strings.Count(log.String(), "an event loop does not respond") > 3 })
	if n := len(states); n > 1 { // one may have been on its way
		t.Errorf("%d signs of life of a loop that hangs", n)
	}
	cancel()
	<-ended
}

// The watchdog's variables are for one process, and may be wrong.
func TestWatchdogInterval(t *testing.T) {
	for _, c := range []struct {
		usec, pid string
		want      time.Duration
		wrong     bool
	}{
		{"", "", 0, false},
		{"3000000", "", 1500 * time.Millisecond, false},
		{"3000000", "1", 0, false}, // another process
		{"-1", "", 0, true},
		{"soon", "", 0, true},
	} {
		t.Setenv("WATCHDOG_USEC", c.usec)
		t.Setenv("WATCHDOG_PID", c.pid)
		if got, err := watchdogInterval(); got != c.want || (err != nil) != c.wrong {
			t.Errorf("%q for %q: %v, %v", c.usec, c.pid, got, err)
		}
	}
}
