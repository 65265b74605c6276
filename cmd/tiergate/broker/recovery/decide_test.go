// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"slices"
	"strings"
	"testing"

	"tiergate/test/kit/stand"
)

var orders = [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}}

// operator follows the procedure of docs/restore.md until the partition has a leader. Where the output leaves a choice, the
// operator chooses the history of remote storage. ties orders brokers that the output does not.
type operator struct {
	*testing.T
	cluster
	ties  [3]int
	flags [3]Flags
}

// firstRuns are what the first run has printed on each broker.
type firstRuns struct {
	startOrders  [3]int
	beyondRemote [3]int64
}

func mostRecordsFirst(f firstRuns, a, b int) int { return int(f.beyondRemote[b] - f.beyondRemote[a]) }

func byStartOrder(f firstRuns, a, b int) int {
	if f.startOrders[a] == StartToLead && f.startOrders[b] == StartToLead {
		return mostRecordsFirst(f, a, b)
	}
	return f.startOrders[a] - f.startOrders[b]
}

func (o *operator) restore(compare func(f firstRuns, a, b int) int) {
	var first firstRuns
	for node := range 3 {
		o.flags[node].Restore = true
		f := o.facts(node, o.flags[node])
		first.startOrders[node] = Decide(f).StartOrder
		first.beyondRemote[node], _ = f.BeyondRemote()
	}
	queue := o.ties[:]
	slices.SortStableFunc(queue, func(a, b int) int { return compare(first, a, b) })
	for steps := 0; o.leader < 0; steps++ {
		if steps > 20 || len(queue) == 0 {
			o.Fatalf("%v: the procedure does not end", o.cluster)
		}
		node := queue[0]
		if d := o.prepare(node, o.flags[node]); d.Problem == StoppedLeader {
			queue = append(queue[1:], node)
		} else if d.Hold {
			queue = append(queue, o.follow(node, d)...)
		} else {
			o.start(node)
			queue = queue[1:]
		}
	}
}

// follow does what the output says for a hold, and returns the brokers that it has stopped.
func (o *operator) follow(node int, d Decision) (stopped []int) {
	switch d.Problem {
	case NeedsChoice:
		o.flags[node].DiscardLocal = true
	case ForkedReplica:
		o.flags[node].AcceptLoss = true
	case UncleanElection:
		o.unclean = false
	case LongerReplica:
		for inFront := range d.Nodes[0] {
			o.running[inFront] = false
		}
		o.elect(true)
	case BadReplica:
		for _, other := range d.Nodes {
			o.running[other] = false
			stopped = append(stopped, int(other))
		}
	case NoProblem, NeedsRestore, NoRemoteLog, SilentReplica, LeaderBehind, UncheckedReplica, StoppedLeader:
		o.Fatalf("%v: node %d has no way out of %+v", o.cluster, node, d)
	}
	return stopped
}

func TestWhoFollowsTheOutputLosesNothing(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Run("most records first", func(t *testing.T) { losesNothing(t, mostRecordsFirst) })
	t.Run("by start order", func(t *testing.T) { losesNothing(t, byStartOrder) })
}

func losesNothing(t *testing.T, compare func(f firstRuns, a, b int) int) {
	cases := 0
	for c := range clusters {
		for _, ties := range [][3]int{orders[0], orders[5]} {
			cases++
			o := &operator{T: t, cluster: c, ties: ties}
			o.restore(compare)
			leader := o.disks[o.leader]
			if !leader.servesRemote() {
				t.Fatalf("%v: node %d leads with %q", c, o.leader, leader.records)
			}
			for node, d := range c.disks {
				if d.servesRemote() && len(d.records) > len(leader.records) && strings.HasPrefix(d.records, leader.records) {
					t.Fatalf("%v: node %d leads with %q, but node %d has %q", c, o.leader, leader.records, node, d.records)
				}
			}
		}
	}
	t.Logf("%d cases", cases)
}

// If every start goes through --protect, then no order of starts elects a log that lacks the remote log.
func TestNoProtectedStartLosesTheRemoteLog(t *testing.T) {
	cases := 0
	for initial := range clusters {
		for _, order := range orders {
			cases++
			c := initial
			for _, node := range order {
				if c.leader < 0 && !c.prepare(node, Flags{}).Hold {
					c.start(node)
				}
			}
			if c.leader < 0 || c.disks[c.leader].servesRemote() {
				continue
			}
			if c.names[c.leader] == "late start" {
				continue // Retention or DeleteRecords has given up the first segment.
			}
			// Kafka had chosen this history before, by an unclean election.
			if c.names[c.leader] != "newer fork" || initial.claims[c.leader] == NoClaim {
				t.Fatalf("%v: in the order %v, node %d leads", initial, order, c.leader)
			}
		}
	}
	t.Logf("%d cases", cases)
}

// MayLead is true if, and only if, the model elects the broker after some order of starts.
func TestMayLeadIsKafkasElection(t *testing.T) {
	for initial := range clusters {
		if initial.names[1] != "long" || initial.names[2] != "long" {
			continue
		}
		elected := false
		for _, order := range orders {
			c := initial
			c.names[1], c.names[2] = "absent", "absent" // Nobody knows whether the others will keep their claims.
			for _, node := range order {
				if c.leader < 0 {
					c.start(node)
				}
			}
			elected = elected || c.leader == 0
		}
		if got := initial.facts(0, Flags{}).MayLead(); got != elected {
			t.Fatalf("%v: MayLead is %t", initial, got)
		}
	}
}

func TestIntactBrokersAreNeverHeldBack(t *testing.T) {
	hasOnly := func(c cluster, names ...string) bool {
		return !slices.ContainsFunc(c.names[:], func(name string) bool { return !slices.Contains(names, name) })
	}
	for initial := range clusters {
		remotes := []*Remote{unavailable, unusable, noSegments}
		if hasOnly(initial, "complete", "long", "longest") {
			remotes = append(remotes, nil)
		} else if !hasOnly(initial, "absent", "empty") {
			continue
		}

		for _, remote := range remotes {
			for _, order := range orders {
				c := initial
				c.trusted = true
				c.remote = remote
				for _, node := range order {
					if d := c.prepare(node, Flags{}); d.Hold && c.leader < 0 {
						t.Fatalf("%v: node %d gets %+v", c, node, d)
					}
					c.start(node)
				}
			}
		}
	}
}

// allFacts yields the facts for node 0 with every flag, set of running and silent brokers, and knowledge of the remote log.
func allFacts(yield func(cluster, Facts) bool) {
	for c := range clusters {
		if c.names[2] != "long" && c.names[2] != "empty" { // The third disk adds nothing that the second does not.
			continue
		}
		for variant := range 8 * 8 * 4 {
			c.running = [3]bool{false, variant&8 != 0, variant&16 != 0}
			c.silent[1] = variant&32 != 0
			if c.silent[1] && (!c.running[1] || c.names[1] != "long") { // What a silent broker has makes no difference.
				continue
			}
			c.remote = []*Remote{nil, unavailable, unusable, noSegments}[variant>>6]
			f := c.facts(0, Flags{Restore: variant&1 != 0, DiscardLocal: variant&2 != 0, AcceptLoss: variant&4 != 0})
			if !yield(c, f) {
				return
			}
		}
	}
}

func TestEveryDecision(t *testing.T) {
	stand.Tier(t, stand.CI)
	for c, f := range allFacts {
		d := Decide(f)
		own := c.disks[0]
		hasOwnRecords := own.unusable || !strings.HasPrefix(uploaded, own.records)
		nothingAnywhere := f.Remote.Knowledge == NoSegments && c.running[1] && c.running[2] && c.disks[1].records+c.disks[2].records == ""
		var broken string
		switch {
		case d.Action != None && (!f.Restore || f.Remote.Knowledge != Known):
			broken = "it restores without --restore, or without a remote log"
		case d.Action != None && hasOwnRecords && !f.DiscardLocal:
			broken = "it replaces records that only this disk has"
		case d.Action != None && own.servesRemote() && len(own.records) > len(uploaded):
			broken = "it replaces a log that has more than remote storage"
		case d.Hold && (d.Problem == NoProblem || f.AcceptLoss):
			broken = "it holds the broker back without a reason, or despite --accept-loss"
		case d.Problem == LongerReplica && (!c.running[d.Nodes[0]] || f.Remote.Knowledge == Unavailable):
			broken = "it advises an election without knowing both ends"
		case d.Problem == LongerReplica && f.Remote.Knowledge == Known && !c.disks[d.Nodes[0]].servesRemote():
			broken = "it advises to elect a replica that lacks the remote log"
		case !d.Hold && !f.AcceptLoss && f.MayLead() && d.Action == None && own.absent && !nothingAnywhere:
			broken = "it lets a broker without a log lead"
		case !d.Hold && !f.AcceptLoss && f.MayLead() && f.Remote.Knowledge == Unavailable && c.names[0] == "empty":
			broken = "it lets an empty log lead although the remote log is unknown"
		case !d.Hold && !f.AcceptLoss && f.MayLead() && f.Restore && c.silent[1]:
			broken = "a restore lets it lead although a running replica may have more"
		case d.Problem == NoProblem && f.Restore && !f.AcceptLoss && f.Remote.Knowledge < NoSegments:
			broken = "a restore does not report that the remote log is unknown"
		case d.Hold && !f.Restore && f.Remote.Knowledge != Known && f.Local.hasRecords():
			broken = "it holds a log with records back because the remote log is unknown"
		}
		if broken != "" {
			t.Fatalf("%v, %+v, remote %d: %s: %+v", c, f.Flags, f.Remote.Knowledge, broken, d)
		}
	}
}

func TestAStartThatWouldElectAShorterReplica(t *testing.T) {
	c := cluster{
		disks: [3]disk{disks["longest"], disks["long"], disks["absent"]}, claims: [3]Claim{Eligible, LastKnownLeader}, running: [3]bool{1: true},
	}
	if d := c.prepare(0, Flags{Restore: true}); !d.Hold || d.Problem != BadReplica || !slices.Equal(d.Nodes, []int32{1}) {
		t.Errorf("got %+v, want that node 1 is stopped first", d)
	}
}

func TestARestoredLogGivesWayToALongerReplica(t *testing.T) {
	c := cluster{disks: [3]disk{restoredDisk, disks["long"], restoredDisk}, claims: [3]Claim{2: InSync}, running: [3]bool{1: true}}
	for _, want := range []Action{SetAside, None} {
		if d := c.prepare(0, Flags{Restore: true}); d.Hold || d.Problem != NoProblem || d.Action != want {
			t.Errorf("got %+v, want the action %s", d, want)
		}
	}
}

func TestAReplicaThatEndsInAnOlderEpochIsNoObstacle(t *testing.T) {
	c := cluster{disks: [3]disk{disks["longest"], restoredDisk, disks["short"]}, claims: [3]Claim{InSync}, running: [3]bool{false, true, true}}
	if d := c.prepare(0, Flags{Restore: true}); d.Hold {
		t.Errorf("got %+v", d)
	}
}

// Many partitions of __consumer_offsets are like this one.
func TestAPartitionThatWasNeverWrittenHoldsNobodyBack(t *testing.T) {
	c := cluster{disks: [3]disk{disks["absent"]}, claims: [3]Claim{InSync}, running: [3]bool{false, true, true}}
	f := c.facts(0, Flags{})
	f.Remote = Remote{Knowledge: NoSegments}
	if d := Decide(f); d.Hold || d.Problem != NoProblem {
		t.Errorf("got %+v", d)
	}
}

func TestAFollowerWithoutEpochsNeedsAChoice(t *testing.T) {
	local := Local{Presence: Found, End: 9}
	if d := Follow(Flags{Restore: true}, local, nil); !d.Hold || d.Problem != NeedsChoice {
		t.Errorf("got %+v", d)
	}
	if d := Follow(Flags{Restore: true, DiscardLocal: true}, local, nil); d.Hold || d.Action != SetAside {
		t.Errorf("with --discard-local, got %+v", d)
	}
}

func TestBrokerOrder(t *testing.T) {
	for _, c := range [][3]int{{0, 4, 4}, {4, 4, 4}, {4, 3, 3}, {1, 4, 1}, {1, 2, 2}, {3, 1, 3}, {2, 0, 2}} {
		if got := BrokerOrder(c[0], c[1]); got != c[2] {
			t.Errorf("%v: got %d", c, got)
		}
	}
}

func TestAnEmptyLogDoesNotWaitForItsOwnBroker(t *testing.T) {
	f := Facts{Local: disks["empty"].local(), Claim: InSync, HasMetadata: true, LeadsMetadata: true}
	if d := Decide(f); d.Hold || d.Problem != NoRemoteLog {
		t.Errorf("got %+v, want a report without a hold", d)
	}
}

func TestLogStartsThatKafkaHasRaised(t *testing.T) {
	long := func(logStart int64) Local {
		return Local{Presence: Found, LogStart: logStart, FirstRecord: logStart, End: 9, Epochs: []Epoch{{2, logStart}}}
	}
	for name, c := range map[string]struct {
		local   Local
		restore bool
		hold    bool
	}{
		"segments wait for their deletion":  {local: long(3)},
		"a restore does not assume that":    {local: long(3), restore: true, hold: true},
		"all records have expired":          {local: Local{Presence: Found, LogStart: 4, FirstRecord: 4, History: History{End: 4}}},
		"the log start is inside a segment": {local: Local{Presence: Found, LogStart: 1, History: History{End: 9, Epochs: []Epoch{{0, 1}, {2, 2}}}}, restore: true},
	} {
		f := Facts{Restore: c.restore, Local: c.local, Remote: knownRemote, Claim: InSync}
		if d := Decide(f); d.Hold != c.hold || d.Action != None {
			t.Errorf("%s: got %+v, want hold %t", name, d, c.hold)
		}
	}
}

// respondsTo returns all responses that a follower gets from a leader with this disk.
func (d disk) respondsTo(local Local) *Leader {
	leader := &Leader{EpochEnd: d.epochEnd(local.LastEpoch()), FirstRecord: int64(d.first)}
	for epoch, needed := local.NextEpoch(leader); needed; epoch, needed = local.NextEpoch(leader) {
		leader.Earlier = append(leader.Earlier, d.epochEnd(epoch))
	}
	return leader
}

// The histories can part several epochs before the first response shows it.
func TestAFullTruncationIsFoundInEveryHistory(t *testing.T) {
	histories := []string{"0", "000000", "001111", "001133", "002222", "002244", "000777", "000555", "666666"}
	for _, own := range histories {
		for _, leader := range histories {
			for first := range len(own) + 1 {
				local := disk{records: own, first: first}.local()
				got := Follow(Flags{}, local, disk{records: leader}.respondsTo(local)).Action == SetAside
				if want := !strings.HasPrefix(leader, own[:first]); got != want {
					t.Errorf("%s from offset %d on follows %s: it is set aside: %t", own, first, leader, got)
				}
			}
		}
	}
}

func TestFollow(t *testing.T) {
	for ownName, own := range disks {
		for leaderName, leader := range disks {
			for variant := range 8 {
				flags := Flags{Restore: variant&1 != 0, DiscardLocal: variant&2 != 0, AcceptLoss: variant&4 != 0}
				local := own.local()
				d := Follow(flags, local, leader.respondsTo(local))
				truncated := !strings.HasPrefix(leader.records, own.records)
				chosen := flags.Restore && (flags.DiscardLocal || flags.AcceptLoss)
				var ok bool
				switch {
				case !truncated && own.unused && flags.Restore:
					ok = (d.Action == None) == leader.unused && !d.Hold
				case !truncated:
					ok = d.Action == None && !d.Hold
				case !local.hasRecords():
					ok = d.Action == SetAside && !d.Hold
				case !flags.Restore && !strings.HasPrefix(leader.records, own.records[:own.first]) && own.known < own.first:
					ok = d.Action == SetAside && !d.Hold
				case !flags.Restore && own.known > 0: // Without the earlier epochs, only the leader's response tells.
					ok = (d.Action == SetAside) == (leader.epochEnd(local.LastEpoch()).End < local.FirstRecord) && !d.Hold
				case chosen:
					ok = !d.Hold
				default:
					ok = d.Action == None && d.Hold == flags.Restore
				}
				if !ok {
					t.Errorf("%s follows %s with %+v: got %+v", ownName, leaderName, flags, d)
				}
			}
		}
	}
}

func TestAFollowerThatDeleteRecordsHasEmptied(t *testing.T) {
	for logStart, hold := range map[int64]bool{3499: true, 3500: false} {
		local := Local{Presence: Found, End: 3500, FirstRecord: 3000, LogStart: logStart}
		if d := Follow(Flags{Restore: true}, local, nil); d.Hold != hold || d.Action != None {
			t.Errorf("with the log start %d: got %+v, want a hold: %t", logStart, d, hold)
		}
	}
}
