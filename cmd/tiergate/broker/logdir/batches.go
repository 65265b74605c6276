// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"

	"tiergate/upstream/lookup"
)

// maxBatch bounds the memory of ReadBatches. Kafka's default limit is 1 MiB.
const maxBatch = 64 << 20

// ReadBatches calls use for each record batch below end, in order. A batch is valid only during the call.
func (pd *PartitionDir) ReadBatches(end int64, use func(batch []byte) error) error {
	segments, err := pd.segments()
	if err != nil {
		return err
	}
	next := segments[0].base
	for _, s := range segments {
		if next >= end {
			break
		}
		if next, err = pd.readSegment(s.base, end, use); err != nil {
			return err
		}
	}
	if next < end {
		return fmt.Errorf("the local log ends at offset %d, not at %d", next, end)
	}
	return nil
}

// readSegment returns the offset after the last batch that it has read.
func (pd *PartitionDir) readSegment(base, end int64, use func(batch []byte) error) (next int64, err error) {
	file, err := pd.open(segmentName(base) + ".log")
	if err != nil {
		return 0, err
	}
	defer file.Close()
	reader := bufio.NewReaderSize(file, 64<<10)
	var batch []byte
	for next = base; next < end; {
		front, err := reader.Peek(lookup.BatchHeadLen)
		if len(front) == 0 && errors.Is(err, io.EOF) {
			break
		}
		head, ok := lookup.ReadBatchHead(front)
		if !ok || head.Size > maxBatch {
			return 0, errors.Join(fmt.Errorf("the local log has no valid batch at offset %d", next), err)
		}
		batch = slices.Grow(batch[:0], int(head.Size))[:head.Size]
		if _, err := io.ReadFull(reader, batch); err != nil {
			return 0, err
		}
		if err := use(batch); err != nil {
			return 0, err
		}
		next = head.Last + 1
	}
	return next, nil
}
