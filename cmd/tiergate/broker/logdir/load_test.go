// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tiergate/upstream/lookup"
)

var loaded = lookup.Partition{Topic: "t"}

// validBatch has ten offsets and 100 bytes.
func validBatch(first int64, epoch int32) []byte {
	b := make([]byte, 100)
	binary.BigEndian.PutUint64(b, uint64(first))
	binary.BigEndian.PutUint32(b[8:], 88)
	binary.BigEndian.PutUint32(b[epochPosition:], uint32(epoch))
	b[16] = 2
	binary.BigEndian.PutUint32(b[23:], 9)
	binary.BigEndian.PutUint32(b[checksumPosition:], crc32.Checksum(b[checkedPosition:], crc32.MakeTable(crc32.Castagnoli)))
	return b
}

// files are the contents of a log directory, by their paths.
type files map[string]string

const (
	older  = "t-0/00000000000000000020"
	newer  = "t-0/00000000000000000040"
	epochs = "t-0/" + epochsFile
)

// killedLog has the offsets 20 to 59 in two segments, of a broker that did not stop cleanly.
func killedLog() files {
	return files{
		older + ".log": string(validBatch(20, 1)) + string(validBatch(30, 1)), older + ".index": "",
		newer + ".log": string(validBatch(40, 1)) + string(validBatch(50, 3)), newer + ".index": "",
		epochs: "0\n2\n1 0\n3 50\n", "t-0/" + idFile: string(idFileOf(sample.TopicID)),
	}
}

func (f files) open(t *testing.T) *Set {
	t.Helper()
	dir := t.TempDir()
	for name, content := range f {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return open(t, dir)
}

func (f files) damage(name string) { f[name] = f[name][:150] + "x" + f[name][151:] }

func TestLoad(t *testing.T) {
	whole := Loaded{FirstRecord: 20, End: 60, Epochs: []lookup.EpochStart{{Epoch: 1, Offset: 0}, {Epoch: 3, Offset: 50}}}
	for name, c := range map[string]struct {
		change func(files)
		want   Loaded
		err    string
	}{
		"intact": {
			change: func(files) {},
			want:   whole,
		},
		"a torn batch": {
			change: func(f files) { f[newer+".log"] = f[newer+".log"][:199] },
			want:   Loaded{FirstRecord: 20, End: 50, Epochs: []lookup.EpochStart{{Epoch: 1, Offset: 0}}},
		},
		"zeros after the last": {
			change: func(f files) { f[newer+".log"] += strings.Repeat("\x00", 500) },
			want:   whole,
		},
		"damage in an old segment": {
			change: func(f files) { f.damage(older + ".log") },
			want:   Loaded{FirstRecord: 20, End: 30, Epochs: []lookup.EpochStart{{Epoch: 1, Offset: 0}}},
		},
		"damage that was flushed": {
			change: func(f files) { f.damage(older + ".log"); f[string(RecoveryPoints)] = "0\n1\nt 0 40\n" },
			want:   whole,
		},
		"damage after a clean stop": {
			change: func(f files) { f.damage(older + ".log"); f[cleanShutdownFile] = "" },
			want:   Loaded{FirstRecord: 20, End: 60, Epochs: []lookup.EpochStart{{Epoch: 1, Offset: 0}, {Epoch: 3, Offset: 50}}},
		},
		"damage without an index": {
			change: func(f files) {
				f.damage(older + ".log")
				f[cleanShutdownFile] = ""
				delete(f, older+".index")
			},
			err: "has a gap",
		},
		"no epochs after a kill": {
			change: func(f files) { delete(f, epochs) },
			want:   Loaded{FirstRecord: 20, End: 60, Epochs: []lookup.EpochStart{{Epoch: 1, Offset: 20}, {Epoch: 3, Offset: 50}}},
		},
		"no epochs after a clean stop": {
			change: func(f files) { delete(f, epochs); f[cleanShutdownFile] = "" },
			want:   Loaded{FirstRecord: 20, End: 60},
		},
		"epochs that DeleteRecords has cut": {
			change: func(f files) { f[epochs] = "0\n1\n3 55\n" },
			want:   Loaded{FirstRecord: 20, End: 60, Epochs: []lookup.EpochStart{{Epoch: 3, Offset: 55}}, EpochsFrom: 55},
		},
		"invalid epochs": {
			change: func(f files) { f[epochs] = "0\n3\n1 0\n" },
			err:    "invalid content",
		},
		"an epoch without records": {
			change: func(f files) { f[epochs] = "0\n3\n1 0\n3 50\n4 60\n" },
			want:   whole,
		},
		"a log start": {
			change: func(f files) { f[startsFile] = "0\n1\nt 0 55\n" },
			want:   Loaded{LogStart: 55, FirstRecord: 20, End: 60, Epochs: []lookup.EpochStart{{Epoch: 3, Offset: 55}}},
		},
		"a log start above the end": {
			change: func(f files) { f[startsFile] = "0\n1\nt 0 70\n" },
			want:   Loaded{LogStart: 70, FirstRecord: 70, End: 70},
		},
		"an invalid checkpoint": {
			change: func(f files) { f[startsFile] = "nonsense" },
			want:   whole,
		},
		"files that Kafka deletes": {
			change: func(f files) {
				f["t-0/00000000000000000000.log.deleted"] = string(validBatch(0, 1))
				f["t-0/00000000000000000060.log.cleaned"] = string(validBatch(60, 3))
			},
			want: whole,
		},
		"a swap file": {
			change: func(f files) { f[older+".log.swap"] = "" },
			err:    "interrupted compaction",
		},
		"no segment": {
			change: func(f files) { delete(f, older+".log"); delete(f, newer+".log") },
			err:    ErrDiscarded.Error(),
		},
		"no topic id": {
			change: func(f files) { delete(f, "t-0/"+idFile) },
			err:    ErrDiscarded.Error(),
		},
		"another topic id": {
			change: func(f files) { f["t-0/"+idFile] = string(idFileOf([16]byte{7})) },
			err:    ErrDiscarded.Error(),
		},
		"a future directory": {
			change: func(f files) { f["t-0.0123-future/x"] = "" },
			want:   whole,
		},
		"only a future one": {
			change: func(f files) { clear(f); f["t-0.0123-future/x"] = "" },
			err:    "only a -future",
		},
	} {
		f := killedLog()
		c.change(f)
		s := f.open(t)
		log, err := s.Loader().Load(t.Context(), s.PartitionDir(loaded), sample.TopicID, math.MaxInt64)
		if fmt.Sprint(log) != fmt.Sprint(c.want) || !strings.Contains(fmt.Sprint(err), cmp.Or(c.err, "<nil>")) {
			t.Errorf("%s: got %+v, %v; want %+v, %s", name, log, err, c.want, c.err)
		}
	}
}

func TestSetAsideKeepsRecords(t *testing.T) {
	s := killedLog().open(t)
	before := tree(filepath.Join(s.Dirs[0].Path, "t-0"))
	kept, err := s.PartitionDir(loaded).SetAside()
	if err != nil || len(kept) != 1 {
		t.Fatalf("got %v, %v", kept, err)
	}
	if tree(kept[0]) != before {
		t.Fatalf("got in %s:\n%s", kept[0], tree(kept[0]))
	}
	s.Close()
	for pd := range open(t, s.Dirs[0].Path).PartitionDirs() {
		t.Errorf("the next run finds %s", pd)
	}
}

// Kafka registers the metrics of a directory that it is to delete under the partition in its name.
func TestADeletedDirectoryIsNotNamedAfterItsPartition(t *testing.T) {
	if name := deletedName(loaded, ""); strings.HasPrefix(name, "t-0.") {
		t.Errorf("got %s", name)
	}
}
