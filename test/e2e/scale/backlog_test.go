// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package scale

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"tiergate/loadtest/rig/cluster"
	"tiergate/upstream/monitor/overdue"
)

const (
	// outageTime makes every partition overdue, also for a monitor that has just started.
	outageTime = 3 * time.Minute
	// alertTime is longer than each alert of the uploads needs to fire.
	alertTime = 18 * time.Minute
)

// After an outage, storage takes 1 segment a second, and producers fill 1.25. Each partition's backlog falls while it has
// one of the 10 threads, but that of the leader grows.
func (s *site) testOverload(t *testing.T) {
	const copyTime, segmentEvery, lookEvery = 10 * time.Second, 800 * time.Millisecond, 30 * time.Second
	o := s.create(t, topic{name: "overloaded", partitions: 40, replicas: []int32{overloadedNode}, batch: smallBatch, perSegment: 11})
	o.setCopies(t, cluster.CopyFault{Fails: true})
	o.closeSegments(t, 3)
	o.keepWriting(t, segmentEvery/time.Duration(o.perSegment))
	monitors := s.serve(t, reader, o)
	began := time.Now()
	waitUntil(t.Context(), began.Add(outageTime))
	o.setCopies(t, cluster.CopyFault{Delay: copyTime})
	before := o.backlog()

	var looks sync.WaitGroup
	looks.Go(func() {
		s.each(t, "new runs of --check", func(binary string) (string, error) {
			// The last one ends before the overload does.
			return s.neverClears(t, binary, o, int((alertTime-outageTime-overdueAfter-time.Minute)/lookEvery), lookEvery)
		})
	})
	waitUntil(t.Context(), began.Add(alertTime))
	looks.Wait()
	after := o.backlog()
	t.Logf("the files: at first %v; at last %v", before, after)
	if after.segments <= before.segments {
		t.Fatal("the backlog has not grown")
	}
	s.each(t, "the monitor", func(binary string) (string, error) {
		m := monitors[binary]
		fired, wrong := m.alerts(t.Context(), "TiergateUploadsBehind")
		if slices.Max(m.courseOf(overdue.CatchingUp)) > 0 {
			wrong = errors.Join(wrong, errors.New("want no partition that catches up"))
		}
		tooSlow := m.course(func(c scrape) int { return c.overdueBy(overdue.TooSlow, o) })
		if tooSlow[len(tooSlow)-1] == 0 {
			wrong = errors.Join(wrong, errors.New("want the cause too_slow"))
		}
		return fmt.Sprintf("%s, %v, too slow %v", fired, m, tooSlow), wrong
	})

	o.setCopies(t, cluster.CopyFault{})
	s.each(t, "the monitor after the repair", func(binary string) (string, error) {
		return "storage is fast again", monitors[binary].await(t.Context(), 5, "all partitions on time", func(c scrape) bool {
			return c.in(overdue.OnTime) == int(o.partitions)
		})
	})
	s.expectHealthy(t, o)
}

// neverClears begins some looks at an interval. None may exit with 0.
func (s *site) neverClears(t *testing.T, binary string, o *topic, count int, interval time.Duration) (string, error) {
	codes := make([]int, count)
	wrong := make([]error, count)
	var looks sync.WaitGroup
	for i := range count {
		looks.Go(func() {
			l := s.check(t, binary, reader, []*topic{o})
			codes[i] = l.code
			if l.code != exitLate && l.code != exitCannotTell {
				wrong[i] = fmt.Errorf("look %d: %v, while %v\n%s", i, l, o.backlog(), l.words)
			}
		})
		// The odd part spreads the looks over the broker's cycle of copies.
		waitUntil(t.Context(), time.Now().Add(interval-time.Second*7/10))
	}
	looks.Wait()
	return fmt.Sprint("exit codes ", codes), errors.Join(wrong...)
}

// An outage has left 12 segments in each of 16 partitions, and a copy takes 25 s. So six partitions wait five minutes for
// a thread. A transaction holds back another partition of the same leader.
func (s *site) testRecovery(t *testing.T) {
	shape := topic{name: "recovering", partitions: 16, replicas: []int32{busyNode}, batch: smallBatch, perSegment: 11}
	o := s.create(t, shape)
	o.setCopies(t, cluster.CopyFault{Fails: true})
	o.closeSegments(t, 12)
	shape.name, shape.partitions = "stuck-in-recovery", 1
	stuck := s.create(t, shape)
	stuck.openTransaction(t, 0)
	stuck.closeSegments(t, 1)
	waitUntil(t.Context(), time.Now().Add(outageTime))
	o.setCopies(t, cluster.CopyFault{Delay: 25 * time.Second})
	waitUntil(t.Context(), time.Now().Add(time.Minute))

	before := o.backlog()
	var looks sync.WaitGroup
	looks.Go(func() {
		waitUntil(t.Context(), time.Now().Add(time.Minute))
		s.each(t, "--check beside a stuck partition", func(binary string) (string, error) {
			topics := []*topic{o, stuck}
			l := s.check(t, binary, reader, topics)
			return l.String(), l.judge(topics, map[string]overdue.Cause{stuck.name: overdue.OpenTransaction})
		})
	})
	s.each(t, "--watch", func(binary string) (string, error) { return s.watchRecovery(t, binary, o) })
	looks.Wait()
	after := o.backlog()
	t.Logf("the files: at first %v; at last %v", before, after)
	if after.segments >= before.segments || after.segments == 0 {
		t.Error("want a backlog that falls, and is not gone")
	}
}

// watchRecovery watches until the waiting partitions have had their threads for a minute. After the three minutes that a
// start may take, each partition must be catching up or on time.
func (s *site) watchRecovery(t *testing.T, binary string, o *topic) (seen string, wrong error) {
	const start, length = 3 * time.Minute, 5*time.Minute + 30*time.Second
	ctx, cancel := context.WithTimeout(t.Context(), length)
	defer cancel()
	cmd := s.offsets(ctx, binary, reader, []*topic{o}, "--watch")
	out, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	if err := cmd.Start(); err != nil {
		return "", err
	}
	defer cmd.Wait()

	began := time.Now()
	last, judged := "", 0
	lines := json.NewDecoder(out)
	for {
		table := make([]row, o.partitions)
		for i := range table {
			if err := lines.Decode(&table[i]); err != nil {
				if ctx.Err() == nil || judged == 0 {
					wrong = errors.Join(wrong, fmt.Errorf("the output has ended early: %w", err))
				}
				return seen, wrong
			}
		}
		if now := fmt.Sprint(tally(table)); now != last {
			seen += fmt.Sprintf("\n%3.0f s: %s", time.Since(began).Seconds(), now)
			last = now
		}
		if time.Since(began) < start {
			continue
		}
		judged++
		if slices.ContainsFunc(table, func(r row) bool { return r.State != overdue.CatchingUp && r.State != overdue.OnTime }) {
			wrong = fmt.Errorf("after %v, want all partitions catching up or on time", start)
		}
	}
}
