// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logstates

import (
	"fmt"

	"tiergate/loadtest/rig/kafka"
)

// The Settled functions of All. They check the broker's offsets for -2, -4, -5 and -1, and
// the state of the disk; never -6.

// nothingUploaded: the whole log is local and no remote part is known.
func nothingUploaded(_ *Log, k kafka.Lookups, d Disk) error {
	if k.Tiered != kafka.NoPosition || k.Local != k.Start || len(d.Uploaded) != 0 {
		return errNotYet
	}
	return nil
}

// uploadedUpTo: the broker knows of all that was uploaded, which ends before offset.
func uploadedUpTo(offset int64, k kafka.Lookups, d Disk) error {
	if k.Tiered.Offset != offset-1 || d.HighestUploaded() != offset-1 {
		return fmt.Errorf("not all records before %d are uploaded", offset)
	}
	return nil
}

// uploadedAllLocal: all but the active segment is uploaded, and all is local too.
func uploadedAllLocal(_ *Log, k kafka.Lookups, d Disk) error {
	if len(d.Segments) < 2 || k.Local.Offset != 0 {
		return errNotYet
	}
	return uploadedUpTo(d.Active(), k, d)
}

// uploadedLocalDeleted: all but the active segment is uploaded, and gone locally.
func uploadedLocalDeleted(_ *Log, k kafka.Lookups, d Disk) error {
	if d.Active() == 0 || k.Local.Offset != d.Active() {
		return errNotYet
	}
	return uploadedUpTo(d.Active(), k, d)
}

// uploadedPartLocal: all but the active segment is uploaded, and some of it is local too.
func uploadedPartLocal(_ *Log, k kafka.Lookups, d Disk) error {
	if k.Local.Offset <= 0 || k.Local.Offset >= d.Active() {
		return errNotYet
	}
	return uploadedUpTo(d.Active(), k, d)
}

// everythingUploaded: nothing is left in the active segment.
func everythingUploaded(l *Log, k kafka.Lookups, d Disk) error {
	if k.Local.Offset != l.End {
		return errNotYet
	}
	return uploadedUpTo(l.End, k, d)
}

// pendingFrom: everything but the last records is uploaded.
func pendingFrom(records int64) func(*Log, kafka.Lookups, Disk) error {
	return func(l *Log, k kafka.Lookups, d Disk) error {
		if k.Local.Offset != l.End-records {
			return errNotYet
		}
		return uploadedUpTo(l.End-records, k, d)
	}
}

// startsLocal: records were deleted past the remote part, whose segments are deleted. The broker
// still has the tiered offset in memory, but not after a restart.
func startsLocal(l *Log, k kafka.Lookups, d Disk) error {
	if k.Local.Offset != l.LogStart || len(d.Uploaded) != 0 {
		return errNotYet
	}
	return nil
}

// ForgetsUploads reports whether the log's broker no longer knows its uploads after a restart with copying switched
// off. Kafka 4.3.0 forgets them, and Kafka 4.4.0 does not.
func (l *Log) ForgetsUploads() bool { return l.cluster.Jars().Version < kafka.Kafka44 }

// copyingSwitchedOff: remote segments exist, but unless the broker is recent, no task reads their metadata any more.
func copyingSwitchedOff(l *Log, k kafka.Lookups, d Disk) error {
	if !l.ForgetsUploads() {
		return uploadedAllLocal(l, k, d)
	}
	if k.Tiered != kafka.NoPosition || k.Local != k.Start || len(d.Uploaded) == 0 {
		return errNotYet
	}
	return nil
}
