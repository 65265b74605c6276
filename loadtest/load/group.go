// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

// group is a consumer group whose members leave and join.
type group struct {
	spec    *Workload
	at      access
	topic   string
	reading *reading
	gauge   *gauge
	// changed is set once run has replaced a member.
	changed bool

	mu      sync.Mutex
	members []*member
}

type member struct {
	consumer
	cancel context.CancelFunc
	done   chan struct{}
	err    error
}

// every is the time between two changes of the members.
func (w *Workload) every() Duration {
	if w.Every > 0 {
		return w.Every
	}
	return Duration(3 * time.Second)
}

// run starts the members. From the first record until stop, it repeatedly replaces a member by a new one. finish
// ends the members.
func (g *group) run(ctx context.Context, stop <-chan struct{}) error {
	for range g.spec.Consumers {
		if err := g.join(); err != nil {
			return err
		}
	}
	for pause(ctx, stop, time.Duration(g.spec.every())) {
		// Each member that joins a new group restarts group.initial.rebalance.delay.ms, so the group might never form.
		if !g.gauge.hasSucceeded() {
			continue
		}
		if err := g.leave(ctx); err != nil {
			return err
		}
		if err := g.join(); err != nil {
			return err
		}
		g.changed = true
	}
	return nil
}

// join adds a member.
func (g *group) join() error {
	opts := append(baseOptions(g.at), g.spec.consumerOptions()...)
	client, err := kgo.NewClient(append(opts,
		kgo.ConsumerGroup(g.topic), kgo.ConsumeTopics(g.topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.SessionTimeout(10*time.Second), kgo.HeartbeatInterval(500*time.Millisecond), kgo.AutoCommitInterval(time.Second),
		kgo.WithHooks(hooks{g.gauge}),
	)...)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	m := &member{cancel: cancel, done: make(chan struct{})}
	m.consumer = consumer{topic: g.topic, client: client, gauge: g.gauge, reading: g.reading, timed: true, next: make(map[int32]int64)}
	g.mu.Lock()
	g.members = append(g.members, m)
	g.mu.Unlock()
	go func() {
		defer close(m.done)
		m.err = m.run(ctx, nil, nil)
	}()
	return nil
}

// leave ends the oldest member, which commits and leaves the group.
func (g *group) leave(ctx context.Context) error {
	g.mu.Lock()
	m := g.members[0]
	g.members = g.members[1:]
	g.mu.Unlock()
	return m.end(ctx)
}

func (m *member) end(ctx context.Context) error {
	m.cancel()
	<-m.done
	_ = m.client.LeaveGroupContext(ctx) // if the coordinator is down, the member times out
	m.client.Close()
	return m.err
}

// finish waits until all acknowledged records have arrived, or none arrives any more, and ends the
// members.
func (g *group) finish(ctx context.Context) error {
	ctx, progressed, cancel := untilStalled(ctx)
	defer cancel()
	before := int64(0)
	for missing := g.reading.missing(); missing > 0; missing = g.reading.missing() {
		if missing != before {
			progressed()
		}
		before = missing
		if !pause(ctx, nil, 50*time.Millisecond) {
			return fmt.Errorf("the group did not receive %d records: %w", missing, context.Cause(ctx))
		}
	}
	g.mu.Lock()
	members := g.members
	g.members = nil
	g.mu.Unlock()
	var all errgroup.Group
	for _, m := range members {
		all.Go(func() error { return m.end(ctx) })
	}
	return all.Wait()
}

func (g *group) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range g.members {
		m.cancel()
		m.client.Close()
	}
}
