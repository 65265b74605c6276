// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"context"
	"sync"
	"time"

	"tiergate/internal/program"
)

// interval is the time between two records of a partition.
const interval = 250 * time.Millisecond

// schedule says when each record was due. Records are numbered from 0, and the numbers are the same for all partitions and clients.
type schedule struct {
	mutex sync.Mutex
	due   []time.Time
	// added is closed and replaced when a record becomes due.
	added chan struct{}
	held  bool
}

func newSchedule() *schedule { return &schedule{added: make(chan struct{})} }

// run makes records due until ctx ends.
func (s *schedule) run(ctx context.Context) {
	for program.Sleep(ctx, interval) == nil {
		s.mutex.Lock()
		if !s.held {
			s.addLocked(time.Now())
		}
		s.mutex.Unlock()
	}
}

// add makes one more record due, even while the schedule is held.
func (s *schedule) add(now time.Time) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.addLocked(now)
}

func (s *schedule) addLocked(now time.Time) {
	s.due = append(s.due, now)
	close(s.added)
	s.added = make(chan struct{})
}

// hold keeps run from making records due until release is called.
func (s *schedule) hold() (release func()) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.held = true
	return func() {
		s.mutex.Lock()
		defer s.mutex.Unlock()
		s.held = false
	}
}

// count returns how many records have become due.
func (s *schedule) count() int {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return len(s.due)
}

// dueAt returns when a record became due, and whether it has.
func (s *schedule) dueAt(number int) (time.Time, bool) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if number >= len(s.due) {
		return time.Time{}, false
	}
	return s.due[number], true
}

// follow calls send for every record from the first on, as soon as it is due. It returns when ctx ends or send fails.
func (s *schedule) follow(ctx context.Context, send func(number int) error) {
	next := 0
	for {
		s.mutex.Lock()
		count := len(s.due)
		added := s.added
		s.mutex.Unlock()
		for ; next < count; next++ {
			if send(next) != nil {
				return
			}
		}
		select {
		case <-added:
		case <-ctx.Done():
			return
		}
	}
}
