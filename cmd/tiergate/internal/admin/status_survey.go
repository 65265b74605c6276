// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"cmp"
	"fmt"
	"strings"

	"tiergate/cmd/tiergate/internal/clusters"
	"tiergate/cmd/tiergate/internal/status"
	"tiergate/internal/number"
	"tiergate/internal/program"
	"tiergate/internal/survey"
)

// surveyed is what the monitors know of replicas.
type surveyed struct {
	states  map[survey.State]int
	offline int
	hidden  []string
	// limited is true if further topics may be hidden from a monitor.
	limited bool
}

func surveyedOf(all []*clusters.Cluster) surveyed {
	s := surveyed{states: map[survey.State]int{}}
	for _, one := range all {
		for state, n := range one.Monitor.ReplicaStates() {
			s.states[state] += n
		}
		hidden, _ := one.Monitor.Hidden()
		s.offline += one.Monitor.OfflineReplicas()
		s.hidden = append(s.hidden, hidden.Topics...)
		s.limited = s.limited || hidden.Unlisted != nil
	}
	return s
}

// damage returns the problem that can cost records, if there is one.
func (s surveyed) damage() []string {
	if n := s.states[survey.Damaged]; n > 0 {
		return []string{program.Count(n, "damaged replica") + " would delete remote data as leader: run tiergate replicas for the repair"}
	}
	return nil
}

// problems returns the problems other than damage.
func (s surveyed) problems() (list []string) {
	if n := s.states[survey.Suspect]; n > 0 {
		list = append(list, program.Count(n, "suspect replica")+" would raise the log start as leader, which is normal for a minute after a leader change: run tiergate replicas")
	}
	if s.offline > 0 {
		list = append(list,
			program.Count(s.offline, "offline replica")+" on a running broker: a log directory has failed; "+
				"tiergate replicas names the broker")
	}
	return list
}

// doubts returns the caution on topics that the monitor may not describe, if there are any.
func (s surveyed) doubts() (list []string) {
	if len(s.hidden) > 0 {
		list = append(list,
			fmt.Sprintf("the monitor cannot see %s, such as %q: grant DESCRIBE to the service client, or use monitor.exclude_topics",
				program.Count(len(s.hidden), "topic"), s.hidden[0]))
	}
	return list
}

// facts counts the replicas, so that a reader of a page without problems does not mistake unknown replicas for intact
// ones.
func (s surveyed) facts() []status.Fact {
	var parts []string
	for _, state := range survey.States() {
		if n := s.states[state]; n > 0 {
			parts = append(parts, number.Grouped(n)+" "+string(state))
		}
	}
	if len(parts) == 0 && !s.limited {
		return nil
	}
	f := status.Fact{Name: "Monitored replicas", Value: cmp.Or(strings.Join(parts, ", "), "none")}
	if s.limited {
		f.Note = "Some topics may be hidden from the upload monitor."
	}
	return []status.Fact{f}
}
