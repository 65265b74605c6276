// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/codec"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
	"tiergate/upstream/oracle"
)

// pendingUploadJob runs clients that request one timestamp for every partition of a topic. Each client has its own
// connections, and sends the next request after the response.
type pendingUploadJob struct {
	setting
	shared  *sharedTopic
	clients []*offsetClient

	mu    sync.Mutex
	truth *truth
	begun int // number of the snapshot that was begun last
}

func (j *pendingUploadJob) prepare(context.Context) error {
	j.shared = j.cluster.topics[j.spec.Topic]
	n := j.shared.spec.Partitions
	text := fmt.Sprintf("%d clients, each requests timestamp %d of %d partitions at once, again and again", j.spec.Clients, j.spec.Timestamp, n)
	if j.spec.Every > 0 {
		text += fmt.Sprintf(", with pauses of %s", j.spec.Every)
	}
	operation := fmt.Sprintf("responses for %d partitions", n)
	j.got = j.measure("", text, operation, "from sending a request until its response", closedLoop)
	j.truth = newTruth()
	for i := range j.spec.Clients {
		delay := time.Duration(j.spec.Every) * time.Duration(i) / time.Duration(j.spec.Clients)
		j.clients = append(j.clients, &offsetClient{job: j, gauge: j.got.meter.gauge(), delay: delay})
	}
	return nil
}

func (j *pendingUploadJob) run(ctx context.Context, stop <-chan struct{}) error {
	if err := j.snapshot(ctx); err != nil {
		return fmt.Errorf("the brokers' own state: %w", err)
	}
	g, ctx := errgroup.WithContext(ctx)
	for _, a := range j.clients {
		g.Go(func() error { return a.run(ctx, stop) })
	}
	g.Go(func() error {
		shaken := false
		for pause(ctx, stop, snapshotEvery) {
			shaken = j.snapshotAfter(ctx, shaken) != nil // if brokers are down, the next snapshot follows a gap
		}
		return nil
	})
	return g.Wait()
}

// snapshotEvery is the time between two snapshots of the brokers' own state.
const snapshotEvery = time.Second

func (j *pendingUploadJob) snapshot(ctx context.Context) error {
	return j.snapshotAfter(ctx, false)
}

// snapshotAfter requests the offsets from the brokers directly.
func (j *pendingUploadJob) snapshotAfter(ctx context.Context, shaken bool) error {
	if int64(j.spec.Timestamp) != codec.EarliestPendingUploadTimestamp {
		return nil
	}
	j.mu.Lock()
	j.begun = j.truth.latest + 1
	j.mu.Unlock()
	found, err := kafka.LookUp(ctx, j.cluster.admin, j.spec.Topic, j.shared.spec.Partitions)
	if err != nil {
		return err
	}
	states := make([]oracle.State, len(found))
	for p, k := range found {
		states[p] = oracle.State{
			Local: oracle.Position(k.Local), Start: oracle.Position(k.Start), Tiered: oracle.Position(k.Tiered), Last: oracle.Position(k.Last),
			RemoteStorage: j.shared.spec.Tiered,
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.truth.snapshot(states, shaken)
	return nil
}

// finish compares the responses after the last snapshot.
func (j *pendingUploadJob) finish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	var err error
	for range 2 { // Twice, because the latest snapshot may have begun without completing.
		err = errors.Join(err, kafka.Poll(ctx, "the brokers' own state", j.snapshot))
	}
	if err == nil {
		err = kafka.Poll(ctx, "a comparison after the last election", j.repeat)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.got.add(j.truth.counts, j.truth.notes...)
	if cause := j.clients[0].lastErr; cause != nil && !j.got.meter.begun() {
		j.got.add(report.Counts{}, "no request succeeded: "+cause.Error())
	}
	if err == nil && int64(j.spec.Timestamp) == codec.EarliestPendingUploadTimestamp && j.truth.counts.Responses == 0 && j.got.meter.begun() {
		err = errors.New("no offset was compared")
	}
	return err
}

// repeat requests -6 once more if an election has prevented the last comparison of a partition. It fails until each
// partition has one.
func (j *pendingUploadJob) repeat(ctx context.Context) error {
	if j.uncompared() == nil {
		return nil
	}
	client := j.clients[0]
	client.close() // A response from before the stop may be unread.
	if err := client.exchange(ctx); err != nil {
		return err
	}
	if err := j.snapshot(ctx); err != nil {
		return err
	}
	return j.uncompared()
}

func (j *pendingUploadJob) uncompared() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if n := j.truth.toRepeat(); n > 0 {
		return fmt.Errorf("%d partitions: %w", n, oracle.ErrRepeat)
	}
	return nil
}

func (j *pendingUploadJob) close(context.Context) {
	for _, a := range j.clients {
		a.close()
	}
}

// offsetClient is one client of a pendingUploadJob.
type offsetClient struct {
	job   *pendingUploadJob
	gauge *gauge
	delay time.Duration // before the first request, so that clients do not send at the same time
	conns []*offsetConn
	next  int32 // correlation id
	// lastErr is why the last exchange that was retried had failed.
	lastErr error
}

// offsetConn is a client's connection to one broker, with the request for that broker's partitions.
type offsetConn struct {
	conn    *kafka.Conn
	version int16
	frame   []byte
	// partitions is the number of partitions in the request.
	partitions int
	began      time.Time
	sent       int // the latest snapshot when it was sent
}

func (a *offsetClient) close() {
	for _, c := range a.conns {
		c.conn.Close()
	}
	a.conns = nil
}

// run sends requests until stop. A broken connection is replaced.
func (a *offsetClient) run(ctx context.Context, stop <-chan struct{}) error {
	ctx, cancel := stopContext(ctx, stop)
	defer cancel()
	pause(ctx, stop, a.delay)
	for first := time.Now(); ctx.Err() == nil; {
		err := a.exchange(ctx)
		a.gauge.waited(first, time.Now())
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			a.lastErr = err
			a.gauge.retry()
			a.close()
			pause(ctx, stop, 100*time.Millisecond)
			continue
		case a.job.spec.Every > 0:
			pause(ctx, stop, time.Duration(a.job.spec.Every))
		}
		first = time.Now()
	}
	return nil
}

// exchangeTimeout bounds one exchange, because a restarting broker may not close a connection.
const exchangeTimeout = 20 * time.Second

// exchange sends a request to every leader, and receives the responses.
func (a *offsetClient) exchange(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	if a.conns == nil {
		if err := a.connect(ctx); err != nil {
			return err
		}
	}
	for _, c := range a.conns {
		a.next++
		binary.BigEndian.PutUint32(c.frame[8:], uint32(a.next))
		a.job.mu.Lock()
		c.sent = a.job.truth.latest
		a.job.mu.Unlock()
		c.began = time.Now()
		if err := c.conn.SendBytes(ctx, c.frame); err != nil {
			return err
		}
	}
	for i, c := range a.conns {
		frame, err := c.conn.Receive(ctx)
		if err != nil {
			return err
		}
		if got, want := codec.ResponseCorrelationID(frame), a.next-int32(len(a.conns)-1-i); got != want {
			return fmt.Errorf("response with correlation id %[2]d, want %[1]d", want, got)
		}
		if err := a.received(c, frame, time.Now()); err != nil {
			return err
		}
	}
	return nil
}

// received decodes one response and records its offsets.
func (a *offsetClient) received(c *offsetConn, frame []byte, now time.Time) error {
	resp := kmsg.NewPtrListOffsetsResponse()
	resp.SetVersion(c.version)
	body, err := codec.ResponseBody(frame, codec.Flexible)
	if err == nil {
		err = resp.ReadFrom(frame[body:])
	}
	if err != nil {
		return fmt.Errorf("ListOffsets response v%d: %w", c.version, err)
	}
	if resp.ThrottleMillis > 0 {
		a.gauge.throttle()
	}

	var again error
	failed, count := false, 0
	j := a.job
	j.mu.Lock()
	fail := func(format string, args ...any) {
		failed = true
		if len(j.truth.notes) < 5 {
			j.truth.notes = append(j.truth.notes, fmt.Sprintf(format, args...))
		}
	}
	list := j.truth.window(c.sent, j.begun+1, j.shared.spec.Partitions) // compared with the next snapshot that is begun
	for _, t := range resp.Topics {
		count += len(t.Partitions)
		for _, p := range t.Partitions {
			switch e := kerr.TypedErrorForCode(p.ErrorCode); {
			case p.Partition < 0 || int(p.Partition) >= len(list):
				fail("a response has partition %d of %d", p.Partition, len(list))
			case e == nil:
				list[p.Partition].Add(oracle.Position{Offset: p.Offset, Epoch: p.LeaderEpoch})
			case e.Retriable:
				again = fmt.Errorf("partition %d: %w", p.Partition, e)
			default:
				fail("partition %d: %s", p.Partition, e.Message)
			}
		}
	}
	if count != c.partitions {
		fail("a response has %d partitions, want %d", count, c.partitions)
	}
	j.mu.Unlock()
	switch {
	case failed:
		a.gauge.fail(c.began, now)
	case again != nil:
		return again
	default:
		a.gauge.record(c.began, now, len(frame))
	}
	return nil
}

// connect opens a connection to each leader, through the target.
func (a *offsetClient) connect(ctx context.Context) error {
	leaders, _, err := a.job.leaders(ctx)
	if err != nil {
		return err
	}
	for address, partitions := range leaders {
		req := kafka.ListOffsetsRequest([]string{a.job.spec.Topic}, partitions, int64(a.job.spec.Timestamp))
		conn, err := a.job.dialFor(ctx, address, req)
		if err != nil {
			return err
		}
		frame, _ := conn.Frame(req)
		a.conns = append(a.conns, &offsetConn{conn: conn, version: req.Version, frame: frame, partitions: len(partitions)})
	}
	return nil
}
