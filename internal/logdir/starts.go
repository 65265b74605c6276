// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"

	"tiergate/internal/lookup"
)

const (
	startsFile = "log-start-offset-checkpoint"
	// maxStartsFile is enough for 200,000 partitions with the longest names.
	maxStartsFile = 64 << 20
)

// LogStarts returns the log starts that a broker will give the partitions in this log folder. An entry outlasts a
// folder that was deleted by hand. Source: OffsetCheckpointFile.java.
func (d *Dir) LogStarts() (map[lookup.Partition]int64, error) {
	starts := map[lookup.Partition]int64{}
	f, err := d.root.Open(startsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return starts, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	invalid := fmt.Errorf("%s: invalid content: want version 0, a count, and as many lines", filepath.Join(d.Path, startsFile))
	lines := bufio.NewScanner(io.LimitReader(f, maxStartsFile))
	if !lines.Scan() {
		return starts, lines.Err() // Kafka creates it empty
	}
	if lines.Text() != "0" || !lines.Scan() {
		return nil, invalid
	}
	count := lines.Text()
	for lines.Scan() {
		var p lookup.Partition
		var start int64
		if _, err := fmt.Sscanf(lines.Text(), "%s %d %d", &p.Topic, &p.Index, &start); err != nil {
			return nil, invalid
		}
		starts[p] = start
	}
	if count != strconv.Itoa(len(starts)) {
		return nil, cmp.Or(lines.Err(), invalid)
	}
	return starts, lines.Err()
}

// SetLogStarts replaces the log starts of a stopped broker.
func (d *Dir) SetLogStarts(starts map[lookup.Partition]int64) error {
	content := fmt.Appendf(nil, "0\n%d\n", len(starts))
	for _, p := range slices.SortedFunc(maps.Keys(starts), lookup.Partition.Compare) {
		content = fmt.Appendf(content, "%s %d %d\n", p.Topic, p.Index, starts[p])
	}
	if err := d.replaceFile(startsFile, content); err != nil {
		return fmt.Errorf("log folder %s: %w", d.Path, err)
	}
	return d.self.Sync()
}
