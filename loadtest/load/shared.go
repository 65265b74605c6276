// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/tierlog"
)

// sharedTopic is one of Scenario.Topics on one cluster.
type sharedTopic struct {
	spec   Topic
	ledger *ledger
	// starts and ends are the offsets after the records were produced.
	starts, ends map[int32]int64

	// These fields belong to the flow, which is the producer of Topic.Flow and, on a simulated cluster, the uploads.
	stop     chan struct{}
	flowing  errgroup.Group
	giveUp   func() // ends a flow that does not come to an end by itself
	producer *producer
}

// createShared creates a topic, fills it, and starts its flow.
func (c *cluster) createShared(ctx context.Context, spec Topic, number uint64) error {
	t := &sharedTopic{spec: spec, ledger: newLedger(number), stop: make(chan struct{}), starts: make(map[int32]int64)}
	if err := c.createTopic(ctx, spec); err != nil {
		return err
	}
	c.topics[spec.Name] = t
	if err := t.fill(ctx, c); err != nil {
		return fmt.Errorf("fill topic %s: %w", spec.Name, err)
	}
	var err error
	if t.ends, err = c.endOffsets(ctx, spec.Name); err != nil {
		return err
	}
	for p := range int32(spec.Partitions) {
		t.starts[p] = 0
	}
	// The flow starts before awaitUpload, because its records may be needed to close the segments.
	if err := t.flow(c); err != nil {
		return fmt.Errorf("flow of topic %s: %w", spec.Name, err)
	}
	if spec.Uploaded {
		return t.awaitUpload(ctx, c)
	}
	return nil
}

// workload returns the settings of the topic's producer.
func (t *sharedTopic) workload() *Workload {
	w := defaults[Workload]()
	w.Partitions = t.spec.Partitions
	w.RecordSize = t.spec.RecordSize
	w.InFlight = 5000
	w.Batch = max(w.Batch, t.spec.RecordSize+4096)
	if limit := t.spec.largestBatch; limit > 0 {
		w.Batch = min(w.Batch, limit)
	}
	return &w
}

// fill produces the records, the same number in every partition.
func (t *sharedTopic) fill(ctx context.Context, c *cluster) error {
	if t.spec.Records == 0 {
		return nil
	}
	w := t.workload()
	w.InFlight = min(w.InFlight, t.spec.Records)
	p, err := newProducer(ctx, w, c.access(), t.spec.Name, 0, t.ledger, newMeter(closedLoop).gauge())
	if err != nil {
		return err
	}
	defer p.client.Close()
	p.budget = c.budget
	p.burst = max(1, min(p.burst, int64(t.spec.Records/t.spec.Partitions)))
	for range t.spec.Records {
		if p.one(ctx, nil, nil) == nil {
			return ctx.Err()
		}
	}
	return errors.Join(p.flush(ctx), p.failure())
}

// uploadTimeout covers Kafka's defaults: brokers upload every 30 s, and delete local segments every 5 minutes.
const uploadTimeout = 7 * time.Minute

// awaitUpload waits until every partition has records that are in remote storage only.
func (t *sharedTopic) awaitUpload(ctx context.Context, c *cluster) error {
	if c.sim != nil {
		return t.upload(c, 0)
	}
	ctx, cancel := context.WithTimeout(ctx, uploadTimeout)
	defer cancel()
	for stop := make(chan struct{}); ; {
		local, err := t.localStarts(ctx, c)
		if err != nil {
			return err
		}
		waiting := 0
		for p := range int32(t.spec.Partitions) {
			if t.ends[p] > 0 && local[p] == 0 {
				waiting++
			}
		}
		if waiting == 0 {
			return nil
		}
		if !pause(ctx, stop, 200*time.Millisecond) {
			return fmt.Errorf("topic %s: %d partitions still have all their records on the broker's disk: %w", t.spec.Name, waiting, ctx.Err())
		}
	}
}

// copyTimeout covers several rounds of Kafka's uploads, which by default begin every 30 s.
const copyTimeout = 3 * time.Minute

// awaitCopies waits for the topics with Topic.Copied that a workload uses. If a topic gets no uploads, the other
// figures are still worth having, so the run is only incomplete.
func (r *runner) awaitCopies(ctx context.Context, c *cluster, topics []Topic) error {
	for _, t := range topics {
		if !t.Copied || !r.Scenario.hasWorkload(func(w Workload) bool { return w.Topic == t.Name }) {
			continue
		}
		done := r.waitingFor("the brokers to upload a segment of each partition of topic " + t.Name + "; by default, they do that every 30 s")
		err := c.topics[t.Name].awaitCopy(ctx, c)
		done()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			r.note(oneLine(fmt.Sprintf("topic %s was tested without its uploads: %v", t.Name, err)))
		}
	}
	return nil
}

// awaitCopy waits until every partition has a segment in remote storage.
func (t *sharedTopic) awaitCopy(ctx context.Context, c *cluster) error {
	switch {
	case t.spec.noCopy != nil:
		return t.spec.noCopy
	case c.sim != nil:
		return t.upload(c, 0)
	}
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	for {
		found, err := kafka.ListOffsets(ctx, c.admin, []string{t.spec.Name}, mineOf(t.spec.Partitions, 0, 1), codec.LatestTieredTimestamp)
		waiting := t.spec.Partitions
		for _, at := range found[t.spec.Name] {
			if at.Offset >= 0 {
				waiting--
			}
		}
		if waiting == 0 {
			return nil
		}
		if !pause(ctx, nil, 500*time.Millisecond) {
			if err != nil && !errors.Is(err, ctx.Err()) {
				return err
			}
			return fmt.Errorf("not every partition had an upload after %v; \"tiergate offsets\" shows whether uploads are late", copyTimeout)
		}
	}
}

// The last simActive records of a simulated log are not uploaded, and the last simLocal records are local.
const (
	simActive = 5
	simLocal  = 20
)

// upload advances the uploads of the simulated logs. Turn 0 covers all partitions, and each later turn covers every
// fourth.
func (t *sharedTopic) upload(c *cluster, turn int) error {
	for p := range int32(t.spec.Partitions) {
		if turn > 0 && int(p)%4 != turn%4 {
			continue
		}
		err := c.sim.Update(t.spec.Name, p, func(l *tierlog.Log) {
			l.Upload(l.LogEnd() - simActive - 1)
			l.DeleteLocal(l.LogEnd() - simLocal)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// flow appends records until close.
func (t *sharedTopic) flow(c *cluster) error {
	if t.spec.Flow == 0 {
		return nil
	}
	ctx, giveUp := context.WithCancel(context.Background())
	t.giveUp = giveUp
	w := t.workload()
	w.InFlight = max(1000, t.spec.Flow)
	p, err := newProducer(ctx, w, c.access(), t.spec.Name, 1, t.ledger, newMeter(openLoop).gauge())
	if err != nil {
		return err
	}
	p.budget = c.budget
	p.burst = 1
	t.producer = p
	t.flowing.Go(func() error {
		defer p.client.Close()
		return p.run(ctx, t.stop, newPace(time.Now(), float64(t.spec.Flow), 0, 1))
	})
	if c.sim == nil || !t.spec.Tiered {
		return nil
	}
	t.flowing.Go(func() error {
		for turn := 1; pause(ctx, t.stop, 50*time.Millisecond); turn++ {
			if err := t.upload(c, turn); err != nil {
				return err
			}
		}
		return nil
	})
	return nil
}

// close ends the flow.
func (t *sharedTopic) close() error {
	close(t.stop)
	ended := make(chan error, 1)
	go func() { ended <- t.flowing.Wait() }()
	if err := finishWithin(finishTimeout, ended, t.giveUp); err != nil {
		return fmt.Errorf("flow of topic %s: %w", t.spec.Name, err)
	}
	return nil
}

// flowFailure returns the error of the first record of the flow that has failed, or nil.
func (t *sharedTopic) flowFailure() error {
	if t.producer == nil {
		return nil
	}
	return t.producer.failure()
}

// localStarts returns the first offsets that are on the brokers' disks.
func (t *sharedTopic) localStarts(ctx context.Context, c *cluster) (map[int32]int64, error) {
	found, err := kafka.ListOffsets(ctx, c.admin, []string{t.spec.Name}, mineOf(t.spec.Partitions, 0, 1), codec.EarliestLocalTimestamp)
	m := make(map[int32]int64)
	for p, at := range found[t.spec.Name] {
		m[p] = at.Offset
	}
	return m, err
}
