// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
)

// outcome is what became of a case.
type outcome struct {
	// turns has one element for each time that the leadership was passed on.
	turns []turn
	// segments are the base offsets of the original segments that remote storage still has.
	segments []int64
	// positions are those of the groups before the first turn. They are empty in the release check.
	positions map[string]position
}

// turn is what one leader did.
type turn struct {
	leader int32
	// written is the offset of the record that the leader acknowledged in this turn, or -1.
	written int64
	// uploaded reports whether the leader uploaded everything below that record.
	uploaded bool
	reading
}

// reading is what a leader delivers from its log start on.
type reading struct {
	logStart, lastStable, highWatermark int64
	// uncommitted and committed are the labels of the records, by offset, at the two isolation levels.
	uncommitted, committed map[int64]string
	// err is why the reading ended early.
	err error
}

func turnLabel(turn int) string { return fmt.Sprint("turn", turn) }

// observer watches the cases of one run. Some of them never recover, so no wait can be for all of them.
type observer struct {
	*lossLab
	// promised are the partitions that must recover. They get more time.
	promised map[partition]bool
	// stuck are the partitions for which a wait has ended in vain. Nothing waits for them again.
	stuck map[partition]bool
}

// settle calls attempt until it has returned every partition as done, or until the others have made no progress for a while.
func (o *observer) settle(what string, partitions []partition, attempt func(view, []partition) (done map[partition]bool)) {
	pending := slices.Clone(partitions)
	progress := time.Now()
	for tries := 0; ; tries++ {
		done := attempt(o.view(), pending)
		pending = slices.DeleteFunc(pending, func(p partition) bool { return done[p] })
		if len(done) > 0 {
			progress = time.Now()
			tries = 0
		}
		if !slices.ContainsFunc(pending, func(p partition) bool { return !o.stuck[p] }) {
			return
		}
		patience := max(4*time.Second, o.startTime/2)
		if slices.ContainsFunc(pending, func(p partition) bool { return o.promised[p] && !o.stuck[p] }) {
			patience *= 5
		}
		if time.Since(progress) > patience && tries >= 5 {
			break
		}
		o.pause()
	}
	o.T.Logf("%d partitions did not get to %s", len(pending), what)
	for _, p := range pending {
		o.stuck[p] = true
	}
}

// where returns the partitions for which ok is true.
func where(partitions []partition, ok func(partition) bool) map[partition]bool {
	found := map[partition]bool{}
	for _, p := range partitions {
		if ok(p) {
			found[p] = true
		}
	}
	return found
}

func (o *observer) awaitFullISRs(partitions []partition) {
	o.settle("a full ISR", partitions, func(v view, pending []partition) map[partition]bool {
		return where(pending, func(p partition) bool { return len(v.partitions[p].ISR) == len(replicaNodes) })
	})
}

// abortOpenTransaction does what the application does when it restarts.
func (o *observer) abortOpenTransaction(partitions []partition) {
	o.Await("the abort of the open transaction", func(context.Context) error {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID = new(string(open))
		req.TransactionTimeoutMillis = 60_000
		resp, err := req.RequestWith(o.Ctx, broker(o.client, survivor))
		if err != nil || resp.ErrorCode == kerr.ConcurrentTransactions.Code { // The coordinator is writing the markers.
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	o.settle("the end of the open transaction", partitions, func(v view, pending []partition) map[partition]bool {
		ends := o.listOffsets(v, pending, codec.LatestTimestamp)
		return where(pending, func(p partition) bool {
			end, ok := ends[p]
			resp, err := o.fetch(o.client, v, p, end, kgo.ReadCommitted())
			return ok && err == nil && resp.LastStableOffset == resp.HighWatermark
		})
	})
}

// observe lets each replica lead in turn. Each leader takes a write, uploads, and is read from its log start.
func (o *observer) observe(partitions []partition) map[partition]*outcome {
	outcomes := map[partition]*outcome{}
	for _, p := range partitions {
		outcomes[p] = &outcome{positions: map[string]position{}}
	}
	for number := range replicaNodes {
		if number > 0 {
			o.passLeadership(partitions)
		}
		for p, t := range o.takeTurn(number, partitions) {
			outcomes[p].turns = append(outcomes[p].turns, *t)
		}
	}
	for p, segments := range o.originalSegments(partitions) {
		outcomes[p].segments = segments
	}
	return outcomes
}

func (o *observer) takeTurn(number int, partitions []partition) map[partition]*turn {
	turns := map[partition]*turn{}
	leaders := o.view()
	for _, p := range partitions {
		turns[p] = &turn{leader: leaders.leader(p), written: -1}
	}
	o.settle("a write", partitions, func(v view, pending []partition) map[partition]bool {
		// The record is so large that the leader begins a new segment for it.
		offsets := o.produce(v, pending, padded(turnLabel(number), segmentBytes-100))
		for p, offset := range offsets {
			turns[p].written = offset
		}
		return where(pending, func(p partition) bool { return turns[p].written >= 0 })
	})
	o.settle("an upload", partitions, func(v view, pending []partition) map[partition]bool {
		for p, last := range o.listOffsets(v, pending, codec.LatestTieredTimestamp) {
			turns[p].uploaded = turns[p].written >= 0 && last >= turns[p].written-1
		}
		// If the log starts with the new record, there is nothing to upload yet. The next turn shows whether uploads work.
		for p, start := range o.listOffsets(v, pending, codec.EarliestTimestamp) {
			if number == 0 && start >= 0 && start == turns[p].written {
				turns[p].uploaded = true
			}
		}
		return where(pending, func(p partition) bool { return turns[p].uploaded })
	})
	o.settle("the end of the log in a read", partitions, func(v view, pending []partition) map[partition]bool {
		for p, r := range o.readAll(v, pending) {
			turns[p].reading = r
		}
		return where(pending, func(p partition) bool { return turns[p].err == nil })
	})
	return turns
}

// readAll reads over several connections. A request can be for one partition only, since brokers before 4.2 read
// remote storage for just one partition of a request.
func (c *lossLab) readAll(v view, partitions []partition) map[partition]reading {
	const connections = 6
	starts := c.listOffsets(v, partitions, codec.EarliestTimestamp)
	readings := make([]reading, len(partitions))
	var readers sync.WaitGroup
	for first := range min(connections, len(partitions)) {
		client := c.newClient()
		readers.Go(func() {
			defer client.Close()
			for i := first; i < len(partitions); i += connections {
				if start, ok := starts[partitions[i]]; ok {
					readings[i] = c.read(client, v, partitions[i], start)
				} else {
					readings[i].err = kerr.LeaderNotAvailable
				}
			}
		})
	}
	readers.Wait()
	all := map[partition]reading{}
	for i, p := range partitions {
		all[p] = readings[i]
	}
	return all
}

// read fetches with read_committed up to the last stable offset, and with read_uncommitted from there on. A response
// to read_committed has the aborted records too, so each response shows what both kinds of consumer get.
func (c *lossLab) read(client *kgo.Client, v view, p partition, logStart int64) reading {
	r := reading{logStart: logStart, uncommitted: map[int64]string{}, committed: map[int64]string{}}
	level := kgo.ReadCommitted()
	for offset := logStart; ; {
		resp, err := c.fetch(client, v, p, offset, level)
		if err != nil {
			r.err = fmt.Errorf("offset %d: %w", offset, err)
			return r
		}
		r.highWatermark = resp.HighWatermark
		if level == kgo.ReadCommitted() {
			r.lastStable = resp.LastStableOffset
			collect(r.committed, resp, offset, level)
		}
		next := collect(r.uncommitted, resp, offset, kgo.ReadUncommitted())
		switch {
		case next >= r.highWatermark:
			return r
		case next >= r.lastStable && level == kgo.ReadCommitted():
			level = kgo.ReadUncommitted()
		case next == offset:
			r.err = fmt.Errorf("offset %d: no records", offset)
			return r
		}
		offset = next
	}
}

// collect adds the records that a consumer takes from a response, and returns the offset of its next request.
func collect(labels map[int64]string, resp *kmsg.FetchResponseTopicPartition, offset int64, level kgo.IsolationLevel) int64 {
	options := kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: level}
	fetched, next := kgo.ProcessFetchPartition(options, resp, kgo.DefaultDecompressor(), nil)
	for _, record := range fetched.Records {
		labels[record.Offset] = strings.TrimSpace(string(record.Value))
	}
	return next
}

func (c *lossLab) fetch(
	client *kgo.Client, v view, p partition, offset int64, level kgo.IsolationLevel,
) (*kmsg.FetchResponseTopicPartition, error) {
	if v.leader(p) <= 0 {
		return nil, kerr.LeaderNotAvailable
	}
	req := cluster.FetchRequest(p.Topic, p.Index, offset, 16*segmentBytes)
	req.MaxWaitMillis = 10_000 // This is for remote storage. With MinBytes 0, a local read does not wait.
	req.Topics[0].TopicID = v.topicIDs[p.Topic]
	if level == kgo.ReadCommitted() {
		req.IsolationLevel = 1
	}
	return cluster.Fetch(c.Ctx, broker(client, v.leader(p)), req)
}

// originalSegments returns the base offsets of the segments of the snapshot that are still in remote storage, each once.
func (c *lossLab) originalSegments(partitions []partition) map[partition][]int64 {
	saved := filepath.Join(string(c.snapshot()), "remote")
	segments := map[partition][]int64{}
	for _, p := range partitions {
		paths, err := filepath.Glob(filepath.Join(saved, "*", p.String()+"-*", "*.log"))
		c.Must(err)
		// An election during an upload leaves two copies of a segment.
		uploaded := map[int64]bool{}
		for _, path := range paths {
			base := baseOffset(filepath.Base(path))
			uploaded[base] = true
			if _, err := os.Stat(c.RemoteDir() + strings.TrimPrefix(path, saved)); err == nil && !slices.Contains(segments[p], base) {
				segments[p] = append(segments[p], base)
			}
		}
		if len(uploaded) != remoteEnd/2 {
			c.T.Fatalf("the snapshot of remote storage has these segments of %s: %v", p, paths)
		}
	}
	return segments
}
