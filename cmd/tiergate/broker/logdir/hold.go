// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"strings"
)

const (
	// heldFile says that the last run has held the broker back. Kafka ignores files that it does not know.
	heldFile = "tiergate-held-back"
	heldText = "tiergate prepare has held this broker back, because its start would lose a partition.\n"
	// maxHeldFile has room for several environment variables of the largest size.
	maxHeldFile = 1 << 20
)

// HeldBack reports whether an earlier run has called MarkHeldBack, and with which lines. A mark is void if the broker
// has run in spite of it.
func (s *Set) HeldBack() (lines []string, held bool) {
	for _, d := range s.Dirs {
		if d.stat(heldFile) == nil || d.ranSince(heldFile) {
			continue
		}
		file, err := d.root.Open(heldFile)
		if err != nil {
			return nil, true
		}
		content, _ := io.ReadAll(io.LimitReader(file, maxHeldFile)) // The mark counts without its lines too.
		_ = file.Close()
		return strings.Split(string(content), "\n")[1:], true
	}
	return nil, false
}

// MarkHeldBack leaves a mark which says that the broker must not start.
func (s *Set) MarkHeldBack(lines []string) error {
	d := s.Dirs[0]
	return cmp.Or(d.replaceFile(heldFile, []byte(heldText+strings.Join(lines, "\n"))), d.self.Sync())
}

// CanMark reports whether the disk has room for that mark.
func (s *Set) CanMark() bool {
	const name = heldFile + ".test"
	d := s.Dirs[0]
	return cmp.Or(d.writeFile(name, []byte(heldText)), d.root.Remove(name)) == nil
}

// ClearHeldBack removes that mark, if there is one.
func (s *Set) ClearHeldBack() error {
	for _, d := range s.Dirs {
		if err := d.root.Remove(heldFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
