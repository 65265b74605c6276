// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"tiergate/upstream/lookup"
)

const cleanShutdownFile = ".kafka_cleanshutdown"

// ErrDiscarded means that Kafka will find no log in a partition directory: the directory has no segment, or it does not
// have the topic's id, so that Kafka sets it aside as a stray log.
var ErrDiscarded = errors.New("the directory has no log of this topic")

// Loaded is a log as Kafka will have it after its start.
type Loaded struct {
	// LogStart is the log start offset, FirstRecord the first offset on the disk, and End the offset after the last record.
	LogStart, FirstRecord, End int64
	// Epochs begin below End.
	Epochs []lookup.EpochStart
	// EpochsFrom is the first offset in the file of leader epochs, or 0.
	EpochsFrom int64
	// HighWatermark is that of the last checkpoint, or 0. After a crash, the real one may have been higher.
	HighWatermark int64
}

// Loader predicts what Kafka makes of the partition directories of a stopped broker. It changes nothing.
// Sources: LogManager.loadLog, LogLoader.load, LogSegment.recover.
type Loader struct {
	set  *Set
	dirs map[*Dir]*dirState
}

// dirState is what a log directory says about all of its logs.
type dirState struct {
	clean                                     bool
	logStarts, recoveryPoints, highWatermarks map[lookup.Partition]int64
}

// Loader returns a loader that reads each checkpoint file once. It is not safe for concurrent use.
func (s *Set) Loader() *Loader { return &Loader{set: s, dirs: map[*Dir]*dirState{}} }

func (l *Loader) stateOf(d *Dir) *dirState {
	if l.dirs[d] == nil {
		state := &dirState{}
		_, err := d.root.Stat(cleanShutdownFile)
		state.clean = err == nil
		// Kafka, too, takes a checkpoint that it cannot read for an empty one.
		state.logStarts, _ = d.Offsets(LogStarts)
		state.recoveryPoints, _ = d.Offsets(RecoveryPoints)
		state.highWatermarks, _ = d.Offsets(HighWatermarks)
		l.dirs[d] = state
	}
	return l.dirs[d]
}

// LoadStart is Load without the search for the end, so it opens no segment. End is math.MaxInt64.
func (l *Loader) LoadStart(pd *PartitionDir, topicID [16]byte) (Loaded, error) {
	pd, err := l.set.current(pd)
	if err != nil {
		return Loaded{}, err
	}
	log, _, err := l.readStart(pd, topicID)
	log.End = math.MaxInt64
	log.applyBounds()
	return log, err
}

// readStart returns what the checkpoints and the names of the files say.
func (l *Loader) readStart(pd *PartitionDir, topicID [16]byte) (Loaded, []segment, error) {
	if err := pd.checkTopic(topicID); err != nil {
		return Loaded{}, nil, err
	}
	segments, err := pd.segments()
	if err != nil {
		return Loaded{}, nil, err
	}
	state := l.stateOf(pd.Dir)
	log := Loaded{LogStart: state.logStarts[pd.Partition], FirstRecord: segments[0].base, HighWatermark: state.highWatermarks[pd.Partition]}
	if log.Epochs, err = pd.readEpochs(); err != nil {
		return Loaded{}, nil, err
	}
	if len(log.Epochs) > 0 {
		log.EpochsFrom = log.Epochs[0].Offset
	}
	return log, segments, nil
}

// Load returns the log that Kafka will have. After an unclean shutdown, Kafka truncates the log at the first damaged batch
// above the recovery point. Load looks for such a batch only in segments that begin below verifyBelow, since that can mean
// reading gigabytes.
func (l *Loader) Load(ctx context.Context, pd *PartitionDir, topicID [16]byte, verifyBelow int64) (Loaded, error) {
	pd, err := l.set.current(pd)
	if err != nil {
		return Loaded{}, err
	}
	log, segments, err := l.readStart(pd, topicID)
	if err != nil {
		return Loaded{}, err
	}

	state := l.stateOf(pd.Dir)
	for i, s := range segments {
		last := i == len(segments)-1
		unflushed := !state.clean && (last || segments[i+1].base > state.recoveryPoints[pd.Partition])
		verifies := (unflushed || !s.indexed) && s.base < verifyBelow
		if !verifies {
			if last {
				log.End, err = pd.endOfSegment(s.base)
			}
			continue
		}
		whole, err := pd.verify(ctx, s.base, &log)
		if err != nil {
			return Loaded{}, err
		}
		if !whole && !unflushed && !last {
			return Loaded{}, fmt.Errorf("the segment %s.log is damaged, so the log has a gap", segmentName(s.base))
		}
		if !whole {
			break
		}
	}
	log.applyBounds()
	return log, err
}

// applyBounds drops what is outside the log start and the end, as Kafka does last.
func (log *Loaded) applyBounds() {
	if log.End < log.LogStart { // Kafka deletes all segments.
		log.FirstRecord = log.LogStart
		log.End = log.LogStart
	}
	for len(log.Epochs) > 1 && log.Epochs[1].Offset <= log.LogStart {
		log.Epochs = log.Epochs[1:]
	}
	if len(log.Epochs) > 0 {
		log.Epochs[0].Offset = max(log.Epochs[0].Offset, log.LogStart)
	}
	log.Epochs = slices.DeleteFunc(log.Epochs, func(e lookup.EpochStart) bool { return e.Offset >= log.End })
}

// current returns the directory that Kafka serves the partition from, while it also has a copy for another log directory.
func (s *Set) current(pd *PartitionDir) (*PartitionDir, error) {
	if !pd.Moving {
		return pd, nil
	}
	var found []*PartitionDir
	for _, d := range s.Dirs {
		if d.root == nil {
			continue
		}
		if _, err := d.root.Stat(pd.String()); err == nil {
			found = append(found, &PartitionDir{Partition: pd.Partition, Dir: d})
		}
	}
	switch len(found) {
	case 0:
		return nil, errors.New("only a -future directory is left of it, and Kafka may or may not use that")
	case 1:
		return found[0], nil
	}
	return nil, fmt.Errorf("it is in both %s and %s", found[0].Dir.Path, found[1].Dir.Path)
}

func (pd *PartitionDir) open(name string) (*os.File, error) {
	return pd.Dir.root.Open(filepath.Join(pd.String(), name))
}

// checkTopic returns ErrDiscarded if Kafka will take the directory for that of another topic.
func (pd *PartitionDir) checkTopic(id [16]byte) error {
	file, err := pd.open(idFile)
	if errors.Is(err, fs.ErrNotExist) {
		return ErrDiscarded
	} else if err != nil {
		return err
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, 1<<10))
	switch text := strings.TrimSpace(string(content)); {
	case err != nil:
		return err
	case text == string(idFileOf(id)):
		return nil
	case strings.HasPrefix(text, "version: 0\ntopic_id: "):
		return ErrDiscarded
	}
	return fmt.Errorf("%s has invalid content", idFile)
}

type segment struct {
	base int64
	// indexed means that it has an offset index. Kafka verifies a segment without one, also after a clean shutdown.
	indexed bool
}

func segmentName(base int64) string { return fmt.Sprintf("%020d", base) }

// baseOf returns the first offset of a segment, given the name of its .log file.
func baseOf(name string) (base int64, isSegment bool) {
	digits, isLog := strings.CutSuffix(name, ".log")
	base, err := strconv.ParseInt(digits, 10, 64)
	return base, isLog && err == nil
}

// segments returns at least one segment, in order. Kafka deletes files that end in .deleted or .cleaned.
func (pd *PartitionDir) segments() ([]segment, error) {
	entries, err := pd.Dir.entries(pd.String())
	if err != nil {
		return nil, err
	}
	var bases []int64
	names := map[string]bool{}
	for _, e := range entries {
		names[e.Name()] = true
		if strings.HasSuffix(e.Name(), ".log.swap") {
			return nil, fmt.Errorf("%s is left of an interrupted compaction, which only Kafka can complete", e.Name())
		}
		if base, ok := baseOf(e.Name()); ok {
			bases = append(bases, base)
		}
	}
	if len(bases) == 0 {
		return nil, ErrDiscarded
	}
	slices.Sort(bases)
	segments := make([]segment, len(bases))
	for i, base := range bases {
		segments[i] = segment{base: base, indexed: names[segmentName(base)+".index"]}
	}
	return segments, nil
}

func (pd *PartitionDir) readEpochs() ([]lookup.EpochStart, error) {
	var epochs []lookup.EpochStart
	err := pd.Dir.readCheckpoint(filepath.Join(pd.String(), epochsFile), func(line string) error {
		var e lookup.EpochStart
		if _, err := fmt.Sscanf(line, "%d %d", &e.Epoch, &e.Offset); err != nil {
			return err
		}
		epochs = withEpoch(epochs, e)
		return nil
	})
	return epochs, err
}

// withEpoch appends an epoch, in place of those that it contradicts. Source: LeaderEpochFileCache.assign.
func withEpoch(epochs []lookup.EpochStart, e lookup.EpochStart) []lookup.EpochStart {
	for len(epochs) > 0 && (epochs[len(epochs)-1].Epoch >= e.Epoch || epochs[len(epochs)-1].Offset >= e.Offset) {
		epochs = epochs[:len(epochs)-1]
	}
	return append(epochs, e)
}

// The positions of fields in a record batch. The checksum covers all that follows it. Source: DefaultRecordBatch.java.
const (
	epochPosition    = 12
	checksumPosition = 17
	checkedPosition  = 21
)

// verify reads a segment, moves the log's end over its valid batches, and adds their epochs. It reports whether the whole
// segment is valid.
func (pd *PartitionDir) verify(ctx context.Context, base int64, log *Loaded) (whole bool, err error) {
	file, err := pd.open(segmentName(base) + ".log")
	if err != nil {
		return false, err
	}
	defer file.Close()
	reader := bufio.NewReaderSize(file, 64<<10)
	checksum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	head := make([]byte, lookup.BatchHeadLen)
	buffer := make([]byte, 32<<10)
	log.End = base
	for ctx.Err() == nil {
		switch _, err := io.ReadFull(reader, head); {
		case errors.Is(err, io.EOF):
			return true, nil
		case errors.Is(err, io.ErrUnexpectedEOF):
			return false, nil
		case err != nil:
			return false, err
		}
		batch, ok := lookup.ReadBatchHead(head)
		if !ok || batch.First < log.End {
			return false, nil
		}
		checksum.Reset()
		_, _ = checksum.Write(head[checkedPosition:]) // A hash never fails.
		rest := batch.Size - lookup.BatchHeadLen
		read, err := io.CopyBuffer(checksum, io.LimitReader(reader, rest), buffer)
		if err != nil || read < rest || checksum.Sum32() != binary.BigEndian.Uint32(head[checksumPosition:]) {
			return false, err
		}
		epoch := int32(binary.BigEndian.Uint32(head[epochPosition:])) //nolint:gosec // The field is signed.
		if n := len(log.Epochs); epoch >= 0 && (n == 0 || epoch > log.Epochs[n-1].Epoch) {
			log.Epochs = withEpoch(log.Epochs, lookup.EpochStart{Epoch: epoch, Offset: batch.First})
		}
		log.End = batch.Last + 1
	}
	return false, ctx.Err()
}

// Recordless reports whether the directory has no record, by the names and sizes of a few files. end is then the offset
// at which its log ends.
func (pd *PartitionDir) Recordless() (end int64, recordless bool) {
	const mostFiles = 16 // A log of one segment has about six.
	if pd.Moving {
		return 0, false
	}
	dir, err := pd.Dir.root.Open(pd.String())
	if err != nil {
		return 0, false
	}
	defer dir.Close()
	names, err := dir.Readdirnames(mostFiles)
	if len(names) == mostFiles || err != nil && !errors.Is(err, io.EOF) {
		return 0, false
	}
	for _, name := range names {
		base, isSegment := baseOf(name)
		if !isSegment {
			continue
		}
		if info, err := pd.Dir.root.Stat(filepath.Join(pd.String(), name)); err != nil || info.Size() > 0 {
			return 0, false
		}
		end = max(end, base)
	}
	return end, true
}
