// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"fmt"
	"math/rand/v2"
)

// testCase is a partition and the states of its replicas on the nodes 2, 3 and 4.
type testCase struct {
	*slot
	states [3]state
}

func (tc testCase) String() string {
	return fmt.Sprintf("topic %s, replicas %v, %s across the remote end; node 2: %s; node 3: %s; node 4: %s",
		tc.Topic, tc.replicas, tc.crossing, tc.states[0], tc.states[1], tc.states[2])
}

var assignments = [][]int32{{2, 3, 4}, {3, 4, 2}, {4, 2, 3}, {2, 4, 3}, {3, 2, 4}, {4, 3, 2}}

// knownLosses cost records or stop a partition if a rule of the restore is missing. Every layout begins with them.
var knownLosses = []struct {
	config   topicConfig
	crossing crossing
	states   [3]state
}{
	// The short replica was elected, and the restored one was truncated below its first segment.
	{topicConfig{minISR: 1}, nothing, [3]state{absent, short, absent}},
	// The last leader has a directory, but not its records.
	{topicConfig{minISR: 1}, nothing, [3]state{killed, absent, absent}},
	{topicConfig{minISR: 1}, open, [3]state{oneNewRecord, absent, absent}},
	{topicConfig{minISR: 1, trimmed: true}, nothing, [3]state{filesRemoved, absent, absent}},
	{topicConfig{minISR: 1, trimmed: true}, nothing, [3]state{stopped, absent, absent}},
	// Kafka discards or cuts what the last leader has.
	{topicConfig{minISR: 1, trimmed: true}, aborted, [3]state{segmentsRemoved, markedDeleted, otherTopicID}},
	{topicConfig{minISR: 1}, nothing, [3]state{corrupt, tornShort, absent}},
	// With eligible leader replicas, the start of node 3 elects node 2, which runs empty.
	{topicConfig{minISR: 2}, nothing, [3]state{absent, absent, absent}},
	// The replica with a disk loses the commit marker by truncation.
	{topicConfig{minISR: 1}, committed, [3]state{absent, complete, absent}},
	// The running replicas do not know the last leader's latest epoch.
	{topicConfig{minISR: 1}, epochChange, [3]state{complete, atRemoteEnd, absent}},
	// If node 2 starts too early, it is stopped while it deletes the first remote segment.
	{topicConfig{minISR: 1, trimmed: true}, nothing, [3]state{absent, complete, absent}},
}

// newSlots returns a slot for each known loss, and then a number of slots for each combination of topic and crossing.
func newSlots(perCombination int) (slots []*slot) {
	partitions := map[topicConfig]int32{}
	add := func(config topicConfig, x crossing, replicas []int32) {
		p := partition{config.name(), partitions[config]}
		slots = append(slots, &slot{partition: p, config: config, crossing: x, replicas: replicas, copies: map[int64]files{}})
		partitions[config]++
	}
	for _, known := range knownLosses {
		add(known.config, known.crossing, assignments[0])
	}
	for bits := range 8 {
		config := topicConfig{minISR: 1 + bits&1, unclean: bits&2 != 0, trimmed: bits&4 != 0}
		for i := range len(crossings) * perCombination {
			add(config, crossings[i%len(crossings)], assignments[(bits+i)%len(assignments)])
		}
	}
	return slots
}

// layout gives each slot a case. It deals the combinations of classes like cards, so that all have occurred before one occurs again.
func layout(slots []*slot, seed uint64) (cases []testCase) {
	for i, known := range knownLosses {
		cases = append(cases, testCase{slots[i], known.states})
	}
	random := rand.New(rand.NewPCG(seed, 0))
	var deck []int
	for _, s := range slots[len(knownLosses):] {
		if len(deck) == 0 {
			deck = random.Perm(len(classes) * len(classes) * len(classes))
		}
		card := deck[0]
		deck = deck[1:]
		tc := testCase{slot: s}
		for node := range replicaNodes {
			class := classes[card%len(classes)]
			tc.states[node] = class[random.IntN(len(class))]
			card /= len(classes)
		}
		cases = append(cases, tc)
	}
	return cases
}
