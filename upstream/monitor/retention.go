// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

// kept finds uploaded segments that stay on the leader's disk beyond the local retention. Brokers measure retention
// from the highest timestamp in a segment. So one timestamp in the future keeps that segment, and all later ones,
// on the disk.
type kept struct {
	// The records below Below were uploaded by the time Since, and some of them are still on the disk. Below is 0
	// if there are no such records.
	Below int64
	Since instant
	// First and Leader are the first pending offset and the leader in the last round. Known is false before the
	// first round.
	First  int64
	Leader int32
	Known  bool
	// Aligned is true once this leader has uploaded a segment. Until then, Below may be within its active segment.
	Aligned bool
}

// observe adds the offsets of a round, after the backlog has.
func (k *kept) observe(p *Partition, now instant) {
	first := p.backlog.First
	switch {
	case !k.Known || k.Leader != p.Leader:
		*k = kept{Leader: p.Leader, Known: true}
	case first > k.First && !k.Aligned:
		k.Aligned, k.Below = true, 0
	}
	k.First = first
	if p.LocalLogStart >= k.Below {
		k.Below, k.Since = 0, 0
		if first > p.LocalLogStart {
			k.Below, k.Since = first, now
		}
	}
}

// retentionOverdue returns for how many seconds an uploaded segment has outlived local.retention.ms.
func (p *Partition) retentionOverdue(c topicConfig) value {
	k, now := &p.kept, p.backlog.Seen
	switch {
	case k.Below == 0:
	case c.segmentMs == 0:
		return value{}
	case c.localRetentionMs < 0 || int64(now-k.Since) <= c.localRetentionMs:
	case k.Aligned || p.size > c.segmentBytes:
		return value{now.since(k.Since + instant(c.localRetentionMs)), true}
	case !p.sized:
		return value{}
	}
	return value{0, true}
}
