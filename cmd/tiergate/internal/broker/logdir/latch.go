// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
)

// latchDir is an empty directory that is not named like a log. Kafka exits when it finds one, before it has opened a log
// beside it, and its error has the name. Source: LogManager.loadLogs, LocalLog.parseTopicPartitionName.
const latchDir = "TIERGATE_RESTORE_IS_NOT_FINISHED__run_tiergate_prepare_again"

// Latches returns the paths of the latches. Kafka cannot start while there is one.
func (s *Set) Latches() (paths []string) {
	for _, d := range s.Dirs {
		if d.stat(latchDir) != nil {
			paths = append(paths, filepath.Join(d.Path, latchDir))
		}
	}
	return paths
}

// Latch keeps Kafka from starting until Unlatch. Every log directory gets a latch, because Kafka would load the logs of
// those in front of the first latch, and would start if the only latched disk had failed.
func (s *Set) Latch() (first error) {
	for _, d := range s.Dirs {
		if err := d.mkdir(latchDir); err != nil && !errors.Is(err, fs.ErrExist) {
			first = cmp.Or(first, fmt.Errorf("log directory %s: %w", d.Path, err))
		}
	}
	return cmp.Or(first, s.Sync())
}

// Unlatch lets Kafka start again.
func (s *Set) Unlatch() error {
	for _, d := range s.Dirs {
		if err := d.root.Remove(latchDir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("log directory %s: %w", d.Path, err)
		}
	}
	return s.Sync()
}
