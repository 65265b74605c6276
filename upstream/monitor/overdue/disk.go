// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package overdue

// NearlyFull reports whether less than a tenth of a file system is free. The status page, the log, `tiergate offsets` and
// the alerts all call that trouble.
func NearlyFull(usableBytes, totalBytes int64) bool { return usableBytes < totalBytes/10 }

// Disk is the file system of a log directory. Path is untrusted text.
type Disk struct {
	Node                    int32
	Path                    string
	UsableBytes, TotalBytes int64
}

// Percent returns how full the disk is. It needs a TotalBytes above 0.
func (d Disk) Percent() float64 {
	return 100 * float64(d.TotalBytes-d.UsableBytes) / float64(d.TotalBytes)
}

// Disks are those of all brokers, since a follower's disk fills up too while nothing is uploaded.
type Disks struct {
	// Known has the fullest first, and Unknown are the nodes that did not report the space of every log directory.
	Known   []Disk
	Unknown []int32
	Denied  bool
}
