// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package output

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// This file writes to standard error and standard output without blocking: a pipe whose
// reader stalls would block the writer.

// These are the limits of a Queue. An endpoint logs at most 20 faults in 10 seconds, so 8,192 lines hold more than an
// hour of the log of an endpoint that has nothing but faults.
const (
	maxLines = 8192
	maxBytes = 4 << 20
)

// reportEvery is the time between two reports of dropped lines while lines are queued.
const reportEvery = time.Second

// Queue is an io.Writer that returns at once. Its goroutine writes the lines. If the queue is
// full, or writing fails, lines are dropped and counted. All methods are safe for concurrent
// use.
type Queue struct {
	to    io.Writer
	lines chan []byte
	// bytes is the total length of lines.
	bytes   atomic.Int64
	dropped atomic.Uint64
	// closing is closed by Close, ended when the last line is written.
	closing chan struct{}
	close   sync.Once
	ended   chan struct{}

	mu sync.Mutex
	// gap is the lines dropped since the last report.
	gap Gap
	// failed is the error of the last write.
	failed error
	report func(Gap) []byte
	// reported is the time of the last report.
	reported time.Time
}

// Gap is a number of dropped lines.
type Gap struct {
	Lines uint64
	// Since is when the first one was dropped.
	Since time.Time
}

// NewQueue returns a queue in front of to. The caller closes it.
func NewQueue(to io.Writer) *Queue {
	q := &Queue{to: to, lines: make(chan []byte, maxLines), closing: make(chan struct{}), ended: make(chan struct{})}
	go q.run()
	return q
}

// Write takes one line, as the handlers of slog write them. It keeps a copy and never
// fails: the line may be dropped later.
func (q *Queue) Write(line []byte) (int, error) {
	if q.bytes.Add(int64(len(line))) > maxBytes {
		q.bytes.Add(-int64(len(line)))
		q.drop()
		return len(line), nil
	}
	select {
	case q.lines <- bytes.Clone(line):
	default:
		q.bytes.Add(-int64(len(line)))
		q.drop()
	}
	return len(line), nil
}

// ReportWith sets the function that formats the report of dropped lines. Without it there is
// no report. The queue's goroutine calls it; it must not write to the queue.
func (q *Queue) ReportWith(report func(Gap) []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.report = report
}

// Dropped is the number of lines dropped since the start.
func (q *Queue) Dropped() uint64 { return q.dropped.Load() }

// Unreported returns the lines that were dropped since the last report, and the error of the last
// write, which may be nil.
func (q *Queue) Unreported() (Gap, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.gap, q.failed
}

// Close waits until every line is written, or until ctx ends. The error is why lines were not
// written. Lines written later are lost.
func (q *Queue) Close(ctx context.Context) error {
	q.close.Do(func() { close(q.closing) })
	select {
	case <-q.ended:
	case <-ctx.Done():
		return fmt.Errorf("the reader of the output is stalled: %w", ctx.Err())
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.failed == nil && q.gap.Lines > 0 {
		return errors.New("the queue is full")
	}
	return q.failed
}

// FlushTime is how long tiergate waits for a stalled reader of its output, or a stalled disk.
const FlushTime = time.Second

// CloseInTime is Close, which gives up after FlushTime.
func (q *Queue) CloseInTime(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, FlushTime)
	defer cancel()
	return q.Close(ctx)
}

// run writes lines until Close, and then the remaining ones.
func (q *Queue) run() {
	defer close(q.ended)
	for {
		select {
		case line := <-q.lines:
			q.put(line)
			continue
		case <-q.closing:
		}
		break
	}
	for {
		select {
		case line := <-q.lines:
			q.put(line)
		default:
			return
		}
	}
}

// put writes one line and, if lines were dropped, a report of them.
func (q *Queue) put(line []byte) {
	_, err := q.to.Write(line)
	q.bytes.Add(-int64(len(line)))
	now := time.Now()
	q.mu.Lock()
	q.failed = err
	due := err == nil && q.gap.Lines > 0 && q.report != nil && (len(q.lines) == 0 || now.Sub(q.reported) >= reportEvery)
	gap, report := q.gap, q.report
	if due {
		q.gap = Gap{}
		q.reported = now
	}
	q.mu.Unlock()
	if err != nil {
		q.drop()
	}
	if !due {
		return
	}
	if _, err := q.to.Write(report(gap)); err != nil {
		q.missing(gap)
	}
}

// drop counts a dropped line.
func (q *Queue) drop() {
	q.dropped.Add(1)
	q.missing(Gap{1, time.Now()})
}

// missing adds to the next report.
func (q *Queue) missing(more Gap) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gap.Lines == 0 || more.Since.Before(q.gap.Since) {
		q.gap.Since = more.Since
	}
	q.gap.Lines += more.Lines
}
