// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package netns

import (
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

const ownNamespace = "/proc/thread-self/ns/net"

func unshare() (file *os.File, err error) {
	err = elsewhere(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		file, err = os.Open(ownNamespace)
		return err
	})
	return file, err
}

// Do calls f in the namespace: sockets that f opens belong to it. Goroutines that f starts are outside.
func (n *Namespace) Do(f func()) error {
	return elsewhere(func() error {
		err := unix.Setns(int(n.file.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			f()
		}
		return err
	})
}

// elsewhere calls f, which may change the namespace of its thread.
func elsewhere(f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	home, err := os.Open(ownNamespace)
	if err != nil {
		return err
	}
	defer home.Close()
	defer func() {
		// Without the privilege, the thread has not left.
		if err := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); err != nil && err != unix.EPERM {
			panic(err)
		}
	}()
	return f()
}
