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

// owner is the user and group of new files. The files get the mode of the log directory, so that everybody who may
// write to the directory may also write to them.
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

// give hands a new file or directory over.
func (o owner) give(f *os.File, mode fs.FileMode) error {
	if os.Geteuid() != 0 {
		// This fails if the user is not in the group. The user then writes here as the directory's owner, like the
		// broker, so the group does not matter.
		_ = f.Chown(-1, o.gid)
	} else if err := f.Chown(o.uid, o.gid); err != nil {
		return err
	}
	return f.Chmod(mode)
}

// create makes a log directory that belongs to the owner of its parent.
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
	d.owner.mode &^= 0o002 // a parent such as /tmp is writable for everybody
	if err := d.mkdir(filepath.Base(path)); err != nil {
		return nil, err
	}
	return parent.OpenRoot(filepath.Base(path))
}

// mkdir makes a directory that everybody may use until it has its owner, because tiergate may be killed in between.
// Kafka takes a log directory offline if it cannot open a directory in it, even one that it is about to delete.
func (d *Dir) mkdir(name string) error {
	if err := withoutUmask(func() error { return d.root.Mkdir(name, 0o777) }); err != nil {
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
	_ = d.root.Remove(name) // a run that was killed may have left it
	f, err := d.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	err = d.owner.give(f, d.owner.mode&0o666|0o600)
	if err == nil && len(content) > 0 {
		err = writeAndSync(f, content)
	}
	return cmp.Or(err, f.Close())
}

func writeAndSync(f *os.File, content []byte) error {
	if _, err := f.Write(content); err != nil {
		return err
	}
	return f.Sync()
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
