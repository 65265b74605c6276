// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"tiergate/upstream/lookup"
)

// The rest of the header of a record batch. Source: DefaultRecordBatch.java.
const (
	attributesPosition = 21
	countPosition      = 57
	batchHeaderLen     = 61
	controlAttribute   = 1 << 5
)

// Tail is the end of a log.
type Tail struct {
	// Dir is the path of the partition directory, and Segments are the names of the .log files that have the tail.
	Dir      string
	Segments []string
	// Records counts the records of producers, also those of aborted transactions. It can be less than the number of
	// offsets, because a transaction's marker has an offset too, and compaction leaves gaps.
	Records int64
}

// Tail returns the part of a log from the offset from up to end. It reads only the headers of the batches. If it returns
// an error, Records is not valid, and Segments may be empty.
func (l *Loader) Tail(ctx context.Context, pd *PartitionDir, from, end int64) (Tail, error) {
	pd, err := l.set.current(pd)
	if err != nil {
		return Tail{}, err
	}
	tail := Tail{Dir: filepath.Join(pd.Dir.Path, pd.String())}
	segments, err := pd.segments()
	if err != nil {
		return tail, err
	}
	var bases []int64
	for i, s := range segments {
		endsBelow := i+1 < len(segments) && segments[i+1].base <= from
		if !endsBelow && s.base < end {
			bases = append(bases, s.base)
			tail.Segments = append(tail.Segments, segmentName(s.base)+".log")
		}
	}

	for _, base := range bases {
		records, err := pd.countRecords(ctx, base, from, end)
		if err != nil {
			return tail, fmt.Errorf("the segment %s.log: %w", segmentName(base), err)
		}
		tail.Records += records
	}
	return tail, nil
}

// countRecords counts the records of a segment from the offset from up to end.
func (pd *PartitionDir) countRecords(ctx context.Context, base, from, end int64) (int64, error) {
	file, err := pd.open(segmentName(base) + ".log")
	if err != nil {
		return 0, err
	}
	defer file.Close()

	header := make([]byte, batchHeaderLen)
	var records, position int64
	for next := base; next < end; {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		n, err := file.ReadAt(header, position)
		if n == 0 && errors.Is(err, io.EOF) {
			break
		}
		batch, ok := lookup.ReadBatchHead(header)
		count := int64(binary.BigEndian.Uint32(header[countPosition:]))
		if err != nil || !ok || batch.First < next || count > batch.Last-batch.First+1 {
			return 0, errors.Join(fmt.Errorf("no valid batch at offset %d", next), err)
		}

		isMarker := binary.BigEndian.Uint16(header[attributesPosition:])&controlAttribute != 0
		switch {
		case batch.Last < from, isMarker:
		case batch.First < from:
			return 0, fmt.Errorf("offset %d is in the middle of a batch", from)
		default:
			records += count
		}
		next = batch.Last + 1
		position += batch.Size
	}
	return records, nil
}
