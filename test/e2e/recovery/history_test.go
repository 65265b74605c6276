// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/test/kit/stand"
)

// Every partition has this history. A segment holds two records, and the first three segments are uploaded.
//
//	offset   0 1 | 2 3 | 4 5 | 6 7
//	epoch    0 0 | 1 1 | 1 1 | 1 1
const (
	segmentBytes = 1000
	recordBytes  = 350
	// remoteEnd is the offset after the last upload.
	remoteEnd = 6
	// markerOffset has the marker of a transaction across remoteEnd. One more record follows it.
	markerOffset = 7
)

// crossing is what lies across the end of the remote log.
type crossing string

const (
	nothing     crossing = "nothing"
	committed   crossing = "a committed transaction" // It has the offsets 5 and 6.
	aborted     crossing = "an aborted transaction"  // It has the offsets 5 and 6.
	open        crossing = "an open transaction"     // It has the offsets 6 and 7, since Kafka uploads no part of an open one.
	epochChange crossing = "a new leader epoch"      // It begins at offset 6.
)

var crossings = []crossing{nothing, committed, aborted, open, epochChange}

func (x crossing) hasMarker() bool { return x == committed || x == aborted }

// end is the log end offset of the leader before the loss.
func (x crossing) end() int64 {
	if x.hasMarker() {
		return 9
	}
	return 8
}

// topicConfig is one of the eight topics.
type topicConfig struct {
	minISR int
	// unclean is unclean.leader.election.enable.
	unclean bool
	// trimmed topics delete a local segment as soon as it is uploaded. The others are entirely local.
	trimmed bool
}

func (t topicConfig) name() string {
	name := fmt.Sprint("isr", t.minISR)
	if t.unclean {
		name += ".unclean"
	}
	if t.trimmed {
		name += ".trimmed"
	}
	return name
}

// slot is a partition with its history. Each run puts another case into it.
type slot struct {
	partition
	config   topicConfig
	crossing crossing
	// replicas is the assignment at the time of the loss.
	replicas []int32
	// copies are of a replica's directory, by the log end offset that it had.
	copies map[int64]files
}

// files are the contents of a partition directory, by name.
type files map[string][]byte

// donors are directories of other histories. Brokers wrote them for another topic, with the same sequence of elections.
type donors struct {
	killed, stopped, oneNewRecord, manyNewRecords, newerFork, olderFork files
}

var (
	metadataPartition = partition{codec.RemoteLogMetadata, 0}

	emptyDonor     = partition{"donor", 0}
	rewrittenDonor = partition{"donor", 1}
	newerForkDonor = partition{"donor", 2}
	olderForkDonor = partition{"donor", 3}
)

// Labels begin the value of each record, and tell the histories apart.
const (
	originalLabel = "original"
	newerLabel    = "newer"
	olderLabel    = "older"
)

func label(history string, offset int64) string { return fmt.Sprint(history, "@", offset) }

func padded(label string, size int) []byte { return fmt.Appendf(nil, "%-*s", size, label) }

func partitionsOf(slots []*slot, crossings ...crossing) (partitions []partition) {
	for _, s := range slots {
		if len(crossings) == 0 || slices.Contains(crossings, s.crossing) {
			partitions = append(partitions, s.partition)
		}
	}
	return partitions
}

// writeHistory has the brokers write and upload the logs, and copies directories on the way. Then it stops all nodes and
// takes the snapshot, in which the nodes 2 to 4 have no partition directory.
func (c *lossLab) writeHistory(slots []*slot) donors {
	c.move(metadataPartition, survivor)
	c.createTopics(slots)
	all := partitionsOf(slots)
	allDonors := []partition{emptyDonor, rewrittenDonor, newerForkDonor, olderForkDonor}

	c.appendRecords(originalLabel, 0, 2, slices.Concat(all, allDonors[2:]))
	c.appendRecords(olderLabel, 2, 9, []partition{olderForkDonor})
	d := donors{olderFork: c.copyDirectory(survivor, olderForkDonor)}
	c.passLeadership(slices.Concat(all, allDonors))
	c.appendRecords(originalLabel, 2, 3, slices.Concat(all, []partition{newerForkDonor}))
	c.copySlots(slots, 3)
	c.appendRecords(originalLabel, 3, 5, all)
	c.writeAcrossRemoteEnd(slots)

	// Epoch 3 is newer than that of every original record.
	c.passLeadership(slices.Concat(partitionsOf(slots, nothing, committed, aborted, open), allDonors))
	c.passLeadership(slices.Concat(all, allDonors))
	c.appendRecords(newerLabel, 0, 1, []partition{rewrittenDonor})
	d.oneNewRecord = c.copyDirectory(survivor, rewrittenDonor)
	c.appendRecords(newerLabel, 1, 9, []partition{rewrittenDonor})
	d.manyNewRecords = c.copyDirectory(survivor, rewrittenDonor)
	c.appendRecords(newerLabel, 3, 5, []partition{newerForkDonor})
	d.newerFork = c.copyDirectory(survivor, newerForkDonor)
	d.killed = c.copyDirectory(spare, emptyDonor) // The spare leads it.
	c.stop(spare)
	d.stopped = c.copyDirectory(spare, emptyDonor)

	c.awaitOffsets(all, codec.LatestTieredTimestamp, remoteEnd-1)
	if stand.Includes(stand.Suite) {
		c.commitReaders(slots)
	}
	c.loseReplicas(slots)
	return d
}

func (c *lossLab) smallSegments() map[string]string { return c.segmentsOf(segmentBytes) }

func (c *lossLab) segmentsOf(bytes int) map[string]string {
	return map[string]string{
		c.SegmentKey(): strconv.Itoa(bytes), "segment.index.bytes": "1024", "retention.ms": "-1", "local.retention.ms": cluster.LongLocalRetention,
	}
}

func (c *lossLab) createTopics(slots []*slot) {
	small := c.smallSegments()
	assignments := map[topicConfig][][]int32{}
	for _, s := range slots {
		assignments[s.config] = append(assignments[s.config], s.replicas)
	}
	for config, replicas := range assignments {
		configs := maps.Clone(small)
		configs["remote.storage.enable"] = "true"
		configs["min.insync.replicas"] = strconv.Itoa(config.minISR)
		configs["unclean.leader.election.enable"] = strconv.FormatBool(config.unclean)
		c.createTopic(config.name(), configs, replicas...)
	}
	c.createTopic(emptyDonor.Topic, small, slices.Repeat([][]int32{{survivor, spare}}, 4)...)
	c.createTopic("__transaction_state", map[string]string{"cleanup.policy": "compact"}, []int32{survivor})
}

// writeAcrossRemoteEnd writes the offsets from 5 on, which depend on the crossing.
func (c *lossLab) writeAcrossRemoteEnd(slots []*slot) {
	producers := map[crossing]*kgo.Client{}
	for _, x := range []crossing{committed, aborted, open} {
		producers[x] = c.newClient(kgo.TransactionalID(string(x)), kgo.TransactionTimeout(time.Hour))
		defer producers[x].Close()
		c.Must(producers[x].BeginTransaction())
	}
	inTransaction := func(offset int64, crossings ...crossing) {
		for _, x := range crossings {
			var records []*kgo.Record
			for _, p := range partitionsOf(slots, x) {
				records = append(records, &kgo.Record{Topic: p.Topic, Partition: p.Index, Value: padded(label(originalLabel, offset), recordBytes)})
			}
			c.Must(producers[x].ProduceSync(c.Ctx, records...).FirstErr())
		}
	}
	c.appendRecords(originalLabel, 5, 6, partitionsOf(slots, nothing, open, epochChange))
	inTransaction(5, committed, aborted)
	c.copySlots(slots, 6)

	c.passLeadership(partitionsOf(slots, epochChange))
	c.appendRecords(originalLabel, 6, 7, partitionsOf(slots, nothing, epochChange))
	inTransaction(6, committed, aborted, open)
	c.copySlots(slots, 7)

	c.appendRecords(originalLabel, 7, 8, partitionsOf(slots, nothing, epochChange))
	inTransaction(7, open)
	c.Must(producers[committed].EndTransaction(c.Ctx, kgo.TryCommit))
	c.Must(producers[aborted].EndTransaction(c.Ctx, kgo.TryAbort))
	c.appendRecords(originalLabel, markerOffset+1, markerOffset+2, partitionsOf(slots, committed, aborted))
	for _, s := range slots {
		s.copies[s.crossing.end()] = c.copyDirectory(replicaNodes[0], s.partition)
	}
}

// appendRecords writes the offsets from first up to end, each in a batch of its own.
func (c *lossLab) appendRecords(history string, first, end int64, partitions []partition) {
	c.awaitOffsets(partitions, codec.LatestTimestamp, first)
	v := c.view()
	for offset := first; offset < end; offset++ {
		// A write that times out still arrives, so the offsets decide.
		c.produce(v, partitions, padded(label(history, offset), recordBytes))
		c.awaitOffsets(partitions, codec.LatestTimestamp, offset+1)
	}
}

func (c *lossLab) awaitOffsets(partitions []partition, timestamp, want int64) {
	c.Await(fmt.Sprintf("offset %d at the timestamp %d", want, timestamp), func(context.Context) error {
		offsets := c.listOffsets(c.view(), partitions, timestamp)
		for _, p := range partitions {
			if got, ok := offsets[p]; !ok || got != want {
				return fmt.Errorf("%s has %d (its leader responds: %t)", p, got, ok)
			}
		}
		return nil
	})
}

func (c *lossLab) copySlots(slots []*slot, end int64) {
	for _, s := range slots {
		s.copies[end] = c.copyDirectory(replicaNodes[0], s.partition)
	}
}

// copyDirectory returns what a kill would leave of a replica, if its broker runs.
func (c *lossLab) copyDirectory(node int32, p partition) files {
	dir := filepath.Join(c.Node(node).DataDir(), p.String())
	entries, err := os.ReadDir(dir)
	c.Must(err)
	copied := files{}
	for _, entry := range entries {
		content, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue // The broker has renamed a temporary file.
		}
		c.Must(err)
		copied[entry.Name()] = content
	}
	return copied
}

// loseReplicas leaves every partition without a leader, and takes the snapshot.
func (c *lossLab) loseReplicas(slots []*slot) {
	c.stop(replicaNodes[2], replicaNodes[1], replicaNodes[0])
	assignments := map[partition][]int32{}
	trimmed := map[string]bool{}
	for _, s := range slots {
		assignments[s.partition] = s.replicas
		if s.config.trimmed {
			trimmed[s.Topic] = true
		}
	}
	c.Must(c.reassign(assignments))
	for topic := range trimmed {
		c.Must(c.AlterTopicConfigs(c.Ctx, topic, map[string]string{"local.retention.bytes": "1"}))
	}
	c.Await("the first assignments, without leaders", func(context.Context) error {
		v := c.view()
		for p, replicas := range assignments {
			if got := v.partitions[p]; got.Leader >= 0 || !slices.Equal(got.Replicas, replicas) {
				return fmt.Errorf("node %d leads the replicas %v of %s", got.Leader, got.Replicas, p)
			}
		}
		return nil
	})
	c.stop(survivor)
	for _, node := range replicaNodes {
		entries, err := os.ReadDir(c.Node(node).DataDir())
		c.Must(err)
		for _, entry := range entries {
			if !slices.Contains([]string{"meta.properties", "bootstrap.checkpoint", "__cluster_metadata-0"}, entry.Name()) {
				c.Must(os.RemoveAll(filepath.Join(c.Node(node).DataDir(), entry.Name())))
			}
		}
	}
	c.Save(c.snapshot())
}
