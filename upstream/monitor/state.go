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
	Backlog   backlog
	Kept      kept
}

// Save returns the history of the partitions, for Restore in another process.
func (m *Monitor) Save() []byte {
	var all []saved
	for _, p := range m.Partitions() {
		all = append(all, saved{p.Topic, p.topicID, p.Partition, p.stall, p.backlog, p.kept})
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
		m.restored = append(m.restored, &Partition{
			Topic: s.Topic, Partition: s.Partition, topicID: s.TopicID, stall: s.Stall, backlog: s.Backlog, kept: s.Kept,
		})
	}
	return nil
}
