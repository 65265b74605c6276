// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package host

import (
	"errors"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// sysmonSlack is how late the kernel may wake sysmon. A larger slack saves more CPU time, but delays
	// preemption by as much.
	sysmonSlack = 8 * time.Millisecond
	// usualSlack is the kernel's default.
	usualSlack = 50 * time.Microsecond
	// spareThreads are for signals, the runtime's poller, the log and files. Each processor gets two more:
	// one that runs on it, and one for a loop that waits.
	spareThreads = 8
	// minPendingSignals is the least RLIMIT_SIGPENDING that is surely enough for one signal to each thread.
	minPendingSignals = 256
	// probeSignal is a real-time signal that Go ignores.
	probeSignal = syscall.Signal(63)
)

// SlowSysmon has the Go runtime's monitor thread (sysmon) wake up every 8 to 18 ms.
//
// An event loop waits in a system call. sysmon takes the processor (P) of such a thread away, and then
// wakes up every 20 µs for as long as it finds more to take.
// Go has no setting for it, so the thread gets a large timer slack (prctl(2)).
//
// It must run before anything else starts threads. sysmon stays as it is in a binary that is linked with
// cgo, or where prctl or queued signals are not allowed: tiergate then needs more CPU time, and works the same.
//
// That is before the configuration is read, so SetScheduler must follow.
func SlowSysmon() { sysmon.off = slowSysmon() }

func slowSysmon() error {
	if err := checkGo(runtime.Version()); err != nil {
		return err
	}
	if !canSignalThreads() {
		return errors.New("too few signals can be queued (ulimit -i)")
	}
	// With one processor, no thread starts another one before it has its slack back. Setting the number
	// also stops Go from changing it with the container's limit: each loop needs a processor.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	// Without privileges, a thread can set only its own slack, and sysmon runs no goroutine that could do so. So all
	// threads get the large slack first, and then every thread that runs goroutines restores the usual slack.
	if err := setAllSlack(uintptr(sysmonSlack)); err != nil {
		return err
	}
	restoreSlack()
	existing, _ := runtime.ThreadCreateProfile(nil)
	onThreads(max(existing, threadsFor(1)), restoreSlack)
	sysmon.processors = 1
	return nil
}

// restoreSysmon undoes SlowSysmon, if that has worked.
func restoreSysmon(why error) {
	if sysmon.off == nil {
		_ = setAllSlack(uintptr(usualSlack)) // the same call has succeeded before
		sysmon.off = why
	}
}

// setAllSlack sets the timer slack of all threads.
func setAllSlack(nanoseconds uintptr) error {
	switch _, _, errno := syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, nanoseconds, 0); {
	case errno == 0:
		return nil
	case errors.Is(errno, syscall.ENOTSUP):
		return errors.New("the binary is linked with cgo")
	default:
		return os.NewSyscallError("prctl", errno)
	}
}

// restoreSlack gives the calling thread the usual timer slack.
func restoreSlack() {
	_, _, _ = syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(usualSlack), 0)
}

// prepareThreads leaves enough idle threads with the usual slack for the given number of processors. A thread that
// sysmon starts would inherit sysmon's large slack, but sysmon starts no thread while one of these is idle.
func prepareThreads(processors int) {
	if sysmon.off == nil && processors > sysmon.processors {
		sysmon.processors = processors
		onThreads(threadsFor(processors), restoreSlack)
	}
}

func threadsFor(processors int) int { return 2*processors + spareThreads }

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
