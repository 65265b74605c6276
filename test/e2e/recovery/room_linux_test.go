// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import "golang.org/x/sys/unix"

// hasRoom reports whether a directory is writable, and its file system has so many free bytes.
func hasRoom(dir string, bytes uint64) bool {
	var stat unix.Statfs_t
	return unix.Access(dir, unix.W_OK) == nil && unix.Statfs(dir, &stat) == nil && stat.Bavail*uint64(stat.Bsize) >= bytes
}
