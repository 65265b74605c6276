// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package scale

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"tiergate/loadtest/rig/cluster"
	"tiergate/upstream/monitor/overdue"
)

// An age costs a batch, and each upload makes it unknown again. These many of 500 partitions must have one at some time.
// The default budget pays for about 14 large batches a minute.
const someAges, mostAges = 100, 450

// healthy creates a topic whose segments close at evenly spread times, and appends a batch to it at an interval.
func (s *site) healthy(t *testing.T, shape topic, interval time.Duration) *topic {
	o := s.create(t, shape)
	o.stagger(t)
	o.keepWriting(t, interval)
	return o
}

// A healthy leader has 500 partitions whose batches are so large that the budget pays for few of them. Each monitor and
// each look selects one such topic.
func (s *site) testLargeBatches(t *testing.T) {
	leader := []int32{largeNode}
	hourly := s.healthy(t, topic{name: "hourly", partitions: 500, replicas: leader, batch: largeBatch}, time.Second/5)
	var cases sync.WaitGroup
	defer cases.Wait()
	cases.Go(func() { t.Run("monitor by time", func(t *testing.T) { s.watchHealthy(t, hourly, someAges) }) })
	cases.Go(func() {
		t.Run("monitor by size", func(t *testing.T) {
			s.watchHealthy(t, s.healthy(t, topic{name: "sized", partitions: 500, replicas: leader, batch: largeBatch, perSegment: 3}, time.Second), someAges)
		})
	})
	cases.Go(func() {
		t.Run("monitor of 300 kB", func(t *testing.T) {
			s.watchHealthy(t, s.healthy(t, topic{name: "medium", partitions: 500, replicas: leader, batch: mediumBatch}, time.Second/5), mostAges)
		})
	})
	cases.Go(func() {
		t.Run("check", func(t *testing.T) {
			waitUntil(t.Context(), time.Now().Add(time.Minute)) // Some segments close meanwhile.
			for range 2 {
				s.expectHealthy(t, hourly)
				s.expectHealthyWithoutRead(t, hourly)
			}
		})
	})
	cases.Go(func() {
		t.Run("ages with a larger budget", func(t *testing.T) {
			m := startMonitor(t, s.binaries[0], s.config(reader, []*topic{hourly})+"  fetch_budget: 64MiB\n")
			wrong := m.await(t.Context(), 10, "most ages", func(c scrape) bool { return c.ages >= mostAges })
			t.Log(m.ages())
			must(t, wrong)
		})
	})
	t.Run("transactions", func(t *testing.T) { s.testTransactionsBeside(t, hourly) })
}

// watchHealthy requires verdicts after the three minutes that a start may take, ages, and no alert.
func (s *site) watchHealthy(t *testing.T, o *topic, wantedAges int) {
	monitors := s.serve(t, reader, o)
	waitUntil(t.Context(), time.Now().Add(alertTime))
	t.Logf("the files: %v", o.backlog())
	s.each(t, "the verdicts", func(binary string) (string, error) {
		m := monitors[binary]
		fired, wrong := m.alerts(t.Context(), "")
		if slices.Max(m.courseOf(overdue.Overdue)) > 0 {
			wrong = errors.Join(wrong, errors.New("want no overdue partition"))
		}
		// A busy machine can spoil a round now and then.
		onTime := m.courseOf(overdue.OnTime)[3*scrapesPerMinute:]
		lacking := slices.DeleteFunc(slices.Clone(onTime), func(n int) bool { return n == int(o.partitions) })
		if len(lacking) > len(onTime)/10 {
			wrong = errors.Join(wrong, errors.New("want all partitions on time in nine of ten scrapes"))
		}
		return fmt.Sprintf("%s, %v", fired, m), wrong
	})
	s.each(t, "the ages", func(binary string) (string, error) {
		ages := monitors[binary].ages()
		if slices.Max(ages) < wantedAges {
			return fmt.Sprint(ages), fmt.Errorf("want %d", wantedAges)
		}
		return fmt.Sprint(ages), nil
	})
}

// Open transactions hold back two partitions, whose names come last. One segment has closed by time, and one by size.
func (s *site) testTransactionsBeside(t *testing.T, healthy *topic) {
	byTime := s.create(t, topic{name: "withheld-by-time", partitions: 1, replicas: healthy.replicas, batch: largeBatch})
	byTime.openTransaction(t, 59*time.Minute+59*time.Second)
	bySize := s.create(t, topic{name: "withheld-by-size", partitions: 1, replicas: healthy.replicas, batch: largeBatch, perSegment: 3})
	bySize.openTransaction(t, 0)
	bySize.closeSegments(t, 1)
	waitUntil(t.Context(), time.Now().Add(time.Second))
	byTime.write(t, 1)
	waitUntil(t.Context(), time.Now().Add(overdueAfter))
	for _, o := range []*topic{byTime, bySize} {
		if files := o.backlog(); files.waited() < overdueAfter {
			t.Fatalf("%s is not overdue: %v", o.name, files)
		}
	}

	topics := []*topic{healthy, byTime, bySize}
	monitors := s.serve(t, reader, topics...)
	s.each(t, "--check", func(binary string) (string, error) {
		l := s.check(t, binary, reader, topics)
		return l.String(), l.judge(topics, map[string]overdue.Cause{byTime.name: overdue.OpenTransaction, bySize.name: overdue.OpenTransaction})
	})
	s.each(t, "the monitor", func(binary string) (string, error) {
		wrong := monitors[binary].await(t.Context(), 4, "both causes", func(c scrape) bool {
			return c.overdueBy(overdue.OpenTransaction, byTime) == 1 && c.overdueBy(overdue.OpenTransaction, bySize) == 1
		})
		return monitors[binary].String(), wrong
	})
}

// The followers' fetches wait at the leader beside the probes, and the high watermark trails the log end.
func (s *site) testThreeReplicas(t *testing.T) {
	replicas := []int32{largeNode, overloadedNode, busyNode}
	o := s.healthy(t, topic{name: "replicated", partitions: 500, replicas: replicas, batch: largeBatch}, time.Second/5)
	waitUntil(t.Context(), time.Now().Add(time.Minute))
	s.expectHealthy(t, o)
	s.expectHealthyWithoutRead(t, o)
}

// Each of 1,000 partitions gets a batch of 1 MB every 25 s. Then one more partition gets stuck for each cause.
func (s *site) testBusyLeader(t *testing.T) {
	busy := s.healthy(t, topic{name: "busy", partitions: 1000, replicas: []int32{busyNode}, batch: largeBatch}, time.Second/40)
	waitUntil(t.Context(), time.Now().Add(30*time.Second))
	s.each(t, "--check", func(binary string) (string, error) {
		l := s.check(t, binary, reader, []*topic{busy})
		return l.String(), errors.Join(l.judge([]*topic{busy}, nil), inTime(l.took()))
	})

	var looks sync.WaitGroup
	defer looks.Wait()
	for _, cause := range overdue.Causes() {
		stuck := s.stick(t, cause)
		closed := stuck.backlog().oldest
		looks.Go(func() {
			s.each(t, "--check with "+string(cause), func(binary string) (string, error) {
				topics := []*topic{busy, stuck}
				l := s.check(t, binary, reader, topics, "--timeout", "5m")
				late := l.ended.Sub(closed.Add(overdueAfter))
				wrong := errors.Join(l.judge(topics, map[string]overdue.Cause{stuck.name: cause}), inTime(late))
				if late < 0 {
					wrong = errors.Join(wrong, errors.New("the look has ended before the partition was overdue"))
				}
				return fmt.Sprintf("%v, %.0f s after the partition became overdue", l, late.Seconds()), wrong
			})
		})
	}
}

// stick returns a new partition of the busy leader, with closed segments that a cause holds back.
func (s *site) stick(t *testing.T, cause overdue.Cause) *topic {
	shape := topic{name: "stuck-" + string(cause), partitions: 1, replicas: []int32{busyNode}, batch: largeBatch, perSegment: 3}
	if cause == overdue.BelowMinISR {
		shape.replicas = append(shape.replicas, spareNode)
	}
	o := s.create(t, shape, map[string]string{"min.insync.replicas": fmt.Sprint(len(shape.replicas))})
	segments := 1
	switch cause {
	case overdue.CopiesFail:
		o.setCopies(t, cluster.CopyFault{Fails: true})
	case overdue.CopyHangs:
		o.setCopies(t, cluster.Hang())
	case overdue.OpenTransaction:
		o.openTransaction(t, 0)
	case overdue.TooSlow:
		// A segment closes every 6 s. The first ones are not all uploaded when they become overdue.
		o.setCopies(t, cluster.CopyFault{Delay: 20 * time.Second})
		defer o.keepWriting(t, 2*time.Second)
		segments = 10
	case overdue.BelowMinISR:
	}
	o.closeSegments(t, segments)
	return o
}
