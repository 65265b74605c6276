// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

// TestHistoriesWithFaults runs 210 histories. Those of one round share the faults of the brokers, in a random
// order; each has its own records, transactions, leaders and reassignments.
func TestHistoriesWithFaults(t *testing.T) {
	stand.Tier(t, stand.Suite)
	f := launchFaulty(t, kafka.Kafka41, replication.Always, nil)
	for round := range 2 {
		f.run(fmt.Sprint(round), func(f *faulty) { historiesWithFaults(f, fmt.Sprint("faults-", round), 105, len(faults)) })
	}
}

// chaos is the partitions of one topic, each with two or three replicas on the brokers 2 to 4.
type chaos struct {
	*faulty
	random    *rand.Rand
	all       []*partition
	histories []*history
	replicas  [][]int32
	// remote has the remote segments that each partition ever had, and starts the offsets at which its replicas began.
	remote, starts [][]int64
	// cuts are where an unclean election has cut logs.
	cuts map[*partition]cut
}

// cut is the offsets that a partition has lost, and its remote segments at that time.
type cut struct {
	from, to int64
	remote   []int64
}

// faults each hit a broker while replicas are added.
var faults = []struct {
	name string
	hit  func(c *chaos, id int32)
}{
	{"remote storage is away, and leaders change", func(c *chaos, id int32) {
		defer c.loseStorage(id)()
		c.addReplicas()
		c.pause(3 * time.Second)
		c.electSome()
		c.pause(2 * time.Second)
	}},
	{"remote storage is away, and the broker is killed", func(c *chaos, id int32) {
		c.killBroker(id, c.loseStorage(id)) // LocalTieredStorage does not start without its folder
	}},
	{"a broker is killed", func(c *chaos, id int32) { c.killBroker(id, func() {}) }},
	{"tiergates are killed, and remote storage is away", func(c *chaos, id int32) {
		defer c.loseStorage(id)()
		c.addReplicas()
		for range 6 {
			c.pause(time.Second)
			gate := c.proxies.Gate(2 + c.random.Int32N(3))
			gate.Kill()
			c.electSome()
			c.Must(gate.Start(c.Ctx))
		}
	}},
	{"a consumer quota", func(c *chaos, id int32) {
		defer c.limitConsumers(id, 200)()
		c.addReplicas()
		c.AwaitFullISRs(c.Brokers())
	}},
	{"clean elections during writes", func(c *chaos, _ int32) {
		c.addReplicas()
		c.write(1)
		c.electSome()
	}},
	{"an unclean election", (*chaos).unclean},
}

// historiesWithFaults writes random histories with some of the faults, each at most once.
func historiesWithFaults(f *faulty, topic string, partitions int32, n int) {
	seed := cmp.Or(*seedFlag, rand.Uint64())
	f.T.Logf("-seed %d", seed)
	c := &chaos{faulty: f, random: rand.New(rand.NewPCG(seed, 0)), all: f.createTopic(topic, partitions, smallSegment, 2, 3, 4)}
	c.replicas, c.remote, c.starts = make([][]int32, partitions), make([][]int64, partitions), make([][]int64, partitions)
	for _, p := range c.all {
		c.histories = append(c.histories, newHistory(f.proxiedLab, p, seed))
	}
	each(f.proxiedLab, c.histories, func(h *history) error {
		return errors.Join(h.addProducers(f.proxiedLab), h.advance(4), h.endTransactions())
	})
	f.deleteLocally(c.all, 2, 3, 4)
	c.observe()

	for _, i := range c.random.Perm(len(faults))[:n] {
		id := 2 + c.random.Int32N(3)
		f.T.Logf("%s: broker %d", faults[i].name, id)
		c.electSome()
		c.observe()
		c.write(3)
		c.removeReplicas()
		faults[i].hit(c, id)
		c.observe()
	}
	each(f.proxiedLab, c.histories, (*history).endTransactions)
	c.verify()
}

func (c *chaos) pause(most time.Duration) {
	time.Sleep(time.Duration(c.random.Int64N(int64(most)))) //nolint:forbidigo // Faults come at random moments.
}

func (c *chaos) write(least int) {
	each(c.proxiedLab, c.histories, func(h *history) error { return h.advance(least) })
}

// state returns the partitions as the steady broker sees them.
func (c *chaos) state() (all []kmsg.MetadataResponseTopicPartition) {
	c.Await("the metadata", func(ctx context.Context) error {
		topic, err := kafka.TopicMetadata(ctx, c.client.Broker(steady), c.all[0].topic)
		all = topic.Partitions
		return err
	})
	slices.SortFunc(all, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	return all
}

// observe waits until every replica is in sync, and notes leaders, replicas, remote segments and local starts.
func (c *chaos) observe() {
	c.T.Helper()
	c.sync()
	c.AwaitFullISRs(c.Brokers())
	for i, got := range c.state() {
		p := c.all[i]
		p.leader, c.replicas[i] = got.Leader, got.Replicas
		c.wantRemote(p, c.remote[i])
		c.Must(c.reaches(p.leader, p, codec.LatestTimestamp, p.end))
		// An upload that has not finished may be deleted.
		uploaded, err := c.offset(c.Ctx, p.leader, p, codec.LatestTieredTimestamp)
		c.Must(err)
		c.remote[i] = slices.DeleteFunc(c.remoteSegments(p), func(base int64) bool { return base > uploaded && !slices.Contains(c.remote[i], base) })
		for _, id := range got.Replicas {
			c.starts[i] = append(c.starts[i], c.segments(id, p)[0])
		}
	}
}

// sync waits until every broker has applied the changes so far.
func (c *chaos) sync() { c.configure(c.all[0].topic, "retention.ms", "-1") }

// assign starts the reassignments that change returns, unless that is nil.
func (c *chaos) assign(change func(i int) []int32) (changed kadm.TopicsSet) {
	var req kadm.AlterPartitionAssignmentsReq
	for i, p := range c.all {
		if replicas := change(i); replicas != nil {
			c.replicas[i] = replicas
			req.Assign(p.topic, p.index, replicas)
			changed.Add(p.topic, p.index)
		}
	}
	if len(req) > 0 {
		c.Await("the reassignment", func(ctx context.Context) error { return cluster.Reassign(ctx, c.Admin(), req) })
	}
	return changed
}

// removeReplicas takes a follower from most partitions.
func (c *chaos) removeReplicas() {
	removed := map[*partition]int32{}
	c.assign(func(i int) []int32 {
		id := c.replicas[i][c.random.IntN(len(c.replicas[i]))]
		if len(c.replicas[i]) < 3 || id == c.all[i].leader {
			return nil
		}
		removed[c.all[i]] = id
		return slices.DeleteFunc(slices.Clone(c.replicas[i]), func(other int32) bool { return other == id })
	})
	for p, id := range removed {
		c.awaitRemoved(id, p)
	}
}

// addReplicas gives every partition three replicas again.
func (c *chaos) addReplicas() {
	c.assign(func(i int) []int32 {
		if len(c.replicas[i]) == 3 {
			return nil
		}
		return append(c.replicas[i], 2+3+4-c.replicas[i][0]-c.replicas[i][1])
	})
}

// electSome requests another leader for half of the partitions. One that is not in sync is not elected.
func (c *chaos) electSome() {
	c.elect(func(i int) int32 {
		if c.random.IntN(2) == 0 {
			return c.replicas[i][0]
		}
		return c.replicas[i][1+c.random.IntN(len(c.replicas[i])-1)]
	})
}

func (c *chaos) elect(leader func(i int) int32) {
	set := c.assign(func(i int) []int32 {
		id := leader(i)
		return append([]int32{id}, slices.DeleteFunc(slices.Clone(c.replicas[i]), func(other int32) bool { return other == id })...)
	})
	c.Await("the election", func(ctx context.Context) error {
		_, err := c.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, set)
		return err
	})
}

func (c *chaos) killBroker(id int32, meanwhile func()) {
	c.addReplicas()
	c.pause(1500 * time.Millisecond)
	c.Node(id).Kill()
	meanwhile()
	c.StartNode(id)
}

// unclean stops a broker, writes on, adds replicas, stops the two others, and lets the first one lead.
func (c *chaos) unclean(id int32) {
	each(c.proxiedLab, c.histories, (*history).endTransactions)
	var lagging []*partition
	for i, p := range c.all {
		if slices.Contains(c.replicas[i], id) {
			lagging = append(lagging, p)
		}
	}
	c.StopNode(id)
	c.sync()
	for i, got := range c.state() {
		c.all[i].leader = got.Leader
	}
	each(c.proxiedLab, c.histories, func(h *history) error {
		h.producers = h.producers[:1] // the others would have sequence numbers that the next leader has not seen
		return h.advance(10)
	})
	others := slices.DeleteFunc([]int32{2, 3, 4}, func(other int32) bool { return other == id })
	if c.random.IntN(3) > 0 {
		for i, p := range c.all {
			if len(c.replicas[i]) == 2 && slices.Contains(lagging, p) {
				c.awaitUploads(p)
			}
		}
		c.configure(c.all[0].topic, "local.retention.ms", "1")
		c.pause(2 * time.Second)
		c.configure(c.all[0].topic, "local.retention.ms", cluster.LongLocalRetention)
	}
	c.addReplicas()
	for _, other := range others {
		c.Must(c.AwaitISR(c.Ctx, other, c.all[0].topic))
	}
	for _, other := range others {
		c.StopNode(other)
	}
	c.StartNode(id)
	c.cuts = map[*partition]cut{}
	for _, p := range lagging {
		c.cuts[p] = cut{to: p.end, remote: c.remoteSegments(p)}
	}
	c.electUnclean(lagging, id)
	for p, lost := range c.cuts {
		lost.from = p.end
		c.cuts[p] = lost
	}
	c.Must(c.StartNodes(c.Ctx))
	c.observe()
	each(c.proxiedLab, c.histories, func(h *history) error { return h.addProducers(c.proxiedLab) })
}

// verify has each broker lead all partitions in turn.
func (c *chaos) verify() {
	c.observe()
	if found := c.damaged(c.all[0].topic); len(found) > 0 {
		c.T.Errorf("tiergate replicas finds %+v", found)
	}
	outcomes, held, excused := map[string]int{}, 0, map[*partition]bool{}
	for i, p := range c.all {
		for _, id := range []int32{2, 3, 4} {
			held += c.logged(id, p, "replica held back")
			d, ok := c.decisions(id, p.topic)[p.index]
			if ok {
				outcomes[d.Outcome]++
			}
		}
		// Kafka's own start can be inside an aborted transaction. One that tiergate gives must not be.
		for _, start := range c.starts[i] {
			if _, aborted := p.spanning(start); aborted > 0 {
				excused[p] = true
				for _, id := range []int32{2, 3, 4} {
					if c.logged(id, p, fmt.Sprintf(`"outcome":"skipped","start":%d,`, start)) > 0 {
						c.T.Errorf("%v: a replica was sent to %d, inside an aborted transaction", p, start)
					}
				}
			}
		}
	}
	for _, id := range []int32{2, 3, 4} {
		c.Await(fmt.Sprint("leader ", id), func(context.Context) error {
			c.elect(func(int) int32 { return id })
			if slices.ContainsFunc(c.state(), func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader != id }) {
				return errors.New("others lead")
			}
			return nil
		})
		c.observe()
		// The leader has then set its log start from the remote log, and could have deleted segments.
		each(c.proxiedLab, c.all, func(p *partition) error { return c.reaches(id, p, codec.LatestTieredTimestamp, 0) })
		each(c.proxiedLab, c.all, func(p *partition) error {
			if start, err := c.offset(c.Ctx, id, p, codec.EarliestTimestamp); err != nil || start != 0 {
				return fmt.Errorf("%v: broker %d has the log start %d: %w", p, id, start, err)
			}
			if c.overruns(p) {
				return c.deliversAround(p, c.cuts[p])
			}
			if excused[p] {
				return c.delivers(p, readUncommitted)
			}
			return errors.Join(c.delivers(p, readUncommitted), c.delivers(p, readCommitted))
		})
	}
	c.observe()
	overrun := slices.DeleteFunc(slices.Clone(c.all), func(p *partition) bool { return !c.overruns(p) })
	c.T.Logf("%d histories; last outcomes %v; %d times held back; %d with Kafka's own start inside an aborted transaction; %d with a remote segment that overruns",
		len(c.all), outcomes, held, len(excused), len(overrun))
}

// overruns reports whether a remote segment of the old leader reaches beyond a cut, and no upload of the new leader
// replaces it. Every broker that reads it then delivers the lost records: see uncleanElections.
func (c *chaos) overruns(p *partition) bool {
	lost, ok := c.cuts[p]
	return ok && slices.ContainsFunc(c.remoteSegments(p), func(base int64) bool { return base <= lost.from && !slices.Contains(lost.remote, base) })
}

// deliversAround is delivers for the offsets that were not lost.
func (c *chaos) deliversAround(p *partition, lost cut) error {
	inside := func(r record) bool { return lost.from <= r.offset && r.offset < lost.to }
	got, err := c.read(p, readUncommitted)
	if got, want := slices.DeleteFunc(got, inside), slices.DeleteFunc(p.want(readUncommitted), inside); err == nil && !slices.Equal(got, want) {
		c.T.Errorf("%v: broker %d delivers unexpected %v, missing %v", p, p.leader, without(got, want), without(want, got))
	}
	return err
}
