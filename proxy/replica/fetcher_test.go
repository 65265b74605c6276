// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/rewrite"
)

// This file simulates a follower's fetcher thread. Source: AbstractFetcherThread, TierStateMachine, FetchSessionHandler.

// fetcher has the replicas of one leader, each of a topic of its own.
type fetcher struct {
	*gate // the nearest
	// gates are the tiergates on its way to the leader.
	gates    []*gate
	replicas []*world
	now      time.Time

	// backoff is replica.fetch.backoff.ms. sessions: the leader grants fetch sessions. old: metadata.version is below 3.5.
	backoff       time.Duration
	sessions, old bool
	// named is the follower's side of the fetch session, and cached the leader's.
	named, cached           map[*world]kmsg.FetchRequestTopicPartition
	sessionEpoch, fullCount int32

	// download is the time of a build, and timeout that of one which fails. downloading, unless nil, is called in
	// each; the connection breaks if it returns true.
	download, timeout time.Duration
	downloading       func() bool
	// lastTiered is KIP-1023. blind: it sees no remote segment. noStorage: it cannot download.
	lastTiered, blind, noStorage bool
	// fenced: its broker is not in the broker list. ownErr is the error of tiergate's own client, and followerErr
	// the one that this client gets from the follower.
	fenced      bool
	ownErr      error
	followerErr int16
	// ownRequests counts the requests of that client, and timeouts the builds that have waited for storage in vain.
	ownRequests, timeouts int
}

// world is one replica with its leader.
type world struct {
	*leader
	*fetcher
	name string

	// The follower's log. base is where its first segment begins, and epochsFrom where its epochs do, or -1.
	logStart, base, logEnd, epochsFrom int64
	// What its fetcher believes.
	offset    int64
	hasEpochs bool
	delayEnd  time.Time
	// stopped: records for another offset have failed the partition, until the next leader epoch.
	stopped bool

	// harm is something that must never happen.
	harm   string
	builds int
	// dropped counts the records that it has deleted although the leader would have served its offset.
	dropped int64
	// longestWait is the most time between two Fetches that the leader has counted, the last one at counted.
	longestWait time.Duration
	counted     time.Time
}

func newFetcher(mode rewrite.ReplicaBootstrap, mover Mover) *fetcher {
	f := &fetcher{now: time.Unix(1e9, 0), backoff: time.Second}
	f.gate = f.addGate(mode, mover)
	return f
}

func (f *fetcher) add(l *leader) *world {
	w := &world{leader: l, fetcher: f, name: "t", epochsFrom: -1}
	if n := len(f.replicas); n > 0 {
		w.name = fmt.Sprint("t", n)
	}
	f.replicas = append(f.replicas, w)
	return w
}

func newWorld(l *leader, mode rewrite.ReplicaBootstrap, mover Mover) *world {
	return newFetcher(mode, mover).add(l)
}

func (w *world) id() (id [16]byte) {
	copy(id[:], w.name)
	return id
}

// connect gives the follower a new connection.
func (f *fetcher) connect() {
	for _, g := range f.gates {
		g.connect(f)
	}
	f.named = nil
}

// elect begins a leader epoch, at which the follower reads its log again.
func (w *world) elect() {
	w.epoch, w.stopped = w.epoch+1, false
	w.reread()
}

func (w *world) reread() { w.offset, w.hasEpochs = w.logEnd, w.epochsFrom >= 0 }

// holds gives the follower the records up to an offset.
func (w *world) holds(end int64) *world {
	w.logStart, w.base, w.logEnd, w.epochsFrom = w.start, w.start, end, 0
	w.reread()
	return w
}

func (w *world) dropLog(start int64) {
	w.logStart, w.base, w.logEnd, w.epochsFrom = start, start, start, -1
}

func (w *world) truncate(offset int64) {
	if w.logEnd, w.logStart = offset, min(offset, w.logStart); offset < w.base || offset == 0 {
		w.dropLog(offset)
	}
	w.reread()
}

// drop notes that the follower deletes its records.
func (w *world) drop() {
	if w.logEnd >= w.local {
		w.dropped += w.logEnd - w.base
	}
}

func (w *world) inSync() bool { return slices.Contains(w.isr, self) }

func (w *world) row() kmsg.FetchRequestTopicPartition {
	from := kmsg.NewFetchRequestTopicPartition()
	if from.CurrentLeaderEpoch, from.FetchOffset, from.LogStartOffset = w.epoch, w.offset, w.logStart; w.hasEpochs {
		from.LastFetchedEpoch = 0
	}
	return from
}

func sameRow(a, b kmsg.FetchRequestTopicPartition) bool {
	return a.CurrentLeaderEpoch == b.CurrentLeaderEpoch && a.FetchOffset == b.FetchOffset && a.LogStartOffset == b.LogStartOffset && a.LastFetchedEpoch == b.LastFetchedEpoch
}

// frame returns the next Fetch, or nil if there is nothing to send.
func (f *fetcher) frame() []byte {
	req := kmsg.NewPtrFetchRequest()
	if req.Version, req.ReplicaID, req.ReplicaState.ID, req.MaxWaitMillis = 17, self, self, 500; f.old {
		req.Version = 13
	}
	if f.sessionEpoch++; f.named == nil || !f.sessions {
		f.named, f.sessionEpoch = map[*world]kmsg.FetchRequestTopicPartition{}, 0
	}
	req.SessionEpoch = f.sessionEpoch
	for _, w := range f.replicas {
		was, named := f.named[w]
		switch row, ready := w.row(), !w.stopped && !f.now.Before(w.delayEnd); {
		case ready && (!named || !sameRow(was, row)):
			f.named[w] = row
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{TopicID: w.id(), Partitions: []kmsg.FetchRequestTopicPartition{row}})
		case !ready && named:
			delete(f.named, w)
			req.ForgottenTopics = append(req.ForgottenTopics, kmsg.FetchRequestForgottenTopic{TopicID: w.id(), Partitions: []int32{0}})
		}
	}
	if len(f.named)+len(req.ForgottenTopics) == 0 {
		f.named = nil
		return nil
	}
	return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
}

// serveFetch is the leader's side. It returns the error code of each partition, or nil for one of the session.
func (f *fetcher) serveFetch(frame []byte) map[*world]int16 {
	req := parse(frame).(*kmsg.FetchRequest)
	if req.SessionEpoch != f.sessionEpoch {
		return nil
	}
	if req.SessionEpoch == 0 {
		f.cached, f.fullCount = map[*world]kmsg.FetchRequestTopicPartition{}, f.fullCount+1
	}
	for _, t := range req.Topics {
		f.cached[f.find(nil, t.TopicID)] = t.Partitions[0]
	}
	for _, t := range req.ForgottenTopics {
		delete(f.cached, f.find(nil, t.TopicID))
	}
	codes := map[*world]int16{}
	for w, row := range f.cached {
		switch codes[w] = w.refuses(row.CurrentLeaderEpoch); {
		case codes[w] != 0:
		case row.FetchOffset < w.start, row.FetchOffset > w.end:
			codes[w] = kerr.OffsetOutOfRange.Code
		case row.FetchOffset < w.local:
			codes[w] = kerr.OffsetMovedToTieredStorage.Code
		}
	}
	return codes
}

// fetch is one round of the thread. It returns how long the leader, or the thread itself, has waited.
func (f *fetcher) fetch() time.Duration {
	frame := f.frame()
	if frame == nil {
		return max(f.backoff, time.Millisecond)
	}
	codes, wait := f.sendFetch(f.gates, frame), 500*time.Millisecond
	if codes == nil {
		f.named = nil
	}
	if codes == nil || slices.ContainsFunc(slices.Collect(maps.Keys(codes)), func(w *world) bool { return codes[w] != 0 || w.offset < w.end }) {
		wait = 50 * time.Millisecond
	}
	var failed []*world
	arrived := f.now
	for _, w := range f.replicas {
		if code, ok := codes[w]; ok && !w.handle(code, arrived) {
			failed = append(failed, w)
		}
	}
	for _, w := range failed {
		w.delayEnd = f.now.Add(f.backoff)
	}
	return wait
}

// step is one Fetch, and a second.
func (f *fetcher) step() {
	f.now = f.now.Add(time.Second)
	f.fetch()
}

// runFor lets the thread run for a time, or until done, which may be nil. It reports whether that was reached.
func (f *fetcher) runFor(d time.Duration, done func() bool) bool {
	for end := f.now.Add(d); f.now.Before(end); {
		if wait := f.fetch(); done == nil || !done() {
			f.now = f.now.Add(wait)
			continue
		}
		return true
	}
	return false
}

func (f *fetcher) allInSync() bool {
	return !slices.ContainsFunc(f.replicas, func(w *world) bool { return !w.inSync() })
}

// handle takes the response for a partition, and reports whether that goes on without a backoff.
func (w *world) handle(code int16, arrived time.Time) bool {
	switch code {
	case 0:
		if !w.counted.IsZero() {
			w.longestWait = max(w.longestWait, arrived.Sub(w.counted))
		}
		w.counted = arrived
		w.copy()
		return true
	case kerr.OffsetOutOfRange.Code:
		return w.outOfRange()
	case kerr.OffsetMovedToTieredStorage.Code:
		if w.lastTiered && w.logEnd == 0 {
			return w.build(codec.EarliestPendingUploadTimestamp)
		}
		return w.build(codec.EarliestLocalTimestamp)
	}
	return false
}

func (w *world) copy() {
	if w.offset != w.logEnd {
		w.harm, w.stopped = fmt.Sprintf("records for %d fail the log that ends at %d", w.offset, w.logEnd), true
		return
	}
	if w.offset == w.end && !w.inSync() {
		w.isr = append(w.isr, self)
	}
	if w.offset < w.end && w.epochsFrom < 0 && !w.oldFormat {
		w.epochsFrom = w.offset
	}
	if !w.untiered && (w.epochsFrom > w.start || w.epochsFrom < 0 && w.offset > w.start && !w.oldFormat) {
		w.harm = fmt.Sprintf("the leader counts a replica at %d whose epochs begin at %d", w.offset, w.epochsFrom)
	}
	w.logEnd = min(w.end, w.logEnd+50)
	w.reread()
}

func (w *world) listOffset(timestamp int64) (int64, bool) {
	req := &kmsg.ListOffsetsRequest{Version: w.highest, ReplicaID: self, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: w.name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: w.epoch, Timestamp: timestamp}},
	}}}
	if w.old {
		if req.Version = 7; timestamp < codec.EarliestTimestamp {
			return 0, false
		}
	}
	out, err := w.send(context.Background(), w.gates, kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	resp := kmsg.ListOffsetsResponse{Version: req.Version}
	if errors.Is(err, ErrMuted) {
		w.connect()
	}
	if err != nil || resp.ReadFrom(out[codec.ResponseFixedLen+1:]) != nil {
		return 0, false
	}
	got := resp.Topics[0].Partitions[0]
	return got.Offset, got.ErrorCode == 0
}

func (w *world) outOfRange() bool {
	end, ok := w.listOffset(codec.LatestTimestamp)
	switch {
	case !ok:
	case w.lastTiered && !w.untiered && w.logEnd == 0 && end != 0:
		return w.build(codec.EarliestPendingUploadTimestamp)
	case end < w.logEnd:
		if w.inSync() {
			w.harm = "a replica in the ISR is truncated"
		}
		w.drop()
		w.truncate(end)
	default:
		if w.start > w.logEnd {
			w.dropLog(w.start)
		}
		w.reread()
	}
	return ok
}

func (w *world) build(timestamp int64) bool {
	w.builds++
	start, ok := w.listOffset(timestamp)
	if !ok || w.blind {
		return false
	}
	for _, segment := range slices.Backward(w.remote) {
		if segment.first < start && start-1 <= segment.last && segment.last >= w.start {
			w.drop()
			w.dropLog(segment.last + 1)
			w.logStart = w.start
			return w.downloadEpochs()
		}
	}
	return false
}

func (w *world) downloadEpochs() bool {
	broken := w.downloading != nil && w.downloading()
	if w.noStorage {
		w.now, w.timeouts = w.now.Add(w.timeout), w.timeouts+1
		return false
	}
	w.now, w.epochsFrom = w.now.Add(w.download), 0
	if broken {
		return false
	}
	_, ok := w.listOffset(codec.LatestTimestamp)
	if ok {
		w.reread()
	}
	return ok
}

// run takes steps until the follower is in sync, and returns their number, or -1 after limit.
func (w *world) run(limit int) int {
	for n := range limit {
		if w.step(); w.inSync() {
			return n + 1
		}
	}
	return -1
}
