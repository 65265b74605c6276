// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"errors"

	"golang.org/x/sys/unix"
)

// rename fails if to exists. rename(2) would replace an empty directory, which a broker may have made just now.
func (d *Dir) rename(from, to string) error {
	fd := int(d.self.Fd())
	err := unix.Renameat2(fd, from, fd, to, unix.RENAME_NOREPLACE)
	if errors.Is(err, unix.EINVAL) { // the file system lacks the flag
		return d.renameIfAbsent(from, to)
	}
	return err
}
