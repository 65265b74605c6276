// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/load/budget"
)

const (
	// partitionOverhead is the disk space of an empty partition: a block each for its directory, its indexes and its
	// small files, and its records in the metadata log.
	partitionOverhead = 32 << 10
	// transactionOverhead is the disk space of a transaction's records in __transaction_state.
	transactionOverhead = 1 << 10
	// turnStartup is the planned time for connecting, during which producers with a rate already write.
	turnStartup = time.Second
	// leastAllowance is the least that a workload without a fixed rate gets for one turn.
	leastAllowance = 512 << 10
	// slowestRate is the fewest records a second to which a workload is slowed down, so that a pause of 100 ms still shows.
	slowestRate = 10
	// slowestTransaction is the longest time that a producer may need for a transaction because it is slowed down.
	slowestTransaction = 10 * time.Second
)

// demand is what a scenario writes to one cluster, before replication.
type demand struct {
	// bytes is the least with which the scenario can work. It is a float, because a rate may be of any size.
	bytes float64
	// deleted is the part of bytes that goes to topics which are deleted at the end of their turn.
	deleted float64
	// unbounded is the number of turns of workloads that write as much as they are allowed to.
	unbounded int
	// replicas has the replication factors of the topics, which may be clusterDefault.
	replicas []int
}

// demandOn returns what the scenario writes to a cluster that has these shared topics.
func (s *Scenario) demandOn(cluster string, topics []Topic) demand {
	d := s.demandOfPhases(cluster, s.Phases)
	for _, t := range topics {
		records := float64(t.Records)
		if t.Uploaded { // The flow also runs while the run waits for the uploads.
			records += float64(t.Flow) * uploadTimeout.Seconds()
		}
		if t.Copied {
			records += float64(t.Flow) * copyTimeout.Seconds()
		}
		d.bytes += float64(t.Partitions)*partitionOverhead + records*float64(t.RecordSize+recordOverhead)
		d.replicas = append(d.replicas, t.Replicas)
	}
	return d
}

// demandOfPhases returns what workloads and the flows of shared topics write to a cluster during some phases.
func (s *Scenario) demandOfPhases(cluster string, phases []Phase) demand {
	var d demand
	for _, p := range phases {
		d.bytes += s.flowDuring(float64((p.Rounds+p.Counting)*s.turns(&p)) * p.turnSeconds())
		for _, t := range s.Targets {
			if t.Cluster != cluster || !slices.Contains(p.Targets, t.Name) {
				continue
			}
			for _, w := range p.workloadsOn(t.Name) {
				d.addWorkload(&p, &w, p.Rounds+p.Counting)
			}
		}
	}
	return d
}

// flowDuring returns what the flows of all shared topics write in some seconds.
func (s *Scenario) flowDuring(seconds float64) (bytes float64) {
	for _, t := range s.Topics {
		bytes += float64(t.Flow) * seconds * float64(t.RecordSize+recordOverhead)
	}
	return bytes
}

// turnSeconds returns the planned time of a turn.
func (p *Phase) turnSeconds() float64 {
	return turnStartup.Seconds() + time.Duration(p.WarmUp).Seconds() + time.Duration(p.Duration).Seconds()
}

// demandOfTurn returns what the workloads of one turn write.
func (p *Phase) demandOfTurn(target string) demand {
	var d demand
	for _, w := range p.workloadsOn(target) {
		d.addWorkload(p, &w, 1)
	}
	return d
}

// addWorkload adds some rounds of a workload on one target.
func (d *demand) addWorkload(p *Phase, w *Workload, rounds int) {
	var turn float64
	switch {
	case w.Kind == WorkloadTiering:
		changes := 1 + p.turnSeconds()/freshThrough.Seconds()
		d.bytes += float64(rounds) * float64(w.Clients) * changes * partitionOverhead
	case !w.Kind.produces():
		return
	case w.unbounded():
		turn = float64(w.Partitions)*partitionOverhead + float64(w.leastRecords(p))*float64(w.Clients)*float64(w.recordCost())
		d.unbounded += rounds
	default:
		records := float64(w.Clients)*w.warmUpRecords(p) + w.Rate*time.Duration(p.Duration).Seconds()
		turn = float64(w.Partitions)*partitionOverhead + records*float64(w.recordCost())
	}
	d.bytes += float64(rounds) * turn
	d.deleted += float64(rounds) * turn
	d.replicas = append(d.replicas, w.Replicas)
}

// unbounded reports whether the rate of a workload is unknown before the run.
func (w *Workload) unbounded() bool { return w.Rate <= 0 || w.RateOf != nil }

// recordCost returns the most disk space that a record takes in one replica. Compression is not counted on.
func (w *Workload) recordCost() int64 {
	cost := int64(w.RecordSize) + recordOverhead
	if w.Transaction > 0 { // At worst, each record has a partition and so a marker of its own.
		cost += recordOverhead + transactionOverhead/int64(w.Transaction)
	}
	return cost
}

// leastRecords returns the smallest allowance of a producer. Its warm-up must have room for a whole transaction.
func (w *Workload) leastRecords(p *Phase) int64 {
	least := max(leastAllowance/w.recordCost()/int64(w.Clients), warmUpDivisor*int64(w.Transaction+1))
	if !p.hasEvents() {
		return least
	}
	rate := max(slowestRate/float64(w.Clients), float64(w.Transaction)/slowestTransaction.Seconds())
	// The second half is for the warm-up, the head start and the reserve.
	return max(least, int64(2*rate*time.Duration(p.Duration).Seconds()))
}

// warmUpRecords returns how many records a producer with a rate may send before the measured time.
func (w *Workload) warmUpRecords(p *Phase) float64 {
	seconds := turnStartup.Seconds() + time.Duration(p.WarmUp).Seconds()
	return max(math.Ceil(w.Rate*seconds/float64(w.Clients)), float64(w.Transaction+1))
}

// limitWrites gives an existing cluster its budget, and announces it. It returns an error if the scenario does not fit.
func (r *runner) limitWrites(ctx context.Context, c *cluster, topics []Topic) error {
	d := r.Scenario.demandOn(c.spec.Name, topics)
	if c.spec.Kind != ClusterExisting || len(d.replicas) == 0 {
		return nil
	}
	defer r.waitingFor("the free space of cluster " + c.spec.Name)()
	nodes, err := c.nodes(ctx)
	if err != nil {
		return err
	}
	brokers := make(map[int32]kmsg.Requestor)
	for nodeID := range nodes {
		brokers[nodeID] = c.admin.Broker(int(nodeID))
	}
	room := budget.ReadRoom(ctx, brokers)
	if ctx.Err() != nil {
		return ctx.Err()
	}

	windows := r.Scenario.windows(c.spec.Name, c.deleteDelay)
	request := budget.Request{
		Need: wholeBytes(d.bytes), Peak: wholeBytes(d.peak(windows)), Limit: int64(r.WriteLimit), Replicas: c.mostReplicas(d, len(nodes)),
	}
	halt := func(reason error) { r.halt(haltError{fmt.Errorf("cluster %s: %w", c.spec.Name, reason)}) }
	if c.budget, err = budget.New(room, request, halt); err != nil {
		return err
	}
	r.remark("on cluster %s, %s", c.spec.Name, c.budget)
	r.planReuse(c, d, windows)
	r.watching.Go(func() { c.budget.Watch(ctx, r.Progress.Say) })
	return nil
}

// wholeBytes converts a size that may be too large for an integer.
func wholeBytes(size float64) int64 { return int64(min(size, 1<<62)) }

// divideBudgets sets the bonus of each cluster for the first of the remaining phases. What earlier phases have not used
// goes to the later ones, and all turns of a phase get the same.
func (r *runner) divideBudgets(remaining []Phase) {
	for name, c := range r.clusters {
		d := r.Scenario.demandOfPhases(name, remaining)
		c.rest = d
		if c.budget == nil || d.unbounded == 0 {
			continue
		}
		c.bonus = max(d.bonus(c.budget.Left()), c.leastBonus)
	}
}

// bonus divides what the demand leaves of some bytes among its turns of unbounded workloads. A tenth is kept for
// producers with a rate, which write more if a turn ends late.
func (d demand) bonus(bytes int64) int64 {
	surplus := max(0, bytes-wholeBytes(d.bytes))
	return surplus / 10 * 9 / int64(d.unbounded)
}

// mostReplicas returns the highest replication factor of a demand. An unknown default counts as one on every broker.
func (c *cluster) mostReplicas(d demand, brokers int) int {
	most := max(1, slices.Max(d.replicas))
	switch {
	case !slices.Contains(d.replicas, clusterDefault):
		return most
	case c.defaultReplicas > 0:
		return max(most, c.defaultReplicas)
	}
	return max(most, brokers)
}

// haltError is why a budget has ended the run.
type haltError struct{ error }
