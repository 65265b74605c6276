// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package scale

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// backlog is what the segment files say of a topic.
type backlog struct {
	// segments counts those that are closed and not in remote storage. The first of them was closed at oldest.
	segments int
	oldest   time.Time
	at       time.Time
}

func (b backlog) waited() time.Duration { return b.at.Sub(b.oldest) }

func (b backlog) String() string {
	return fmt.Sprintf("%d closed segments wait, for up to %.0f s", b.segments, b.waited().Seconds())
}

// backlog reads the files of the leader and of remote storage. Their names begin with the base offset, in 20 digits.
func (o *topic) backlog() backlog {
	const digits = 20
	baseOf := func(file string) string { return filepath.Base(file)[:digits] }
	uploaded := map[string]bool{}
	for _, file := range glob(o.site.RemoteDir(), "*", o.name+"-*", "*.log") {
		partition, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(filepath.Dir(file)), o.name+"-"), "-")
		uploaded[partition+"/"+baseOf(file)] = true
	}

	now := time.Now()
	found := backlog{at: now, oldest: now}
	for p := range o.partitions {
		files := glob(o.site.Node(o.replicas[0]).DataDir(), fmt.Sprintf("%s-%d", o.name, p), "*.log")
		for i := 1; i < len(files); i++ {
			if uploaded[fmt.Sprintf("%d/%s", p, baseOf(files[i-1]))] {
				continue
			}
			found.segments++
			// A broker writes a snapshot of its producers when it begins the next segment.
			info, err := os.Stat(strings.TrimSuffix(files[i], ".log") + ".snapshot")
			if err == nil && info.ModTime().Before(found.oldest) {
				found.oldest = info.ModTime()
			}
		}
	}
	return found
}

func glob(elements ...string) []string {
	files, _ := filepath.Glob(filepath.Join(elements...)) // The patterns are valid.
	return files
}

// keepSparse gives the zeros in all segment files back to the file system. The files read the same as before, but the
// tens of gigabytes that the test writes need about a tenth of that space.
func (s *site) keepSparse(t *testing.T) {
	done := map[string]int64{}
	repeat(t, 20*time.Second, func(context.Context, int) error {
		files := glob(s.RemoteDir(), "*", "*", "*.log")
		for _, node := range s.Brokers() {
			files = append(files, glob(node.DataDir(), "[^_]*", "*.log")...)
		}
		for _, file := range files {
			var err error
			done[file], err = punchHoles(file, done[file])
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		return nil
	})
}

// punchHoles frees the values of the complete batches from a position on, and returns the position after them. The format
// is that of Kafka's DefaultRecordBatch.
func punchHoles(file string, position int64) (int64, error) {
	const lengthAt, lengthEnd, countAt, headerBytes, page = 8, 12, 57, 61, 4096
	info, err := os.Stat(file)
	if err != nil || info.Size() == position {
		return position, err
	}
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return position, err
	}
	defer f.Close()

	header := make([]byte, headerBytes)
	for position+headerBytes <= info.Size() {
		if _, err := f.ReadAt(header, position); err != nil {
			return position, err
		}
		end := position + lengthEnd + int64(binary.BigEndian.Uint32(header[lengthAt:]))
		if end > info.Size() {
			break
		}
		// The record's own fields are at most as long as the header.
		from := (position + 2*headerBytes + page) / page * page
		to := (end - headerBytes) / page * page
		if to > from && binary.BigEndian.Uint32(header[countAt:]) == 1 {
			if err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, from, to-from); err != nil {
				return position, fmt.Errorf("punch a hole in %s: %w", file, err)
			}
		}
		position = end
	}
	return position, nil
}
