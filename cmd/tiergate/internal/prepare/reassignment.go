// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"tiergate/internal/input/textfile"
	"tiergate/internal/lookup"
)

// maxPlanFile is enough for 300,000 partitions.
const maxPlanFile textfile.MiB = 64

// move is one partition of a plan. Source: ReassignPartitionsCommand.parsePartitionReassignmentData.
type move struct {
	Topic     string  `json:"topic"`
	Partition *int32  `json:"partition"`
	Replicas  []int32 `json:"replicas"`
	// LogDirs are empty, or have a path or "any" for each replica.
	LogDirs []string `json:"log_dirs"`
}

func (m move) id() lookup.Partition { return lookup.Partition{Topic: m.Topic, Index: *m.Partition} }

// readPlans reads the last of the files.
func readPlans(files []string) ([]move, error) { return readPlan(files[len(files)-1]) }

func readPlan(file string) ([]move, error) {
	content, err := textfile.Read(file, maxPlanFile)
	if err != nil {
		return nil, fmt.Errorf("--plan: %w", err)
	}
	moves, err := parsePlan(content)
	if err != nil {
		return nil, fmt.Errorf("--plan %s: %w", file, err)
	}
	return moves, nil
}

func parsePlan(content []byte) ([]move, error) {
	const want = `want {"version": 1, "partitions": [{"topic": "orders", "partition": 0, "replicas": [1, 2, 3]}]}`
	var plan struct {
		Version    *int   `json:"version"`
		Partitions []move `json:"partitions"`
	}
	err := json.Unmarshal(content, &plan)
	switch syntax, isSyntax := errors.AsType[*json.SyntaxError](err); {
	case isSyntax && bytes.Contains(content, []byte("Proposed partition reassignment configuration")):
		return nil, errors.New(`this is the whole output of --generate: keep only the line after "Proposed partition reassignment configuration"`)
	case isSyntax:
		return nil, fmt.Errorf("line %d: %w", 1+bytes.Count(content[:syntax.Offset], []byte("\n")), err)
	case err != nil || len(plan.Partitions) == 0:
		return nil, errors.New("this is not a reassignment: " + want)
	case plan.Version != nil && *plan.Version != 1:
		return nil, fmt.Errorf("invalid version %d: want 1", *plan.Version)
	}
	seen := map[lookup.Partition]bool{}
	for i, m := range plan.Partitions {
		switch {
		case m.Topic == "" || m.Partition == nil || len(m.Replicas) == 0:
			return nil, fmt.Errorf("entry %d lacks its topic, partition or replicas: %s", i+1, want)
		case seen[m.id()]:
			return nil, fmt.Errorf("duplicate partition %q", m.id())
		case len(m.LogDirs) > 0 && len(m.LogDirs) != len(m.Replicas):
			return nil, fmt.Errorf("%q has %d replicas, but %d log_dirs", m.id(), len(m.Replicas), len(m.LogDirs))
		}
		seen[m.id()] = true
	}
	return plan.Partitions, nil
}
