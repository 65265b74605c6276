// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// checkPath returns an error if a path cannot be a log directory of the broker. all are the paths of all of them.
func checkPath(path string, all []string) error {
	if err := checkParent(path, all); err != nil {
		return err
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return checkMissing(path, all)
	}
	return nil
}

// checkParent returns an error if an unformatted log directory is, or would be, inside another one. Kafka does not
// start with anything but partition directories in a log directory.
func checkParent(path string, all []string) error {
	parent := filepath.Dir(path)
	if isFormatted(path) || isMountPoint(path) {
		return nil
	}
	if slices.Contains(all, parent) {
		return fmt.Errorf("it is inside the log directory %s, and Kafka does not start with one log directory inside another", parent)
	}
	if isFormatted(parent) {
		return fmt.Errorf("%s has a %s, so that is a log directory, and Kafka does not start with one log directory inside another\n"+
			"Mount the volume at the same path as in the broker's container, or correct log.dirs", parent, metaFile)
	}
	return nil
}

// checkChildren returns an error if an unformatted directory contains a log directory. The broker then uses the inner one.
func (d *Dir) checkChildren(entries []fs.DirEntry) error {
	if d.formatted {
		return nil
	}
	for _, entry := range entries {
		inner := filepath.Join(d.Path, entry.Name())
		if entry.IsDir() && isFormatted(inner) {
			return fmt.Errorf("it is not formatted, but contains the log directory %s\n"+
				"Mount the volume at the same path as in the broker's container, or name the broker's log directories with --log-dir", inner)
		}
	}
	return nil
}

func isFormatted(path string) bool {
	_, err := os.Stat(filepath.Join(path, metaFile))
	return err == nil
}

// checkMissing returns an error unless a log directory that does not exist may be created. If the broker has
// several, the directory may be on a disk that is not mounted. Its partitions would then be prepared a second time,
// and Kafka does not start with a partition in two log directories.
func checkMissing(path string, all []string) error {
	parent := filepath.Dir(path)
	if len(all) > 1 && !isOwnVolume(parent, all) {
		return errors.New("it does not exist. Mount its disk, or create the directory if the disk is new")
	}
	_, err := os.Stat(parent)
	return err
}

// isOwnVolume reports whether a directory is a mount point with only one of the log directories directly in it. A
// mount point that holds several is more likely the place where their disks are mounted.
func isOwnVolume(dir string, all []string) bool {
	inside := 0
	for _, path := range all {
		if filepath.Dir(path) == dir {
			inside++
		}
	}
	return inside == 1 && dir != "/" && isMountPoint(dir)
}

// isMountPoint reports whether a file system, or a bind mount, is mounted at a path.
func isMountPoint(path string) bool {
	if isRoot, isKnown := isMountRoot(path); isKnown {
		return isRoot
	}
	var self, parent syscall.Stat_t
	return syscall.Stat(path, &self) == nil && syscall.Stat(path+"/..", &parent) == nil && self.Dev != parent.Dev
}
