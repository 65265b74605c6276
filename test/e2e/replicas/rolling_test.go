// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

// TestEveryDiskInTurn replaces the disk of each of three brokers twice, while transactions run of which a third abort.
// All topics get the same records, and differ in when tiergate prepares them. After each replacement the new replica
// leads, so the next one is built from it. It must deliver what was written, and what the topic without tiergate does.
func TestEveryDiskInTurn(t *testing.T) {
	stand.Tier(t, stand.Suite)
	const brokers, partitions = 3, 8
	seed := cmp.Or(*seedFlag, rand.Uint64())
	t.Logf("-seed %d", seed)
	c := launch(t, replication.Options{Version: *disksVersionFlag, Mode: replication.Off, Brokers: brokers, BeforeLaunch: isolateController})
	c.keepsTopics = true

	keepLocal := []string{"--keep-local", "5000B"}
	variants := []struct {
		topic string
		// disks is how many of the replaced disks are prepared.
		disks int
		flags []string
	}{
		{"alone", 0, nil},
		{"each-disk", 2 * brokers, nil},
		{"each-disk-kept", 2 * brokers, keepLocal},
		{"first-round", brokers, nil},
		{"first-disk", 1, nil},
		{"first-disk-kept", 1, keepLocal},
	}
	var all []*partition
	var workloads []*workload
	for _, v := range variants {
		for _, p := range c.createTopic(v.topic, partitions, smallSegment, 3, 1, 2) {
			all = append(all, p)
			workloads = append(workloads, &workload{c: c, p: p, random: rand.New(rand.NewPCG(seed, uint64(p.index)))})
		}
	}
	each(c, workloads, func(w *workload) error { return w.run(16) })

	outcomes := map[string]int{}
	for disk := range 2 * brokers {
		node := int32(1 + disk%brokers)
		each(c, workloads, (*workload).finishAll)
		for _, p := range all {
			c.awaitUploads(p)
		}
		c.AwaitFullISRs(c.Brokers())
		c.Must(c.WipeDisk(c.Ctx, node, all[0].topic))
		for _, v := range variants {
			if disk < v.disks {
				countOutcomes(outcomes, c.prepare(node, append([]string{"--topic", v.topic}, v.flags...)...))
			}
		}
		// Low partitions get few records, so that their last aborts are still not uploaded when the next disk is replaced.
		write := func(w *workload) error { return w.run(w.random.IntN(int(w.p.index) + 1)) }
		each(c, workloads, write)
		c.StartNode(node)
		c.lead(node, all...)
		each(c, workloads, write)
		each(c, workloads, (*workload).finishAll)
		c.wantRecords(all...)
	}
	for _, p := range all[partitions:] {
		c.wantSameValues(p, all[p.index])
	}
	c.survey("*", 0, fmt.Sprintf("%d intact", brokers*len(all)))

	var ended, aborted int
	for _, w := range workloads {
		ended += w.ended
		aborted += w.aborted
	}
	t.Logf("%d partitions, %d transactions of which %d were aborted; tiergate prepare: %v", len(all), ended, aborted, outcomes)
	if outcomes["skipped"] == 0 {
		t.Error("no replica has skipped")
	}
}

// isolateController moves the controller to a node of its own, so that every broker's disk can be replaced.
func isolateController(o *kafka.Options) error {
	o.Nodes[0].Role = kafka.RoleBroker
	o.Nodes = append(o.Nodes, kafka.NodeOptions{
		NodeID: 100, Role: kafka.RoleController, Properties: map[string]string{"inter.broker.listener.name": "PLAINTEXT"},
	})
	return nil
}

func countOutcomes(counts map[string]int, result prepared) {
	for outcome := range maps.Values(result) {
		if _, err := strconv.Atoi(outcome); err == nil {
			counts["skipped"]++
		} else if outcome != "not_chosen" && outcome != "not_tiered" {
			counts[outcome]++
		}
	}
}

// wantSameValues compares what read_committed consumers get from two partitions. Offsets may differ, since a
// coordinator that changes can write a marker twice.
func (c *proxiedLab) wantSameValues(p, control *partition) {
	c.T.Helper()
	got, err := c.read(p, readCommitted)
	c.Must(err)
	want, err := c.read(control, readCommitted)
	c.Must(err)
	if !slices.EqualFunc(got, want, func(a, b record) bool { return a.key == b.key }) {
		c.T.Errorf("%v delivers %d records, and %v %d", p, len(got), control, len(want))
	}
}

// workload writes interleaved transactions to one partition. Two with the same seed write the same.
type workload struct {
	c              *proxiedLab
	p              *partition
	random         *rand.Rand
	open           []*producer
	ended, aborted int
}

// run takes steps. Each writes a batch in a new or an open transaction, or ends the oldest.
func (w *workload) run(steps int) error {
	for range steps {
		var err error
		switch choice := w.random.IntN(3); {
		case len(w.open) == 0, choice == 0 && len(w.open) < 2:
			err = w.begin()
		case choice == 1:
			err = w.finishOldest()
		default:
			err = w.open[w.random.IntN(len(w.open))].write(smallBatch, smallRecord)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *workload) begin() error {
	producer, err := w.c.transactionalProducer(w.p)
	if err != nil {
		return err
	}
	w.open = append(w.open, producer)
	return producer.write(smallBatch, smallRecord)
}

func (w *workload) finishOldest() error {
	oldest := w.open[0]
	w.open = w.open[1:]
	w.ended++
	if w.random.IntN(3) > 0 {
		return oldest.commit()
	}
	w.aborted++
	return oldest.abort()
}

func (w *workload) finishAll() error {
	for len(w.open) > 0 {
		if err := w.finishOldest(); err != nil {
			return err
		}
	}
	return nil
}
