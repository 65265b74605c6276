// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"fmt"
	"iter"
	"slices"
	"strings"
)

// The model writes a log as one digit for each record: the leader epoch in which it was written. So logs are compared as
// strings, independently of the arithmetic on epochs that is being tested.
const uploaded = "0022"

// disk is one replica's directory.
type disk struct {
	records string
	// first is the first offset that is local, and known the first one whose epoch the log knows.
	first, known     int
	logStart         int
	absent, unusable bool
	unused           bool
}

var disks = map[string]disk{
	"absent":          {absent: true},
	"unreadable":      {unusable: true},
	"empty":           {},
	"short":           {records: "0"},
	"nearly complete": {records: "002"},
	"complete":        {records: uploaded},
	"restored":        restoredDisk,
	"long":            {records: "00222", first: 2},
	"longest":         {records: "002223"},
	"forked above X":  {records: "00224"},
	"stale fork":      {records: "00000"},
	"newer fork":      {records: "00555"},
	"reborn":          {records: "6"},
	"reborn and long": {records: "666666"},
	"late start":      {records: "00222", first: 2, known: 2, logStart: 2},
	"without epochs":  {records: "00222", first: 2, known: 2},
}

var restoredDisk = disk{records: uploaded, first: len(uploaded), unused: true}

// servesRemote reports whether a leader with this disk delivers and keeps all uploaded records.
func (d disk) servesRemote() bool { return strings.HasPrefix(d.records, uploaded) && d.known == 0 }

func (d disk) history() History {
	h := History{End: int64(len(d.records))}
	for offset := d.known; offset < len(d.records); offset++ {
		if offset == d.known || d.records[offset] != d.records[offset-1] {
			h.Epochs = append(h.Epochs, Epoch{Epoch: int32(d.records[offset] - '0'), Offset: int64(offset)})
		}
	}
	return h
}

func (d disk) local() Local {
	switch {
	case d.absent:
		return Local{Presence: NotFound}
	case d.unusable:
		return Local{Presence: CannotRead}
	}
	return Local{
		Presence: Found, History: d.history(), Unused: d.unused,
		LogStart: int64(d.logStart), FirstRecord: int64(d.first), EpochsFrom: int64(d.known),
	}
}

func (d disk) epochEnd(requested int32) EpochEnd {
	end := EpochEnd{Epoch: -1}
	for offset, digit := range d.records {
		if epoch := digit - '0'; epoch <= requested {
			end = EpochEnd{Epoch: epoch, End: int64(offset) + 1}
		}
	}
	return end
}

var (
	unavailable = &Remote{Knowledge: Unavailable}
	unusable    = &Remote{Knowledge: Unusable}
	noSegments  = &Remote{Knowledge: NoSegments}
)

var knownRemote = Remote{Knowledge: Known, History: disk{records: uploaded}.history(), FirstSegmentEnd: 2}

// cluster is one partition without a leader. Node ids are the indexes, in the order of the assignment.
type cluster struct {
	names   [3]string
	disks   [3]disk
	claims  [3]Claim
	running [3]bool
	// silent brokers run, but do not respond. remote is nil if the remote log is known.
	silent  [3]bool
	remote  *Remote
	trusted bool
	// lastLeader is elected when no replica is in sync or eligible.
	lastLeader     int
	clean, unclean bool
	// leader is -1 until the first election.
	leader int
}

func (c cluster) String() string {
	return fmt.Sprintf("%q, claims %v, last leader %d, clean stop %t, unclean elections %t, running %v",
		c.names, c.claims, c.lastLeader, c.clean, c.unclean, c.running)
}

// clusters yields every combination of three disks with every state that the controller can have.
func clusters(yield func(cluster) bool) {
	for names := range triples() {
		for lastLeader := range 3 {
			for _, claims := range claimsWith(lastLeader) {
				for variant := range 4 {
					c := cluster{names: names, claims: claims, lastLeader: lastLeader, clean: variant&1 != 0, unclean: variant&2 != 0, leader: -1}
					for i, name := range names {
						c.disks[i] = disks[name]
					}
					if !yield(c) {
						return
					}
				}
			}
		}
	}
}

func triples() iter.Seq[[3]string] {
	return func(yield func([3]string) bool) {
		for a := range disks {
			for b := range disks {
				for c := range disks {
					if !yield([3]string{a, b, c}) {
						return
					}
				}
			}
		}
	}
}

// claimsWith returns the claims without eligible leader replicas, and with one and two of them.
func claimsWith(lastLeader int) [][3]Claim {
	var inSync, one, two [3]Claim
	inSync[lastLeader] = InSync
	one[lastLeader] = Eligible
	two = one
	two[(lastLeader+1)%3] = Eligible
	return [][3]Claim{inSync, one, two}
}

func (c *cluster) facts(node int, flags Flags) Facts {
	f := Facts{Flags: flags, Local: c.disks[node].local(), Remote: knownRemote, Claim: c.claims[node], Unclean: c.unclean}
	if c.remote != nil {
		f.Remote = *c.remote
	}
	f.Trusted = c.trusted
	f.Crashed = c.crashed(node)
	f.OtherLedLast = c.claims[c.lastLeader] != InSync && node != c.lastLeader
	for i, d := range c.disks {
		if i == node {
			continue
		}
		other := Replica{Node: int32(i), Claim: c.claims[i], Running: c.running[i], Responded: c.running[i] && !c.silent[i]}
		other.LedLast = i == c.lastLeader && c.claims[i] != InSync
		if other.Responded {
			other.LogStart = int64(d.logStart)
			other.End = int64(len(d.records))
			other.HasEpochs = d.known == d.logStart && d.records != ""
			other.EpochEnd = EpochEnd{Epoch: -1}
			for _, epoch := range f.EpochsToAsk(other.End) {
				if epoch <= d.history().LastEpoch() { // Source: LeaderEpochFileCache.endOffsetFor.
					other.EpochEnd = d.epochEnd(epoch)
					break
				}
			}
		}
		f.Others = append(f.Others, other)
	}
	return f
}

// prepare is a run of the command on a stopped broker.
func (c *cluster) prepare(node int, flags Flags) Decision {
	f := c.facts(node, flags)
	d := Decide(f)
	if d.StartOrder == StartToFollow {
		d = AwaitLeader(f, d)
	}
	if d.Hold {
		return d
	}
	if d.Action == Restore {
		c.disks[node] = restoredDisk
	}
	if d.Action == SetAside {
		c.disks[node] = disks["absent"]
	}
	return d
}

func (c *cluster) crashed(node int) bool {
	return !c.clean || c.names[node] == "absent" || c.names[node] == "restored"
}

// start follows ReplicationControlManager.handleBrokerShutdown and handleBrokerUnfenced.
func (c *cluster) start(node int) {
	if c.claims[node] == Eligible && c.crashed(node) {
		c.claims[node] = NoClaim
		if node == c.lastLeader {
			c.claims[node] = LastKnownLeader
		}
	}
	c.running[node] = true
	c.elect(c.unclean)
}

// elect follows PartitionChangeBuilder.electAnyLeader.
func (c *cluster) elect(unclean bool) {
	for node, claim := range c.claims {
		if c.running[node] && claim >= Eligible {
			c.leader = node
			return
		}
	}
	switch {
	case slices.Max(c.claims[:]) < Eligible && c.running[c.lastLeader]:
		c.leader = c.lastLeader
	case unclean:
		c.leader = slices.Index(c.running[:], true)
	}
}
