// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"bytes"
	"encoding/gob"
	"fmt"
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
}

// Save returns the history of the partitions, for Restore in another process.
func (m *Monitor) Save() []byte {
	var all []saved
	paces := map[*pace]bool{}
	for _, p := range m.Last().Partitions {
		s := saved{Topic: p.Topic, TopicID: p.topicID, Partition: p.Partition, Stall: p.stall, Bounds: p.backlog, Kept: p.kept}
		if w := s.Bounds.Wait; w != nil {
			s.Segment = w.segment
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
		m.prober.restored = append(m.prober.restored, &Partition{
			Topic: s.Topic, Partition: s.Partition, topicID: s.TopicID, stall: s.Stall, backlog: s.Bounds, pace: s.LeaderPace, kept: s.Kept,
		})
	}
	return nil
}
