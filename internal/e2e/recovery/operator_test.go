// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"tiergate/loadtest/kafka"
)

// result is the last line of `tiergate prepare --json`.
type result struct {
	HeldBack   bool          `json:"held_back"`
	StartOrder int           `json:"start_order"`
	Rows       []recoveryRow `json:"recovery"`
	Next       []step        `json:"next"`
	Restored   []restoredRow `json:"restored"`
}

type restoredRow struct {
	partition
	Start int64 `json:"start"`
}

func (res result) onlyLacksChecks() bool {
	return !slices.ContainsFunc(res.Rows, func(r recoveryRow) bool { return r.Hold && r.Reason != "unchecked_replica" })
}

type recoveryRow struct {
	partition
	Local      string `json:"local"`
	LocalEnd   *int64 `json:"local_end"`
	RemoteEnd  *int64 `json:"remote_end"`
	Action     string `json:"action"`
	Hold       bool   `json:"hold"`
	Reason     string `json:"reason"`
	MayLead    bool   `json:"may_lead"`
	StartOrder int    `json:"start_order"`
}

func (r recoveryRow) String() string {
	end := "unknown"
	if r.LocalEnd != nil {
		end = fmt.Sprint(*r.LocalEnd)
	}
	return fmt.Sprintf("local=%s local_end=%s action=%s hold=%t reason=%s may_lead=%t start_order=%d",
		r.Local, end, r.Action, r.Hold, r.Reason, r.MayLead, r.StartOrder)
}

type step struct {
	Do, Text, Command string
	Nodes             []int32
	Flags             []string
}

// These limits end a procedure that goes in circles.
const (
	maxRunsBeforeStart = 8
	maxStarts          = 8
)

// operator is the person who recovers the brokers. It knows nothing about the cases but what tiergate prints.
type operator struct {
	*lab
	partitions []partition
	// skipped is a node on which the operator runs nothing, or 0.
	skipped int32
	// omitsChecked means that the operator never uses --checked.
	omitsChecked bool
	// early is a node that the operator started before tiergate had run anywhere, or 0.
	early int32
	// first and latest are the first and the latest result on each node.
	first, latest map[int32]result
	// remoteStarts has the offset FIRST of each restored partition.
	remoteStarts map[partition]int64
	// after are the commands to run once all brokers run.
	after []string
	// chosen are the partitions for which the operator gave up records with a flag, after exit code 2.
	chosen map[partition]bool
	// overruled are the partitions that made the exit code 2 when the operator started the broker anyway.
	overruled map[partition]bool
	// diary has what the operator saw and did for each partition.
	diary map[partition][]string
}

func newOperator(c *lab, partitions []partition) *operator {
	return &operator{
		lab: c, partitions: partitions, first: map[int32]result{}, latest: map[int32]result{},
		chosen: map[partition]bool{}, overruled: map[partition]bool{}, diary: map[partition][]string{},
		remoteStarts: map[partition]int64{},
	}
}

func (op *operator) note(p partition, entry string) {
	if entries := op.diary[p]; len(entries) == 0 || entries[len(entries)-1] != entry {
		op.diary[p] = append(entries, entry)
	}
}

// noteLeaders notes an event, with the leader that each partition has after it.
func (op *operator) noteLeaders(event string) {
	op.t.Log(time.Now().Format(time.TimeOnly), event)
	v := op.view()
	for _, p := range op.partitions {
		op.note(p, fmt.Sprintf("%s: leader %d", event, v.leader(p)))
	}
}

// overrule notes that the operator does nothing about the partitions that hold a node back.
func (op *operator) overrule(node int32) {
	for _, row := range op.latest[node].Rows {
		if row.Hold {
			op.overruled[row.partition] = true
		}
	}
}

func (op *operator) startBroker(node int32) {
	op.overrule(node)
	op.start(node)
	op.noteLeaders(fmt.Sprint("started node ", node))
}

func (op *operator) stopBroker(node int32) {
	op.stop(node)
	delete(op.latest, node)
	op.noteLeaders(fmt.Sprint("stopped node ", node))
}

func (op *operator) runPrepare(node int32, flags ...string) kafka.Result {
	words := append([]string{"tiergate", "prepare", op.Node(node).PropertiesPath(), "-b", op.Node(survivor).Address()}, flags...)
	run := op.shell(shellLine(words...))
	if run.ExitCode != 0 && run.ExitCode != 2 {
		op.t.Fatalf("%v: %v", words, run)
	}
	return run
}

func (op *operator) prepare(node int32, flags ...string) result {
	run := op.runPrepare(node, append(slices.Clone(flags), "--json")...)
	lines := strings.Split(strings.TrimSpace(run.Stdout), "\n")
	var res result
	op.must(json.Unmarshal([]byte(lines[len(lines)-1]), &res))
	op.t.Logf("prepare on node %d %.60s: exit code %d, start order %d", node, strings.Join(flags, " "), run.ExitCode, res.StartOrder)
	holds := slices.ContainsFunc(res.Rows, func(r recoveryRow) bool { return r.Hold })
	if holds != res.HeldBack || holds && run.ExitCode != 2 {
		op.t.Errorf("a partition holds the broker back: %t; but held_back is %t, and the exit code is %d", holds, res.HeldBack, run.ExitCode)
	}
	for _, row := range res.Rows {
		op.note(row.partition, fmt.Sprintf("prepare on node %d: %s", node, row))
	}
	for _, row := range res.Restored {
		op.remoteStarts[row.partition] = row.Start
	}
	for _, s := range res.Next {
		if s.Do == "after" && !slices.Contains(op.after, s.Command) {
			op.after = append(op.after, s.Command)
		}
	}
	if _, ran := op.first[node]; !ran {
		op.first[node] = res
	}
	op.latest[node] = res
	return res
}

// restoreOnce runs --restore on the stopped nodes on which that has not been done.
func (op *operator) restoreOnce(nodes []int32) {
	for _, node := range nodes {
		if _, done := op.latest[node]; !done && node != op.skipped && !op.Node(node).Running() {
			op.prepare(node, "--restore")
		}
	}
}

// followProcedure does what the manual says. Of two brokers with the same start order, the earlier one in nodes starts first.
func (op *operator) followProcedure(nodes []int32) {
	op.restoreOnce(nodes)
	queue := slices.DeleteFunc(slices.Clone(nodes), func(node int32) bool { return op.Node(node).Running() })
	slices.SortStableFunc(queue, func(a, b int32) int { return cmp.Compare(op.latest[a].StartOrder, op.latest[b].StartOrder) })
	op.startInOrder(queue)
}

// startInOrder starts each broker when tiergate no longer holds it back.
func (op *operator) startInOrder(queue []int32) {
	queue = slices.Clone(queue)
	for starts := 0; len(queue) > 0; starts++ {
		if starts == maxStarts {
			op.t.Errorf("the procedure has not ended after %d starts", starts)
		}
		node := queue[0]
		queue = queue[1:]
		if node != op.skipped && starts < maxStarts {
			queue = append(queue, op.clear(node)...)
		}
		op.startBroker(node)
	}
}

// clear follows the output on a node until the node may start. It returns the nodes that it has stopped for that.
func (op *operator) clear(node int32) (stopped []int32) {
	flags := []string{"--restore"}
	for range maxRunsBeforeStart {
		allFlags := op.withChecked(node, flags)
		res := op.prepare(node, allFlags...)
		// An operator who skips a broker does not put it into --checked, and so starts against exit code 2.
		if !res.HeldBack || op.skipped != 0 && res.onlyLacksChecks() {
			return stopped
		}
		op.checkPrinted(node, allFlags, res.Next)
		for _, s := range res.Next {
			if s.Do == "stop" && slices.Contains(s.Nodes, op.skipped) {
				return stopped
			}
			switch s.Do {
			case "run":
				op.runCommand(s.Command)
			case "stop":
				for _, other := range s.Nodes {
					op.stopBroker(other)
				}
				stopped = append(stopped, s.Nodes...)
			case "resume":
				for _, other := range s.Nodes {
					op.startBroker(other)
				}
				stopped = slices.DeleteFunc(stopped, func(other int32) bool { return slices.Contains(s.Nodes, other) })
			case "prepare":
				op.restoreOnce(s.Nodes)
			case "fix":
				op.bringMetadataOnline()
			case "again":
				flags = append(flags, s.Flags...)
			case "choose":
				flags = append(flags, s.Flags[0])
				op.choose(s.Flags[0], res)
			case "after":
			default:
				op.t.Fatalf("the output on node %d, which is held back, has the step %+v", node, s)
			}
		}
	}
	if op.skipped == 0 {
		op.t.Errorf("node %d is still held back after %d runs", node, maxRunsBeforeStart)
	}
	return stopped
}

// withChecked adds the list of the nodes on which the operator has run tiergate since they stopped.
func (op *operator) withChecked(node int32, flags []string) []string {
	if op.omitsChecked {
		return flags
	}
	checked := fmt.Sprint("--checked=", node)
	for _, other := range slices.Sorted(maps.Keys(op.latest)) {
		checked += fmt.Sprint(",", other)
	}
	return append(slices.Clone(flags), checked)
}

// checkPrinted checks that people read the same commands that the JSON has.
func (op *operator) checkPrinted(node int32, flags []string, steps []step) {
	text := op.runPrepare(node, flags...).Stdout
	op.t.Logf("its text:\n%s", abridged(text))
	for _, s := range steps {
		if s.Do == "run" && !strings.Contains(text, s.Command+"\n") {
			op.t.Errorf("the text lacks the command %s", abridged(s.Command))
		}
	}
}

var toolName = regexp.MustCompile(`kafka-[a-z-]+\.sh`)

func (op *operator) runCommand(line string) kafka.Result {
	run := op.shell(line)
	if run.ExitCode != 0 {
		op.t.Errorf("%s: %s", abridged(line), abridged(run.String()))
	}
	if tool := toolName.FindString(line); tool != "" {
		op.noteLeaders("ran " + tool)
	}
	return run
}

// bringMetadataOnline makes the only repair that a run can need.
func (op *operator) bringMetadataOnline() {
	if op.view().leader(metadataPartition) < 0 {
		op.start(spare)
		op.noteLeaders("started the broker of the metadata topic")
	}
}

// choose notes the partitions that a flag such as --discard-local=a,b:0 is for.
func (op *operator) choose(flag string, res result) {
	name, patterns, _ := strings.Cut(flag, "=")
	for _, row := range res.Rows {
		for pattern := range strings.SplitSeq(patterns, ",") {
			isTopic, _ := path.Match(pattern, row.Topic)
			isPartition, _ := path.Match(pattern, fmt.Sprint(row.Topic, ":", row.Index))
			if row.Hold && (isTopic || isPartition) {
				op.chosen[row.partition] = true
				op.note(row.partition, "chose "+name)
			}
		}
	}
}

// ignoreOutput restores every broker, and then starts each whatever its exit code.
func (op *operator) ignoreOutput(order []int32) {
	op.restoreOnce(order)
	for _, node := range order {
		op.overrule(node)
		op.prepare(node, "--restore")
		op.startBroker(node)
	}
}
