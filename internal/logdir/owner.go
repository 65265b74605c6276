// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// owner is whom new files belong to. With the permissions of the log folder, whoever may write there may write them.
type owner struct {
	uid, gid int
	mode     fs.FileMode
}

func ownerOf(info fs.FileInfo) owner {
	stat := info.Sys().(*syscall.Stat_t)
	return owner{int(stat.Uid), int(stat.Gid), info.Mode() & (fs.ModePerm | fs.ModeSetgid)}
}

// findOwner prefers the owner of a file that the broker has written: a mount point may belong to root.
func (d *Dir) findOwner() error {
	info, err := d.self.Stat()
	if err != nil {
		return err
	}
	d.owner = ownerOf(info)
	switch meta, err := d.root.Stat(metaFile); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	default:
		d.formatted = true
		d.owner.uid = cmp.Or(ownerOf(meta).uid, d.owner.uid)
	}
	return nil
}

// give hands a new file or folder over.
func (o owner) give(f *os.File, mode fs.FileMode) error {
	if os.Geteuid() != 0 {
		_ = f.Chown(-1, o.gid) // it fails for a group that this user is not in, and then does not need
	} else if err := f.Chown(o.uid, o.gid); err != nil {
		return err
	}
	return f.Chmod(mode)
}

// create makes a log folder that belongs to the owner of its parent.
func create(path string) (*os.Root, error) {
	parent, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer parent.Close()
	info, err := parent.Stat(".")
	if err != nil {
		return nil, err
	}
	d := &Dir{root: parent, owner: ownerOf(info)}
	d.owner.mode &^= 0o002 // that of /tmp
	if err := d.mkdir(filepath.Base(path)); err != nil {
		return nil, err
	}
	return parent.OpenRoot(filepath.Base(path))
}

// mkdir makes a folder that everybody may use until it has its owner. Kafka takes a log folder offline if it
// cannot open a folder in it, also one that it is to delete.
func (d *Dir) mkdir(name string) error {
	if err := d.root.Mkdir(name, 0o777); err != nil {
		return err
	}
	f, err := d.root.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	return d.owner.give(f, d.owner.mode|0o700)
}

// writeFile makes a file that no broker reads yet. Its content is on the disk when it returns.
func (d *Dir) writeFile(name string, content []byte) error {
	_ = d.root.Remove(name) // of a run that was killed
	f, err := d.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err = d.owner.give(f, d.owner.mode&0o666|0o600); err == nil && len(content) > 0 {
		if _, err = f.Write(content); err == nil {
			err = f.Sync()
		}
	}
	return cmp.Or(err, f.Close())
}

// replaceFile makes a file appear whole, and with its owner.
func (d *Dir) replaceFile(name string, content []byte) error {
	temporary := name + ".tmp"
	err := d.writeFile(temporary, content)
	if err == nil {
		err = d.root.Rename(temporary, name)
	}
	if err != nil {
		_ = d.root.Remove(temporary)
	}
	return err
}
