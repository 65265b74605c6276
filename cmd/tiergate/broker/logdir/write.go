// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

const (
	epochsFile = "leader-epoch-checkpoint"
	idFile     = "partition.metadata"
	// stagedMark begins the id in the name of a directory that tiergate is writing: "tiergate" in hex.
	stagedMark = "7469657267617465"
	maxName    = 255
)

var stagedName = regexp.MustCompile(`\.` + stagedMark + `[0-9a-f]{16}-delete$`)

func isStaged(name string) bool {
	return strings.HasSuffix(name, "-delete") && stagedName.MatchString(name)
}

// deletedName returns a new name under which Kafka deletes a directory. id has up to 32 hex digits.
// Source: LocalLog.logDeleteDirName.
//
// Kafka opens the directory first, and registers its metrics under the topic and partition in its name. So the name is that
// of another topic: otherwise the metrics of the real log would show this one.
func deletedName(p lookup.Partition, id string) string {
	random := make([]byte, 16-len(id)/2)
	_, _ = rand.Read(random) // it never fails
	suffix := fmt.Sprintf(".tiergate-%d.%s%x-delete", p.Index, id, random)
	return p.Topic[:min(len(p.Topic), maxName-len(suffix))] + suffix
}

// Log is a log whose records are all in remote storage.
type Log struct {
	lookup.Partition
	TopicID [16]byte
	// Epochs are in order. The first begins at the log start.
	Epochs []lookup.EpochStart
	// End is the offset of the next record.
	End int64
}

func (l Log) check() error {
	// The check of the name keeps a text from the network from being a path.
	if !codec.IsTopicName(l.Topic) || l.Index < 0 || l.TopicID == [16]byte{} || len(l.Epochs) == 0 {
		return errors.New("invalid name, topic id or leader epochs")
	}
	before := lookup.EpochStart{Epoch: -1, Offset: -1}
	for _, e := range l.Epochs {
		if e.Epoch <= before.Epoch || e.Offset <= before.Offset || e.Offset >= l.End {
			return fmt.Errorf("invalid leader epoch %d at offset %d", e.Epoch, e.Offset)
		}
		before = e
	}
	return nil
}

type file struct {
	name    string
	content []byte
}

func (l Log) files() []file {
	epochs := fmt.Appendf(nil, "0\n%d\n", len(l.Epochs))
	for _, e := range l.Epochs {
		epochs = fmt.Appendf(epochs, "%d %d\n", e.Epoch, e.Offset)
	}
	segment := segmentName(l.End)
	return []file{{idFile, idFileOf(l.TopicID)}, {epochsFile, epochs}, {segment + ".index", nil}, {segment + ".timeindex", nil}, {segment + ".log", nil}}
}

func idFileOf(id [16]byte) []byte {
	return []byte("version: 0\ntopic_id: " + base64.RawURLEncoding.EncodeToString(id[:]))
}

// Add makes the directory of a log, unless there is one: the error is then fs.ErrExist. It is safe for concurrent use.
func (d *Dir) Add(l Log) (*PartitionDir, error) {
	return &PartitionDir{Partition: l.Partition, Dir: d}, d.add(l, func() error { return nil })
}

// Replace renames a stopped broker's partition directory so that Kafka deletes it, and puts the directory of l in its place.
func (pd *PartitionDir) Replace(l Log) error {
	return pd.Dir.add(l, func() error {
		aside := deletedName(pd.Partition, "")
		if err := pd.Dir.rename(pd.String(), aside); err != nil {
			return err
		}
		pd.Replaced = filepath.Join(pd.Dir.Path, aside)
		return nil
	})
}

func (d *Dir) add(l Log, makeRoom func() error) (err error) {
	if err := l.check(); err != nil {
		return fmt.Errorf("%q: %w", l.Partition, err)
	}
	staged := deletedName(l.Partition, stagedMark)
	if err = d.stage(staged, l); err == nil {
		err = makeRoom()
	}
	if err == nil {
		err = d.rename(staged, l.String())
	}
	if err != nil {
		_ = d.root.RemoveAll(staged) // else Kafka does it
		return fmt.Errorf("%s: %w", filepath.Join(d.Path, l.String()), cmp.Or(errors.Unwrap(err), err))
	}
	return nil
}

func (d *Dir) stage(name string, l Log) error {
	if err := d.mkdir(name); err != nil {
		return err
	}
	for _, f := range l.files() {
		if err := d.replaceFile(filepath.Join(name, f.name), f.content); err != nil {
			return err
		}
	}
	return d.syncDir(name)
}

// Sync makes the added partition directories outlast a power cut.
func (s *Set) Sync() (err error) {
	for _, d := range s.Dirs {
		err = cmp.Or(err, d.self.Sync())
	}
	return err
}

// RemoveStaged removes what a killed run has left half written. A running broker may be deleting that itself, and
// would take the log directory offline if it were gone. So it then stays until the broker's next start.
func (s *Set) RemoveStaged() {
	for _, d := range s.Dirs {
		for _, name := range d.staged {
			if !s.Running {
				_ = d.root.RemoveAll(name) // else Kafka does it
			}
		}
	}
}

// Remove deletes a directory that is Unused, and reports whether it was. The caller has made sure that the broker is not
// about to open it.
func (pd *PartitionDir) Remove() (bool, error) {
	d, aside := pd.Dir, deletedName(pd.Partition, stagedMark)
	if !pd.Unused() {
		return false, nil
	}
	if err := d.rename(pd.String(), aside); err != nil {
		return false, fmt.Errorf("%s: %w", filepath.Join(d.Path, pd.String()), err)
	}
	if !d.unused(aside) { // the broker has opened it just now
		return false, d.rename(aside, pd.String())
	}
	return true, d.root.RemoveAll(aside)
}

func (d *Dir) renameIfAbsent(from, to string) error {
	if _, err := d.root.Lstat(to); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, fs.ErrExist)
	}
	return d.root.Rename(from, to)
}
