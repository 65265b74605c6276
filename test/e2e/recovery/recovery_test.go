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
	"sync"
	"testing"
	"time"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

var (
	size    = flag.Int("size", 9, "for the suite tier: the partitions for each of the 40 combinations of topic and crossing")
	onKafka = flag.String("kafka", "", "run only on this version of Kafka")
)

func TestMain(m *testing.M) { os.Exit(stand.Main(m, []string{kafka.Kafka41})) }

func versions() []string {
	if *onKafka != "" {
		return []string{*onKafka}
	}
	return stand.Repeats(kafka.Kafka41, kafka.Kafka39, kafka.Kafka44)
}

// scene is one way in which an operator brings the brokers back.
type scene struct {
	name string
	// layout chooses the cases. Scenes with the same layout and order share their control.
	layout uint64
	// order is that in which the brokers start, as far as the output has no say in it.
	order []int32
	// always makes the scene run in the release check too.
	always bool
	play   play
	// actualOrder is set if Kafka refuses starts, and the brokers therefore come up in another order.
	actualOrder []int32
	// ceiling is the percentage of the cases that may have the verdict neverRan. No scene allows any other loss.
	ceiling int
}

// play starts all brokers. It returns the partitions for which the operator has followed the output from the beginning.
type play func(op *operator, cases []testCase, order []int32) (followed []partition)

var (
	lastLeaderFirst = []int32{2, 3, 4}
	lastLeaderLast  = []int32{3, 4, 2}
)

var scenes = []scene{
	{name: "starts-2-too-early", layout: 3, order: lastLeaderFirst, play: startTooEarly},
	{name: "starts-3-too-early", layout: 4, order: lastLeaderLast, play: startTooEarly},
	{name: "follows", layout: 1, order: lastLeaderFirst, play: follow},
	{name: "follows-start-orders", layout: 1, order: lastLeaderFirst, play: followStartOrders},
	{name: "metadata-offline", layout: 2, order: []int32{4, 3, 2}, always: true, play: followWithMetadataOffline},
	{name: "supervised", layout: 3, order: lastLeaderFirst, always: true, play: followAfterRefusedStarts},
	{name: "undoes", layout: 3, order: lastLeaderFirst, play: undoAndStart(2, 3, 4)},
	{name: "skips-2-and-undoes", layout: 4, order: lastLeaderLast, play: undoAndStart(3, 4)},

	// In these two scenes, the latches leave the skipped broker as the first to come up. So it leads the topics with
	// unclean elections, which are half of the cases, and its log is often worse than that of the intended broker.
	// Its deletions of remote segments race with the operator who stops it. The ceilings allow for all of them.
	{name: "skips-2", layout: 4, order: lastLeaderLast, actualOrder: []int32{2, 3, 4}, ceiling: 13, play: skip(2)},
	{name: "skips-3", layout: 3, order: lastLeaderFirst, actualOrder: []int32{3, 2, 4}, ceiling: 13, play: skip(3)},
	// Restored replicas follow a last leader that nobody has looked at. If its log is short, they lose their leader epochs.
	{name: "lists-2-falsely", layout: 4, order: lastLeaderLast, ceiling: 23, play: listFalsely(2)},
}

func follow(op *operator, _ []testCase, order []int32) []partition {
	op.followProcedure(mostRecordsFirst, order)
	return op.partitions
}

func followStartOrders(op *operator, _ []testCase, order []int32) []partition {
	op.followProcedure(byStartOrder, order)
	return op.partitions
}

// followAfterRefusedStarts has a supervisor start all brokers after the first runs.
func followAfterRefusedStarts(op *operator, cases []testCase, order []int32) []partition {
	op.restoreOnce(order)
	op.startInVain(order...)
	return follow(op, cases, order)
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
			op.T.Errorf("%s does not hold node 2 back: %s\n%s", tc.partition, tc, strings.Join(op.diary[tc.partition], "\n"))
		}
	}
	clear(op.latest)
	return follow(op, cases, order)
}

// startTooEarly starts a broker before tiergate has run there. If that gives a partition no leader, nothing is lost yet.
func startTooEarly(op *operator, cases []testCase, order []int32) []partition {
	early := order[0]
	if early == replicaNodes[0] {
		resume := op.stallDeletions(cases)
		defer resume()
	}
	op.startBroker(early)
	v := op.view()
	leaderless := slices.DeleteFunc(slices.Clone(op.partitions), func(p partition) bool { return v.leader(p) >= 0 })
	follow(op, cases, order)
	return leaderless
}

// skip leaves one broker out, and starts all brokers against the output. Only that one comes up, and the operator then does
// what Kafka's error says.
func skip(skipped int32) play {
	return func(op *operator, cases []testCase, order []int32) []partition {
		others := slices.DeleteFunc(slices.Clone(order), func(node int32) bool { return node == skipped })
		op.restoreOnce(others)
		op.startInVain(others...)
		return startTooEarly(op, cases, append([]int32{skipped}, others...))
	}
}

// undoAndStart runs the command on some nodes. When Kafka refuses to start there, the operator removes the latches.
func undoAndStart(nodes ...int32) play {
	return func(op *operator, _ []testCase, order []int32) []partition {
		op.restoreOnce(nodes)
		op.startInVain(nodes...)
		for _, node := range nodes {
			op.undo(node)
		}
		for _, node := range order {
			op.startBroker(node)
		}
		op.after = nil
		return nil
	}
}

// listFalsely follows the output, but lists a broker in --checked without having run the command there.
func listFalsely(node int32) play {
	return func(op *operator, _ []testCase, order []int32) []partition {
		op.unseen = node
		op.restoreOnce(order)
		op.startInOrder(order)
		return nil
	}
}

func TestTable(t *testing.T) {
	stand.Tier(t, stand.Release)
	stand.NeedBrokers(t)
	perCombination, clusters := 0, 1
	if stand.Includes(stand.Suite) {
		// The scenes mostly wait for brokers, and take an hour and a half on one cluster.
		perCombination, clusters = *size, 2
	}
	for _, version := range versions() {
		t.Run(version, func(t *testing.T) {
			tables := make([]*table, clusters)
			for i := range tables {
				tables[i] = newTable(t, version, perCombination)
			}
			for _, sc := range scenes {
				if stand.Includes(stand.Suite) || sc.always {
					tb := tables[sc.layout%uint64(clusters)] // Scenes that share a control stay together.
					tb.scenes = append(tb.scenes, sc)
				}
			}

			var running sync.WaitGroup
			for _, tb := range tables {
				running.Go(func() { tb.runAll(t) })
			}
			running.Wait()

			total := tally{}
			for _, tb := range tables {
				maps.Copy(total, tb.verdicts)
			}
			fmt.Printf("Kafka %s: %s\n", version, total)
		})
	}
}

// table runs scenes on one cluster.
type table struct {
	*lossLab
	slots    []*slot
	donors   donors
	scenes   []scene
	verdicts tally
	// controls are the outcomes with Kafka alone, by layout, order and attempt.
	controls map[string]map[partition]*outcome
}

func newTable(t *testing.T, version string, perCombination int) *table {
	tb := &table{
		lossLab: launch(t, version, spare, nil), slots: newSlots(perCombination),
		verdicts: tally{}, controls: map[string]map[partition]*outcome{},
	}
	tb.donors = tb.writeHistory(tb.slots)
	return tb
}

func (tb *table) runAll(t *testing.T) {
	for _, sc := range tb.scenes {
		t.Run(sc.name, func(t *testing.T) { maps.Copy(tb.verdicts, tb.run(t, sc)) })
	}
}

func (tb *table) run(t *testing.T, sc scene) tally {
	tb.T = t
	cases := layout(tb.slots, sc.layout)
	op := newOperator(tb.lossLab, partitionsOf(tb.slots))
	tb.begin(cases)
	followed := where(sc.play(op, cases, sc.order), func(partition) bool { return true })
	outcomes := tb.conclude(followed, op.finish)

	verdicts := tally{}
	var judgments []judgment
	for _, tc := range cases {
		got := outcomes[tc.partition]
		j := judgment{
			testCase: tc, outcome: got,
			followed: followed[tc.partition], chosen: op.chosen[tc.partition], overruled: op.overruled[tc.partition],
			falselyChecked: op.unseen != 0,
			abortPrinted:   op.abortPrinted[tc.partition],
		}
		j = tb.withControls(j, sc, 1)
		v, why := j.verdict()
		if v.fails() && !j.followed {
			// Kafka alone has races. If a follower is truncated below its local log, that raises its log start. It gets
			// the old one back only if the leader's local retention comes before its next fetch.
			t.Logf("%s is compared with a second control, because the first gave: %s", tc.partition, why)
			v, why = tb.withControls(j, sc, 2).verdict()
		}
		if v.fails() {
			t.Fail()
		}
		if why != "" {
			t.Logf("%s: %s\n%s\nThe operator:\n  %s", tc.partition, tc, why, strings.Join(op.diary[tc.partition], "\n  "))
		}
		verdicts[fmt.Sprint(sc.name, tc)] = v
		judgments = append(judgments, j)
	}
	if stand.Includes(stand.Suite) {
		op.judgeGroups(judgments)
	}

	t.Log(verdicts)
	if worse := verdicts.count(neverRan); 100*worse > sc.ceiling*len(cases) {
		t.Errorf("%d of %d cases are worse than with Kafka alone, want at most %d %%", worse, len(cases), sc.ceiling)
	}
	return verdicts
}

// withControls gives a judgment the controls of its scene. Each attempt has runs of its own.
func (tb *table) withControls(j judgment, sc scene, attempt int) judgment {
	p := j.partition
	j.control = func() *outcome { return tb.control(sc.layout, sc.order, attempt)[p] }
	if sc.actualOrder != nil {
		j.reordered = func() *outcome { return tb.control(sc.layout, sc.actualOrder, attempt)[p] }
	}
	return j
}

// control starts the brokers in order, without tiergate.
func (tb *table) control(seed uint64, order []int32, attempt int) map[partition]*outcome {
	key := fmt.Sprint(seed, order, attempt)
	if tb.controls[key] == nil {
		tb.T.Log("the control, without tiergate")
		tb.begin(layout(tb.slots, seed))
		for _, node := range order {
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
	o := &observer{lossLab: tb.lossLab, promised: promised, stuck: map[partition]bool{}}
	o.awaitFullISRs(partitions)
	o.abortOpenTransaction(partitionsOf(tb.slots, open))
	finish()
	clear(o.stuck) // A repair may have brought them back.
	o.awaitFullISRs(partitions)
	var positions map[subscription]position
	if stand.Includes(stand.Suite) {
		positions = tb.positions(partitions)
	}
	outcomes := o.observe(partitions)
	for s, at := range positions {
		outcomes[s.partition].positions[s.group] = at
	}
	tb.T.Logf("each replica has had its turn, after %s", time.Since(began).Round(time.Second))
	return outcomes
}
