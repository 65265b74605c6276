// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
)

// twins are two topics with one random history, of which tiergate leaves one alone. The history ends at the first error.
type twins struct {
	prepared, alone *topic
	producer        *kgo.Client
	random          *rand.Rand
	// steps is the history so far.
	steps []string
	// keepsAll means that the local retention is Kafka's default, which equals the retention.
	keepsAll bool
	tiered   bool
	// After an election by hand, a remote segment above the log end can stall the uploads for good.
	electedByHand, stalled bool
	// unclean means that the topic allows unclean elections. electsSurvivor means that it does not wait for a dead leader.
	unclean, electsSurvivor bool
	// skippedTo is the highest start that prepare has given to a replica.
	skippedTo int64
	// excusedBelow is the offset below which a loss is inherent in any skip.
	excusedBelow int64
	// lostExcused means that such a loss has happened.
	lostExcused bool
	// belowSkip has the remote segments below skippedTo, as they were before an election by hand.
	belowSkip    []string
	deletedBelow int64
	// snapshotSkipped means that the snapshot of node 2 has a log that has skipped, and so relies on remote storage.
	// outdated means that a step since then may have deleted or overlaid those remote segments.
	snapshotSkipped, outdated bool
	// inherent is why this history can be worse from now on with any skip, and not only below an offset.
	inherent string
}

func (h *twins) hasEnded() bool { return h.prepared.err != nil || h.alone.err != nil }

func (h *twins) note(format string, args ...any) {
	if !h.hasEnded() {
		h.steps = append(h.steps, fmt.Sprintf(format, args...))
	}
}

// both takes a step in both topics at the same time, within -patience.
func (h *twins) both(step func(*topic) error) {
	if !h.hasEnded() {
		_ = cluster.Together([]*topic{h.prepared, h.alone}, func(p *topic) error {
			shared := p.l
			limited := *shared
			ctx, cancel := context.WithTimeout(shared.Ctx, *patience)
			defer cancel()
			limited.Ctx = ctx
			p.l = &limited
			defer func() { p.l = shared }()
			return p.do(func() error { return step(p) }).err
		})
	}
}

func (h *twins) create() {
	h.keepsAll = h.random.IntN(4) == 0
	h.tiered = true
	configs := h.alone.l.configs()
	configs["local.retention.ms"] = "86400000"
	if h.keepsAll {
		configs["local.retention.ms"] = "-2"
	}
	h.note("local.retention.ms=%s", configs["local.retention.ms"])
	h.both(func(p *topic) error { return p.l.CreateAssigned(p.l.Ctx, p.name, 1, p.replicas, configs) })
	h.write()
	if !h.keepsAll && h.random.IntN(3) == 0 {
		h.deleteLocally()
	}
}

// write gives both topics the same records. They close a segment, whose upload it waits for.
func (h *twins) write() {
	var values [][]byte
	for range 4 + h.random.IntN(3) {
		values = append(values, record("", 0).Value)
	}
	h.note("write %d", len(values))
	before := slices.Concat(h.prepared.remoteFiles(""), h.alone.remoteFiles(""))
	h.both(func(p *topic) error {
		for _, value := range values {
			written, err := h.producer.ProduceSync(p.l.Ctx, &kgo.Record{Topic: p.name, Value: value}).First()
			if err != nil {
				return err
			}
			p.end = written.Offset + 1
		}
		return nil
	})
	if !h.tiered || h.stalled || h.hasEnded() {
		return
	}
	h.both(func(p *topic) error { return p.awaitNewUpload(p.l.Ctx, before) })
	if h.electedByHand && h.alone.err != nil {
		h.prepared.err, h.alone.err = nil, nil
		h.stalled = true
		h.note("Kafka alone uploads no more")
	}
}

// remoteFiles returns the remote segments with a base offset as in a file name, or all of them.
func (p *topic) remoteFiles(base string) []string {
	files, _ := filepath.Glob(filepath.Join(p.l.remote, "*", p.name+"-0-*", base+"*.log"))
	return files
}

func (p *topic) localFiles(node int32) []string {
	files, _ := filepath.Glob(filepath.Join(p.l.Node(node).DataDir(), p.name+"-0", "*.log"))
	return files
}

// awaitNewUpload waits for the leader's last closed segment. It looks at the files, because -5 is stale after a truncation.
func (p *topic) awaitNewUpload(ctx context.Context, before []string) error {
	_, leader, err := p.l.LeaderEpoch(ctx, p.name)
	if err != nil {
		return err
	}
	// After an election by hand, Kafka can delete a segment as soon as it is uploaded. Any new upload then counts.
	base := ""
	if local := p.localFiles(leader); len(local) >= 2 {
		base = strings.TrimSuffix(filepath.Base(local[len(local)-2]), ".log")
	}
	return cluster.Poll(ctx, "the upload of segment "+base, func(context.Context) error {
		if !slices.ContainsFunc(p.remoteFiles(base), func(file string) bool { return !slices.Contains(before, file) }) {
			return errors.New("remote storage lacks it")
		}
		return nil
	})
}

func (h *twins) deleteLocally() {
	h.note("delete locally")
	h.both(func(p *topic) error {
		p.set("local.retention.bytes", "1")
		err := cluster.Poll(p.l.Ctx, "the deletion of local segments", func(context.Context) error {
			if left := slices.Concat(p.localFiles(2), p.localFiles(3)); len(left) > 2 {
				return fmt.Errorf("%v are left", left)
			}
			return nil
		})
		return errors.Join(err, p.set("local.retention.bytes", "-2").err)
	})
}

// step takes a random step that needs both brokers.
func (h *twins) step() {
	switch n := h.random.IntN(10); {
	case n < 2, n < 7 && !h.tiered:
		h.switchRemoteStorage()
	case n < 4:
		h.write()
	case n < 6:
		h.elect(2 + h.random.Int32N(2))
	case n == 7:
		h.deleteRecords()
	}
}

func (h *twins) switchRemoteStorage() {
	h.tiered = !h.tiered
	h.outdated = h.outdated || !h.tiered
	if !h.tiered && !h.keepsAll {
		h.excusedBelow = h.skippedTo // A history is shorter than the local retention.
	}
	h.note("remote.storage.enable=%t", h.tiered)
	configs := map[string]string{"remote.storage.enable": strconv.FormatBool(h.tiered), "remote.log.delete.on.disable": "true"}
	h.both(func(p *topic) error { return p.l.AlterTopicConfigs(p.l.Ctx, p.name, configs) })
}

func (h *twins) elect(node int32) {
	h.note("elect %d", node)
	h.both(func(p *topic) error { return p.elect(node).err })
}

func (h *twins) deleteRecords() {
	h.write() // After an epoch without records, DeleteRecords would time out.
	before := h.random.Int64N(h.alone.end + 1)
	h.deletedBelow = max(h.deletedBelow, before)
	h.outdated = true
	h.note("delete below %d", before)
	h.both(func(p *topic) error { // The log start may be higher already.
		var offsets kadm.Offsets
		offsets.AddOffset(p.name, 0, before, -1)
		deleted, err := p.l.Admin().DeleteRecords(p.l.Ctx, offsets)
		return cmp.Or(err, deleted.Error())
	})
}

func (h *twins) electByHand(node int32) {
	h.note("elect %d by hand", node)
	h.electedByHand = true
	h.outdated = true
	if !h.tiered && h.excusedBelow > 0 { // The lost offsets are used again, and prepare compares only tiered logs.
		h.excuse("remote storage is off after a skip")
	}
	h.deletedBelow = 0 // Kafka itself brings those records back, and uses offsets again.
	h.both(func(p *topic) error { return p.electUncleanly(node).err })
}

// excuse notes that no tool could prevent what follows. It does not apply to an earlier fault, or to a topic that must not skip.
func (h *twins) excuse(why string) {
	if !h.hasEnded() && !h.keepsAll && h.inherent == "" {
		h.inherent = why
		h.note("(%s)", why)
	}
}

func (h *twins) awaitISR(node int32) {
	h.both(func(p *topic) error { return p.l.AwaitISR(p.l.Ctx, node, p.name) })
}

// compare lets a node lead. It must deliver every record that it delivers with Kafka alone, and no further deleted one.
//
// A new leader sets its log start from the remote log before its first upload. If the uploads have stalled, that moment
// cannot be awaited, and comes at another time in each twin. So a difference counts only if it lasts.
func (h *twins) compare(node int32) {
	h.elect(node)
	h.write()
	h.compareRecords(node)
}

// compareRecords is compare for a node that leads both twins.
func (h *twins) compareRecords(node int32) {
	if h.hasEnded() {
		return
	}
	l := h.alone.l
	ctx, cancel := context.WithTimeout(l.Ctx, *patience)
	defer cancel()
	read := func(p *topic) ([]cluster.Record, error) {
		// A reader cannot go on if the log start passes it.
		attempt, cancel := context.WithTimeout(l.Ctx, *patience/4)
		defer cancel()
		return l.Read(attempt, p.name, 0, cluster.ReadUncommitted)
	}
	var atFault *topic
	err := kafka.Poll(ctx, fmt.Sprintf("node %d to deliver the same records in both twins", node), func(context.Context) error {
		atFault = h.alone
		want, err := read(h.alone)
		if err != nil {
			return err
		}
		atFault = h.prepared
		got, err := read(h.prepared)
		if err != nil {
			return err
		}
		return h.difference(got, want)
	})
	atFault.do(func() error { return err })
}

// difference returns an error if the prepared twin has lost records, or has brought deleted ones back.
func (h *twins) difference(got, want []cluster.Record) error {
	missing := offsetsOnlyIn(want, got)
	lost := slices.DeleteFunc(slices.Clone(missing), func(offset int64) bool { return offset < h.excusedBelow })
	revived := slices.DeleteFunc(offsetsOnlyIn(got, want), func(offset int64) bool { return offset >= h.deletedBelow })
	if len(lost)+len(revived) > 0 {
		return fmt.Errorf("it delivers %d records, and with Kafka alone %d; lost %v, deleted but back %v", len(got), len(want), lost, revived)
	}
	h.lostExcused = h.lostExcused || len(missing) > 0
	return nil
}

// offsetsOnlyIn returns the offsets of the records whose value the others lack.
func offsetsOnlyIn(records, others []cluster.Record) (offsets []int64) {
	for _, r := range records {
		if !slices.ContainsFunc(others, func(other cluster.Record) bool { return other.CRC == r.CRC }) {
			offsets = append(offsets, r.Offset)
		}
	}
	return offsets
}
