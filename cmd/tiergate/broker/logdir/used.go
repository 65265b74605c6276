// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"io/fs"
	"path/filepath"
	"slices"

	"tiergate/upstream/lookup"
)

// Used reports whether a broker has run on every log directory. Otherwise a disk is new, or was wiped. Formatting
// proves nothing, and neither do the directories that tiergate writes.
func (s *Set) Used() bool {
	return !slices.ContainsFunc(s.Dirs, func(d *Dir) bool { return !s.used(d) })
}

// AllNew reports whether a broker has run on none of the log directories.
func (s *Set) AllNew() bool { return !slices.ContainsFunc(s.Dirs, s.used) }

func (s *Set) used(d *Dir) bool {
	if !d.formatted {
		return false
	}
	for pd := range s.PartitionDirs() {
		if pd.Dir == d && !pd.Prepared() {
			return true
		}
	}

	// A log directory may have no partition. Kafka creates an empty checkpoint even before it has registered, and
	// fills it in once it runs.
	checkpoint := d.stat(string(RecoveryPoints))
	points, err := d.Offsets(RecoveryPoints)
	if checkpoint == nil || err != nil || len(points) > 0 || d.partitions > 0 {
		return false
	}
	return checkpoint.Size() > 0 || len(s.partitionDirs) > 0
}

// Missing returns the partitions that have no log, or an empty one, although a checkpoint says that they had records.
func (s *Set) Missing() map[lookup.Partition]bool {
	missing := map[lookup.Partition]bool{}
	for _, d := range s.Dirs {
		if d.root == nil {
			continue
		}
		watermarks, _ := d.Offsets(HighWatermarks) // A checkpoint that cannot be read proves nothing.
		for p, watermark := range watermarks {
			if pd := s.PartitionDir(p); watermark > 0 && (pd == nil || pd.Empty()) {
				missing[p] = true
			}
		}
	}
	return missing
}

// Crashed reports whether the broker will register without the proof of a clean shutdown, which every log directory
// must have. Source: LogManager.readBrokerEpochFromCleanShutdownFiles.
func (s *Set) Crashed() bool {
	return slices.ContainsFunc(s.Dirs, func(d *Dir) bool { return d.stat(cleanShutdownFile) == nil })
}

// Empty reports whether the log ends at offset 0.
func (pd *PartitionDir) Empty() bool {
	end, recordless := pd.Recordless()
	return recordless && end == 0
}

// Prepared reports whether tiergate has written the directory since the broker last ran. Unused alone cannot tell:
// after a clean shutdown, any log without local records can have the same files.
func (pd *PartitionDir) Prepared() bool {
	return pd.Unused() && !pd.Empty() && !pd.Dir.ranSince(filepath.Join(pd.String(), idFile))
}

// ranSince reports whether a broker is known to have run after a file was written. Only Kafka writes recovery points.
func (d *Dir) ranSince(name string) bool {
	file := d.stat(name)
	checkpoint := d.stat(string(RecoveryPoints))
	return file != nil && checkpoint != nil && checkpoint.Size() > 0 && checkpoint.ModTime().After(file.ModTime())
}

// stat returns nil if there is no such file.
func (d *Dir) stat(name string) fs.FileInfo {
	if d.root == nil {
		return nil
	}
	info, err := d.root.Lstat(name)
	if err != nil {
		return nil
	}
	return info
}
