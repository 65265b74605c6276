// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"sort"
	"strconv"
	"strings"

	"tiergate/internal/lookup"
)

func (d *Dir) entries(name string) ([]fs.DirEntry, error) {
	folder, err := d.root.Open(name)
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	return folder.ReadDir(-1)
}

// Unused reports whether the folder is as Add has left it. A broker that opens a log enlarges its indexes at once.
func (f *Folder) Unused() bool { return !f.Moving && f.Dir.unused(f.String()) }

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

// HasTopic reports whether the folder is known to be of the topic with that id.
func (f *Folder) HasTopic(id [16]byte) bool {
	file, err := f.Dir.root.Open(filepath.Join(f.String(), idFile))
	if err != nil {
		return false
	}
	defer file.Close()
	content, _ := io.ReadAll(io.LimitReader(file, 1<<10)) // a part of it does not match
	return bytes.Equal(bytes.TrimSpace(content), idFileOf(id))
}

// Measure returns the offset after the last record of a stopped broker's log, and the size of its segments.
func (f *Folder) Measure() (end, size int64, err error) {
	entries, err := f.Dir.entries(f.String())
	if err != nil {
		return 0, 0, err
	}
	last := int64(-1)
	for _, e := range entries {
		base, err := strconv.ParseInt(strings.TrimSuffix(e.Name(), ".log"), 10, 64)
		if err != nil {
			continue // not a segment
		}
		info, err := f.Dir.root.Stat(filepath.Join(f.String(), e.Name()))
		if err != nil {
			return 0, 0, err
		}
		last, size = max(last, base), size+info.Size()
	}
	if last < 0 {
		return 0, 0, nil
	}
	name := filepath.Join(f.String(), fmt.Sprintf("%020d", last))
	segment, err := f.Dir.root.Open(name + ".log")
	if err != nil {
		return 0, 0, err
	}
	defer segment.Close()
	end, found := scan(segment, f.Dir.lastIndexed(name+".index"), last)
	if !found { // after a crash, the index can be ahead of the segment
		end, _ = scan(segment, 0, last)
	}
	return end, size, nil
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
		end, position = batch.Last+1, position+batch.Size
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
