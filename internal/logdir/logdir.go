// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package logdir adds partition folders to a broker's log folders, so that the broker can start at any moment: after a
// kill, a power cut or a full disk, each folder is whole or absent.
//
// A folder is written under a name that Kafka deletes by itself, and then renamed. Kafka opens such a folder before it
// deletes it, so each file in it is renamed into place too. Source: LogManager.loadLogs, LogLoader.
package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"tiergate/internal/lookup"
)

const (
	lockFile = ".lock"
	metaFile = "meta.properties"
)

// ErrBusy means that another tiergate has the log folders open.
var ErrBusy = errors.New("another tiergate prepare is running for it")

// Access says what Open may do.
type Access uint8

const (
	// Read changes nothing, and takes no lock.
	Read Access = iota
	// Write keeps other runs out, and keeps a stopped broker from starting until Close.
	Write
)

// Set is all log folders of a broker.
type Set struct {
	Dirs []*Dir
	// Running: a broker has locked them.
	Running bool
	folders map[lookup.Partition]*Folder
	umask   int
}

// Dir is one log folder.
type Dir struct {
	Path string
	// root keeps a link of the broker's user from leading root elsewhere. It is nil for a folder that a dry run would create.
	root       *os.Root
	self, lock *os.File
	owner      owner
	formatted  bool
	partitions int
	// staged are the names of folders that a killed run has left half written.
	staged []string
}

// Folder is the folder of a partition.
type Folder struct {
	lookup.Partition
	Dir *Dir
	// Moving: Kafka is copying it to another log folder, or only that copy is left.
	Moving bool
}

// Open reads the names in all log folders. The process has no umask until the caller closes them.
func Open(paths []string, access Access) (*Set, error) {
	s := &Set{folders: map[lookup.Partition]*Folder{}, umask: unix.Umask(0)} // see mkdir
	for _, path := range paths {
		d := &Dir{Path: path}
		s.Dirs = append(s.Dirs, d)
		if err := s.open(d, len(paths), access); err != nil {
			s.Close()
			return nil, fmt.Errorf("log folder %s: %w", path, err)
		}
	}
	return s, nil
}

func (s *Set) open(d *Dir, of int, access Access) (err error) {
	d.root, err = os.OpenRoot(d.Path)
	switch {
	case !errors.Is(err, fs.ErrNotExist):
	case of > 1:
		// Its partitions would be prepared in the other folders, and Kafka does not start with one in two.
		return errors.New("it does not exist. Mount its disk, or create the folder if the disk is new")
	case access == Read:
		_, err = os.Stat(filepath.Dir(filepath.Clean(d.Path)))
		return err
	default:
		d.root, err = create(filepath.Clean(d.Path))
	}
	if err != nil {
		return err
	}
	if d.self, err = d.root.Open("."); err != nil {
		return err
	}
	if err := d.findOwner(); err != nil {
		return err
	}
	running, err := d.takeLocks(access)
	if err != nil {
		return err
	}
	s.Running = s.Running || running
	return s.list(d)
}

// takeLocks reports whether a broker runs on the folder. Kafka's lock is one of fcntl (FileLock.java).
func (d *Dir) takeLocks(access Access) (running bool, err error) {
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	if access == Read {
		if d.lock, err = d.root.Open(lockFile); errors.Is(err, fs.ErrNotExist) {
			return false, nil
		} else if err != nil {
			return false, err
		}
		err = unix.FcntlFlock(d.lock.Fd(), unix.F_GETLK, &lock)
		return lock.Type != unix.F_UNLCK, err
	}
	if err := unix.Flock(int(d.self.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		return false, ErrBusy
	} else if err != nil {
		return false, fmt.Errorf("flock: %w", err)
	}
	if d.lock, err = d.root.OpenFile(lockFile, os.O_RDWR, 0); errors.Is(err, fs.ErrNotExist) {
		d.lock, err = d.createLock()
	}
	if errors.Is(err, fs.ErrPermission) {
		return false, fmt.Errorf("%w: run tiergate as the broker's user", err)
	} else if err != nil {
		return false, err
	}
	err = unix.FcntlFlock(d.lock.Fd(), unix.F_SETLK, &lock)
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		return true, nil
	}
	return false, err
}

// createLock links a file that has its owner already: Kafka takes the folder offline if it cannot open its lock.
func (d *Dir) createLock() (*os.File, error) {
	const temporary = lockFile + ".tiergate"
	if err := d.writeFile(temporary, nil); err != nil {
		return nil, err
	}
	err := d.root.Link(temporary, lockFile)
	if _ = d.root.Remove(temporary); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	return d.root.OpenFile(lockFile, os.O_RDWR, 0)
}

func (s *Set) list(d *Dir) error {
	entries, err := d.self.ReadDir(-1)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name, moving := e.Name(), strings.HasSuffix(e.Name(), "-future")
		if isStaged(name) {
			d.staged = append(d.staged, name)
		}
		if moving {
			name = name[:max(strings.LastIndexByte(name, '.'), 0)]
		}
		p, ok := parseName(name)
		if !ok || e.Type().IsRegular() || p.Topic == "__cluster_metadata" {
			continue
		}
		d.partitions++
		s.folders[p] = &Folder{Partition: p, Dir: d, Moving: moving || s.folders[p] != nil}
	}
	return nil
}

func parseName(name string) (lookup.Partition, bool) {
	dash := strings.LastIndexByte(name, '-')
	index, err := strconv.ParseInt(name[dash+1:], 10, 32)
	return lookup.Partition{Topic: name[:max(dash, 0)], Index: int32(index)}, dash > 0 && err == nil
}

// Close releases the locks.
func (s *Set) Close() {
	unix.Umask(s.umask)
	for _, d := range s.Dirs {
		_, _ = d.lock.Close(), d.self.Close() // nothing was written to them
		if d.root != nil {
			_ = d.root.Close()
		}
	}
}

// Folder returns the folder that a partition had at Open, or nil.
func (s *Set) Folder(p lookup.Partition) *Folder { return s.folders[p] }

// Folders returns all that were there at Open.
func (s *Set) Folders() iter.Seq[*Folder] { return maps.Values(s.folders) }

// Pick returns the log folder for one more partition: that with the fewest, as Kafka does.
//
// An empty folder beside formatted ones may be the mount point of a disk that has the missing partitions. So it gets
// them all: mounting the disk then hides them, and none is there twice.
func (s *Set) Pick() (*Dir, error) {
	from := slices.DeleteFunc(slices.Clone(s.Dirs), func(d *Dir) bool { return d.formatted })
	if len(from) == 0 {
		from = s.Dirs
	} else if len(from) > 1 && len(from) < len(s.Dirs) {
		return nil, fmt.Errorf("%s and %s are not formatted, but other log folders are: mount their disks, or run kafka-storage format first", from[0].Path, from[1].Path)
	}
	d := slices.MinFunc(from, func(a, b *Dir) int { return a.partitions - b.partitions })
	d.partitions++
	return d, nil
}

// Formatted reports whether every log folder has the file of kafka-storage format.
func (s *Set) Formatted() bool {
	return !slices.ContainsFunc(s.Dirs, func(d *Dir) bool { return !d.formatted })
}

// Forget notes that a folder is removed.
func (s *Set) Forget(f *Folder) {
	delete(s.folders, f.Partition)
	f.Dir.partitions--
}
