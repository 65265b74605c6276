// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"encoding/binary"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"sort"

	"tiergate/upstream/lookup"
)

func (d *Dir) entries(name string) ([]fs.DirEntry, error) {
	dir, err := d.root.Open(name)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	return dir.ReadDir(-1)
}

// Unused reports whether the directory is as Add has left it. A broker that opens a log enlarges its indexes at once.
func (pd *PartitionDir) Unused() bool { return !pd.Moving && pd.Dir.unused(pd.String()) }

func (d *Dir) unused(name string) bool {
	entries, err := d.entries(name)
	if err != nil || len(entries) != len(Log{}.files()) {
		return false
	}
	return !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		if e.Name() == epochsFile || e.Name() == idFile {
			return false
		}
		info, err := d.root.Lstat(filepath.Join(name, e.Name()))
		return err != nil || info.Size() > 0 || !slices.Contains([]string{".log", ".index", ".timeindex"}, filepath.Ext(e.Name()))
	})
}

// HasTopic reports whether the directory is known to be of the topic with that id.
func (pd *PartitionDir) HasTopic(id [16]byte) bool { return pd.checkTopic(id) == nil }

// HasTopicID reports whether the directory has the file with the id of its topic.
func (pd *PartitionDir) HasTopicID() bool {
	return pd.Dir.stat(filepath.Join(pd.String(), idFile)) != nil
}

// Measure returns the offset after the last record of a stopped broker's log, and the size of its segments.
func (pd *PartitionDir) Measure() (end, size int64, err error) {
	entries, err := pd.Dir.entries(pd.String())
	if err != nil {
		return 0, 0, err
	}
	last := int64(-1)
	for _, e := range entries {
		base, isSegment := baseOf(e.Name())
		if !isSegment {
			continue
		}
		info, err := pd.Dir.root.Stat(filepath.Join(pd.String(), e.Name()))
		if err != nil {
			return 0, 0, err
		}
		last = max(last, base)
		size += info.Size()
	}
	if last < 0 {
		return 0, 0, nil
	}
	end, err = pd.endOfSegment(last)
	return end, size, err
}

// endOfSegment returns the offset after a segment's last batch. It reads only the heads of the last few batches.
func (pd *PartitionDir) endOfSegment(base int64) (int64, error) {
	file, err := pd.open(segmentName(base) + ".log")
	if err != nil {
		return 0, err
	}
	defer file.Close()
	end, found := scan(file, pd.Dir.lastIndexed(filepath.Join(pd.String(), segmentName(base)+".index")), base)
	if !found { // After a crash, the index can be ahead of the segment.
		end, _ = scan(file, 0, base)
	}
	return end, nil
}

// scan follows the batches from a position, and returns the offset after the last one.
func scan(segment io.ReaderAt, position, base int64) (end int64, found bool) {
	front := make([]byte, lookup.BatchHeadLen)
	for end = base; ; found = true {
		n, _ := segment.ReadAt(front, position) // a short read ends the log
		batch, ok := lookup.ReadBatchHead(front[:n])
		if !ok || batch.First < end {
			return end, found
		}
		end = batch.Last + 1
		position += batch.Size
	}
}

// lastIndexed returns the position in the last entry of an offset index, or 0. Zeros follow the entries of one that
// was not closed. Source: OffsetIndex.java.
func (d *Dir) lastIndexed(name string) int64 {
	const entryLen = 8
	index, err := d.root.Open(name)
	if err != nil {
		return 0
	}
	defer index.Close()
	position := func(i int) int64 {
		var entry [entryLen]byte
		_, _ = index.ReadAt(entry[:], int64(i)*entryLen) // what is not there is zero
		return int64(binary.BigEndian.Uint32(entry[4:]))
	}
	return position(sort.Search(math.MaxInt32/entryLen, func(i int) bool { return position(i) == 0 }) - 1)
}
