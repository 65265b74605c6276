// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"math"
)

// saved is the history of a partition, as one process passes it to the next. gob matches fields by
// name, so a field whose meaning changes needs a new name.
type saved struct {
	Topic     string
	TopicID   [16]byte
	Partition int32
	Stall     stall
	Bounds    backlog
	// Segment is that of Bounds.Wait, where gob leaves it out because it is embedded.
	Segment segment
	Kept    kept
	// LeaderPace is set for one of the partitions that share it.
	LeaderPace *pace
	// Backlog is only read.
	Backlog estimates
}

// estimates is the history of tiergate 1.1 and earlier, as far as it rests on probes.
type estimates struct {
	First, End   int64
	Seen, Proved instant
	Leader       int32
}

// bounds sets the highest leader epoch, because any other would make the next round look like an election.
func (e estimates) bounds() backlog {
	l := backlog{First: e.First, End: e.End, LogEnd: e.End, Seen: e.Seen, Leader: e.Leader, LeaderEpoch: math.MaxInt32 - 1}
	if e.Proved != 0 {
		l.prove(e.Proved)
	}
	return l
}

// Save returns the history of the partitions, for Restore in another process.
func (m *Monitor) Save() []byte {
	var all []saved
	paces := map[*pace]bool{}
	for _, p := range m.Partitions() {
		s := saved{Topic: p.Topic, TopicID: p.topicID, Partition: p.Partition, Stall: p.stall, Bounds: p.backlog, Kept: p.kept}
		s.Bounds = s.Bounds.inherited()
		if l, w := &s.Bounds, s.Bounds.Wait; w != nil {
			s.Segment = w.segment
			w.Pace.Backlogs = []sample{{l.LogEnd - l.First, l.Seen}}
		}
		if !paces[p.pace] {
			paces[p.pace] = true
			s.LeaderPace = p.pace
		}
		all = append(all, s)
	}
	if len(all) == 0 {
		return nil
	}
	var out bytes.Buffer
	_ = gob.NewEncoder(&out).Encode(all) // the types have only numbers and text
	return out.Bytes()
}

// Restore begins with the history that Save returned, so that ages, and stalled and overdue times
// continue. It is called before Start. After an error the monitor begins without a history.
func (m *Monitor) Restore(state []byte) error {
	if m == nil || len(state) == 0 {
		return nil
	}
	var all []saved
	if err := gob.NewDecoder(bytes.NewReader(state)).Decode(&all); err != nil {
		return fmt.Errorf("monitor: invalid history: %w", err)
	}
	for _, s := range all {
		if w := s.Bounds.Wait; w != nil {
			w.segment = s.Segment
		}
		if s.Backlog.Seen != 0 {
			s.Bounds = s.Backlog.bounds()
		}
		m.restored = append(m.restored, &Partition{
			Topic: s.Topic, Partition: s.Partition, topicID: s.TopicID, stall: s.Stall, backlog: s.Bounds, pace: s.LeaderPace, kept: s.Kept,
		})
	}
	return nil
}
