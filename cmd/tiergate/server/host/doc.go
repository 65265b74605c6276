// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package host deals with the process and its environment: the binary, the Go runtime, the limits of the machine, and
// the service manager. It knows nothing of Kafka or the configuration.
//
// # Why the scheduler is tuned
//
// After it has handled some events, gnet's Poller.Polling calls epoll_wait with the timeout 0. If that finds no event,
// it calls runtime.Gosched, and then epoll_wait without a timeout. The thread keeps its processor (P) during both
// calls. That has four costs:
//
//   - A loop that often waits calls epoll_wait twice for each event.
//   - If another processor is idle, each runtime.Gosched wakes a thread, which then finds no work. So the number of
//     processors follows the load (proxy/balance.go).
//   - If a wait lasts from one wake-up of sysmon to the next, sysmon takes the loop's processor away. As long as sysmon
//     finds processors to take, it wakes up thousands of times a second. SlowSysmon prevents that.
//   - If no wait lasts that long, the loops keep all processors. Then only sysmon polls the sockets of ordinary
//     goroutines, 100 times a second, and each step of opening a connection waits for that poll. So the loops yield
//     (proxy/reactor/scheduler_linux.go).
//
// # The price of the tuning
//
//   - Under a sudden load, the number of cores in use can only double every 100 ms. On a crowded machine, a loop that
//     waits for a core does not count as busy. Even an idle process wakes up ten times a second.
//   - sysmon's thread has a timer slack of 8 ms. So it needs tens of milliseconds to preempt a goroutine, or to take the
//     processor from a blocking system call, such as a write to a slow disk. A loop may lack a processor for that long.
//   - If all processors are in use, loops and TLS handshakes share them, so a flood of handshakes delays other clients.
//     limits.max_handshakes and limits.accept_rate limit that delay.
//   - serve keeps spare threads: two for each processor that it has had, and eight more. Otherwise sysmon might start a
//     thread, which would inherit its timer slack.
//   - GOMAXPROCS does not follow a change of the container's CPU limit, not even without the tuning.
package host
