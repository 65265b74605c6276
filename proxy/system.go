// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"sync"
	"time"

	"tiergate/proxy/reactor"
)

// system is what loops and sessions use of their surroundings. Tests put their own in place of
// kernel's, to have calls fail that do so rarely, and to do without sockets and goroutines.
type system struct {
	reactor.System
	// openPoller opens a loop's poller.
	openPoller func(reactor.PollerOptions) (reactor.Poller, error)
	// spawn runs f in a goroutine that is counted.
	spawn func(work *sync.WaitGroup, f func())
	// now is the clock, where the time of the last tick is too coarse.
	now func() time.Time
}

// kernel is the real system.
func kernel() system {
	return system{System: reactor.Kernel(), openPoller: reactor.OpenGnet, spawn: (*sync.WaitGroup).Go, now: time.Now}
}
