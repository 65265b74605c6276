// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

import "tiergate/codec"

// How -5 is made in front of a broker that has none (Kafka 3.6 to 3.8).
//
// What is uploaded is known from elsewhere (the topic __remote_log_metadata): for each leader
// epoch the highest offset that was ever uploaded. The broker itself decides which of them
// counts, as RemoteLogManager.findHighestRemoteOffset does when it becomes leader: the newest
// epoch that is in the lineage of its log, and not above the epoch's end there. Lookups, on
// the client's connection:
//
//	Metadata                 topic ids: a topic that is created anew has another
//	-4, -2, -1               -2 is the client's own request, with -2 for -5
//	AwaitUploaded            the uploaded parts are found out
//	OffsetForLeaderEpoch     for e and e-1 of the three newest epochs e that uploaded
//	Metadata                 the ids are still these
//
// OffsetForLeaderEpoch(e) gives (floor entry of e, start of the next entry). e is in the
// lineage if the entry is e and holds records at or after the log start, or is the leader's
// own; the reply alone does not tell for an e older than the cache, which comes back as e
// with the log start. The offset is that of the first such e, at most the epoch's last one.
// Its epoch is e if it is at or after the start of e, as the reply for e-1 shows;
// otherwise the entries below are requested, one in each round, until one starts at or below it.
// If none does, the cache starts above the offset, which so has no epoch. e-1 comes after e:
// if records are deleted while the broker responds, the reply for e-1 shows it.
//
// A local segment is deleted only after its upload is known. So a local log that starts
// above the log start, and above the offset after the one found, shows that what was found
// out is too old: it is requested once more, and then not known.

const (
	// lineageEpochs are requested in one round; two requests were never needed for more.
	lineageEpochs = 3
	// maxFloorRounds bounds the search for an epoch below the one that was found. Only an
	// unclean election leads there, or a cache that starts above the offset.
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
	// Known: the rest counts.
	Known bool
	// Unavailable: not known for now, and the error is retriable.
	Unavailable bool
	// Epochs that uploaded something, the newest first.
	Epochs []EpochOffset
	// Cut: there were more, older than all of Epochs.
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

// olderPart is what is known of a partition besides its partition.
type olderPart struct {
	local, start int64
	// The epochs of these two, and the leader's.
	localEpoch, startEpoch, current int32
	// floor: the epoch of the offset is this or an older one.
	floor int32
	// uploaded has the epochs that were not requested yet.
	uploaded Uploaded
	// again: it was found out twice what is uploaded.
	again bool
	// unknown: nothing can be said of what is uploaded.
	unknown bool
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
	m.more, m.ids = make([]olderPart, len(m.parts)), make([][16]byte, len(m.topics.list))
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

// overwrites also puts UNSUPPORTED_VERSION in the place of most errors: brokers that have it
// look for that fault first (ReplicaManager.fetchOffset of Kafka 3.9).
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
	m.report.UnknownUploads = made.report.UnknownUploads
	made.each(empty, func(k, topic int) {
		m.takeNoUploads(made.topics.name(&made.topics.list[topic]), made.parts[k].index, &made.more[k])
	})
	return m.Step(made.response)
}

// takeNoUploads takes what lies behind a -5 without an offset.
func (m *Machine) takeNoUploads(topic []byte, index int32, q *olderPart) {
	t := m.topics.named(topic)
	if t == nil {
		return
	}
	switch i := m.find(t, int(t.first), index); {
	case i < 0 || m.parts[i].outcome != undecided:
	case q.unknown:
		// That is not "nothing uploaded", of which the log start would be the result.
		m.parts[i].outcome = empty
	default:
		// It holds for the log start that it was found with: uploads above an earlier one may be deleted since.
		m.result.put(i, point{q.local, q.localEpoch})
		m.spare.put(i, point{q.start, q.startEpoch})
	}
}

// Wanted returns, in AwaitUploaded, the partitions whose uploaded part is to be found out.
// again says that what Take was given before cannot be, since the broker has deleted
// segments locally that were not uploaded by it: what is found out must hold all that was
// known at the time of the call.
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
		p.outcome, q.uploaded, q.again = undecided, Uploaded{}, m.stage == uploadedPartsAgain
		if n < len(uploaded) {
			q.uploaded = uploaded[n]
		}
		n++
		switch {
		case q.uploaded.Unavailable:
			p.fail(offsetNotAvailable)
		case !q.uploaded.Known, m.ids[topic] == [16]byte{}:
			m.unknown(i)
		}
	})
	m.endUploaders()
	m.advance()
}

// each calls f with the place of each partition that has an outcome, and of its topic.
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

// named names a partition. The partitions of a topic that follow each other share one string.
func (m *older) named(i, topic int) Partition {
	if name := m.topics.name(&m.topics.list[topic]); m.name != string(name) {
		m.name = string(name)
	}
	return Partition{Topic: m.name, TopicID: m.ids[topic], Partition: m.parts[i].index}
}

// unknown ends a partition of which nothing can be said: none, never a guess.
func (m *older) unknown(i int) {
	m.parts[i].outcome, m.more[i].unknown = empty, true
	m.report.UnknownUploads++
}

func (m *older) epochs(i int) int {
	if m.stage == floors {
		return 1
	}
	return 2 * min(lineageEpochs, len(m.more[i].uploaded.Epochs))
}

// epoch gives, in a round of uploaders, each one and then the one below it.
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

// takeUploader decides whether an epoch that uploaded is in the lineage of the log, and if so the
// partition; e is the reply for the epoch, below that for the one below it.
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
		p.outcome, x.epoch = withOffset, -1
	case offset < below.endOffset:
		p.outcome, x.epoch, q.floor = searching, -1, below.epoch
	default:
		p.outcome = withOffset
	}
	m.result.put(i, x)
}

// disproves reports whether offset cannot be the highest that was uploaded: the local log
// starts above the one after it.
func (q *olderPart) disproves(offset int64) bool { return q.local > q.start && after(offset) < q.local }

// takeFloor takes the reply for the epoch below q.floor, which the offset's epoch is, or is above.
func (m *older) takeFloor(i int, e epochEnd) {
	switch p, q := &m.parts[i], &m.more[i]; {
	case e.endOffset <= m.result.offsets[i] || e.epoch >= q.floor:
		p.outcome, m.result.epochs[i] = withOffset, q.floor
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

// endUploaders decides the partitions of which no epoch is left to be requested.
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
