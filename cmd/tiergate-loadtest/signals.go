// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"tiergate/internal/program"
)

// stopAtHangup makes SIGHUP act like the first SIGTERM, so that a run cleans up if its terminal is closed. A further
// SIGHUP changes nothing, because both the kernel and the shell may send one. Under nohup, the signal stays ignored.
func stopAtHangup(stop program.Stop) (_ program.Stop, done context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) {
		return stop, func() {}
	}
	stop.Soon, done = signal.NotifyContext(stop.Soon, syscall.SIGHUP)
	return stop, done
}

// surviveBrokenPipe keeps a write to a closed pipe from killing the process before it has deleted its topics. The
// signal that ends a run usually ends the tee behind it too.
func surviveBrokenPipe() (done func()) {
	unread := make(chan os.Signal, 1)
	signal.Notify(unread, syscall.SIGPIPE) // Child processes would inherit signal.Ignore.
	return func() { signal.Stop(unread) }
}
