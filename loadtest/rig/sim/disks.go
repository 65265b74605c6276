// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package sim

import "github.com/twmb/franz-go/pkg/kmsg"

// kfakeDir is the log directory that kfake puts partitions into.
const kfakeDir = "/mem/kfake"

// Disk is the file system of a broker's log directory.
type Disk struct{ UsableBytes, TotalBytes int64 }

// SetDisk gives a broker a disk. Without one, the broker has 32 GiB free, and unlike a real broker, it lists its log
// directory only together with a partition.
func (c *Cluster) SetDisk(nodeID int32, disk Disk) { c.disks.Store(nodeID, disk) }

// fillDescribeLogDirs fills in the space of a disk, for whose size kfake sends the used bytes.
func (c *Cluster) fillDescribeLogDirs(nodeID int32, response *kmsg.DescribeLogDirsResponse) {
	disk, set := c.disks.Load(nodeID)
	if set && response.ErrorCode == 0 && len(response.Dirs) == 0 {
		response.Dirs = []kmsg.DescribeLogDirsResponseDir{{Dir: kfakeDir}}
	}
	for i := range response.Dirs {
		switch dir := &response.Dirs[i]; {
		case set:
			dir.UsableBytes, dir.TotalBytes = disk.(Disk).UsableBytes, disk.(Disk).TotalBytes
		case dir.TotalBytes >= 0 && dir.TotalBytes < dir.UsableBytes:
			dir.TotalBytes += dir.UsableBytes
		}
	}
}
