// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package machine

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// clockTick is the unit of CPU times in /proc: USER_HZ, which is 100 on every Linux that
// Go runs on (proc(5)).
const clockTick = 10 * time.Millisecond

// Of returns the usage of processes and their children. A process that has ended is an error.
func Of(pids ...int) (Usage, error) {
	var u Usage
	for _, pid := range pids {
		members, err := Family(pid)
		if err != nil {
			return Usage{}, fmt.Errorf("usage: %w", err)
		}
		for _, member := range members {
			if err := u.add(member); err != nil {
				return Usage{}, fmt.Errorf("usage of process %d: %w", member, err)
			}
		}
	}
	return u, nil
}

func (u *Usage) add(pid int) error {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return err
	}
	cpu, cpuErr := cpuOf(pid)
	now, nowErr := kilobytes(status, "VmRSS:")
	peak, peakErr := kilobytes(status, "VmHWM:")
	u.CPU += cpu
	u.RSS += now
	u.Peak += peak
	return errors.Join(cpuErr, nowErr, peakErr)
}

// Own returns the CPU time of this process, without its children.
func Own() (time.Duration, error) { return cpuOf(os.Getpid()) }

// cpuOf reads the CPU clock of a process, on Linux. /proc/PID/stat counts in steps of 10 ms, which
// is several percent of what a proxy uses in a short round.
func cpuOf(pid int) (time.Duration, error) {
	var t unix.Timespec
	err := unix.ClockGettime(^int32(pid)<<3|2, &t) // the id that clock_getcpuclockid(3) returns
	return time.Duration(t.Nano()), os.NewSyscallError("clock_gettime", err)
}

// Busy returns the CPU time that all processes of the machine have used.
func Busy() (time.Duration, error) {
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, err
	}
	return busyOfStat(stat)
}

// busyOfStat adds up the first line of /proc/stat without idle and iowait, and without
// guest times, which are part of user and nice.
func busyOfStat(stat []byte) (time.Duration, error) {
	line, _, _ := bytes.Cut(stat, []byte("\n"))
	fields := strings.Fields(string(line))
	if len(fields) < 9 || fields[0] != "cpu" {
		return 0, fmt.Errorf("unexpected /proc/stat %q", line)
	}
	ticks := int64(0)
	for _, i := range []int{1, 2, 3, 6, 7, 8} {
		n, err := strconv.ParseInt(fields[i], 10, 64)
		if err != nil {
			return 0, fmt.Errorf("unexpected /proc/stat %q", line)
		}
		ticks += n
	}
	return time.Duration(ticks) * clockTick, nil
}

// ResetPeak sets the peak memory of processes and their children to what they have now (proc(5),
// clear_refs).
func ResetPeak(pids ...int) error {
	for _, pid := range pids {
		members, err := Family(pid)
		for _, member := range members {
			err = errors.Join(err, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", member), []byte("5"), 0))
		}
		if err != nil {
			return fmt.Errorf("reset peak memory: %w", err)
		}
	}
	return nil
}

// Family returns pid and its children, sorted.
func Family(pid int) ([]int, error) {
	pids := []int{pid}
	tasks, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		return nil, err
	}
	for _, task := range tasks {
		children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/children", pid, task.Name()))
		if err != nil {
			return nil, err
		}
		for _, field := range strings.Fields(string(children)) {
			child, err := strconv.Atoi(field)
			if err != nil {
				return nil, err
			}
			pids = append(pids, child)
		}
	}
	slices.Sort(pids)
	return pids, nil
}

// Descriptors counts the open descriptors of a process.
func Descriptors(pid int) (int, error) {
	names, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	return len(names), err
}
