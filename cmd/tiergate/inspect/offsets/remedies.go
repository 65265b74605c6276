// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/output"
	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
	"tiergate/upstream/survey"
)

const (
	// maxMoves is how many leaders one command moves, which keeps the command short enough to read.
	maxMoves = 20
	// copyQuota is a dynamic broker config. Its default is the highest int64. Source: RemoteLogManagerConfig.
	copyQuota = "remote.log.manager.copy.max.bytes.per.second"
	stdin     = "/dev/stdin"
)

// tools writes the commands of the remedies. tiergate runs none of them.
type tools struct {
	shell.Kafka
	// login says how to give a login to the commands, unless they have one.
	login string
}

// remedy returns the steps for rows with the same cause. They cover the first rows.
func (t tools) remedy(rows []*partitionRow) (steps []shell.Step) {
	switch rows[0].verdict.Cause {
	case overdue.CopyHangs:
		steps = t.moveLeaders(rows)
	case overdue.OpenTransaction:
		steps = t.endTransactions(rows)
	case overdue.BelowMinISR:
		steps = t.showReplicas(rows)
	case overdue.TooSlow:
		steps = t.raiseQuota(rows)
	case overdue.CopiesFail: // Only the leader's log says why.
	}
	return shell.WithLogin(t.login, steps)
}

// findSuccessors chooses the next leader of each row. Being in sync is not enough, since a damaged replica would delete
// remote data as leader.
func findSuccessors(ctx context.Context, client *bootstrap.Client, rows []*partitionRow) {
	rows = rowsWith(rows, func(r *partitionRow) bool { return len(r.InSync) > 1 })
	if len(rows) == 0 {
		return
	}
	wanted := map[lookup.Partition]*partitionRow{}
	for _, r := range rows {
		wanted[r.Partition] = r
	}
	ctx, cancel := context.WithTimeout(ctx, 2*sideTime)
	defer cancel()
	// After an error, rows have no successor, and the remedy says so.
	partitions, _ := survey.Take(ctx, client, topicsOf(rows), survey.Options{
		Timeout: sideTime,
		Only: func(topic string, index int32) bool {
			return wanted[lookup.Partition{Topic: topic, Index: index}] != nil
		},
	})
	for _, p := range partitions {
		r := wanted[lookup.Partition{Topic: p.Topic, Index: p.Partition}]
		i := slices.IndexFunc(p.Replicas, func(one *survey.Replica) bool {
			return one.Node != r.Leader && one.InSync && one.State == survey.Intact && slices.Contains(r.Replicas, one.Node)
		})
		if i >= 0 {
			r.successor = &p.Replicas[i].Node
		}
	}
}

func (t tools) moveLeaders(rows []*partitionRow) (steps []shell.Step) {
	if movable := rowsWith(rows, func(r *partitionRow) bool { return r.successor != nil }); len(movable) > 0 {
		some := movable[:min(len(movable), maxMoves)]
		what := "these leaders to replicas that are"
		if len(movable) == 1 {
			what = fmt.Sprintf("the leader of %v to node %d, whose replica is", some[0].Partition, *some[0].successor)
		}
		successorFirst := func(r *partitionRow) []int32 {
			others := slices.DeleteFunc(slices.Clone(r.Replicas), func(id int32) bool { return id == *r.successor })
			return slices.Insert(others, 0, *r.successor)
		}
		steps = slices.Concat([]shell.Step{
			{Do: shell.Run, Text: "This moves " + what + " in sync and intact. It copies no data:", Command: t.elect(some, successorFirst)},
			{
				Do:      shell.After,
				Text:    "After the uploads have resumed, this restores the order of the replicas, and lets the first one lead:",
				Command: t.elect(some, func(r *partitionRow) []int32 { return r.Replicas }),
			},
		}, leftOut(len(some), len(movable)))
	}
	var stuck []string
	for _, r := range rows {
		if r.successor == nil && len(r.Replicas) > 1 {
			stuck = append(stuck, r.String())
		}
	}
	if len(stuck) > 0 {
		steps = append(steps, shell.Step{Do: shell.Fix, Text: "No other replica of " + output.Listed(stuck) + " is known to be in sync and intact. " +
			"Run tiergate replicas before you move or restart the leader."})
	}
	return steps
}

// elect returns a command that puts the replicas in an order, and lets the first one lead. It has no --additional, so it
// fails during a reassignment, whose target it would otherwise replace.
func (t tools) elect(rows []*partitionRow, order func(*partitionRow) []int32) string {
	plan, list := shell.Plan{Version: 1}, shell.Plan{}
	for _, r := range rows {
		plan.Partitions = append(plan.Partitions, shell.Assignment{Topic: r.Topic, Partition: r.Index, Replicas: order(r), TopicID: r.TopicID})
		list.Partitions = append(list.Partitions, shell.Assignment{Topic: r.Topic, Partition: r.Index})
	}
	return t.OnTopicsOf(plan, plan.PipeTo(t.Reassign(stdin, "--execute"))+" && "+list.PipeTo(t.Elect("preferred", stdin)))
}

// leftOut says if commands cover only some of the partitions.
func leftOut(covered, all int) []shell.Step {
	if covered == all {
		return nil
	}
	text := fmt.Sprintf("These commands cover %d of the partitions. Afterwards, run tiergate again for the others.", covered)
	return []shell.Step{{Do: shell.Again, Text: text}}
}

// endTransactions prints an abort only for a transaction that no coordinator knows. Any other one may still be committed,
// as by a job that is restored from its checkpoint, and the abort would then lose its records without an error.
func (t tools) endTransactions(rows []*partitionRow) []shell.Step {
	const tool = "kafka-transactions.sh"
	known := shell.Step{Do: shell.Run, Text: "Do not abort a transaction that its coordinator knows, because a job that is restored can still commit it. " +
		"Otherwise the coordinator aborts it after its timeout. This shows the transaction and that timeout:"}
	find := shell.Step{Do: shell.Run, Text: "No coordinator has shown this transaction to tiergate, " +
		"which needs READ on the topic and DESCRIBE on its transactional id. This shows the producer:"}
	abort := shell.Step{Do: shell.Delete, Text: "Run this as a user who may describe all transactional ids. " +
		"It aborts the transaction only if find-hanging lists it, which takes 15 minutes without a write. " +
		"Its records in this partition are then lost to read_committed consumers:"}
	var describes, finds, aborts []string
	some := rows[:min(len(rows), maxExamples)]
	for _, r := range some {
		if id := r.verdict.TransactionalID; id != "" {
			// With "=", an id that begins with a dash is not taken for a flag.
			if describe := t.Command(tool, "describe", "--transactional-id="+id); !slices.Contains(describes, describe) {
				describes = append(describes, describe)
			}
			continue
		}
		run := func(action string, args ...string) string {
			return t.Command(tool, append([]string{action, "--topic", r.Topic, "--partition", strconv.Itoa(int(r.Index))}, args...)...)
		}
		start := strconv.FormatInt(r.verdict.Offset, 10)
		// The sixth column is StartOffset.
		listed := run("find-hanging") + " | " + shell.Line("awk", "{print} $6 == \""+start+"\" {found = 1} END {exit !found}")
		finds = append(finds, run("describe-producers"))
		aborts = append(aborts, t.OnTopic(r.Topic, r.TopicID, listed+" && "+run("abort", "--start-offset", start)))
	}
	return slices.Concat(known.WithCommands(describes), find.WithCommands(finds), abort.WithCommands(aborts), leftOut(len(some), len(rows)))
}

func (t tools) showReplicas(rows []*partitionRow) []shell.Step {
	var missing []int32
	for _, r := range rows {
		missing = append(missing, slices.DeleteFunc(slices.Clone(r.Replicas), func(id int32) bool { return slices.Contains(r.InSync, id) })...)
	}
	text := "This shows the replicas and the ISR of each such partition:"
	if len(missing) > 0 {
		text = "The replicas that are out of sync are on " + nodeList(missing) + ". " + text
	}
	return []shell.Step{{Do: shell.Run, Text: text, Command: t.Command(shell.TopicsTool, "--describe", "--under-min-isr-partitions")}}
}

func (t tools) raiseQuota(rows []*partitionRow) []shell.Step {
	var leaders []int32
	for _, r := range rows {
		if !slices.Contains(leaders, r.Leader) {
			leaders = append(leaders, r.Leader)
		}
	}
	none := strconv.FormatInt(math.MaxInt64, 10)
	show := shell.Step{Do: shell.Run, Text: "This shows the leader's quota. " + none + " means that it has none:"}
	raise := shell.Step{Do: shell.Run, Text: "This lifts the quota, so uploads compete with clients for the network. " +
		"To undo it later, set the old number if the command above showed DYNAMIC_BROKER_CONFIG, " +
		"and otherwise remove the setting with --delete-config. To set a limit, use another number:"}
	var shows, raises []string
	for _, id := range leaders[:min(len(leaders), maxExamples)] {
		configs := func(args ...string) string {
			return t.Command("kafka-configs.sh", append([]string{"--entity-type", "brokers", "--entity-name", strconv.Itoa(int(id))}, args...)...)
		}
		r := rows[slices.IndexFunc(rows, func(r *partitionRow) bool { return r.Leader == id })]
		shows = append(shows, configs("--describe", "--all")+" | "+shell.Line("grep", copyQuota))
		raises = append(raises, t.OnTopic(r.Topic, r.TopicID, configs("--alter", "--add-config", copyQuota+"="+none)))
	}
	steps := slices.Concat(show.WithCommands(shows), raise.WithCommands(raises))
	if len(leaders) > maxExamples {
		steps = append(steps, shell.Step{Do: shell.Fix, Text: "Do the same for " + nodeList(leaders[maxExamples:]) + "."})
	}
	return steps
}
