// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/broker/prepare/render"
	"tiergate/internal/input/textfile"
	"tiergate/upstream/lookup"
)

const (
	// maxPlanFile is enough for 300,000 partitions.
	maxPlanFile textfile.MiB = 64
	// standardInput is the value of --plan that names no file.
	standardInput = "-"
	wantPlan      = `want {"version": 1, "partitions": [{"topic": "orders", "partition": 0, "replicas": [1, 2, 3]}]}`
)

// move is one partition of a plan. Source: ReassignPartitionsCommand.parsePartitionReassignmentData.
type move struct {
	Topic     string  `json:"topic"`
	Partition *int32  `json:"partition"`
	Replicas  []int32 `json:"replicas"`
	// LogDirs are empty, or have a path or "any" for each replica.
	LogDirs []string `json:"log_dirs"`

	// plan is the value of --plan that has this move.
	plan string
	// isProposal says that the move is from Cruise Control, whose format Kafka's tool does not read.
	isProposal bool
}

func (m move) id() lookup.Partition { return lookup.Partition{Topic: m.Topic, Index: *m.Partition} }

// proposal is one partition in a response of Cruise Control. Source: ExecutionProposal.getJsonStructure.
type proposal struct {
	TopicPartition struct {
		Topic     string `json:"topic"`
		Partition *int32 `json:"partition"`
	} `json:"topicPartition"`
	NewReplicas []int32 `json:"newReplicas"`
}

// readPlans returns the moves of all plans, in their order. A move that several plans have is returned once.
func readPlans(plans []string) ([]move, error) {
	var all []move
	seen := map[lookup.Partition]move{}
	for i, plan := range plans {
		if slices.Contains(plans[:i], plan) {
			continue
		}
		moves, err := readPlan(plan)
		if err != nil {
			return nil, err
		}
		for _, m := range moves {
			m.plan = plan
			earlier, isSeen := seen[m.id()]
			if !isSeen {
				seen[m.id()] = m
				all = append(all, m)
			} else if !slices.Equal(earlier.Replicas, m.Replicas) || !slices.Equal(earlier.LogDirs, m.LogDirs) {
				return nil, fmt.Errorf("--plan %s and --plan %s move %q differently: prepare and execute one plan after the other",
					earlier.plan, plan, m.id())
			}
		}
	}
	return all, nil
}

func readPlan(plan string) ([]move, error) {
	var content []byte
	var err error
	if plan == standardInput {
		content, err = readStandardInput()
	} else {
		content, err = textfile.Read(plan, maxPlanFile)
	}
	if err != nil {
		return nil, fmt.Errorf("--plan: %w", err)
	}
	moves, err := parsePlan(content)
	if err != nil {
		return nil, fmt.Errorf("--plan %s: %w", plan, err)
	}
	return moves, nil
}

// readStandardInput does not open /dev/stdin, which fails for a socket, and for the pipe of another user.
func readStandardInput() ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(os.Stdin, int64(maxPlanFile)<<20+1))
	if err != nil {
		return nil, err
	}
	if len(content) == 0 {
		return nil, errors.New(`standard input is empty; "kubectl exec" and "docker exec" pass it on only with -i`)
	}
	if err := maxPlanFile.Check(int64(len(content))); err != nil {
		return nil, fmt.Errorf("standard input: %w", err)
	}
	return textfile.Decode(content)
}

// parsePlan accepts the file of kafka-reassign-partitions.sh, and a response of Cruise Control.
func parsePlan(content []byte) ([]move, error) {
	var plan struct {
		Version    *int   `json:"version"`
		Partitions []move `json:"partitions"`
		// The other fields are those of Cruise Control.
		Proposals []proposal      `json:"proposals"`
		Summary   json.RawMessage `json:"summary"`
		Progress  json.RawMessage `json:"progress"`
	}
	err := json.Unmarshal(content, &plan)
	syntax, isSyntax := errors.AsType[*json.SyntaxError](err)
	switch {
	case isSyntax && bytes.Contains(content, []byte("Proposed partition reassignment configuration")):
		return nil, errors.New(`this is the whole output of --generate: keep only the line after "Proposed partition reassignment configuration"`)
	case isSyntax:
		return nil, fmt.Errorf("line %d: %w", 1+bytes.Count(content[:syntax.Offset], []byte("\n")), err)
	case err != nil:
		return nil, errors.New("this is not a reassignment: " + wantPlan)
	case len(plan.Partitions) > 0 && plan.Version != nil && *plan.Version != 1:
		return nil, fmt.Errorf("invalid version %d: want 1", *plan.Version)
	case len(plan.Partitions) > 0:
		return plan.Partitions, checkMoves(plan.Partitions, wantPlan)
	case plan.Proposals != nil: // a balanced cluster has an empty list
		moves := movesOf(plan.Proposals)
		return moves, checkMoves(moves, `want {"topicPartition": {"topic": "orders", "partition": 0}, "newReplicas": [1, 2, 3]}`)
	case plan.Summary != nil:
		return nil, errors.New("this response of Cruise Control has no proposals: request it with verbose=true")
	case plan.Progress != nil:
		return nil, errors.New("this response of Cruise Control says that it is still computing: repeat the request")
	}
	return nil, errors.New("this is not a reassignment: " + wantPlan)
}

func movesOf(proposals []proposal) []move {
	moves := make([]move, len(proposals))
	for i, p := range proposals {
		moves[i] = move{Topic: p.TopicPartition.Topic, Partition: p.TopicPartition.Partition, Replicas: p.NewReplicas, isProposal: true}
	}
	return moves
}

func checkMoves(moves []move, want string) error {
	seen := map[lookup.Partition]bool{}
	for i, m := range moves {
		switch {
		case m.Topic == "" || m.Partition == nil || len(m.Replicas) == 0:
			return fmt.Errorf("entry %d lacks its topic, partition or replicas: %s", i+1, want)
		case seen[m.id()]:
			return fmt.Errorf("duplicate partition %q", m.id())
		case len(m.LogDirs) > 0 && len(m.LogDirs) != len(m.Replicas):
			return fmt.Errorf("%q has %d replicas, but %d log_dirs", m.id(), len(m.Replicas), len(m.LogDirs))
		}
		seen[m.id()] = true
	}
	return nil
}

// howToExecute returns a line for each plan: the command that executes it or, where tiergate cannot know that
// command, a sentence.
func howToExecute(moves []move, bootstrap string) string {
	var text strings.Builder
	firstOfEachPlan := slices.CompactFunc(slices.Clone(moves), func(a, b move) bool { return a.plan == b.plan })
	for i, m := range firstOfEachPlan {
		words := []string{"kafka-reassign-partitions.sh", "--bootstrap-server", bootstrap, "--execute"}
		if i > 0 { // without this flag, the tool refuses a plan while another one is under way
			words = append(words, "--additional")
		}
		switch {
		case m.isProposal:
			text.WriteString("For the proposals of Cruise Control, repeat the request with dryrun=false.\n")
		case m.plan == standardInput:
			text.WriteString("Replace FILE with the file that tiergate read from standard input:\n")
			text.WriteString(render.Command(append(words, "--reassignment-json-file", "FILE")...))
		default:
			text.WriteString(render.Command(append(words, "--reassignment-json-file", m.plan)...))
		}
	}
	return text.String()
}
