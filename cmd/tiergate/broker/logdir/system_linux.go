// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"runtime"
	"sync"

	"golang.org/x/sys/unix"
)

// isMountRoot asks the kernel whether a path is a mount point. Linux tells that from 5.8 on.
func isMountRoot(path string) (isRoot, isKnown bool) {
	var stat unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, 0, 0, &stat); err != nil {
		return false, false
	}
	return stat.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0, stat.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT != 0
}

// unmaskedThread returns the queue of a thread that has a umask of its own, which is 0. The thread lasts as long as
// the process.
var unmaskedThread = sync.OnceValue(func() chan<- func() {
	calls := make(chan func())
	go func() {
		runtime.LockOSThread()
		// The seccomp profile of a container may refuse unshare. The thread then keeps the umask of the process,
		// which does no harm if tiergate runs as the broker's user.
		if err := unix.Unshare(unix.CLONE_FS); err == nil {
			unix.Umask(0)
		}
		for call := range calls {
			call()
		}
	}()
	return calls
})

// withoutUmask calls create with a umask of 0, and leaves the umask of all other goroutines alone.
func withoutUmask(create func() error) error {
	result := make(chan error)
	unmaskedThread() <- func() { result <- create() }
	return <-result
}
