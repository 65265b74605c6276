// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package machine

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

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
	p, err := procfs.NewProc(pid)
	if err != nil {
		return err
	}
	status, err := p.NewStatus()
	if err != nil {
		return err
	}
	if status.VmRSS == 0 { // a zombie has a status without memory
		return os.ErrProcessDone
	}
	cpu, err := cpuOf(pid)
	u.CPU += cpu
	u.RSS += int64(status.VmRSS)
	u.RSSAnon += int64(status.RssAnon)
	u.Peak += int64(status.VmHWM)
	return err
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
	return busyOf(procfs.DefaultMountPoint)
}

// busyOf leaves out idle and iowait, and the guest times, which are part of user and nice.
func busyOf(mountPoint string) (time.Duration, error) {
	fs, err := procfs.NewFS(mountPoint)
	if err != nil {
		return 0, err
	}
	stat, err := fs.Stat()
	c := stat.CPUTotal
	return time.Duration((c.User + c.Nice + c.System + c.IRQ + c.SoftIRQ + c.Steal) * float64(time.Second)).Round(time.Millisecond), err
}

// memory returns the bytes of memory that the machine has, or 0 if that is unknown.
func memory() int64 {
	if fs, err := procfs.NewDefaultFS(); err == nil {
		if info, err := fs.Meminfo(); err == nil && info.MemTotalBytes != nil {
			return int64(*info.MemTotalBytes)
		}
	}
	return 0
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
		if err != nil && task.Name() != strconv.Itoa(pid) && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH)) {
			continue // The thread has ended.
		}
		if err != nil {
			return nil, err
		}
		for field := range strings.FieldsSeq(string(children)) {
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
