// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// result is the last line of `tiergate prepare --json`.
type result struct {
	HeldBack   bool          `json:"held_back"`
	StartOrder int           `json:"start_order"`
	Rows       []recoveryRow `json:"recovery"`
	Next       []stand.Step  `json:"next"`
	// BeyondRemote is nil if it is unknown.
	BeyondRemote *int64      `json:"records_beyond_remote"`
	Latched      bool        `json:"latched"`
	Undo         *stand.Step `json:"undo"`

	Dropped     []droppedRow  `json:"dropped"`
	NotCompared []recoveryRow `json:"not_compared"`
	Groups      []groupRow    `json:"groups_ahead"`
	Optional    []stand.Step  `json:"optional_steps"`
}

// mayHave returns how many records the broker may have beyond remote storage.
func (res result) mayHave() int64 { return *cmp.Or(res.BeyondRemote, new(int64(math.MaxInt64))) }

// procedure orders two brokers by the results of their first runs.
type procedure func(a, b result) int

func mostRecordsFirst(a, b result) int { return cmp.Compare(b.mayHave(), a.mayHave()) }

// byStartOrder is the procedure for pods, in which the lowest start order goes first.
func byStartOrder(a, b result) int { return cmp.Compare(a.StartOrder, b.StartOrder) }

// awaitsLeader reports whether the broker is held back until another one has started.
func (res result) awaitsLeader() bool {
	return slices.ContainsFunc(res.Rows, func(r recoveryRow) bool { return r.Reason == "leader_stopped" })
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

// These limits end a procedure that goes in circles.
const (
	maxRunsBeforeStart = 8
	maxStarts          = 8
)

// operator is the person who recovers the brokers. It knows nothing about the cases but what tiergate prints.
type operator struct {
	*lossLab
	partitions []partition
	// unseen is a node that the operator lists in --checked, although the command has never run there, or 0.
	unseen int32
	// latest is the latest result on each node.
	latest map[int32]result
	// after are the commands to run once all brokers run.
	after []string
	// chosen are the partitions for which the operator gave up records with a flag, after exit code 2.
	chosen map[partition]bool
	// overruled are the partitions that held a broker back when the operator undid the restore, and started it.
	overruled map[partition]bool
	// abortPrinted are the partitions in which `tiergate replicas` has found a hanging transaction.
	abortPrinted map[partition]bool
	// reset are the groups whose printed resets have run.
	reset map[subscription]bool
	// diary has what the operator saw and did for each partition.
	diary map[partition][]string
	// controller is the node that a step has started as a controller only, or nil. controllerStarts counts those steps.
	controller       *kafka.Process
	controllerStarts int
}

func newOperator(c *lossLab, partitions []partition) *operator {
	return &operator{
		lossLab: c, partitions: partitions, latest: map[int32]result{},
		chosen: map[partition]bool{}, overruled: map[partition]bool{}, abortPrinted: map[partition]bool{},
		reset: map[subscription]bool{}, diary: map[partition][]string{},
	}
}

func (op *operator) note(p partition, entry string) {
	if entries := op.diary[p]; len(entries) == 0 || entries[len(entries)-1] != entry {
		op.diary[p] = append(entries, entry)
	}
}

// noteLeaders notes an event, with the leader that each partition has after it.
func (op *operator) noteLeaders(event string) {
	op.T.Log(time.Now().Format(time.TimeOnly), event)
	v := op.view()
	for _, p := range op.partitions {
		op.note(p, fmt.Sprintf("%s: leader %d", event, v.leader(p)))
	}
}

// undo gives the restore up on a node, with the printed command.
func (op *operator) undo(node int32) {
	res := op.latest[node]
	for _, row := range res.Rows {
		if row.Hold {
			op.overruled[row.partition] = true
		}
	}
	op.runCommand(res.Undo.Command)
}

func (op *operator) startBroker(node int32) {
	op.start(node)
	op.noteLeaders(fmt.Sprint("started node ", node))
}

func (op *operator) stopBroker(node int32) {
	op.stop(node)
	delete(op.latest, node)
	op.noteLeaders(fmt.Sprint("stopped node ", node))
}

func (op *operator) runPrepare(node int32, flags ...string) kafka.Result {
	run := op.Prepare(node, survivor, flags...)
	if run.ExitCode != 0 && run.ExitCode != 2 {
		op.T.Fatalf("prepare on node %d %v: %v", node, flags, run)
	}
	return run
}

func (op *operator) prepare(node int32, flags ...string) result {
	before := op.logFiles(node)
	run := op.runPrepare(node, append(slices.Clone(flags), "--json")...)
	var res result
	op.DecodeResult(run.Stdout, &res)
	op.T.Logf("prepare on node %d %.60s: exit code %d, start order %d, %d records beyond remote storage",
		node, strings.Join(flags, " "), run.ExitCode, res.StartOrder, res.mayHave())
	if res.HeldBack && slices.Contains(flags, "--restore") {
		op.wantLogFiles(node, before)
		if !res.Latched {
			op.T.Errorf("node %d is held back without a latch", node)
		}
	}
	holds := slices.ContainsFunc(res.Rows, func(r recoveryRow) bool { return r.Hold })
	if holds != res.HeldBack || holds && run.ExitCode != 2 {
		op.T.Errorf("a partition holds the broker back: %t; but held_back is %t, and the exit code is %d", holds, res.HeldBack, run.ExitCode)
	}
	for _, row := range res.Rows {
		op.note(row.partition, fmt.Sprintf("prepare on node %d: %s", node, row))
	}
	for _, s := range res.Next {
		if s.Do == "after" && s.Command != "" && !slices.Contains(op.after, s.Command) {
			op.after = append(op.after, s.Command)
		}
	}
	op.latest[node] = res
	return res
}

// restoreOnce runs --restore on the stopped nodes on which that has not been done.
func (op *operator) restoreOnce(nodes []int32) {
	for _, node := range nodes {
		if _, done := op.latest[node]; !done && node != op.unseen && !op.Node(node).Running() {
			op.prepare(node, "--restore")
		}
	}
}

// followProcedure does what the output says. If that does not order two brokers, the earlier one in nodes starts first.
func (op *operator) followProcedure(compare procedure, nodes []int32) {
	op.restoreOnce(nodes)
	queue := slices.DeleteFunc(slices.Clone(nodes), func(node int32) bool { return op.Node(node).Running() })
	slices.SortStableFunc(queue, func(a, b int32) int { return compare(op.latest[a], op.latest[b]) })
	op.startInOrder(queue)
}

// startInOrder starts each broker when tiergate no longer holds it back.
func (op *operator) startInOrder(queue []int32) {
	queue = slices.Clone(queue)
	for starts := 0; len(queue) > 0; starts++ {
		if starts == maxStarts {
			op.T.Fatalf("the procedure has not ended after %d starts", starts)
		}
		node := queue[0]
		queue = queue[1:]
		if node != op.unseen {
			queue = append(queue, op.clear(node)...)
		}
		if op.latest[node].awaitsLeader() {
			queue = append(queue, node)
			continue
		}
		op.startBroker(node)
	}
}

// clear follows the output on a node until the node may start, or must wait for another. It returns the nodes that it has stopped for that.
func (op *operator) clear(node int32) (stopped []int32) {
	flags := []string{"--restore"}
	for range maxRunsBeforeStart {
		allFlags := op.withChecked(node, flags)
		res := op.prepare(node, allFlags...)
		if !res.HeldBack || res.awaitsLeader() {
			return stopped
		}
		op.checkPrinted(node, allFlags, res.Next)
		for _, s := range res.Next {
			switch s.Do {
			case "run":
				op.runCommand(s.Command)
			case "controller":
				op.startController(s.Command)
			case "wait":
				op.awaitStoppedAreFenced()
			case "stop":
				if slices.Equal(s.Nodes, []int32{node}) {
					op.stopController()
					continue
				}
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
				op.T.Fatalf("the output on node %d, which is held back, has the step %+v", node, s)
			}
		}
	}
	op.T.Fatalf("node %d is still held back after %d runs", node, maxRunsBeforeStart)
	return nil
}

// withChecked adds the list of the nodes on which the operator has run tiergate since they stopped.
func (op *operator) withChecked(node int32, flags []string) []string {
	checked := fmt.Sprint("--checked=", node)
	if op.unseen != 0 {
		checked += fmt.Sprint(",", op.unseen)
	}
	for _, other := range slices.Sorted(maps.Keys(op.latest)) {
		checked += fmt.Sprint(",", other)
	}
	return append(slices.Clone(flags), checked)
}

// checkPrinted checks that people read the same commands that the JSON has.
func (op *operator) checkPrinted(node int32, flags []string, steps []stand.Step) {
	text := op.runPrepare(node, flags...).Stdout
	op.T.Logf("its text:\n%s", abridged(text))
	for _, s := range steps {
		if s.Do == "run" && !strings.Contains(text, s.Command+"\n") {
			op.T.Errorf("the text lacks the command %s", abridged(s.Command))
		}
	}
}

var toolName = regexp.MustCompile(`kafka-[a-z-]+\.sh`)

func (op *operator) runCommand(line string) kafka.Result {
	run := op.Shell(line)
	if run.ExitCode != 0 {
		op.T.Errorf("%s: %s", abridged(line), abridged(run.String()))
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
