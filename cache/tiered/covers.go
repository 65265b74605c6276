// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tiered

import (
	"cmp"
	"slices"
)

// Covers reports whether finished segments that are not deleted have every offset from from up to end, each with the
// leader epoch that it has in a log. epochs are the first offsets of that log's leader epochs, in order.
func (x *Segments) Covers(topic UUID, partition int32, epochs []EpochOffset, from, end int64) bool {
	return x.CoveredTo(topic, partition, epochs, from, end) >= end
}

// CoveredTo returns the first offset that fails the test of Covers, or at least end if none does.
//
// Two logs with the same leader epoch at an offset have the same records up to that offset. So a segment that does not
// continue the range at its turn cannot continue it later, and one pass is enough.
func (x *Segments) CoveredTo(topic UUID, partition int32, epochs []EpochOffset, from, end int64) int64 {
	log := Upload{Epochs: epochs, End: end}
	for _, upload := range x.live(topic, partition) {
		if upload.Epochs[0].Offset <= from {
			from = max(from, upload.sharedWith(log))
		}
	}
	return from
}

// CopiedTo returns the offset at which the leader of a log continues its uploads. Kafka never uploads what lies below, even
// if the segments are deleted. The arguments are those of Covers. Source: RemoteLogManager.findHighestRemoteOffset.
func (x *Segments) CopiedTo(topic UUID, partition int32, epochs []EpochOffset, from, end int64) int64 {
	log := Upload{Epochs: epochs, End: end}
	for _, upload := range x.Uploads(topic, partition) {
		from = max(from, upload.sharedWith(log))
	}
	return from
}

// BytesFrom returns the size of the finished segments that are not deleted, and that have records at or above an offset.
func (x *Segments) BytesFrom(topic UUID, partition int32, from int64) (bytes int64) {
	for _, s := range x.partitions[partitionID{topic, partition}] {
		if s.finished && s.end >= from {
			bytes += int64(s.size)
		}
	}
	return bytes
}

// DeliverLostRecords reports whether a remote read of an offset from from up to end can return records of another history.
// The arguments are those of Covers.
//
// Kafka finds a segment by the leader epoch of the first offset that it reads, and then reads on to the end of that segment
// (RemoteLogManager.read). So a segment is harmful if it begins like the log, and ends differently. Beyond the end of the log,
// only another segment can show that.
func (x *Segments) DeliverLostRecords(topic UUID, partition int32, epochs []EpochOffset, from, end int64) bool {
	log, uploads := Upload{Epochs: epochs, End: end}, x.live(topic, partition)
	return slices.ContainsFunc(uploads, func(upload Upload) bool {
		if upload.sharedWith(log) <= from {
			return false
		}
		return upload.divergesFrom(log) || upload.End > end && slices.ContainsFunc(uploads, upload.divergesFrom)
	})
}

func (x *Segments) live(topic UUID, partition int32) []Upload {
	return slices.DeleteFunc(x.Uploads(topic, partition), func(u Upload) bool { return u.Deleted })
}

// sharedWith returns the offset after the last one that both have with the same leader epoch, or -1 if there is none.
func (u Upload) sharedWith(other Upload) int64 {
	for i, e := range slices.Backward(u.Epochs) {
		at, found := slices.BinarySearchFunc(other.Epochs, e.Epoch, func(e EpochOffset, epoch int32) int { return cmp.Compare(e.Epoch, epoch) })
		if !found {
			continue
		}
		if end := min(u.epochEnd(i), other.epochEnd(at)); end > max(e.Offset, other.Epochs[at].Offset) {
			return end
		}
	}
	return -1
}

// divergesFrom reports whether both have an offset, but with different leader epochs.
func (u Upload) divergesFrom(other Upload) bool {
	end := min(u.End, other.End)
	return end > max(u.Epochs[0].Offset, other.Epochs[0].Offset) && u.sharedWith(other) < end
}

// epochEnd returns the offset after the epoch with an index.
func (u Upload) epochEnd(index int) int64 {
	if index+1 < len(u.Epochs) {
		return u.Epochs[index+1].Offset
	}
	return u.End
}
