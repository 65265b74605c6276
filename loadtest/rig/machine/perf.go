// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package machine

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
)

// perfEvents returns the events that perf counts, each with its figure. The system call for an epoll wait differs
// between architectures, so events that this kernel lacks are skipped: see available.
func perfEvents() []perfEvent {
	const timeout = "timeout!=0"
	return []perfEvent{
		{"raw_syscalls:sys_enter", "", report.FigureCalls},
		{"syscalls:sys_enter_epoll_wait", "", report.FigureWaits},
		{"syscalls:sys_enter_epoll_wait", timeout, report.FigureBlocking},
		{"syscalls:sys_enter_epoll_pwait", "", report.FigureWaits},
		{"syscalls:sys_enter_epoll_pwait", timeout, report.FigureBlocking},
		{"syscalls:sys_enter_epoll_ctl", "", report.FigureControls},
		{"syscalls:sys_enter_splice", "", report.FigureSplices},
		{"syscalls:sys_enter_futex", "", report.FigureFutexes},
		{"context-switches", "", report.FigureSwitches},
	}
}

// perfEvent is an event of perf, a filter on it, and its figure.
type perfEvent struct {
	name, filter string
	figure       report.Figure
}

// available reports whether this kernel knows the event.
func (e perfEvent) available() bool {
	group, name, tracepoint := strings.Cut(e.name, ":")
	if !tracepoint {
		return true
	}
	for _, root := range []string{"/sys/kernel/tracing", "/sys/kernel/debug/tracing"} {
		if _, err := os.Stat(filepath.Join(root, "events", group, name)); err == nil {
			return true
		}
	}
	return false
}

// CanCount returns an error that says why system calls cannot be counted here.
func CanCount() error {
	if _, err := exec.LookPath("perf"); err != nil {
		return errors.New("perf is missing: system calls are not counted (apt-get install linux-perf)")
	}
	// perf mounts tracefs itself where it is not mounted yet.
	out, err := exec.Command("perf", "stat", "-e", perfEvents()[0].name, "true").CombinedOutput()
	if err != nil {
		return fmt.Errorf("perf cannot count system calls here, which takes root and tracefs: they are not counted: %w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}

// Counter is a perf stat that counts what processes do.
type Counter struct {
	process *kafka.Process
	output  *bytes.Buffer
	events  []perfEvent
	control *os.File
	ack     *bufio.Reader
	files   []*os.File
}

// Count starts to count what processes and their children do.
func Count(pids ...int) (*Counter, error) {
	p := &Counter{output: &bytes.Buffer{}}
	if err := CanCount(); err != nil { // it also mounts tracefs, where available looks
		return nil, err
	}
	var list []string
	for _, pid := range pids {
		members, err := Family(pid)
		if err != nil {
			return nil, err
		}
		for _, member := range members {
			list = append(list, strconv.Itoa(member))
		}
	}
	// The descriptors of the child are those of ExtraFiles, from 3 on.
	args := []string{"stat", "-x", ";", "--delay=-1", "--control", "fd:3,4", "-p", strings.Join(list, ",")}
	for _, e := range perfEvents() {
		if !e.available() {
			continue
		}
		p.events = append(p.events, e)
		args = append(args, "-e", e.name)
		if e.filter != "" {
			args = append(args, "--filter", e.filter)
		}
	}
	commands, control, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	acks, ack, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, commands.Close(), control.Close())
	}
	p.control = control
	p.ack = bufio.NewReader(acks)
	p.files = []*os.File{control, acks}
	cmd := exec.Command("perf", args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	cmd.Stderr, cmd.ExtraFiles = p.output, []*os.File{commands, ack}
	p.process, err = kafka.StartProcess(cmd)
	err = errors.Join(err, commands.Close(), ack.Close())
	if err == nil {
		err = p.command("enable")
	}
	if err != nil {
		if p.process != nil {
			p.process.Kill()
		}
		p.closeFiles()
		return nil, fmt.Errorf("start perf: %w: %s", err, p.output)
	}
	return p, nil
}

func (p *Counter) closeFiles() {
	for _, f := range p.files {
		_ = f.Close()
	}
}

// command sends a command to perf, and waits until perf has acknowledged it.
func (p *Counter) command(text string) error {
	if _, err := io.WriteString(p.control, text+"\n"); err != nil {
		return err
	}
	resp, err := p.ack.ReadString('\n')
	if err != nil {
		return fmt.Errorf("%s is not acknowledged: %w", text, err)
	}
	if got := strings.Trim(resp, "\x00\n"); got != "ack" {
		return fmt.Errorf("%s is acknowledged by %q", text, got)
	}
	return nil
}

// End returns what was counted since Count.
func (p *Counter) End(ctx context.Context) (map[report.Figure]float64, error) {
	err := p.command("disable")
	// perf prints what it has when it is interrupted.
	perf, findErr := os.FindProcess(p.process.PID())
	err = errors.Join(err, findErr)
	if findErr == nil {
		err = errors.Join(err, perf.Signal(os.Interrupt))
	}
	select {
	case <-p.process.Done():
	case <-ctx.Done():
		p.process.Kill()
	}
	p.closeFiles()
	if err != nil {
		return nil, fmt.Errorf("perf stat: %w", err)
	}
	return read(p.events, p.output.Bytes())
}

// read parses lines like "123;;syscalls:sys_enter_splice;...", in the order of the events.
func read(events []perfEvent, text []byte) (map[report.Figure]float64, error) {
	counts, next := make(map[report.Figure]float64), 0
	for line := range bytes.Lines(text) {
		fields := strings.Split(string(line), ";")
		if len(fields) < 3 || next == len(events) || fields[2] != events[next].name {
			continue
		}
		n, err := strconv.ParseInt(fields[0], 10, 64)
		if err != nil {
			return nil, fmt.Errorf("perf stat: unexpected line %q", line)
		}
		counts[events[next].figure] += float64(n)
		next++
	}
	if next < len(events) {
		return nil, fmt.Errorf("perf stat: nothing about %s in %q", events[next].name, text)
	}
	return counts, nil
}
