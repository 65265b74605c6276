// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"errors"
	"slices"

	"golang.org/x/sys/unix"
)

// isRefusal reports whether err is how a seccomp filter or a sandbox refuses a system call.
func isRefusal(err error) bool {
	errno, _ := errors.AsType[unix.Errno](err)
	return slices.Contains([]unix.Errno{unix.EPERM, unix.EACCES, unix.ENOSYS, unix.EINVAL, unix.EOPNOTSUPP, unix.ENOPROTOOPT}, errno)
}

// refusals is called for each system call that was refused. It may be nil.
type refusals func(call string, err error)

func (r refusals) report(call string, err error) {
	if r != nil {
		r(call, err)
	}
}

// OnRefusal sets a function that the loop calls when the system refuses a system call that is needed only for speed.
// The loop continues without that system call. f may be called more than once for the same one.
func (l *Loop) OnRefusal(f func(call string, err error)) { l.refusals, l.pipes.refusals = f, f }
