// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package brokerfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"tiergate/internal/redirect"
)

// processes is /proc from before enter.
type processes struct{ proc *os.Root }

func openProcesses() (processes, error) {
	proc, err := os.OpenRoot("/proc")
	return processes{proc}, err
}

func (p processes) close() { _ = p.proc.Close() }

// enter makes the files and the variables of a process those of this one.
func (p processes) enter(pid int) error {
	fault := func(err error) error {
		return fmt.Errorf("--broker-pid %d: %w\nIt needs a running process, and root or the capabilities SYS_PTRACE and SYS_CHROOT", pid, err)
	}
	variables, err := p.proc.ReadFile(fmt.Sprintf("%d/environ", pid))
	if err != nil {
		return fault(err)
	}
	for variable := range strings.SplitSeq(string(variables), "\x00") {
		if name, value, ok := strings.Cut(variable, "="); ok && name != "" {
			_ = os.Setenv(name, value) // it has no NUL
		}
	}
	if err = os.Chdir(fmt.Sprintf("/proc/%d/cwd", pid)); err == nil {
		err = syscall.Chroot(fmt.Sprintf("/proc/%d/root", pid))
	}
	if err != nil {
		return fault(err)
	}
	return nil
}

// jaasFile returns the JAAS file of the broker that runs on the log folders, or "".
func (p processes) jaasFile(logDirs []string) (file string) {
	pid, _ := LockHolder(logDirs)
	words, _ := p.proc.ReadFile(fmt.Sprintf("%d/cmdline", pid)) // none while it is down
	for word := range strings.SplitSeq(string(words), "\x00") {
		if value, ok := strings.CutPrefix(word, "-Djava.security.auth.login.config="); ok {
			file = strings.TrimPrefix(strings.TrimPrefix(value, "="), "file:")
		}
	}
	return file
}

// LockHolder returns the id of the process that runs on the log folders, or 0. Source: LogManager.lockLogDirs.
func LockHolder(logDirs []string) (pid int, err error) {
	for _, dir := range logDirs {
		holder, dirErr := redirect.LockHolder(filepath.Join(dir, ".lock"))
		if holder > 0 {
			return holder, nil
		}
		if errors.Is(dirErr, fs.ErrPermission) || errors.Is(dirErr, redirect.ErrOtherPIDNamespace) { // not a disk that has failed
			err = dirErr
		}
	}
	return 0, err
}
