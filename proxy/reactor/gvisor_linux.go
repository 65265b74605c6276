// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import "golang.org/x/sys/unix"

// gVisorVersion is the kernel version that gVisor reports to uname (pkg/sentry/syscalls/linux/linux64.go).
const gVisorVersion = "#1 SMP Sun Jan 10 15:06:54 PST 2016"

// UnderGVisor reports whether the process runs in gVisor. There, splice must not be used: the release of December 2022
// changes bytes in it without an error, and a process cannot tell which release it has.
func UnderGVisor() bool {
	var name unix.Utsname
	return unix.Uname(&name) == nil && unix.ByteSliceToString(name.Version[:]) == gVisorVersion
}
