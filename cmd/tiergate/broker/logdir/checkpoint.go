// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"

	"tiergate/upstream/lookup"
)

// Checkpoint is a file in which a log directory has one offset for each partition. An entry outlasts a partition directory
// that was deleted by hand. Source: OffsetCheckpointFile.java.
type Checkpoint string

const startsFile = "log-start-offset-checkpoint"

// The checkpoints that Kafka reads at its start.
const (
	LogStarts      Checkpoint = startsFile
	RecoveryPoints Checkpoint = "recovery-point-offset-checkpoint"
	HighWatermarks Checkpoint = "replication-offset-checkpoint"
)

// maxCheckpoint is enough for 200,000 partitions with the longest names.
const maxCheckpoint = 64 << 20

// readCheckpoint calls entry for each line after the version and the count. A file that is missing or empty has no entries.
func (d *Dir) readCheckpoint(name string, entry func(line string) error) error {
	f, err := d.root.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	invalid := fmt.Errorf("%s: invalid content: want version 0, a count, and as many lines", filepath.Join(d.Path, name))
	lines := bufio.NewScanner(io.LimitReader(f, maxCheckpoint))
	if !lines.Scan() {
		return lines.Err()
	}
	if lines.Text() != "0" || !lines.Scan() {
		return invalid
	}
	count := lines.Text()
	entries := 0
	for ; lines.Scan(); entries++ {
		if entry(lines.Text()) != nil {
			return invalid
		}
	}
	if lines.Err() == nil && count != strconv.Itoa(entries) {
		return invalid
	}
	return lines.Err()
}

// Offsets reads a checkpoint.
func (d *Dir) Offsets(c Checkpoint) (map[lookup.Partition]int64, error) {
	offsets := map[lookup.Partition]int64{}
	err := d.readCheckpoint(string(c), func(line string) error {
		var p lookup.Partition
		var offset int64
		_, err := fmt.Sscanf(line, "%s %d %d", &p.Topic, &p.Index, &offset)
		offsets[p] = offset
		return err
	})
	if err != nil {
		return nil, err
	}
	return offsets, nil
}

// LogStarts reads the checkpoint of log start offsets.
func (d *Dir) LogStarts() (map[lookup.Partition]int64, error) { return d.Offsets(LogStarts) }

// SetLogStarts replaces the log start offsets of a stopped broker.
func (d *Dir) SetLogStarts(starts map[lookup.Partition]int64) error {
	return d.SetOffsets(LogStarts, starts)
}

// SetOffsets replaces a checkpoint of a stopped broker.
func (d *Dir) SetOffsets(c Checkpoint, offsets map[lookup.Partition]int64) error {
	content := fmt.Appendf(nil, "0\n%d\n", len(offsets))
	for _, p := range slices.SortedFunc(maps.Keys(offsets), lookup.Partition.Compare) {
		content = fmt.Appendf(content, "%s %d %d\n", p.Topic, p.Index, offsets[p])
	}
	if err := d.replaceFile(string(c), content); err != nil {
		return fmt.Errorf("log directory %s: %w", d.Path, err)
	}
	return d.self.Sync()
}
