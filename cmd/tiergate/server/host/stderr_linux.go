// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package host

import (
	"io"
	"os"
	"syscall"
)

// SplitStderr makes standard error non-blocking for the Go runtime, and returns a blocking
// file for the log. The runtime writes a panic to standard error before it ends the process.
// On a full pipe whose reader stalls it would block for ever, with every socket open. The part
// of a panic that does not fit in the pipe is lost. The flag is set on a new open file
// description, so other processes with the pipe are not affected. If standard error is not a
// pipe, nothing changes.
func SplitStderr() io.Writer {
	const stderr = 2
	var stat syscall.Stat_t
	if syscall.Fstat(stderr, &stat) != nil || stat.Mode&syscall.S_IFMT != syscall.S_IFIFO {
		return os.Stderr
	}
	again, err := syscall.Open("/proc/self/fd/2", syscall.O_WRONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return os.Stderr // no /proc, or no permission
	}
	defer func() { _ = syscall.Close(again) }()
	kept, err := syscall.Dup(stderr)
	if err != nil {
		return os.Stderr
	}
	syscall.CloseOnExec(kept)
	if err = syscall.Dup3(again, stderr, 0); err != nil {
		_ = syscall.Close(kept)
		return os.Stderr
	}
	return os.NewFile(uintptr(kept), "/dev/stderr")
}
