// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"tiergate/proxy/reactor"
)

// system is the interface of loops and sessions to the operating system. Tests replace it to make calls fail that
// rarely do, and to run without sockets and goroutines.
type system struct {
	reactor.System
	// openPoller opens a loop's poller.
	openPoller func(reactor.PollerOptions) (reactor.Poller, error)
	// spawn runs f in a goroutine that is counted.
	spawn func(work *sync.WaitGroup, f func())
	// now is the clock, where the time of the last tick is too coarse.
	now func() time.Time
	// cpuTime is what the process has used so far; negative if the system refuses to say.
	cpuTime func() time.Duration
}

// kernel is the real system.
func kernel() system {
	return system{System: reactor.Kernel(), openPoller: reactor.OpenGnet, spawn: (*sync.WaitGroup).Go, now: time.Now, cpuTime: cpuTime}
}

func cpuTime() time.Duration {
	var used unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &used) != nil {
		return -1
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
