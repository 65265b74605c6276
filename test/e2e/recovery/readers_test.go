// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// This file has the groups of the table. Their offsets are on real brokers, but their consumers are simulated, as are
// most runs of Kafka's tool for resets: a scene prints hundreds, and each takes two JVMs.

// reader is a group that has read one history of every partition before the loss.
type reader struct {
	history  string
	hasEpoch bool
}

var readers = []reader{
	{originalLabel, true}, {originalLabel, false}, {olderLabel, true}, {olderLabel, false}, {newerLabel, true}, {newerLabel, false},
}

// lostEnd is the end of the older and of the newer history. Nothing of those was uploaded.
const lostEnd = 20

func (r reader) group() string {
	if r.hasEpoch {
		return r.history
	}
	return r.history + "-without-epoch"
}

// commit is at the end of the reader's history.
func (r reader) commit(s *slot) kadm.Offset {
	commit := kadm.Offset{Topic: s.Topic, Partition: s.Index, At: lostEnd}
	switch r.history {
	case originalLabel:
		commit.At = s.crossing.end()
		commit.LeaderEpoch = 1
		if s.crossing == epochChange {
			commit.LeaderEpoch = 2
		}
	case newerLabel:
		commit.LeaderEpoch = 3
	}
	if !r.hasEpoch {
		commit.LeaderEpoch = -1
	}
	return commit
}

// hasRead reports whether a record is of the reader's history. The older history begins with two original records.
func (r reader) hasRead(offset int64, record string) bool {
	return record == label(r.history, offset) || r.history == olderLabel && offset < 2 && record == label(originalLabel, offset)
}

func (c *lossLab) commitReaders(slots []*slot) {
	c.createTopic("__consumer_offsets", map[string]string{"cleanup.policy": "compact"}, []int32{survivor})
	for _, r := range readers {
		offsets := kadm.Offsets{}
		for _, s := range slots {
			offsets.Add(r.commit(s))
		}
		c.commit(r.group(), offsets)
	}
}

func (c *lossLab) commit(group string, offsets kadm.Offsets) {
	c.Await("a commit of "+group, func(ctx context.Context) error { return kadm.NewClient(c.client).CommitAllOffsets(ctx, group, offsets) })
}

func (c *lossLab) committed(group string) (offsets kadm.Offsets) {
	c.Await("the offsets of "+group, func(ctx context.Context) error {
		fetched, err := kadm.NewClient(c.client).FetchOffsets(ctx, group)
		offsets = fetched.Offsets()
		return cmp.Or(err, fetched.Error())
	})
	return offsets
}

// subscription is a group in one partition.
type subscription struct {
	group string
	partition
}

var resetCommand = regexp.MustCompile(
	`kafka-consumer-groups\.sh .* --group (\S+) --topic (\S+):(\d+) --reset-offsets (--to-earliest|--to-offset)( \d+)? --execute$`)

// runResets does to the offsets what the commands do. The first command of each kind is really run, and must do the same.
func (op *operator) runResets(lines []string) {
	v := op.view()
	starts := op.listOffsets(v, op.partitions, codec.EarliestTimestamp)
	ends := op.listOffsets(v, op.partitions, codec.LatestTimestamp)
	hasRun := map[string]bool{}
	for _, line := range lines {
		match := resetCommand.FindStringSubmatch(line)
		if match == nil {
			op.T.Fatal("an unknown reset:", line)
		}
		group, kind := match[1], match[4]
		index, err := strconv.ParseInt(match[3], 10, 32)
		op.Must(err)
		p := partition{match[2], int32(index)}
		start, hasStart := starts[p]
		end, hasEnd := ends[p]
		if !hasStart || !hasEnd {
			op.note(p, "could not reset "+group) // The tool times out without a leader.
			continue
		}

		want := kadm.Offset{Topic: p.Topic, Partition: p.Index, At: start, LeaderEpoch: -1}
		if kind == "--to-offset" {
			offset, err := strconv.ParseInt(match[5][1:], 10, 64)
			op.Must(err)
			want.At = min(max(offset, start), end)
		}
		op.reset[subscription{group, p}] = true
		op.note(p, fmt.Sprintf("reset %s to %d", group, want.At))
		if hasRun[kind] {
			op.commit(group, kadm.OffsetsList{want}.Offsets())
			continue
		}
		hasRun[kind] = true
		run := op.Shell(line)
		if got, _ := op.committed(group).Lookup(p.Topic, p.Index); got.At != want.At || got.LeaderEpoch != want.LeaderEpoch {
			op.T.Errorf("%s has committed %+v, want %+v: %s", line, got, want, abridged(run.String()))
		}
	}
}

// position is where a consumer continues, in a log that has the offsets from start to end.
type position struct{ offset, start, end int64 }

// positions returns where each reader continues in each partition that has a leader. A commit with an epoch is cut back
// to the end of that epoch. Source: SubscriptionState.maybeCompleteValidation.
func (c *lossLab) positions(partitions []partition) map[subscription]position {
	v := c.view()
	starts := c.listOffsets(v, partitions, codec.EarliestTimestamp)
	ends := c.listOffsets(v, partitions, codec.LatestTimestamp)
	positions := map[subscription]position{}
	for _, r := range readers {
		commits := c.committed(r.group())
		for _, p := range partitions {
			start, hasStart := starts[p]
			end, hasEnd := ends[p]
			if !hasStart || !hasEnd {
				continue
			}
			commit, found := commits.Lookup(p.Topic, p.Index)
			if !found {
				c.T.Fatalf("%s has no offset in %s", r.group(), p)
			}
			offset := commit.At
			if commit.LeaderEpoch >= 0 {
				offset = min(offset, c.endOfEpoch(p, commit.LeaderEpoch))
			}
			positions[subscription{r.group(), p}] = position{offset, start, end}
		}
	}
	return positions
}

// endOfEpoch returns -1 if the leader knows no such epoch. A consumer then follows auto.offset.reset.
func (c *lossLab) endOfEpoch(p partition, epoch int32) (end int64) {
	rows := []lookup.Row{{Partition: lookup.Partition(p), LeaderEpoch: -1, At: int64(epoch)}}
	c.Await(fmt.Sprint("the end of an epoch of ", p), func(ctx context.Context) error {
		ends, err := lookup.EpochEnds(ctx, c.client, rows)
		if err != nil {
			return err
		}
		end = ends[0].Offset
		return ends[0].Err
	})
	return end
}

// delivery is what becomes of the records that a group has not read.
type delivery struct {
	// gets and skips are for a consumer with auto.offset.reset=earliest that starts before the producers.
	gets, skips []string
	// skipsNew counts the new records that it skips if the producers write first.
	skipsNew int64
}

// deliveryTo is empty if the partition had no leader.
func (o *outcome) deliveryTo(r reader) (d delivery) {
	at, found := o.positions[r.group()]
	if !found {
		return d
	}
	d.skipsNew = max(at.offset-at.end, 0)
	if at.offset > at.end {
		at.offset = at.start
	}
	for offset := at.start; offset < at.end; offset++ {
		switch record := o.turns[0].uncommitted[offset]; {
		case record == "" || r.hasRead(offset, record):
		case offset < at.offset:
			d.skips = append(d.skips, record)
		default:
			d.gets = append(d.gets, record)
		}
	}
	return d
}

// skipFault applies the rule for groups to a case in which the operator has followed the output. It returns "" if the rule holds.
func (j judgment) skipFault(r reader, wasReset bool) string {
	got := j.outcome.deliveryTo(r)
	isRestored := !slices.ContainsFunc(j.states[:], func(st state) bool { return st.originalEnd(j.crossing) >= remoteEnd })
	if (wasReset || isRestored) && (len(got.skips) > 0 || got.skipsNew > 0) {
		return fmt.Sprintf("%s skips %v and %d new records (it was reset: %t)", r.group(), got.skips, got.skipsNew, wasReset)
	}
	// A record that Kafka alone loses does not reach the group either.
	alone := j.control().deliveryTo(r)
	if worse := slices.DeleteFunc(got.skips, func(record string) bool { return !slices.Contains(alone.gets, record) }); len(worse) > 0 {
		return fmt.Sprintf("%s skips %v, which it gets with Kafka alone", r.group(), worse)
	}
	return ""
}

// skipCount sums the deliveries of many groups.
type skipCount struct{ groups, gets, skips, skipsNew int64 }

func (n *skipCount) add(d delivery) {
	n.groups++
	n.gets += int64(len(d.gets))
	n.skips += int64(len(d.skips))
	n.skipsNew += d.skipsNew
}

func (n *skipCount) String() string {
	return fmt.Sprintf("%d get %d unread records, and skip %d old and %d new ones", n.groups, n.gets, n.skips, n.skipsNew)
}

// judgeGroups counts what the groups skip in the cases in which the operator has followed the output.
func (op *operator) judgeGroups(judgments []judgment) {
	// Each has the counts of the groups that were reset, and of the others.
	with := map[bool]*skipCount{true: {}, false: {}}
	alone := map[bool]*skipCount{true: {}, false: {}}
	for _, j := range judgments {
		if !j.followed {
			continue
		}
		for _, r := range readers {
			wasReset := op.reset[subscription{r.group(), j.partition}]
			with[wasReset].add(j.outcome.deliveryTo(r))
			alone[wasReset].add(j.control().deliveryTo(r))
			if fault := j.skipFault(r, wasReset); fault != "" {
				op.T.Errorf("%s: %s\n%s", j.partition, j.testCase, fault)
			}
		}
	}
	op.T.Logf("groups that were reset: %s. With Kafka alone, %s", with[true], alone[true])
	op.T.Logf("groups without a reset: %s. With Kafka alone, %s", with[false], alone[false])
}
