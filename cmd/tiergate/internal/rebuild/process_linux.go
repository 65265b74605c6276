// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"fmt"
	"os"
	"strings"
	"syscall"
)

// enter makes the files and the variables of a process those of this one.
func (r *run) enter(pid int) error {
	fault := func(err error) error {
		return fmt.Errorf("--broker-pid %d: %w\nIt needs a running process, and root or the capabilities SYS_PTRACE and SYS_CHROOT", pid, err)
	}
	variables, err := r.proc.ReadFile(fmt.Sprintf("%d/environ", pid))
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
func (r *run) jaasFile(logDirs []string) (file string) {
	pid, _ := lockHolder(logDirs)
	words, _ := r.proc.ReadFile(fmt.Sprintf("%d/cmdline", pid)) // none while it is down
	for word := range strings.SplitSeq(string(words), "\x00") {
		if value, ok := strings.CutPrefix(word, "-Djava.security.auth.login.config="); ok {
			file = strings.TrimPrefix(strings.TrimPrefix(value, "="), "file:")
		}
	}
	return file
}

func openProc() (*os.Root, error) { return os.OpenRoot("/proc") }
