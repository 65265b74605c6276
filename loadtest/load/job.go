// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"tiergate/internal/program"
	"tiergate/loadtest/report"
)

// job is one workload in one turn. The runner calls each method once, in this order. It calls close even after an
// error.
type job interface {
	// prepare creates topics and clients.
	prepare(ctx context.Context) error
	// run puts load on the target until stop is closed, and then finishes the operations that it has started. ctx is
	// canceled only if the run must stop at once.
	run(ctx context.Context, stop <-chan struct{}) error
	// finish reads every record back and verifies it.
	finish(ctx context.Context) error
	// measured returns the workloads of the report. They do not change after prepare.
	measured() []*measured
	// close closes the clients and deletes what the job created.
	close(ctx context.Context)
}

// figurer is a job with additional figures that cannot be computed from its meter.
type figurer interface {
	figures(w *watch, r *report.Round) map[report.Figure]float64
}

// measured is a workload of the report while it is being measured. It has no rounds yet.
type measured struct {
	workload report.Workload
	meter    *meter

	mu     sync.Mutex // while the job runs
	counts report.Counts
	// notes are the first faults that verification found.
	notes []string
}

// mostNotes bounds the notes of a workload. The first few faults are enough to find their cause.
const mostNotes = 10

// add adds results of the verification.
func (m *measured) add(counts report.Counts, notes ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.counts.Add(counts)
	for _, note := range notes {
		if len(m.notes) < mostNotes && !slices.Contains(m.notes, note) {
			m.notes = append(m.notes, note)
		}
	}
}

// setting has the parameters of a job, and what most jobs have in common.
type setting struct {
	got     *measured
	spec    Workload // with Rate resolved
	phase   string
	turn    *turn
	target  *target
	cluster *cluster
	// number is stamped into every record of this turn. topic is the name for the turn's new topic.
	number uint64
	topic  string
	// begun is closed when the measured time begins.
	begun <-chan struct{}
	// tls is the configuration of clients of a target with TLS.
	tls *tls.Config
}

func (s *setting) measured() []*measured { return []*measured{s.got} }

func (s *setting) finish(context.Context) error { return nil }

// newJob returns the job of a workload.
func newJob(s setting) job {
	switch s.spec.Kind {
	case WorkloadProduce, WorkloadProduceConsume, WorkloadGroupChurn:
		return &recordsJob{setting: s}
	case WorkloadConsume, WorkloadCatchUp:
		return &consumeJob{setting: s}
	case WorkloadConnections, WorkloadAdmin:
		return &clientsJob{setting: s}
	case WorkloadRequests:
		return &requestsJob{setting: s}
	case WorkloadPendingUpload:
		return &pendingUploadJob{setting: s}
	case WorkloadTiering:
		return &tieringJob{setting: s}
	case WorkloadFrames, WorkloadIdle, WorkloadStalled:
		return &framesJob{setting: s}
	case WorkloadProducerPerfTest, WorkloadConsumerPerfTest:
		return &perfTestJob{setting: s}
	}
	panic("no job for kind " + string(s.spec.Kind)) // Parse has checked the kind
}

// measure returns a new measured.
func (s *setting) measure(suffix, text, operation, latency string, l loop) *measured {
	return &measured{
		workload: report.Workload{
			Name: s.spec.Name + suffix, Kind: string(s.spec.Kind), Phase: s.phase, Text: text, Operation: operation, Latency: latency,
			Paced: s.spec.paced(),
		},
		meter: newMeter(l),
	}
}

// paced reports whether the scenario sets the speed of the workload, so that its throughput says nothing about a target.
func (w *Workload) paced() bool {
	pauses := w.Kind == WorkloadTiering || w.Kind == WorkloadPendingUpload && w.Every > 0
	readsSlowly := w.ConsumeRate > 0 && (w.Kind == WorkloadConsume || w.Kind == WorkloadCatchUp)
	return w.Rate > 0 || pauses || readsSlowly
}

// loop returns openLoop if the workload has a rate, and closedLoop otherwise.
func (s *setting) loop() loop {
	if s.spec.Rate > 0 {
		return openLoop
	}
	return closedLoop
}

// pace returns the pace of client i of n, or nil in a closed loop.
func (s *setting) pace(m *meter, start time.Time, i, n int) *pace {
	if s.spec.Rate <= 0 {
		return nil
	}
	p := newPace(start, s.spec.Rate, i, n)
	p.ended = m.ended
	return p
}

// finishTimeout bounds the time to finish the operations in flight. While records are read back, it bounds the time
// without a new record.
const finishTimeout = 2 * time.Minute

var errStalled = fmt.Errorf("no record arrived for %v", finishTimeout)

// untilStalled returns a context that ends when progressed was not called for finishTimeout.
func untilStalled(ctx context.Context) (_ context.Context, progressed, cancel func()) {
	ctx, end := context.WithCancelCause(ctx)
	timer := time.AfterFunc(finishTimeout, func() { end(errStalled) })
	return ctx, func() { timer.Reset(finishTimeout) }, func() {
		timer.Stop()
		end(nil)
	}
}

// recordsJob produces to a new topic, consumes it meanwhile if the workload does, and reads all
// records back.
type recordsJob struct {
	setting
	ledger    *ledger
	producers []*producer
	consumers []*consumer
	group     *group
	reading   []*reading
	sent      *measured // got is nil if nothing is consumed meanwhile
}

func (j *recordsJob) measured() []*measured {
	if j.got != nil {
		return []*measured{j.sent, j.got}
	}
	return []*measured{j.sent}
}

func (j *recordsJob) prepare(ctx context.Context) error {
	w := &j.spec
	if err := j.cluster.createTopic(ctx, Topic{Name: j.topic, Partitions: w.Partitions, Replicas: w.Replicas, Configs: w.Configs}); err != nil {
		return err
	}
	j.ledger = newLedger(j.number)
	j.ledger.mayLose = w.Acks == AcksNone
	j.ledger.mayDouble = !w.Idempotent || w.Kind == WorkloadGroupChurn
	since := "from when a record was due until it was acknowledged"
	if w.Rate <= 0 {
		since = "from when a record was passed to the client until it was acknowledged"
	}
	j.sent = j.measure("", w.produceText(), "records", since, j.loop())
	for i := range w.Clients {
		p, err := newProducer(ctx, w, j.target.access(), j.topic, i, j.ledger, j.sent.meter.gauge())
		if err != nil {
			return err
		}
		if j.cluster.budget != nil {
			p.budget = j.cluster.budget
			p.allowance = j.turn.allowance(w)
		}
		j.producers = append(j.producers, p)
	}
	if w.Kind == WorkloadProduceConsume {
		j.got = j.measure("-consumed", w.consumeText(), "records", "from when a record was due until a consumer received it", j.loop())
		j.got.meter.source = j.sent.meter
		j.got.meter.backlog = w.ConsumeRate > 0
		return j.consume(j.got.meter)
	}
	if w.Kind == WorkloadGroupChurn {
		j.got = j.measure("-consumed", w.churnText(), "records", "from when a record was due until a member of the group received it", j.loop())
		j.got.meter.source = j.sent.meter
		j.reading = []*reading{newReading(j.ledger)}
		j.group = &group{spec: w, at: j.target.access(), topic: j.topic, reading: j.reading[0], gauge: j.got.meter.gauge()}
	}
	return nil
}

// consume connects consumers from the start of the topic.
func (j *recordsJob) consume(m *meter) error {
	n := min(j.spec.Consumers, j.spec.Partitions)
	for i := range n {
		r := newReading(j.ledger)
		c, err := newConsumer(&j.spec, j.target.access(), j.topic, mineOf(j.spec.Partitions, i, n), nil, r, m.gauge())
		if err != nil {
			return err
		}
		c.timed = j.spec.Kind == WorkloadProduceConsume
		j.reading, j.consumers = append(j.reading, r), append(j.consumers, c)
	}
	return nil
}

func (j *recordsJob) run(ctx context.Context, stop <-chan struct{}) error {
	g, ctx := errgroup.WithContext(ctx)
	start := time.Now()
	for i, p := range j.producers {
		g.Go(func() error { return p.run(ctx, stop, j.pace(j.sent.meter, start, i, len(j.producers))) })
	}
	for _, c := range j.consumers {
		g.Go(func() error { return c.run(ctx, stop, nil) })
	}
	if j.group != nil {
		g.Go(func() error { return j.group.run(ctx, stop) })
	}
	return g.Wait()
}

func (j *recordsJob) finish(ctx context.Context) error {
	flushing, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	var flushed []error
	for _, p := range j.producers {
		flushed = append(flushed, p.flush(flushing))
		if err := p.failure(); err != nil { // counted as an error; it may be in the log or not
			j.sent.add(report.Counts{}, err.Error())
		}
	}
	if j.spec.Kind == WorkloadProduce {
		if err := j.consume(newMeter(closedLoop)); err != nil {
			return err
		}
	}
	return errors.Join(errors.Join(flushed...), j.verify(ctx))
}

// verify reads the topic to its end, and compares the records with the ledger.
func (j *recordsJob) verify(ctx context.Context) error {
	ends, err := j.cluster.endOffsets(ctx, j.topic)
	if err != nil {
		return err
	}
	var g errgroup.Group // without a context: one failure does not stop the others
	for _, c := range j.consumers {
		g.Go(func() error { return c.until(ctx, ends) })
	}
	if j.group != nil {
		g.Go(func() error { return j.group.finish(ctx) })
	}
	// If reading failed, the unread records do not count as lost. The error says how far the reading got.
	err, x := g.Wait(), whole
	if err != nil {
		x = partial
		if j.group != nil { // members may have gaps
			j.ledger.mayLose = true
		}
	}
	j.sent.add(report.Counts{Sent: j.ledger.sent()})
	for i, r := range j.reading {
		mine := all
		if j.group == nil {
			mine = func(p int32) bool { return int(p)%len(j.reading) == i }
		}
		j.sent.add(r.result(x, mine), r.faults()...)
	}
	return err
}

func (j *recordsJob) close(ctx context.Context) {
	for _, p := range j.producers {
		p.client.Close()
		if p.allowance != nil {
			j.cluster.charged[j.topic] += p.allowance.taken * j.spec.recordCost()
		}
	}
	for _, c := range j.consumers {
		c.client.Close()
	}
	if j.group != nil {
		j.group.close()
	}
	j.cluster.deleteTopics(ctx, j.topic) // the next turn uses a new topic
}

// consumeJob reads a shared topic whose records are known, over and over.
type consumeJob struct {
	setting
	shared    *sharedTopic
	ends      map[int32]int64
	consumers []*consumer
}

func (j *consumeJob) prepare(ctx context.Context) error {
	j.shared = j.cluster.topics[j.spec.Topic]
	j.ends = j.shared.ends
	if j.spec.Kind == WorkloadCatchUp {
		var err error
		if j.ends, err = j.shared.localStarts(ctx, j.cluster); err != nil {
			return err
		}
	}
	j.got = j.measure("", j.spec.readText(j.shared.spec), "records", "", closedLoop)
	n := min(j.spec.Clients, j.shared.spec.Partitions)
	for i := range n {
		c, err := newConsumer(&j.spec, j.target.access(), j.spec.Topic, mineOf(j.shared.spec.Partitions, i, n), j.shared.starts,
			newReading(j.shared.ledger), j.got.meter.gauge())
		if err != nil {
			return err
		}
		j.consumers = append(j.consumers, c)
	}
	return nil
}

func (j *consumeJob) run(ctx context.Context, stop <-chan struct{}) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, c := range j.consumers {
		g.Go(func() error {
			return c.run(ctx, stop, func() {
				if c.at(j.ends) {
					j.take(c)
					c.rewind(j.shared.starts, newReading(j.shared.ledger))
				}
			})
		})
	}
	return g.Wait()
}

// take adds what a consumer has read so far to the result. A record counts as missing only if a later one has arrived.
func (j *consumeJob) take(c *consumer) {
	counts := c.reading.result(partial, func(p int32) bool { return slices.Contains(c.mine, p) })
	j.got.add(counts, c.reading.faults()...)
}

// finish reads to the end once more, to notice records that never arrive.
func (j *consumeJob) finish(ctx context.Context) error {
	var g errgroup.Group // without a context: one failure does not stop the others
	for _, c := range j.consumers {
		g.Go(func() error {
			defer j.take(c)
			return c.until(ctx, j.ends)
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	if j.got.counts.Received == 0 {
		return errors.New("no record was read")
	}
	return nil
}

func (j *consumeJob) close(context.Context) {
	for _, c := range j.consumers {
		c.client.Close()
	}
}

// produceText describes the producers in one line.
func (w *Workload) produceText() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s, records of %s, %d partitions, acks %s, batches of up to %s", program.Count(w.Clients, "producer"), w.RecordSize, w.Partitions, w.Acks, w.Batch)
	if w.Linger > 0 {
		fmt.Fprintf(&b, ", linger %s", w.Linger)
	}
	if w.Compression != "none" {
		fmt.Fprintf(&b, ", %s", w.Compression)
	}
	if w.Keys > 0 {
		fmt.Fprintf(&b, ", %d keys", w.Keys)
	}
	if w.Idempotent {
		b.WriteString(", idempotent")
	}
	if w.Transaction > 0 {
		fmt.Fprintf(&b, ", transactions of %d records, %.0f %% aborted", w.Transaction, 100*w.AbortShare)
	}
	if w.Rate > 0 {
		fmt.Fprintf(&b, ", %.0f records/s in all (open loop)", w.Rate)
	} else {
		fmt.Fprintf(&b, ", as fast as possible with %d records in flight each", w.InFlight)
	}
	return b.String()
}

func (w *Workload) consumeText() string {
	text := fmt.Sprintf("%s of the same records", program.Count(w.Consumers, "consumer"))
	if w.ConsumeRate > 0 {
		text += fmt.Sprintf(", slow: %.0f records/s each", w.ConsumeRate)
	}
	return text
}

func (w *Workload) churnText() string {
	return fmt.Sprintf("a group of %d members, one of which is replaced by a new one every %s", w.Consumers, w.every())
}

func (w *Workload) readText(t Topic) string {
	text := fmt.Sprintf("%s of topic %s from its start, over and over: %d records of %s in %d partitions", program.Count(w.Clients, "reader"), t.Name, t.Records, t.RecordSize, t.Partitions)
	if w.Kind == WorkloadCatchUp {
		text += ", the part that only remote storage has"
	}
	if w.ConsumeRate > 0 {
		text += fmt.Sprintf(", slow: %.0f records/s each", w.ConsumeRate)
	}
	return text
}
