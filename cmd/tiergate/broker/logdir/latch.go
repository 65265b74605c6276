// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// Kafka exits when it finds either kind of latch, and its error has the latch's name.
const (
	// latchDir is an empty directory that is not named like a log. Kafka finds it before it opens a log beside it.
	// Source: LogManager.loadLogs, LocalLog.parseTopicPartitionName.
	latchDir = "TIERGATE_RESTORE_IS_NOT_FINISHED__run_tiergate_prepare_again"

	// latchFile is an empty producer snapshot without an offset in its name. Kafka finds it before it opens the log of the
	// cluster's metadata. With latchDir alone, Kafka would first register and delete its proof of a clean shutdown, and
	// the broker would stop being an eligible leader replica. Source: ProducerStateManager.listSnapshotFiles.
	latchFile   = metadataLog + "/" + latchDir + ".snapshot"
	metadataLog = "__cluster_metadata-0"
)

// Latches returns the paths of the latches, of which at most one is a file. Kafka cannot start while there is one.
func (s *Set) Latches() (dirs, files []string) {
	for _, d := range s.Dirs {
		if d.stat(latchDir) != nil {
			dirs = append(dirs, filepath.Join(d.Path, latchDir))
		}
	}
	if s.hasLatchFile() {
		files = append(files, filepath.Join(s.MetadataDir, latchFile))
	}
	return dirs, files
}

// Latched reports whether there is a latch.
func (s *Set) Latched() bool {
	dirs, files := s.Latches()
	return len(dirs)+len(files) > 0
}

func (s *Set) hasLatchFile() bool {
	_, err := os.Lstat(filepath.Join(s.MetadataDir, latchFile))
	return err == nil
}

// HasMetadataLog reports whether Kafka has begun its log of the cluster's metadata on this disk. Formatting can create
// the directory, but no segment.
func (s *Set) HasMetadataLog() bool {
	entries, _ := os.ReadDir(filepath.Join(s.MetadataDir, metadataLog)) // A log that cannot be read is of no use.
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		_, isSegment := baseOf(e.Name())
		return isSegment
	})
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

// LatchMetadata makes Kafka exit before it registers. It does nothing without a metadata log, as on a new disk, which
// has no clean shutdown to lose.
func (s *Set) LatchMetadata() error {
	if s.hasLatchFile() {
		return nil
	}
	return s.changeMetadataLog(func(d *Dir) error { return d.writeFile(latchFile, nil) })
}

// Unlatch lets Kafka start again. The file goes last, so that no start in between gets as far as to register.
func (s *Set) Unlatch() error {
	for _, d := range s.Dirs {
		if err := d.root.Remove(latchDir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("log directory %s: %w", d.Path, err)
		}
	}
	if err := s.Sync(); err != nil || !s.hasLatchFile() {
		return err
	}
	return s.changeMetadataLog(func(d *Dir) error { return d.root.Remove(latchFile) })
}

// changeMetadataLog calls change with MetadataDir if that has a metadata log, and then syncs the log's directory.
func (s *Set) changeMetadataLog(change func(*Dir) error) error {
	info, err := os.Stat(filepath.Join(s.MetadataDir, metadataLog))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	root, err := os.OpenRoot(s.MetadataDir)
	if err != nil {
		return err
	}
	defer root.Close()

	log, err := root.Open(metadataLog)
	if err == nil {
		err = cmp.Or(change(&Dir{root: root, owner: ownerOf(info)}), log.Sync(), log.Close())
	}
	if err != nil {
		return fmt.Errorf("metadata directory %s: %w", s.MetadataDir, err)
	}
	return nil
}
