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

// These lines of the file stand for the fields of Hold. Released versions read and write them too.
const (
	emptyClusterLine = "The cluster knew none of the topics on this disk."
	earlierLine      = "The broker was already held back."
	byHandLine       = "A run without --protect has written this."
)

// Hold is what a disk records of why its broker must not start.
type Hold struct {
	// EmptyCluster means that the cluster knew none of the disk's topics. Without that reason, a later run that reaches no
	// broker would advise a start as a controller, which destroys the metadata too.
	EmptyCluster bool
	// Earlier means that the broker was held back for its partitions before that.
	Earlier bool
	// OlderVariables are the environment variables, as NAME=value, that were set before the hold began.
	OlderVariables []string
	// ByHand means that no run with --protect has recorded the OlderVariables.
	ByHand bool
}

func parseHold(text string) (hold Hold) {
	for _, line := range strings.Split(text, "\n")[1:] {
		switch line {
		case "":
		case emptyClusterLine:
			hold.EmptyCluster = true
		case earlierLine:
			hold.Earlier = true
		case byHandLine:
			hold.ByHand = true
		default:
			hold.OlderVariables = append(hold.OlderVariables, line)
		}
	}
	return hold
}

func (h Hold) text() string {
	var lines []string
	if h.EmptyCluster {
		lines = append(lines, emptyClusterLine)
	}
	if h.Earlier {
		lines = append(lines, earlierLine)
	}
	if h.ByHand {
		lines = append(lines, byHandLine)
	}
	return heldText + strings.Join(append(lines, h.OlderVariables...), "\n")
}

// HeldBack reports whether an earlier run has called MarkHeldBack, and with which hold. A mark is void if the broker
// has run in spite of it.
func (s *Set) HeldBack() (hold Hold, held bool) {
	for _, d := range s.Dirs {
		if d.stat(heldFile) == nil || d.ranSince(heldFile) {
			continue
		}
		file, err := d.root.Open(heldFile)
		if err != nil {
			return Hold{}, true
		}
		content, _ := io.ReadAll(io.LimitReader(file, maxHeldFile)) // The mark counts without its lines too.
		_ = file.Close()
		return parseHold(string(content)), true
	}
	return Hold{}, false
}

// MarkHeldBack leaves a mark which says that the broker must not start.
func (s *Set) MarkHeldBack(hold Hold) error {
	d := s.Dirs[0]
	return cmp.Or(d.replaceFile(heldFile, []byte(hold.text())), d.self.Sync())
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
