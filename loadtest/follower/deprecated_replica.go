// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"errors"
	"fmt"
	"sort"
)

// Replica is the log that a follower has: the record batches that came from the leader, without
// their records, and the leader epoch cache. The zero value is an empty replica. One goroutine
// may use it.
//
// Deprecated: only the simulated replica needs it; Run measures a real broker.
type Replica struct {
	// Epochs is the leader epoch cache, of the batches and, after Restore, of what is in remote
	// storage only.
	Epochs Epochs
	// LogStart is the leader's log start offset as far as the replica knows.
	LogStart int64

	batches []batch
	next    int64 // the log end offset
}

// End is the log end offset: that of the next record.
func (r *Replica) End() int64 { return r.next }

// Start is the first offset that the replica has itself; End when it has none.
func (r *Replica) Start() int64 {
	if len(r.batches) == 0 {
		return r.next
	}
	return r.batches[0].first
}

// Append appends the batches of a Fetch response, which may end in a partial one, and returns the
// number of appended bytes. Each batch must follow the previous one. The first batch of an empty
// log may begin before its start and end after it: the leader's log may start within a batch, and
// then the replica starts with the batch (Partition, UnexpectedAppendOffsetException).
func (r *Replica) Append(b []byte) (int, error) {
	whole := 0
	for whole < len(b) {
		got, err := readBatch(b[whole:])
		if errors.Is(err, errPartialBatch) {
			break
		}
		if err != nil {
			return 0, err
		}
		if len(r.batches) == 0 && got.first < r.next && got.last >= r.next {
			r.next, r.LogStart = got.first, min(r.LogStart, got.first)
		}
		if got.first != r.next {
			return 0, fmt.Errorf("the leader sent a batch at %d where the replica ends at %d", got.first, r.next)
		}
		r.add(got)
		whole += got.size
	}
	return whole, nil
}

func (r *Replica) add(b batch) {
	r.batches = append(r.batches, b)
	r.next = b.last + 1
	r.Epochs = r.Epochs.Noted(b.epoch, b.first)
}

// Truncate drops everything from an offset on.
func (r *Replica) Truncate(offset int64) {
	if offset >= r.next {
		return
	}
	keep := sort.Search(len(r.batches), func(i int) bool { return r.batches[i].last >= offset })
	r.batches = r.batches[:keep]
	r.next = offset
	if keep > 0 {
		r.next = r.batches[keep-1].last + 1 // a batch is dropped whole
	}
	r.Epochs = r.Epochs.Before(offset)
}

// Restore drops everything and takes over the auxiliary state of what is in remote storage:
// the log starts at logStart, and the replica has nothing of it before offset.
func (r *Replica) Restore(offset, logStart int64, epochs Epochs) {
	*r = Replica{next: offset, LogStart: logStart, Epochs: epochs}
}

// StartAt takes over the leader's log start offset.
func (r *Replica) StartAt(logStart int64) {
	if logStart > r.LogStart {
		r.LogStart = logStart
		r.Epochs = r.Epochs.From(logStart)
	}
}
