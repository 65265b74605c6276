// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"tiergate/internal/testkit/stand"
	"tiergate/loadtest/kafka"
)

var (
	all  = flag.Bool("all", false, "run all versions and scenes")
	size = flag.Int("size", 9, "with -all: the partitions for each of the 40 combinations of topic and crossing")
)

// maxOverruled is the percentage of a scene's cases that may have the verdict overruled. That is a known limit:
// if the operator skips the last leader, about a quarter of the cases have that verdict.
const maxOverruled = 33

func TestMain(m *testing.M) { os.Exit(stand.Main(m, []string{kafka.Kafka41})) }

// scene is one way in which an operator brings the brokers back.
type scene struct {
	name string
	// layout chooses the cases. Scenes with the same layout and order share their control.
	layout uint64
	// order is that in which the brokers start, as far as the output has no say in it.
	order []int32
	// always makes the scene run without -all.
	always bool
	play   play
}

// play starts all brokers. It returns the partitions for which the operator has followed the output from the beginning.
type play func(op *operator, cases []testCase, order []int32) (followed []partition)

var (
	lastLeaderFirst = []int32{2, 3, 4}
	lastLeaderLast  = []int32{3, 4, 2}
)

var scenes = []scene{
	{name: "starts-2-too-early", layout: 3, order: lastLeaderFirst, always: true, play: startTooEarly},
	{name: "starts-3-too-early", layout: 4, order: lastLeaderLast, play: startTooEarly},
	{name: "follows", layout: 1, order: lastLeaderFirst, play: follow},
	{name: "metadata-offline", layout: 2, order: []int32{4, 3, 2}, always: true, play: followWithMetadataOffline},
	{name: "skips-3", layout: 3, order: lastLeaderFirst, always: true, play: withoutChecked(skip(3))},
	{name: "ignores-the-output", layout: 3, order: lastLeaderFirst, play: ignore},
	{name: "skips-2", layout: 4, order: lastLeaderLast, play: skip(2)},
	{name: "skips-2-without-checked", layout: 4, order: lastLeaderLast, play: withoutChecked(skip(2))},
}

func follow(op *operator, _ []testCase, order []int32) []partition {
	op.followProcedure(order)
	return op.partitions
}

// followWithMetadataOffline also checks that the last leader is held back without --restore if it has no records.
func followWithMetadataOffline(op *operator, cases []testCase, order []int32) []partition {
	op.start(spare)
	op.move(metadataPartition, spare)
	op.stop(spare)
	rows := op.prepare(replicaNodes[0], "--wait=0s").Rows
	for _, tc := range cases {
		held := slices.ContainsFunc(rows, func(r recoveryRow) bool { return r.partition == tc.partition && r.Hold })
		if tc.states[0].isEmpty() && !held {
			op.t.Errorf("%s does not hold node 2 back: %s\n%s", tc.partition, tc, strings.Join(op.diary[tc.partition], "\n"))
		}
	}
	clear(op.latest)
	return follow(op, cases, order)
}

// startTooEarly starts a broker before tiergate has run anywhere. If that gives a partition no leader, nothing is lost yet.
func startTooEarly(op *operator, cases []testCase, order []int32) []partition {
	op.early = order[0]
	if op.early == replicaNodes[0] {
		resume := op.stallDeletions(cases)
		defer resume()
	}
	op.startBroker(op.early)
	v := op.view()
	leaderless := slices.DeleteFunc(slices.Clone(op.partitions), func(p partition) bool { return v.leader(p) >= 0 })
	follow(op, cases, order)
	return leaderless
}

// skip follows the output on all brokers but one, and does not follow the start order.
func skip(node int32) play {
	return func(op *operator, _ []testCase, order []int32) []partition {
		op.skipped = node
		op.restoreOnce(order)
		op.startInOrder(order)
		return nil
	}
}

func withoutChecked(inner play) play {
	return func(op *operator, cases []testCase, order []int32) []partition {
		op.omitsChecked = true
		return inner(op, cases, order)
	}
}

func ignore(op *operator, _ []testCase, order []int32) []partition {
	op.ignoreOutput(order)
	return nil
}

func TestTable(t *testing.T) {
	stand.NeedBrokers(t)
	versions := []string{kafka.Kafka41}
	perCombination := 0
	if *all {
		versions = []string{kafka.Kafka39, kafka.Kafka41, kafka.Kafka44}
		perCombination = *size
	}
	for _, version := range versions {
		t.Run(version, func(t *testing.T) {
			tb := &table{lab: launch(t, version), slots: newSlots(perCombination), controls: map[string]map[partition]*outcome{}}
			tb.installCommands()
			tb.donors = tb.writeHistory(tb.slots)
			total := tally{}
			for _, sc := range scenes {
				if *all || sc.always {
					t.Run(sc.name, func(t *testing.T) { maps.Copy(total, tb.run(t, sc)) })
				}
			}
			fmt.Printf("Kafka %s: %s\n", version, total)
		})
	}
}

// table runs scenes on one version of Kafka.
type table struct {
	*lab
	slots  []*slot
	donors donors
	// controls are the outcomes with Kafka alone, by layout and order.
	controls map[string]map[partition]*outcome
}

func (tb *table) run(t *testing.T, sc scene) tally {
	tb.t = t
	cases := layout(tb.slots, sc.layout)
	op := newOperator(tb.lab, partitionsOf(tb.slots))
	tb.begin(cases)
	followed := where(sc.play(op, cases, sc.order), func(partition) bool { return true })
	outcomes := tb.conclude(followed, op.finish)

	verdicts := tally{}
	for _, tc := range cases {
		got := outcomes[tc.partition]
		j := judgment{
			testCase: tc, outcome: got,
			followed: followed[tc.partition], chosen: op.chosen[tc.partition], overruled: op.overruled[tc.partition],
			control: func() *outcome { return tb.control(sc, cases)[tc.partition] },
		}
		v, why := j.verdict()
		if v == failed {
			t.Fail()
		}
		if why != "" {
			t.Logf("%s: %s\n%s\nThe operator:\n  %s", tc.partition, tc, why, strings.Join(op.diary[tc.partition], "\n  "))
		}
		verdicts[fmt.Sprint(sc.name, tc)] = v
	}

	t.Log(verdicts)
	if worse := verdicts.count(overruled); 100*worse > maxOverruled*len(cases) {
		t.Errorf("%d of %d cases are worse than with Kafka alone, want at most %d %%", worse, len(cases), maxOverruled)
	}
	return verdicts
}

// control starts the brokers in the order of a scene, without tiergate.
func (tb *table) control(sc scene, cases []testCase) map[partition]*outcome {
	key := fmt.Sprint(sc.layout, sc.order)
	if tb.controls[key] == nil {
		tb.t.Log("the control, without tiergate")
		tb.begin(cases)
		for _, node := range sc.order {
			tb.start(node)
		}
		tb.controls[key] = tb.conclude(nil, func() {})
	}
	return tb.controls[key]
}

// begin returns to the moment after the loss, with the replicas of the cases on the disks.
func (tb *table) begin(cases []testCase) {
	tb.rewind()
	tb.install(cases, tb.donors)
	tb.start(survivor)
}

// conclude waits for the replicas of brokers that have just started, calls finish, and observes the outcomes.
func (tb *table) conclude(promised map[partition]bool, finish func()) map[partition]*outcome {
	began := time.Now()
	partitions := partitionsOf(tb.slots)
	o := &observer{lab: tb.lab, promised: promised, stuck: map[partition]bool{}}
	o.awaitFullISRs(partitions)
	o.abortOpenTransaction(partitionsOf(tb.slots, open))
	finish()
	o.awaitFullISRs(partitions)
	outcomes := o.observe(partitions)
	tb.t.Logf("each replica has had its turn, after %s", time.Since(began).Round(time.Second))
	return outcomes
}
