// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// LocalRemote is partition 0 of a topic in the remote storage of the launcher's clusters,
// LocalTieredStorage: one directory per topic partition, and in it for every segment a .log file, a
// .leader_epoch_checkpoint file and others. Its value is the pattern of the .log files.
//
// Deprecated: only the simulated replica needs it; Run measures a real broker.
type LocalRemote string

// Segment looks for the segment in the directory. Uploads go on; one that is not whole yet is
// none, as it is for the broker's metadata.
func (l LocalRemote) Segment(offset int64, epoch int32) (Segment, bool, error) {
	files, err := segmentFiles(string(l))
	if err != nil {
		return Segment{}, false, err
	}
	for _, path := range slices.Backward(files) {
		if first, err := baseOffset(path); err != nil || first > offset {
			continue
		}
		epochs, err := readCheckpoint(strings.TrimSuffix(path, ".log") + ".leader_epoch_checkpoint")
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return Segment{}, false, err
		}
		log, err := readLog(path)
		if err != nil || len(log) == 0 {
			return Segment{}, false, err
		}
		if last := log[len(log)-1].last; offset <= last && epochs.At(offset) == epoch {
			return Segment{First: log[0].first, Last: last, Epochs: epochs}, true, nil
		}
	}
	return Segment{}, false, nil
}

// segmentFiles returns the .log files of a pattern, ascending by their base offset.
func segmentFiles(pattern string) ([]string, error) {
	files, err := filepath.Glob(pattern)
	slices.Sort(files)
	return files, err
}

// baseOffset is the number that the name of a segment's file begins with, in 20 digits.
func baseOffset(path string) (int64, error) {
	return strconv.ParseInt(filepath.Base(path)[:20], 10, 64)
}

// readCheckpoint reads a leader epoch checkpoint: its version, the number of lines, and
// then epoch and start offset in each.
func readCheckpoint(path string) (Epochs, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	r := strings.NewReader(string(b))
	var version, lines int
	if _, err := fmt.Fscan(r, &version, &lines); err != nil || version != 0 {
		return nil, fmt.Errorf("checkpoint %q: version %d (%w)", b, version, err)
	}
	epochs := make(Epochs, lines)
	for i := range epochs {
		if _, err := fmt.Fscan(r, &epochs[i].Epoch, &epochs[i].Offset); err != nil {
			return nil, fmt.Errorf("checkpoint %q: %w", b, err)
		}
	}
	return epochs, nil
}

// readLog returns the batches in the segment files of a pattern. A file that is being written may
// end in a partial batch, and one that retention deletes meanwhile has none.
func readLog(pattern string) ([]batch, error) {
	files, err := segmentFiles(pattern)
	if err != nil {
		return nil, err
	}
	var log []batch
	for _, path := range files {
		b, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for len(b) > 0 {
			got, err := readBatch(b)
			if errors.Is(err, errPartialBatch) {
				break
			}
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			log = append(log, got)
			b = b[got.size:]
		}
	}
	return log, nil
}
