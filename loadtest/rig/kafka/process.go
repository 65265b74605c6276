// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"tiergate/internal/program"
)

// Process is a child process that does not outlive this one. All methods are safe for
// concurrent use.
type Process struct {
	pid  int
	done chan struct{} // closed when the process has ended
	err  error         // of Wait; read after done
}

// StartProcess starts cmd in a process group of its own. On Linux the kernel kills the
// child when this process dies.
//
// That signal (prctl(2), PR_SET_PDEATHSIG) is sent when the *thread* that started the
// child ends, so one goroutine keeps its thread from start to end.
func StartProcess(cmd *exec.Cmd) (*Process, error) {
	cmd.SysProcAttr = processAttributes()
	p := &Process{done: make(chan struct{})}
	started := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		if err := cmd.Start(); err != nil {
			started <- err
			return
		}
		p.pid = cmd.Process.Pid
		started <- nil
		p.err = cmd.Wait()
		close(p.done)
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

// PID returns the process id.
func (p *Process) PID() int { return p.pid }

// Done is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Running reports whether the process has not ended.
func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Err returns how the process ended, nil for exit code 0; it waits for the end.
func (p *Process) Err() error {
	<-p.done
	return p.err
}

// AwaitReady is PollFor for a condition that the process must bring about. It gives up as soon as the process has ended.
func (p *Process) AwaitReady(ctx context.Context, limit time.Duration, what string, ready func(context.Context) error) error {
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	return PollFor(ctx, limit, what, func(ctx context.Context) error {
		if p.Running() {
			return ready(ctx)
		}
		giveUp()
		return fmt.Errorf("the process has ended: %w", cmp.Or(p.err, errors.New("exit code 0")))
	})
}

// Terminate sends SIGTERM and waits for the end. When ctx ends first, or after
// WaitTimeout, the whole process group is killed and an error returned.
func (p *Process) Terminate(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, WaitTimeout)
	defer cancel()
	p.signal(syscall.SIGTERM)
	select {
	case <-p.done:
		return nil
	case <-ctx.Done():
		p.Kill()
		return fmt.Errorf("process %d did not end on SIGTERM and was killed: %w", p.pid, ctx.Err())
	}
}

// Kill kills the whole process group and waits for the end.
func (p *Process) Kill() {
	p.signal(syscall.SIGKILL)
	<-p.done
}

// signal signals the process and all its children. It does nothing if the process has ended, because its group id may
// have been reused.
func (p *Process) signal(sig syscall.Signal) {
	if p.Running() {
		_ = syscall.Kill(-p.pid, sig) // it may have ended in between
	}
}

// exitCode returns the exit code in err, the result of Wait.
func exitCode(err error) (code int, ok bool) {
	if err == nil {
		return 0, true
	}
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.Exited() {
		return exit.ExitCode(), true
	}
	return 0, false
}

// logTail returns the last errors and the last lines of a log file, for an error message. The errors are picked out
// because a broker that gives up writes hundreds of lines about its shutdown.
func logTail(path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("--- errors in %s\n%s--- its last lines\n%s", path, tail(errorLines(b), 4*1024), tail(b, 3*1024))
}

// errorLines returns the lines of level ERROR. Each comes with the next few lines, which have the exception and its
// origin.
func errorLines(log []byte) []byte {
	const follow = 4
	var out []byte
	left := 0
	for line := range bytes.Lines(log) {
		switch {
		case bytes.Contains(line, []byte("] ERROR ")):
			left = follow
		case bytes.Contains(line, []byte("] INFO ")) || bytes.Contains(line, []byte("] WARN ")):
			left = 0
		default:
			left--
		}
		if left > 0 {
			out = append(out, line...)
		}
	}
	return out
}

// Download calls f up to three times, until it succeeds: package registries fail at times.
func Download(ctx context.Context, f func() error) error {
	err := f()
	for range 2 {
		if err == nil || program.Sleep(ctx, 10*time.Second) != nil {
			break
		}
		err = f()
	}
	return err
}

// Poll calls cond every 50 ms until it returns nil. If ctx ends first, Poll returns an error that includes the last
// error of cond, or the one before if the last only reports that ctx has ended.
func Poll(ctx context.Context, what string, cond func(context.Context) error) error {
	var last error
	for {
		err := cond(ctx)
		if err == nil {
			return nil
		}
		// The error of an attempt that the context has cut short would hide the cause.
		if last == nil || !errors.Is(err, ctx.Err()) {
			last = err
		}
		if ctxErr := program.Sleep(ctx, 50*time.Millisecond); ctxErr != nil {
			return fmt.Errorf("gave up waiting for %s (%w); last error: %w", what, ctxErr, last)
		}
	}
}

// PollFor is Poll with a time limit.
func PollFor(ctx context.Context, limit time.Duration, what string, cond func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return Poll(ctx, what, cond)
}
