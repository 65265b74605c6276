// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
)

// How a run ends.
const (
	endComplete = "complete"
	endInDoubt  = "in_doubt"
	endTimeout  = "timeout"
	endStopped  = "stopped"
	endFailed   = "failed"
)

// States of a doubt that only a run knows.
const (
	stateOffline = "offline"
	stateLost    = "lost"
)

// result is the last line of --json.
type result struct {
	Event string `json:"event"`
	End   string `json:"end"`
	// Cause is why a run has failed.
	Cause    string  `json:"cause,omitempty"`
	Node     int32   `json:"node"`
	Replicas int     `json:"replicas"`
	InSync   int     `json:"in_sync"`
	Seconds  float64 `json:"seconds"`
	// ReceivedBytes is counted. SavedBytes is an estimate. DroppedBytes is 0: Kafka alone would delete the same logs.
	ReceivedBytes int64 `json:"received_bytes"`
	SavedBytes    int64 `json:"estimated_saved_bytes"`
	DroppedBytes  int64 `json:"estimated_dropped_bytes"`
	// Read counts the replicas whose remote records the broker has delivered.
	Read    int      `json:"read_from_remote_storage"`
	Skipped []skip   `json:"skipped"`
	Copied  []copied `json:"not_skipped"`
	Doubts  []doubt  `json:"in_doubt"`

	// bootstrap is an address for the commands that it suggests.
	bootstrap string
	// current: the numbers of replicas are from the end of the run.
	current bool
}

type skip struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Start     int64  `json:"start"`
}

type copied struct {
	Topic     string        `json:"topic"`
	Partition int32         `json:"partition"`
	Reason    policy.Reason `json:"reason"`
}

// doubt is a replica that could not be verified. State is a survey.State, a replica's reason, or one of the constants.
type doubt struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	State     string `json:"state"`
}

func (d doubt) partition() lookup.Partition {
	return lookup.Partition{Topic: d.Topic, Index: d.Partition}
}

func (res *result) isComplete() bool {
	return res.current && res.Replicas > 0 && res.InSync == res.Replicas && len(res.Doubts) == 0
}

func (res *result) exitCode() int {
	switch {
	case res.End == endComplete:
		return program.ExitOK
	case res.End == endFailed:
		return program.ExitFault
	case res.End == endStopped && len(res.Doubts) == 0:
		return program.ExitCutShort
	}
	return program.ExitIncomplete
}
