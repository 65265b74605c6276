// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/upstream/lookup"
)

// oracle knows which closed segments wait, and since when. It watches the files of the brokers and of remote storage,
// and asks Kafka only who leads, and when a copy has finished. It shares no code with the monitor.
type oracle struct {
	// repairs is when the test began to repair the rows, or zero. Only the test's own goroutine uses it.
	repairs time.Time
	cluster *cluster.Cluster
	rows    []*row

	mu      sync.Mutex
	history map[*row][]truth

	// The fields below belong to the goroutine that calls look.
	previous time.Time
	leaders  map[*row]int32
	// due brackets the time at which a segment file became due.
	due map[string]span
	// confirmed is the offset below which the leader has shown the uploads.
	confirmed map[*row]int64
	// tails has what was read of files that no longer change.
	tails map[string]tail
}

// span is a period, or the bounds of an instant.
type span struct{ from, to time.Time }

// truth is what the files showed of a partition at one time.
type truth struct {
	at     time.Time
	leader int32
	// waiting counts the segments that are due and not uploaded. The oldest has been due for between least and most.
	waiting     int
	least, most time.Duration
	// pendingBytes is the size of all segments that are not uploaded, with the active one.
	pendingBytes int64
	// unconfirmed is true while the leader has not finished the copy of the newest remote file.
	unconfirmed bool
}

func (t truth) String() string {
	if t.waiting == 0 {
		return "none due"
	}
	return fmt.Sprintf("%d due, for %.0f s", t.waiting, t.least.Seconds())
}

func newOracle(c *cluster.Cluster, rows []*row) *oracle {
	return &oracle{
		cluster: c, rows: rows, previous: time.Now(),
		history: map[*row][]truth{}, leaders: map[*row]int32{}, due: map[string]span{}, tails: map[string]tail{}, confirmed: map[*row]int64{},
	}
}

func (o *oracle) run(ctx context.Context) {
	for range every(ctx, 500*time.Millisecond) {
		o.look(ctx)
	}
}

func (o *oracle) look(ctx context.Context) {
	began := time.Now()
	for _, r := range o.rows {
		o.findLeader(ctx, r)
		now := o.read(ctx, r)
		o.mu.Lock()
		o.history[r] = append(o.history[r], now)
		o.mu.Unlock()
	}
	o.previous = began
}

// findLeader keeps the last leader while there is none. Only the leader of a hung copy is ever moved.
func (o *oracle) findLeader(ctx context.Context, r *row) {
	if o.leaders[r] == 0 {
		o.leaders[r] = r.replicas[0]
	}
	if !r.moves() {
		return
	}
	topic, err := kafka.TopicMetadata(ctx, cluster.AtVersion(cluster.Address(o.cluster.Node(steady).Address()), 9), r.topic)
	if err == nil && topic.Partitions[0].Leader > 0 {
		o.leaders[r] = topic.Partitions[0].Leader
	}
}

// read dates the segments of all replicas, since each may come to lead, and returns the leader's backlog.
func (o *oracle) read(ctx context.Context, r *row) truth {
	now := truth{leader: o.leaders[r]}
	uploaded := o.uploadedBelow(r)
	now.unconfirmed = !o.confirm(ctx, r, uploaded)
	var oldest span
	for _, node := range r.replicas {
		files, _ := filepath.Glob(filepath.Join(o.cluster.Node(node).DataDir(), r.topic+"-0", "*.log")) // The pattern is valid.
		for i, file := range files {
			closed := i < len(files)-1
			if closed && baseOffset(files[i+1]) <= uploaded {
				continue
			}
			due := closed && o.isDue(r, file)
			if node != now.leader {
				continue
			}
			if info, err := os.Stat(file); err == nil {
				now.pendingBytes += info.Size()
			}
			if due {
				now.waiting++
			}
			if due && now.waiting == 1 {
				oldest = o.due[file]
			}
		}
	}
	now.at = time.Now()
	if now.waiting > 0 {
		now.least, now.most = now.at.Sub(oldest.to), now.at.Sub(oldest.from)
	}
	return now
}

// confirm reports whether the leader's latest tiered offset has reached the remote files.
func (o *oracle) confirm(ctx context.Context, r *row, uploaded int64) bool {
	if leader := o.cluster.Node(o.leaders[r]); o.confirmed[r] < uploaded && leader.Running() {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		rows := lookup.Rows([]lookup.Partition{{Topic: r.topic}}, codec.LatestTieredTimestamp)
		tiered, err := lookup.ListOffsets(ctx, cluster.AtVersion(cluster.Address(leader.Address()), codec.ListOffsetsTiered), lookup.Consumer, rows)
		if err == nil && tiered[0].Known() {
			o.confirmed[r] = tiered[0].Offset + 1
		}
	}
	return o.confirmed[r] >= uploaded
}

// isDue reports whether the topic's config wants a closed segment uploaded, and notes when that was first so.
func (o *oracle) isDue(r *row, file string) bool {
	if _, known := o.due[file]; known {
		return true
	}
	if !r.copying.Load() || r.lag > 0 && time.Since(o.tailOf(file).highestTimestamp) < r.lag {
		return false
	}
	o.due[file] = span{o.previous, time.Now()}
	return true
}

// uploadedBelow returns the offset after the last record in remote storage.
func (o *oracle) uploadedBelow(r *row) int64 {
	files, _ := filepath.Glob(filepath.Join(o.cluster.RemoteDir(), "*", r.topic+"-0-*", "*.log")) // The pattern is valid.
	if len(files) == 0 {
		return 0
	}
	return o.tailOf(files[len(files)-1]).end // The names begin with the base offset.
}

func baseOffset(file string) int64 {
	offset, _ := strconv.ParseInt(strings.TrimSuffix(filepath.Base(file), ".log"), 10, 64) // Kafka has chosen the name.
	return offset
}

// tail is what the batches of a segment file say of its end.
type tail struct {
	size, end        int64
	highestTimestamp time.Time
}

// tailOf reads a file again only if it has grown. The format is that of Kafka's DefaultRecordBatch.
func (o *oracle) tailOf(file string) tail {
	const lengthAt, lastOffsetDeltaAt, maxTimestampAt, headerBytes = 8, 23, 35, 61
	if info, err := os.Stat(file); err != nil || info.Size() == o.tails[file].size {
		return o.tails[file]
	}
	data, _ := os.ReadFile(file) // A file that is gone has no batches.
	found := tail{size: int64(len(data))}
	for len(data) >= headerBytes {
		found.end = int64(binary.BigEndian.Uint64(data)) + int64(binary.BigEndian.Uint32(data[lastOffsetDeltaAt:])) + 1
		if stamp := time.UnixMilli(int64(binary.BigEndian.Uint64(data[maxTimestampAt:]))); stamp.After(found.highestTimestamp) {
			found.highestTimestamp = stamp
		}
		data = data[min(len(data), lengthAt+4+int(binary.BigEndian.Uint32(data[lengthAt:]))):]
	}
	o.tails[file] = found
	return found
}

// latest returns the newest truth.
func (o *oracle) latest(r *row) truth {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.history[r][len(o.history[r])-1]
}

// during returns the truths of a period, with the last one before it and the first one after it.
func (o *oracle) during(r *row, period span) []truth {
	o.mu.Lock()
	defer o.mu.Unlock()
	history := o.history[r]
	index := func(at time.Time) int {
		i, _ := slices.BinarySearchFunc(history, at, func(t truth, at time.Time) int { return t.at.Compare(at) })
		return i
	}
	return history[max(index(period.from)-1, 0):min(index(period.to)+1, len(history))]
}
