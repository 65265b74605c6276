// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package brokerfile

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"tiergate/cmd/tiergate/broker/redirect"
	"tiergate/internal/input/textfile"
	"tiergate/upstream/login"
)

// maxOptionsFile bounds a file of options that Java's command line names with @.
const maxOptionsFile textfile.MiB = 1

func procFile(pid int, name string) string { return fmt.Sprintf("/proc/%d/%s", pid, name) }

// wordsOf returns the command line or the variables of a process.
func wordsOf(pid int, name string) ([]string, error) {
	content, err := os.ReadFile(procFile(pid, name))
	return strings.Split(strings.TrimSuffix(string(content), "\x00"), "\x00"), err
}

func sameFile(a, b string) bool {
	first, errA := os.Stat(a)
	second, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(first, second)
}

// processOf returns a running process. Of another user's, only the command line can be read.
func processOf(pid int) (process, error) {
	words, err := wordsOf(pid, "cmdline")
	if err != nil {
		return process{}, err
	}
	dir, err := os.Readlink(procFile(pid, "cwd"))
	if err == nil && !sameFile(dir, procFile(pid, "cwd")) { // it is in a container
		dir = procFile(pid, "cwd")
	}
	var environment map[string]string
	if variables, err := wordsOf(pid, "environ"); err == nil {
		environment = map[string]string{}
		for _, variable := range variables {
			if name, value, ok := strings.Cut(variable, "="); ok && name != "" {
				environment[name] = value
			}
		}
	}
	given, _, overrides := splitCommand(words)
	var options []string
	if program, err := os.Readlink(procFile(pid, "exe")); err == nil && filepath.Base(program) == "java" {
		options = []string{"-Djava.home=" + filepath.Dir(filepath.Dir(program))}
	}
	for _, option := range given {
		if name, ok := strings.CutPrefix(option, "@"); ok {
			content, _ := textfile.ReadRegular(asSeenBy(pid, name), maxOptionsFile) // then what it names is reported as missing
			options = append(options, optionsIn(string(content))...)
		} else {
			options = append(options, option)
		}
	}
	return process{pid, login.NewJava(dir, options, environment), overrides}, nil
}

// optionsIn returns those of a file. Quotes are dropped, so a value cannot have white space.
func optionsIn(content string) (options []string) {
	for line := range strings.Lines(strings.NewReplacer(`"`, "", "'", "").Replace(content)) {
		line, _, _ = strings.Cut(line, "#")
		options = append(options, strings.Fields(line)...)
	}
	return options
}

// asSeenBy returns a path to the file that a process opens by a name.
func asSeenBy(pid int, name string) string {
	if filepath.IsAbs(name) {
		return procFile(pid, "root"+name)
	}
	return procFile(pid, "cwd/"+name)
}

// brokers yields the processes of Kafka, and the files that they were started with.
func brokers() iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		entries, _ := os.ReadDir("/proc") // without it, no broker is found
		for _, entry := range entries {
			pid, err := strconv.Atoi(entry.Name())
			if err != nil {
				continue
			}
			words, _ := wordsOf(pid, "cmdline")
			if _, file, _ := splitCommand(words); file != "" && !yield(pid, file) {
				return
			}
		}
	}
}

// startedWith returns the brokers that were started with a file. Any user can start such a process, and its
// overrides could send the broker's password elsewhere. So it must be of this user, or of the file's user or group.
func startedWith(file string) (found []process) {
	var of syscall.Stat_t
	if syscall.Stat(file, &of) != nil {
		return nil
	}
	for pid, name := range brokers() {
		var by syscall.Stat_t
		if syscall.Stat(procFile(pid, ""), &by) != nil {
			continue
		}
		isTrusted := int(by.Uid) == os.Geteuid() || by.Uid == of.Uid || by.Gid == of.Gid && by.Gid != 0
		if !isTrusted || !sameFile(asSeenBy(pid, name), file) {
			continue
		}
		if p, err := processOf(pid); err == nil {
			found = append(found, p)
		}
	}
	return found
}

// sharesFiles reports whether paths mean to a process what they mean to this one.
func sharesFiles(pid int) bool {
	return sameFile(procFile(pid, "root"), "/") && sameFile(procFile(pid, "ns/mnt"), "/proc/self/ns/mnt")
}

// inContainer returns the id of a broker that has a file which this process lacks, or 0.
func inContainer(file string) int {
	for pid := range brokers() {
		if _, err := os.Stat(asSeenBy(pid, file)); err == nil && !sharesFiles(pid) {
			return pid
		}
	}
	return 0
}

// enter makes the files and the variables of a process those of this one.
func enter(pid int) (process, error) {
	p, err := processOf(pid)
	if err == nil {
		err = os.Chdir(procFile(pid, "cwd"))
	}
	if err == nil && !sharesFiles(pid) {
		err = syscall.Chroot(procFile(pid, "root"))
	}
	if err == nil {
		p.java.Dir, err = syscall.Getwd()
	}
	if err != nil {
		return p, fmt.Errorf("--broker-pid %d: %w\nIt needs a running process, and root or the capabilities SYS_PTRACE and SYS_CHROOT", pid, err)
	}
	for name, value := range p.java.Environment {
		_ = os.Setenv(name, value) // it has no NUL
	}
	return p, nil
}

// LockHolder returns the id of the process that has locked the log directories, or 0. Source: LogManager.lockLogDirs.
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
