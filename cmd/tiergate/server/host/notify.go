// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"time"

	"tiergate/internal/program"
)

// States that a service manager gets (sd_notify(3)).
const (
	Ready    = "READY=1"
	Stopping = "STOPPING=1"
	Watchdog = "WATCHDOG=1"
)

// notifyTime bounds the sending of one state: the service manager may not read its socket.
const notifyTime = time.Second

// Notifier sends the state of the process to the service manager that started it. The zero
// value sends nothing.
type Notifier struct {
	socket net.Conn
	log    *slog.Logger
}

// NewNotifier returns a notifier for the socket that systemd names in NOTIFY_SOCKET, which it
// does for a unit of Type=notify. Failures are logged: tiergate serves without it.
func NewNotifier(log *slog.Logger) Notifier {
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" {
		return Notifier{}
	}
	socket, err := net.Dial("unixgram", path) //nolint:gosec // the service manager names it; one that begins with @ is abstract
	if err != nil {
		log.Warn("systemd cannot be notified, and may report a failed start (NOTIFY_SOCKET)", "error", err)
		return Notifier{}
	}
	return Notifier{socket, log}
}

// Send sends a state.
func (n Notifier) Send(state string) {
	if n.socket == nil {
		return
	}
	_ = n.socket.SetWriteDeadline(time.Now().Add(notifyTime))
	if _, err := n.socket.Write([]byte(state)); err != nil {
		n.log.Warn("a notification to systemd failed, so systemd may restart tiergate (NOTIFY_SOCKET)", "state", state, "error", err)
	}
}

// Close closes the socket.
func (n Notifier) Close() {
	if n.socket != nil {
		_ = n.socket.Close()
	}
}

// watchdogInterval is how often the service manager wants a sign of life: half of
// WATCHDOG_USEC, or 0 if it wants none (sd_watchdog_enabled(3)).
func watchdogInterval() (time.Duration, error) {
	text := os.Getenv("WATCHDOG_USEC")
	if pid := os.Getenv("WATCHDOG_PID"); text == "" || pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return 0, nil
	}
	us, err := strconv.ParseInt(text, 10, 64)
	if err != nil || us <= 0 {
		return 0, fmt.Errorf("invalid WATCHDOG_USEC %q: want a number of microseconds above 0", text)
	}
	return time.Duration(us) * time.Microsecond / 2, nil
}

// Watch sends a sign of life at each interval until ctx ends, as long as alive returns nil in
// that time. Without it the service manager restarts the process.
func (n Notifier) Watch(ctx context.Context, alive func(context.Context) error) {
	interval, err := watchdogInterval()
	if err != nil && n.socket != nil {
		n.log.Warn("systemd gets no signs of life, and may restart tiergate: remove WATCHDOG_USEC from the environment", "error", err)
	}
	if n.socket == nil || interval == 0 {
		return
	}
	for range program.Ticks(ctx, interval) {
		within, cancel := context.WithTimeout(ctx, interval)
		err := alive(within)
		cancel()
		switch {
		case err == nil:
			n.Send(Watchdog)
		case errors.Is(err, context.DeadlineExceeded):
			n.log.Error("an event loop does not respond, so systemd is not notified and restarts tiergate (WatchdogSec)",
				"waited", interval.String())
		}
	}
}
