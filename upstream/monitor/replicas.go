// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"tiergate/upstream/survey"
)

const (
	// surveyEvery is the least time between two surveys of replicas: less than the default interval.
	surveyEvery = 25 * time.Second
	// surveyTime bounds one survey.
	surveyTime = 10 * time.Second
	// partitionsPerSurvey limits the cost of one survey. The next survey continues with the following topics.
	partitionsPerSurvey = 4000
)

// topicReplicas is the last survey of a topic.
type topicReplicas struct {
	intact, building int
	// offline counts the replicas in a failed log directory. They also count as unknown or harmful.
	offline int
	// harmful are the damaged and the suspect replicas.
	harmful map[replicaID]survey.State
}

type replicaID struct{ partition, node int32 }

// surveyReplicas reads the replicas of the next topics, and of those with harmful ones.
func (m *Monitor) surveyReplicas(ctx context.Context) {
	now := m.opts.Now()
	if now.Sub(m.surveyed) < surveyEvery {
		return
	}
	sizes := map[string]int{}
	for _, p := range m.Partitions() {
		sizes[p.Topic]++
	}
	if len(sizes) > 0 {
		m.surveyed = now
	}
	topics := m.nextTopics(sizes)
	partitions, _ := survey.Take(ctx, m.client, slices.DeleteFunc(slices.Clone(topics), m.undescribable.Paused),
		survey.Options{Timeout: surveyTime / 3, OnRequest: m.metrics.requests.Inc}) // the round reports topics that fail
	all := map[string]topicReplicas{}
	for topic, last := range m.replicas {
		if sizes[topic] > 0 {
			all[topic] = last
		}
	}
	for _, topic := range topics {
		all[topic] = topicReplicas{harmful: m.replicas[topic].harmful} // for topics that could not be described
	}
	maps.Copy(all, m.countReplicas(partitions))
	m.mu.Lock()
	m.replicas = all
	m.mu.Unlock()
}

// nextTopics returns the topics of a survey. sizes has the number of partitions of each.
func (m *Monitor) nextTopics(sizes map[string]int) (topics []string) {
	names := slices.Sorted(maps.Keys(sizes))
	first, found := slices.BinarySearch(names, m.lastSurveyed)
	if found {
		first++
	}
	room, again := partitionsPerSurvey, partitionsPerSurvey
	for _, topic := range slices.Concat(names[first:], names[:first]) {
		switch {
		case room > 0:
			room, m.lastSurveyed = room-sizes[topic], topic
		case again > 0 && len(m.replicas[topic].harmful) > 0:
			again -= sizes[topic]
		default:
			continue
		}
		topics = append(topics, topic)
	}
	return topics
}

// countReplicas sums up a survey, and logs replicas that are newly damaged. A harmful replica
// stays so while it is unknown: an alert must not end because a broker is down.
func (m *Monitor) countReplicas(partitions []*survey.Partition) map[string]topicReplicas {
	all := map[string]topicReplicas{}
	var added, offline []string
	for _, p := range partitions {
		of := all[p.Topic]
		for _, r := range p.Replicas {
			id, state := replicaID{p.Partition, r.Node}, r.State
			before, was := m.replicas[p.Topic].harmful[id]
			if was && state == survey.Unknown {
				state = before
			}
			if r.Reason == survey.Offline {
				of.offline++
				if m.replicas[p.Topic].offline == 0 {
					offline = append(offline, fmt.Sprintf("%s-%d on node %d", p.Topic, p.Partition, r.Node))
				}
			}
			switch state {
			case survey.Intact:
				of.intact++
			case survey.Building:
				of.building++
			case survey.Damaged, survey.Unreadable, survey.Suspect, survey.Inconsistent:
				if of.harmful == nil {
					of.harmful = map[replicaID]survey.State{}
				}
				of.harmful[id] = state
			case survey.Unknown:
			}
			if state == survey.Damaged && before != state {
				added = append(added, fmt.Sprintf("%s-%d on node %d", p.Topic, p.Partition, r.Node))
			}
		}
		all[p.Topic] = of
	}
	if len(added) > 0 {
		m.opts.Logger.Warn("replicas are damaged, and would delete remote data as leaders: tiergate replicas prints the repair",
			"replicas", len(added), "first", added[0])
	}
	if len(offline) > 0 {
		m.opts.Logger.Warn("replicas are offline on a running broker: a log folder has failed", "replicas", len(offline), "first", offline[0])
	}
	return all
}

// OfflineReplicas returns the number of replicas of the monitored topics whose log directory has failed.
func (m *Monitor) OfflineReplicas() (n int) {
	if m == nil {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, of := range m.replicas {
		n += of.offline
	}
	return n
}

// ReplicaStates returns the number of replicas of the monitored topics in each state. Those that
// have not been read yet are unknown.
func (m *Monitor) ReplicaStates() map[survey.State]int {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	partitions, topics := m.partitions, m.replicas
	m.mu.Unlock()
	counts, unknown := map[survey.State]int{}, 0
	for _, p := range partitions {
		unknown += int(p.replicas)
	}
	for _, of := range topics {
		counts[survey.Intact] += of.intact
		counts[survey.Building] += of.building
		for _, state := range of.harmful {
			counts[state]++
		}
		unknown -= of.intact + of.building + len(of.harmful)
	}
	counts[survey.Unknown] = max(unknown, 0)
	return counts
}
