// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"fmt"
	"slices"
	"strings"
)

// defaultPrefix begins the names of the topics of a turn. Groups and transactional ids are named after their topic.
const defaultPrefix = "load-"

// setPrefix applies Options.Prefix. The phases and their workloads must be copies already.
func (s *Scenario) setPrefix(prefix string) error {
	s.prefix = defaultPrefix
	if prefix == "" {
		return nil
	}
	if !plainName.MatchString(prefix) {
		return fmt.Errorf("invalid --prefix %q: want %s", prefix, wantPlainName)
	}
	s.prefix = prefix

	renamed := func(topic string) string {
		if s.topic(topic) == nil || strings.HasPrefix(topic, prefix) {
			return topic
		}
		return prefix + strings.TrimPrefix(topic, defaultPrefix)
	}
	for i := range s.Phases {
		p := &s.Phases[i]
		for j := range p.Workloads {
			p.Workloads[j].Topic = renamed(p.Workloads[j].Topic)
		}
		p.Faults = slices.Clone(p.Faults)
		for j, f := range p.Faults {
			// A fault's topic may also name a producing workload, which comes first.
			if !slices.ContainsFunc(p.Workloads, func(w Workload) bool { return w.Name == f.Topic && w.Kind.produces() }) {
				p.Faults[j].Topic = renamed(f.Topic)
			}
		}
	}
	topics := slices.Clone(s.Topics)
	for i := range topics {
		topics[i].Name = renamed(topics[i].Name)
	}
	s.Topics = topics
	return nil
}
