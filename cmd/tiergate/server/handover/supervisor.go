// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package handover

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/prometheus/procfs"
)

// supervisor returns the name of a supervisor that tracks a service only as its own child process, or "". Such a
// supervisor would lose track of a successor, and start a second tiergate beside it.
func supervisor() string {
	if underSupervisord() {
		return "supervisord"
	}
	parent, err := procfs.NewProc(os.Getppid())
	if err != nil {
		return ""
	}
	switch name, _ := parent.Comm(); name { // 15 characters at most
	case "runsv", "s6-supervise", "supervise", "supervise-daemo": // runit, s6, daemontools, OpenRC
		return name
	}
	return ""
}

// underSupervisord reports whether supervisord has started this process, or a script that waits for it. Its
// variable alone does not prove that: the shells of a supervised sshd or editor inherit it.
func underSupervisord() bool {
	parent := os.Getppid()
	if os.Getenv("SUPERVISOR_ENABLED") == "" || parent != startedBy { // as process 1, supervisord also adopts orphans
		return false
	}
	if mayBeSupervisord(parent) {
		return true
	}
	if parent != syscall.Getpgrp() { // each program of supervisord leads a process group, as does each job of an interactive shell
		return false
	}
	script, err := procfs.NewProc(parent)
	if err != nil {
		return true
	}
	stat, err := script.Stat()
	return err != nil || mayBeSupervisord(stat.PPID)
}

// mayBeSupervisord reports whether a process is supervisord, or cannot be examined.
func mayBeSupervisord(pid int) bool {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return true
	}
	words, err := p.CmdLine() // supervisord is a script, so Python and its options come first
	return err != nil || slices.ContainsFunc(words, func(word string) bool {
		return filepath.Base(word) == "supervisord" || word == "supervisor.supervisord"
	})
}
