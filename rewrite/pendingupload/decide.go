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

// overwrites leaves what the broker refused as the broker said it.
func (plain) overwrites(_ *partition, code int16) bool { return code == 0 }

func (m plain) complete() {
	m.addMissing()
	m.count()
	m.dropPartitions()
}

func (plain) extraSize() int64 { return 0 }

// apply lets the last lookup decide, if none before it left the partition out.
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

// place combines the highest remote offset with the log start and the local log start that
// are known before it to the offset that is the result if it can be read.
func (m plain) place(i int, tier point) {
	p, local, start := &m.parts[i], m.result.at(i), m.spare.at(i)
	m.spare.put(i, tier)
	if tier.offset < 0 {
		// Rule 2. A local log start below the log start and without an epoch is one that the broker
		// has not moved, since remote storage was off then.
		if local.offset > start.offset || local.offset < start.offset && local.epoch < 0 {
			p.flags |= moved
		}
		m.result.put(i, start)
		return
	}
	// Rule 3.
	x := point{offset: max(after(tier.offset), start.offset), epoch: max(-1, tier.epoch, start.epoch)}
	// The broker gave the epoch of the local log start, -1 where it has none. The one that it
	// gives of the log start is its earliest: a bound, since a replica that was rebuilt from
	// remote storage may have several up to there.
	switch {
	case local.offset == x.offset:
		p.flags |= exact
		x.epoch = local.epoch
	case local.offset < x.offset:
		x.epoch = max(x.epoch, local.epoch)
	}
	m.result.put(i, x)
}

// after returns the next offset; no offset is after the highest one.
func after(offset int64) int64 {
	if offset == math.MaxInt64 {
		return offset
	}
	return offset + 1
}

// settles says whether -5 and -1 alone decide; see the package documentation. Uploaded to the
// end, or in the leader's own epoch: then the log start is not above it.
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

// endStage takes the topics that an offset of -5 proves tiered. It does so for
// the partitions of the same stage only: before the next stage the topic may have been deleted and
// created again, or its remote storage switched off.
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

// judgeTopic takes the remote storage status of a topic for its doubtful partitions.
func (m *Machine) judgeTopic(t *topic, status codec.RemoteStorage) {
	for i := t.first; i < t.end; i++ {
		if p := &m.parts[i]; p.outcome == doubtful {
			m.judge(p, status)
		}
	}
}

// judge takes the remote storage status of a doubtful partition's topic.
func (m *Machine) judge(p *partition, status codec.RemoteStorage) {
	afterTwo := m.stage == twoLookups || m.stage == twoStatuses
	if afterTwo && (status == codec.RemoteStorageEnabled || status == codec.RemoteStorageUnavailable) {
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
		p.flags &^= open
		p.outcome = empty
		m.report.UnknownRemoteStorage++
	case codec.RemoteStorageUnavailable:
		fallthrough
	default:
		p.flags &^= open
		p.fail(offsetNotAvailable)
	}
}
