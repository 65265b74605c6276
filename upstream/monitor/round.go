// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"time"

	"tiergate/upstream/monitor/overdue"
	"tiergate/upstream/survey"
)

// Round is what one round has found out. It never changes, so any goroutine may read it, and none may write to it.
type Round struct {
	// Partitions are sorted by topic and partition.
	Partitions []*Partition
	// LogDirs are the log directories whose brokers have reported their space, sorted by node and path.
	LogDirs []LogDir
	// Disks sums up LogDirs.
	Disks overdue.Disks
	// Err is nil unless topics or offsets are missing. Prober.RoundOf does not set it.
	Err error

	findings
	configs map[string]topicConfig
	// A Monitor adds the results of its surveyor. hidden is nil before the first search.
	replicas map[string]topicReplicas
	hidden   *survey.Hidden
	// It also adds the sums that a scrape or a page would otherwise wait for.
	digest          digest
	replicaStates   map[survey.State]int
	offlineReplicas int
}

// findings are what a round has learned about the monitor's own work.
type findings struct {
	at       time.Time
	duration time.Duration
	// nothing is why there is no partition, or nil.
	nothing error
	// unmatched are the entries of monitor.topics that select no topic.
	unmatched []string
	// overLimit counts the partitions beyond Options.MaxPartitions, and cutTopic is the first topic that has one.
	overLimit   int
	cutTopic    string
	sizesDenied bool
	// singleReplica is true if a partition of __remote_log_metadata has only one replica.
	singleReplica bool
	// troubles are those in the log at the end of the round.
	troubles troubles
}

// Hidden returns the topics that are not monitored for lack of DESCRIBE. ok is false before the first search.
func (r *Round) Hidden() (_ survey.Hidden, ok bool) {
	if r.hidden == nil {
		return survey.Hidden{}, false
	}
	return *r.hidden, true
}

// OfflineReplicas returns the number of replicas of the monitored topics whose log directory has failed.
func (r *Round) OfflineReplicas() int { return r.offlineReplicas }

// ReplicaStates returns the number of replicas of the monitored topics in each state. Those that
// have not been read yet are unknown. Callers must not change the result.
func (r *Round) ReplicaStates() map[survey.State]int { return r.replicaStates }

func (r *Round) countReplicas() (_ map[survey.State]int, offline int) {
	counts, unknown := map[survey.State]int{}, 0
	for _, p := range r.Partitions {
		unknown += int(p.replicas)
	}
	for _, of := range r.replicas {
		offline += of.offline
		counts[survey.Intact] += of.intact
		counts[survey.Building] += of.building
		for _, state := range of.harmful {
			counts[state]++
		}
		unknown -= of.intact + of.building + len(of.harmful)
	}
	counts[survey.Unknown] = max(unknown, 0)
	return counts, offline
}
