// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"
)

const (
	// keptDir holds the logs that were set aside. Kafka does not start if a directory is not named like a log. It takes this
	// one for an empty stray log, which it never deletes, and does not look at the directories in it.
	keptDir = "tiergate-kept-0." + stagedMark + "0000000000000000-stray"
)

// SetAside takes the directory of a stopped broker out of Kafka's sight. If the directory has records, it is kept on the
// same disk, and its new path is returned. Otherwise Kafka deletes it.
func (pd *PartitionDir) SetAside() (kept string, err error) {
	d := pd.Dir
	if _, recordless := pd.Recordless(); recordless {
		return "", d.rename(pd.String(), deletedName(pd.Partition, ""))
	}
	// The name of a partition can be as long as a file name, so the time gets a directory of its own.
	parent := filepath.Join(keptDir, time.Now().UTC().Format("20060102T150405Z"))
	for _, name := range []string{keptDir, parent} {
		if err := d.mkdir(name); err != nil && !errors.Is(err, fs.ErrExist) {
			return "", fmt.Errorf("log directory %s: %w", d.Path, err)
		}
	}
	name := filepath.Join(parent, pd.String())
	if err := d.root.Rename(pd.String(), name); err != nil {
		return "", fmt.Errorf("log directory %s: %w", d.Path, err)
	}
	return filepath.Join(d.Path, name), cmp.Or(d.syncDir(parent), d.syncDir(keptDir))
}

func (d *Dir) syncDir(name string) error {
	dir, err := d.root.Open(name)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}
