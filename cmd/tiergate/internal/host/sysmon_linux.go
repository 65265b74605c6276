// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package host

import (
	"runtime"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// sysmonSlack is how late the kernel may wake sysmon. 3 ms saved only half as much
	// CPU time (docs/gnet.md).
	sysmonSlack = 8 * time.Millisecond
	// usualSlack is the kernel's default.
	usualSlack = 50 * time.Microsecond
	// spareThreads are for signals, the runtime's poller, the log and files. Each processor gets two more:
	// one that runs on it, and one for a loop that waits.
	spareThreads = 8
	// maxProcessors bounds the threads. sysmon is one thread, so with more processors it costs little.
	maxProcessors = 16
	// minPendingSignals is the least RLIMIT_SIGPENDING that is surely enough for one signal to each thread.
	minPendingSignals = 256
	// probeSignal is a real-time signal that Go ignores.
	probeSignal = syscall.Signal(63)
)

// SlowSysmon has the Go runtime's monitor thread (sysmon) wake up every 8 to 18 ms.
//
// An event loop waits in a system call. sysmon takes the processor (P) of such a thread away, and then
// wakes up every 20 µs for as long as it finds more to take. That is up to a fifth of tiergate's CPU time.
// Go has no setting for it, so the thread gets a large timer slack (prctl(2)).
//
// It must run before anything else starts threads. sysmon stays as it is in a binary that is linked with
// cgo, or where prctl or queued signals are not allowed: tiergate then needs more CPU time, and works the same.
func SlowSysmon() {
	processors := runtime.GOMAXPROCS(0)
	if processors > maxProcessors || !canSignalThreads() {
		return
	}
	// With one processor, no thread starts another one before it has its slack back. Setting the number
	// also stops Go from changing it with the container's limit: each loop needs a processor.
	runtime.GOMAXPROCS(1)
	defer runtime.GOMAXPROCS(processors)
	// Without privileges a thread can only set its own slack, and sysmon runs no goroutine. So all
	// threads get the large one, and then all that run goroutines take the usual one.
	if _, _, errno := syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(sysmonSlack), 0); errno != 0 {
		return
	}
	restore := func() {
		_, _, _ = syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(usualSlack), 0)
	}
	restore()
	// A thread that sysmon starts inherits its slack. It starts none while one of these is idle.
	onThreads(2*processors+spareThreads, restore)
}

// canSignalThreads reports whether real-time signals can be queued. AllThreadsSyscall sends one to each
// thread, and spins forever if the kernel drops it. The limit is shared by all processes of a user, so
// one signal is tried too.
func canSignalThreads() bool {
	var limit unix.Rlimit
	return unix.Getrlimit(unix.RLIMIT_SIGPENDING, &limit) == nil && limit.Cur >= minPendingSignals &&
		unix.Tgkill(unix.Getpid(), unix.Gettid(), probeSignal) == nil
}

// onThreads calls f on n different threads. The runtime uses its idle threads before it starts others,
// and keeps all of them afterwards.
func onThreads(n int, f func()) {
	var called, ended sync.WaitGroup
	called.Add(n)
	for range n {
		ended.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			f()
			called.Done()
			called.Wait()
		})
	}
	ended.Wait()
}
