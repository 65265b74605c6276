// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

import "tiergate/codec"

// This file derives -5 in front of a broker that lacks it (Kafka 3.6 to 3.8).
//
// The topic __remote_log_metadata gives the highest offset that was ever uploaded in each leader epoch. The
// broker's log decides which of these offsets counts, as in RemoteLogManager.findHighestRemoteOffset when a broker
// becomes leader. The offset is that of the newest epoch in the lineage of the log, capped at the epoch's end in
// that log. The machine takes these steps, and sends the lookups on the client's connection:
//
//	Metadata                 topic ids: a topic that is created again gets a new id
//	-4, -2, -1               -2 is the client's own request, with -2 for -5
//	AwaitUploaded            the caller finds the uploaded offsets
//	OffsetForLeaderEpoch     for e and e-1 of the three newest epochs e that uploaded
//	Metadata                 checks that the topic ids have not changed
//
// OffsetForLeaderEpoch(e) returns the floor entry of e and the start of the next entry. e is in the lineage if the
// floor entry is e, and e either holds records at or after the log start or is the leader's own epoch. The floor
// entry alone is not enough, because for an e that is older than the cache the broker returns e with the log start.
// The result is the uploaded offset of the first e in the lineage, capped at that epoch's last offset.
//
// The response for e-1 shows where e starts. If the result is at or after that start, its epoch is e. Otherwise the
// machine requests the earlier entries, one in each round, until an entry starts at or below the result. If no
// entry does, the cache starts above the result, which therefore has no epoch. e-1 is requested after e, so that
// its response reveals records that were deleted in between.
//
// A broker deletes a local segment only after its upload is recorded. So if the local log starts above the log
// start, and also above the offset after the result, the uploaded offsets are out of date. The machine then
// requests them once more. If they are still out of date, the result is an error.

const (
	// lineageEpochs is the number of uploading epochs that one round requests.
	lineageEpochs = 3
	// maxFloorRounds limits the search for an epoch below the one that uploaded. That search is needed only after
	// an unclean election, or if the cache starts above the offset.
	maxFloorRounds = 16
)

// EpochOffset is a leader epoch and the highest tiered offset of it.
type EpochOffset struct {
	Epoch  int32
	Offset int64
}

// Uploaded is what is known of the uploaded part of a partition. The zero value says that
// nothing is known.
type Uploaded struct {
	// Known is true if Epochs and Cut are valid.
	Known bool
	// Unavailable is true if the uploads are unknown for now. The client then gets a retriable error.
	Unavailable bool
	// UnknownRemoteStorage is true if the uploads are unknown because the topic's remote.storage.enable is.
	UnknownRemoteStorage bool
	// Epochs lists the epochs that uploaded something, the newest first.
	Epochs []EpochOffset
	// Cut is true if Epochs is incomplete. The missing epochs are older than all listed ones.
	Cut bool
}

// Partition is a partition whose uploaded part is requested. The topic belongs to the caller.
type Partition struct {
	Topic     string
	TopicID   [16]byte
	Partition int32
}

// older is the machine that makes -5.
type older struct {
	*Machine
	more        []olderPart // as Machine.parts
	ids         [][16]byte  // by topic; zero where the broker gave none
	floorRounds int
	name        string // of the topic that was named last
	inner       bool   // another machine takes the response, and reads the partitions then
}

// olderPart holds the additional state that older needs for a partition.
type olderPart struct {
	local, start int64
	// These are the epochs of local and start, and the leader's current epoch.
	localEpoch, startEpoch, current int32
	// floor is an upper bound of the offset's epoch.
	floor int32
	// uploaded has the epochs that were not requested yet.
	uploaded Uploaded
	// again is true if the uploaded offsets were requested a second time.
	again bool
}

const (
	olderPartSize   = 80
	topicIDSize     = 16
	epochOffsetSize = 16
)

// latestTiered chooses the partitions that request -5, and those that request what no
// version below 11 knows. The broker would mistake these for times.
func latestTiered(timestamp int64) (partition, int64, bool) {
	if timestamp == codec.LatestTieredTimestamp {
		return partition{}, codec.EarliestTimestamp, true
	}
	return partition{outcome: failed, errorCode: unsupportedVersion}, codec.EarliestTimestamp, true
}

// newLatestTiered returns a machine that makes -5 for the partitions of r, which it keeps.
func newLatestTiered(r Request) *older {
	m := &older{Machine: machineFor(r, codec.ListOffsetsLocal, logStart, latestTiered)}
	m.stage, m.variant = olderLookups, m
	m.more = make([]olderPart, len(m.parts))
	m.ids = make([][16]byte, len(m.topics.list))
	return m
}

func (m *older) read(k kind, response []byte) error {
	if k == topicIDs {
		return m.takeTopicIDs(response)
	}
	return m.take(k, response)
}

func (m *older) apply(k kind, i int, at point) {
	switch q := &m.more[i]; k { //nolint:exhaustive // the only other lookup of this stage is that of the last fetchable offset
	case localStart:
		q.local, q.localEpoch = at.offset, at.epoch
	case logStart:
		q.start, q.startEpoch = at.offset, at.epoch
	default:
		q.current = at.epoch
	}
}

func (m *older) endStage() {
	switch m.stage { //nolint:exhaustive // only rounds leave something to conclude
	case lineage:
		m.endLineage()
	case floors:
		m.endFloors()
	}
}

// overwrites also replaces most errors with UNSUPPORTED_VERSION, because brokers that know this error check for it
// first (ReplicaManager.fetchOffset of Kafka 3.9).
func (*older) overwrites(p *partition, code int16) bool {
	return code == 0 || p.errorCode == unsupportedVersion && code != topicDenied && code != namedTwice
}

func (m *older) complete() {
	m.addMissing()
	m.count()
	if !m.inner {
		m.dropPartitions()
		m.more, m.ids = nil, nil
	}
}

func (m *older) extraSize() int64 {
	size := int64(cap(m.more))*olderPartSize + int64(cap(m.ids))*topicIDSize
	for i := range m.more {
		size += int64(cap(m.more[i].uploaded.Epochs)) * epochOffsetSize
	}
	return size
}

// takeLatestTiered takes the response of the machine that makes -5, once that is done.
func (m *Machine) takeLatestTiered() error {
	made := m.latestTiered
	if made.stage != finished {
		return nil
	}
	m.latestTiered = nil
	m.report.Lookups += made.report.Lookups
	m.report.EpochRounds += made.report.EpochRounds
	m.report.UnknownRemoteStorage = made.report.UnknownRemoteStorage
	m.report.UnknownUploads = made.report.UnknownUploads
	made.each(empty, func(k, topic int) {
		m.takeNoUploads(made.topics.name(&made.topics.list[topic]), made.parts[k].index, &made.more[k])
	})
	return m.Step(made.response)
}

// takeNoUploads handles a partition of which nothing is uploaded. That holds only for the start offsets that the inner
// machine saw, because uploads above an earlier log start may have been deleted since.
func (m *Machine) takeNoUploads(topic []byte, index int32, q *olderPart) {
	t := m.topics.named(topic)
	if t == nil {
		return
	}
	if i := m.find(t, int(t.first), index); i >= 0 && m.parts[i].outcome == undecided {
		m.result.put(i, point{q.local, q.localEpoch})
		m.spare.put(i, point{q.start, q.startEpoch})
	}
}

// Wanted returns, in AwaitUploaded, the partitions whose uploaded offsets the caller must find. If again is true,
// the offsets that Take got before are out of date: the broker has deleted local segments that they do not cover.
// The new offsets must then include every upload that was recorded before this call.
func (m *Machine) Wanted() (wanted []Partition, again bool) {
	if m.latestTiered != nil {
		return m.latestTiered.Wanted()
	}
	if m.State() != AwaitUploaded {
		return nil, false
	}
	o := m.variant.(*older)
	m.each(stages[m.stage].of, func(i, topic int) { wanted = append(wanted, o.named(i, topic)) })
	return wanted, m.stage == uploadedPartsAgain
}

// Take ends AwaitUploaded; uploaded has one element for each that Wanted returned.
func (m *Machine) Take(uploaded []Uploaded) error {
	if m.latestTiered != nil {
		if err := m.latestTiered.Take(uploaded); err != nil {
			return err
		}
		return m.takeLatestTiered()
	}
	if m.State() == AwaitUploaded {
		m.variant.(*older).takeUploaded(uploaded)
	}
	return nil
}

func (m *older) takeUploaded(uploaded []Uploaded) {
	n := 0
	m.each(stages[m.stage].of, func(i, topic int) {
		p, q := &m.parts[i], &m.more[i]
		p.outcome = undecided
		q.uploaded = Uploaded{}
		q.again = m.stage == uploadedPartsAgain
		if n < len(uploaded) {
			q.uploaded = uploaded[n]
		}
		n++
		switch {
		case q.uploaded.Unavailable:
			p.fail(offsetNotAvailable)
		case q.uploaded.UnknownRemoteStorage:
			p.fail(undetermined)
			m.report.UnknownRemoteStorage++
		case !q.uploaded.Known, m.ids[topic] == [16]byte{}:
			m.unknown(i)
		}
	})
	m.endUploaders()
	m.advance()
}

// each calls f for each partition with the given outcome, and passes the positions of the partition and of its
// topic.
func (m *Machine) each(of outcome, f func(i, topic int)) {
	for n := range m.topics.list {
		t := &m.topics.list[n]
		for i := int(t.first); i < int(t.end); i++ {
			if m.parts[i].outcome == of {
				f(i, n)
			}
		}
	}
}

// named returns the Partition at position i. Consecutive partitions of a topic share one string for its name.
func (m *older) named(i, topic int) Partition {
	if name := m.topics.name(&m.topics.list[topic]); m.name != string(name) {
		m.name = string(name)
	}
	return Partition{Topic: m.name, TopicID: m.ids[topic], Partition: m.parts[i].index}
}

// unknown ends a partition whose uploads cannot be determined. Its result is an error, never a guess.
func (m *older) unknown(i int) {
	m.parts[i].fail(undetermined)
	m.report.UnknownUploads++
}

func (m *older) epochs(i int) int {
	if m.stage == floors {
		return 1
	}
	return 2 * min(lineageEpochs, len(m.more[i].uploaded.Epochs))
}

// epoch returns the k-th epoch to request. In a lineage round, each epoch that uploaded is followed by the epoch
// below it.
func (m *older) epoch(i, k int) int32 {
	q := &m.more[i]
	if m.stage == floors {
		return epochBelow(q.floor)
	}
	if k%2 == 1 {
		return epochBelow(q.uploaded.Epochs[k/2].Epoch)
	}
	return q.uploaded.Epochs[k/2].Epoch
}

// epochBelow returns the epoch whose end is where epoch starts.
func epochBelow(epoch int32) int32 {
	if epoch == 0 {
		return beforeEpochs
	}
	return epoch - 1
}

func (m *older) takeEnd(r round, e epochEnd) findings {
	switch {
	case m.stage == floors:
		m.takeFloor(r.i, e)
	case r.taken%2 == 1:
		m.takeUploader(r.i, m.more[r.i].uploaded.Epochs[r.taken/2], r.last, e)
	}
	return findings{}
}

func (*older) endRows(int, findings) {}

// takeUploader checks whether an epoch that uploaded is in the lineage of the log. If it is, takeUploader decides
// the partition. e is the broker's row for that epoch, and below is the row for the epoch below it.
func (m *older) takeUploader(i int, up EpochOffset, e, below epochEnd) {
	p, q := &m.parts[i], &m.more[i]
	if e.undefined() || e.epoch != up.Epoch || e.endOffset <= q.start && e.epoch != q.current {
		return
	}
	offset := min(up.Offset, e.endOffset-1)
	x := point{offset, up.Epoch}
	switch {
	case q.disproves(offset):
		p.outcome = outdated
		return
	case offset < 0:
		p.outcome = empty
		return
	case offset < q.start, offset < below.endOffset && below.epoch < 0:
		p.outcome = withOffset
		x.epoch = -1
	case offset < below.endOffset:
		p.outcome = searching
		x.epoch = -1
		q.floor = below.epoch
	default:
		p.outcome = withOffset
	}
	m.result.put(i, x)
}

// disproves reports whether offset cannot be the highest that was uploaded: the local log
// starts above the one after it.
func (q *olderPart) disproves(offset int64) bool { return q.local > q.start && after(offset) < q.local }

// takeFloor takes the broker's row for the epoch below q.floor. The row either shows that the offset's epoch is
// q.floor, or lowers q.floor.
func (m *older) takeFloor(i int, e epochEnd) {
	switch p, q := &m.parts[i], &m.more[i]; {
	case e.endOffset <= m.result.offsets[i] || e.epoch >= q.floor:
		p.outcome = withOffset
		m.result.epochs[i] = q.floor
	case e.epoch < 0: // the cache starts above the offset, which so has no epoch
		p.outcome = withOffset
	default:
		q.floor = e.epoch
	}
}

// endLineage ends a round of epochs that uploaded.
func (m *older) endLineage() {
	m.each(undecided, func(i, _ int) {
		up := &m.more[i].uploaded
		up.Epochs = up.Epochs[min(lineageEpochs, len(up.Epochs)):]
	})
	m.endUploaders()
}

// endUploaders decides the partitions that have no epoch left to request.
func (m *older) endUploaders() {
	m.each(undecided, func(i, _ int) {
		switch q := &m.more[i]; {
		case len(q.uploaded.Epochs) > 0:
		case q.uploaded.Cut:
			m.unknown(i)
		case q.disproves(-1):
			m.parts[i].outcome = outdated
		default:
			m.parts[i].outcome = empty // nothing is uploaded of this log
		}
	})
	m.each(outdated, func(i, _ int) {
		if m.more[i].again {
			m.unknown(i)
		}
	})
}

// endFloors ends a round of floors.
func (m *older) endFloors() {
	m.floorRounds++
	if m.floorRounds >= maxFloorRounds {
		m.each(searching, func(i, _ int) { m.parts[i].outcome = withOffset }) // without an epoch
	}
}
