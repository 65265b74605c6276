// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

import (
	"math"

	"tiergate/codec"
)

// plain is the machine that serves -6. The package documentation has its rules, and epochs.go its search.
type plain struct{ *Machine }

func (m plain) read(k kind, response []byte) error { return m.take(k, response) }

// overwrites keeps the broker's own error for a partition that the broker refused.
func (plain) overwrites(_ *partition, code int16) bool { return code == 0 }

func (m plain) complete() {
	m.addMissing()
	m.count()
	m.dropPartitions()
}

func (plain) extraSize() int64 { return 0 }

// apply records one lookup's result for partition i. The last lookup decides the partition, provided that the
// partition was in all earlier responses.
func (m plain) apply(k kind, i int, at point) {
	complete := m.parts[i].flags&seenLookups == m.stage.seen()
	switch {
	case k == localStart, m.stage == twoLookups && k == highestRemote:
		m.result.put(i, at)
	case k == logStart:
		m.spare.put(i, at)
	case k == highestRemote:
		m.place(i, at)
	case complete && m.stage == twoLookups:
		m.applyTwo(i, at)
	case complete:
		m.applyFour(i, at)
	}
}

// place computes the candidate result from the highest remote offset and from the two start offsets, which arrived
// earlier. The candidate becomes the result if the client may read that offset.
func (m plain) place(i int, tier point) {
	p, local, start := &m.parts[i], m.result.at(i), m.spare.at(i)
	m.spare.put(i, tier)
	if tier.offset < 0 {
		// Rule 2. If the local log start is below the log start and has no epoch, the broker has not moved it,
		// because remote storage was off when the records were deleted.
		if local.offset > start.offset || local.offset < start.offset && local.epoch < 0 {
			p.flags |= moved
		}
		m.result.put(i, start)
		return
	}
	// Rule 3.
	x := point{offset: max(after(tier.offset), start.offset), epoch: max(-1, tier.epoch, start.epoch)}
	// For the local log start, the broker returned the exact epoch, or -1 if it has none. For the log start, it
	// returned its earliest epoch. That is only a lower bound, because a replica that was rebuilt from remote
	// storage may have several epochs up to the log start.
	switch {
	case local.offset == x.offset:
		p.flags |= exact
		x.epoch = local.epoch
	case local.offset < x.offset:
		x.epoch = max(x.epoch, local.epoch)
	}
	m.result.put(i, x)
}

// after returns the next offset. It does not overflow at the highest possible offset.
func after(offset int64) int64 {
	if offset == math.MaxInt64 {
		return offset
	}
	return offset + 1
}

// settles reports whether -5 and -1 alone decide the result. They do if the log is uploaded to its end, or if the
// last uploaded offset is in the leader's own epoch, which proves that the log start is not above it. See the
// package documentation.
func settles(tier, last point) bool {
	return tier.offset >= 0 && (last.offset <= after(tier.offset) || tier.epoch >= 0 && tier.epoch == last.epoch)
}

// applyTwo decides a partition from -5 and -1, or leaves it undecided.
func (m plain) applyTwo(i int, last point) {
	p, tier := &m.parts[i], m.result.at(i)
	switch {
	case tier.offset < 0:
		p.flags |= open
		p.outcome = doubtful
	case !settles(tier, last):
		p.flags |= open
	case last.offset <= after(tier.offset):
		p.outcome = empty
		m.report.Uploaded++
	default:
		p.outcome = withOffset
		m.result.put(i, point{after(tier.offset), tier.epoch})
	}
}

// applyFour decides a partition from all four lookups.
func (m plain) applyFour(i int, last point) {
	p, x, tier := &m.parts[i], m.result.at(i), m.spare.at(i)
	if !settles(tier, last) {
		p.flags |= open
	}
	switch {
	case p.flags&moved != 0 || x.offset >= last.offset:
		p.outcome = empty
		m.report.Uploaded += bit(tier.offset >= 0)
	case tier.offset < 0:
		p.outcome = doubtful
	case p.flags&exact != 0:
		p.outcome = withOffset
	default:
		p.outcome = searching
		m.setBounds(i, bounds{lo: x.epoch, hi: last.epoch})
	}
}

// endStage treats a topic as tiered if -5 returned an offset for one of its partitions. That proof holds for the
// current stage only. Before the next stage, the topic may be deleted and created again, or its remote storage may
// be switched off.
func (m plain) endStage() {
	if m.stage == epochSearch {
		return
	}
	for i := range m.topics.list {
		t := &m.topics.list[i]
		if !t.proven {
			continue
		}
		m.judgeTopic(t, codec.RemoteStorageEnabled)
		if !t.reported {
			t.reported = true
			m.report.Tiered = append(m.report.Tiered, string(m.topics.name(t)))
		}
		t.proven = false
	}
}

// judgeTopic applies a topic's remote storage status to its doubtful partitions.
func (m *Machine) judgeTopic(t *topic, status codec.RemoteStorage) {
	for i := t.first; i < t.end; i++ {
		if p := &m.parts[i]; p.outcome == doubtful {
			m.judge(p, status)
		}
	}
}

// judge decides a doubtful partition from the remote storage status of its topic.
func (m *Machine) judge(p *partition, status codec.RemoteStorage) {
	afterTwo := m.stage == twoLookups || m.stage == twoStatuses
	if afterTwo && status != codec.RemoteStorageDisabled {
		p.outcome = undecided // four lookups may decide without the status: there may be nothing to read
		return
	}
	switch status {
	case codec.RemoteStorageEnabled:
		p.outcome = withOffset
	case codec.RemoteStorageDisabled:
		p.flags &^= open
		p.outcome = empty
		m.report.Untiered++
	case codec.RemoteStorageUnknown:
		p.fail(undetermined)
		m.report.UnknownRemoteStorage++
	case codec.RemoteStorageUnavailable:
		fallthrough
	default:
		p.flags &^= open
		p.fail(offsetNotAvailable)
	}
}
