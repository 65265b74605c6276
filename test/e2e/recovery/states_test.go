// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// state is what a broker's disk has of a partition.
type state string

const (
	absent          state = "absent"
	killed          state = "empty after a kill"
	stopped         state = "empty after a clean stop"
	filesRemoved    state = "all files removed"
	segmentsRemoved state = "*.log removed"
	otherTopicID    state = "complete, with another topic id"
	markedDeleted   state = "complete, in a -delete directory"

	short     state = "short"
	tornShort state = "torn just below the remote end"
	corrupt   state = "complete, with a bad CRC at offset 3"

	atRemoteEnd state = "at the remote end"

	long          state = "one record beyond the remote end"
	complete      state = "complete"
	tornComplete  state = "complete, with a torn last batch"
	epochsRemoved state = "complete, without leader-epoch-checkpoint"

	oneNewRecord   state = "one new record at offset 0"
	manyNewRecords state = "nine new records from offset 0"
	newerFork      state = "forked at offset 3 in a newer epoch"
	olderFork      state = "forked at offset 2 in an older epoch"
)

// classes group the states by what Kafka has when it has loaded the directory.
var classes = [][]state{
	{absent, markedDeleted, otherTopicID},
	{killed, filesRemoved},
	{stopped, segmentsRemoved},
	{short, tornShort, corrupt},
	{atRemoteEnd},
	{complete, long, tornComplete, complete, epochsRemoved},
	{oneNewRecord, newerFork, manyNewRecords, olderFork},
}

// replica is a partition directory, and what the broker's checkpoint files say about it.
type replica struct {
	// suffix follows the name of the partition in the name of the directory.
	suffix string
	// files are nil if there is no directory.
	files files
	// highWatermark is what the broker had written down last.
	highWatermark int64
	// unflushed makes the recovery point 0. Otherwise it is the base offset of the active segment.
	unflushed bool
}

// originalEnd returns the offset up to which a replica has the original history when Kafka has loaded it.
func (st state) originalEnd(x crossing) int64 {
	ends := map[state]int64{
		short: 3, tornShort: remoteEnd - 1, corrupt: 3, atRemoteEnd: remoteEnd, long: remoteEnd + 1,
		complete: x.end(), tornComplete: x.end() - 1, epochsRemoved: x.end(), newerFork: 3, olderFork: 2,
	}
	return ends[st]
}

// isEmpty reports whether Kafka finds no record.
func (st state) isEmpty() bool { return st.originalEnd(nothing) == 0 && len(st.newerRecords()) == 0 }

// newerRecords returns the labels of the records that were acknowledged after the original history had ended.
func (st state) newerRecords() (labels []string) {
	offsets := map[state][2]int64{oneNewRecord: {0, 1}, manyNewRecords: {0, 9}, newerFork: {3, 5}}[st]
	for offset := offsets[0]; offset < offsets[1]; offset++ {
		labels = append(labels, label(newerLabel, offset))
	}
	return labels
}

const (
	topicIDFile = "partition.metadata"
	epochsFile  = "leader-epoch-checkpoint"
)

// build makes a replica in this state from the copies.
func (st state) build(s *slot, d donors) replica {
	end := s.crossing.end()
	own := func(end, localStart int64) replica {
		r := replica{files: maps.Clone(s.copies[end]), highWatermark: end}
		if s.config.trimmed {
			r.files.removeBelow(localStart)
		}
		return r
	}
	donated := func(f files, end int64) replica {
		r := replica{files: maps.Clone(f), highWatermark: end}
		r.files[topicIDFile] = s.copies[remoteEnd][topicIDFile]
		return r
	}
	r := own(end, remoteEnd)
	switch st {
	case absent:
		r = replica{}
	case killed:
		r = donated(d.killed, 0)
	case stopped:
		r = donated(d.stopped, 0)
	case filesRemoved:
		clear(r.files)
	case segmentsRemoved:
		maps.DeleteFunc(r.files, func(name string, _ []byte) bool { return strings.HasSuffix(name, ".log") })
	case otherTopicID:
		r.files[topicIDFile] = d.stopped[topicIDFile]
	case markedDeleted:
		r.suffix = ".0123456789abcdef0123456789abcdef-delete"
	case short:
		r = own(3, 2)
	case tornShort:
		r = own(remoteEnd, 4)
		r.files.tear()
	case corrupt:
		r = own(end, 0)
		r.unflushed = true
		segment := slices.Clone(r.files[segmentName(2)])
		segment[len(segment)-10] ^= 1
		r.files[segmentName(2)] = segment
	case atRemoteEnd:
		r = own(remoteEnd, 4)
	case long:
		r = own(remoteEnd+1, 4)
	case complete:
	case tornComplete:
		r.files.tear()
	case epochsRemoved:
		delete(r.files, epochsFile)
	case oneNewRecord:
		r = donated(d.oneNewRecord, 1)
	case manyNewRecords:
		r = donated(d.manyNewRecords, 9)
	case newerFork:
		r = donated(d.newerFork, 5)
	case olderFork:
		r = donated(d.olderFork, 2)
	}
	return r
}

func segmentName(base int64) string { return fmt.Sprintf("%020d.log", base) }

// baseOffset returns the offset in the name of a file, or -1.
func baseOffset(name string) int64 {
	base, err := strconv.ParseInt(name[:min(len(name), 20)], 10, 64)
	if err != nil {
		return -1
	}
	return base
}

// removeBelow does what local retention does.
func (f files) removeBelow(localStart int64) {
	maps.DeleteFunc(f, func(name string, _ []byte) bool { return baseOffset(name) >= 0 && baseOffset(name) < localStart })
}

func (f files) activeBase() (base int64) {
	for name := range f {
		if strings.HasSuffix(name, ".log") {
			base = max(base, baseOffset(name))
		}
	}
	return base
}

// tear cuts the last batch short, as a power cut does.
func (f files) tear() {
	name := segmentName(f.activeBase())
	f[name] = f[name][:len(f[name])-100]
}

// install puts the replicas of all cases into the log directories. No broker finds a mark of a clean shutdown.
func (c *lossLab) install(cases []testCase, d donors) {
	for i, node := range replicaNodes {
		logDir := c.Node(node).DataDir()
		checkpoints := map[string][]string{}
		for _, tc := range cases {
			r := tc.states[i].build(tc.slot, d)
			if r.files == nil {
				continue
			}
			dir := filepath.Join(logDir, tc.partition.String()+r.suffix)
			c.Must(os.Mkdir(dir, 0o755))
			for name, content := range r.files {
				c.Must(os.WriteFile(filepath.Join(dir, name), content, 0o644))
			}
			recoveryPoint := r.files.activeBase()
			if r.unflushed {
				recoveryPoint = 0
			}
			for name, offset := range map[string]int64{
				"recovery-point-offset-checkpoint": recoveryPoint, "replication-offset-checkpoint": r.highWatermark,
				"log-start-offset-checkpoint": 0,
			} {
				checkpoints[name] = append(checkpoints[name], fmt.Sprintf("%s %d %d\n", tc.Topic, tc.Index, offset))
			}
		}
		for name, lines := range checkpoints {
			c.Must(os.WriteFile(filepath.Join(logDir, name), fmt.Appendf(nil, "0\n%d\n%s", len(lines), strings.Join(lines, "")), 0o644))
		}
	}
}
