// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// TestSecondFailuresBesideKafka runs one round of random histories in which node 3 leads with an old disk, and dies
// between prepare and the start of node 2. Kafka elects node 2, or the operator does after the printed restore, or the
// partition waits for node 3.
//
// One loss is inherent in any skip, and comes before prepare runs: once node 3 is elected, it can delete or overlay the
// remote segments below the start of node 2. Only then are the records below that start excused. The kept log never had them.
func TestSecondFailuresBesideKafka(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for _, version := range stand.Repeats(kafka.Kafka41, kafka.Kafka39, kafka.Kafka44) {
		t.Run(version, func(t *testing.T) {
			r := newRound(t, version, 0, min(perRound, *histories))
			defer r.judge()
			r.each((*twins).createForElections)
			r.snapshot(3)
			r.each((*twins).write)
			r.replaceDisk(2)
			r.each((*twins).stepWithRemoteStorage)
			r.each((*twins).stepWithRemoteStorage)
			r.leadFromSnapshot()
			r.failBeforeTheStart()

			r.bringBackLeader()
			r.each(func(h *twins) {
				h.awaitISR(2)
				h.awaitISR(3)
				h.compare(2)
				h.compare(3)
			})
		})
	}
}

func (h *twins) createForElections() {
	h.create()
	h.unclean = h.random.IntN(3) == 0
	if h.unclean {
		h.note("unclean.leader.election.enable=true")
		h.both(func(p *topic) error { return p.set("unclean.leader.election.enable", "true").err })
	}
}

// stepWithRemoteStorage is step without the switch that would excuse a loss.
func (h *twins) stepWithRemoteStorage() {
	switch n := h.random.IntN(10); {
	case n < 2:
		h.write()
	case n < 4:
		h.elect(2 + h.random.Int32N(2))
	case n < 8 && !h.keepsAll:
		h.deleteLocally()
	case n == 8:
		h.deleteRecords()
	}
}

// leadFromSnapshot stops both nodes, and starts node 3 from its snapshot, without tiergate. Most histories elect it.
func (r *round) leadFromSnapshot() {
	r.note("3 GOES BACK TO ITS SNAPSHOT WHILE 2 IS DOWN")
	r.stop(3)
	r.stop(2)
	r.Must(os.RemoveAll(r.Node(3).DataDir()))
	r.CopyFiles(r.snapshotDir(3), r.Node(3).DataDir())
	r.StartNode(3)
	r.Must(r.AwaitISR(r.Ctx, 3, codec.RemoteLogMetadata))
	r.each(func(h *twins) {
		n := h.random.IntN(6)
		if n == 0 && !h.unclean {
			return
		}
		h.belowSkip = h.remoteBelowSkip()
		h.electByHand(3)
		if n < 3 {
			h.write()
		}
	})
}

// failBeforeTheStart kills node 3 after prepare has run on node 2.
func (r *round) failBeforeTheStart() {
	res := r.protect(2)
	r.note("3 DIES BEFORE 2 STARTS")
	r.kill(3)
	r.each((*twins).excuseChangesBelowSkip)
	r.StartNode(2)

	var restored []string
	var setAside, unprotected int
	for _, h := range r.all {
		row := res.of(h.prepared.name)
		h.electsSurvivor = h.unclean || h.random.IntN(3) > 0
		if row.Unprotected != "" {
			unprotected++
		}
		if row.Action == "set_aside" {
			setAside++
		}
		if row.Action == "set_aside" && h.electsSurvivor && !h.hasEnded() {
			restored = append(restored, h.prepared.name)
		}
	}
	r.T.Logf("%d logs were set aside, %d are restored, and %d were left to Kafka", setAside, len(restored), unprotected)
	if len(restored) == 0 || unprotected == 0 {
		r.T.Error("too few histories have met the second failure")
	}
	r.restoreKept(restored)
	r.each(func(h *twins) {
		if h.electsSurvivor {
			h.electByHand(2)
			h.compareRecords(2)
		}
	})
}

// remoteBelowSkip returns the remote segments that begin below the start of the replica that has skipped.
func (h *twins) remoteBelowSkip() []string {
	skip := fmt.Sprintf("%020d", h.skippedTo)
	return slices.DeleteFunc(h.prepared.remoteFiles(""), func(file string) bool { return filepath.Base(file) >= skip })
}

func (h *twins) excuseChangesBelowSkip() {
	if h.electedByHand && !slices.Equal(h.belowSkip, h.remoteBelowSkip()) {
		h.excusedBelow = h.skippedTo
		h.note("(3 has changed the remote log below the skip)")
	}
}

// protect runs prepare before a start, which no history may hold back.
func (r *round) protect(node int32, flags ...string) judged {
	res := r.judgeLogs(node, append(flags, "--protect", "--topic=*")...)
	if res.HeldBack {
		r.T.Fatalf("node %d is held back: %+v", node, res)
	}
	r.noteLogs(node, res)
	return res
}

// bringBackLeader lets node 3 lead the partitions that have waited for it, although its logs are short.
func (r *round) bringBackLeader() {
	r.note("3 RETURNS")
	r.protect(3, "--accept-loss=*")
	r.StartNode(3)
}

func (r *round) noteLogs(node int32, res judged) {
	for _, h := range r.all {
		if row := res.of(h.prepared.name); row.Topic != "" {
			h.note("prepare on %d: %+v", node, row)
		}
	}
}

// restoreKept takes the printed step for a leader that is lost. Where that leader has uploaded another history, the
// operator chooses the local one, which Kafka alone keeps too.
func (r *round) restoreKept(topics []string) {
	if len(topics) == 0 {
		return
	}
	r.note("RESTORE ON 2")
	r.stop(2)
	// The other topics are left to Kafka. If node 3 has uploaded another history there, they would hold node 2 back.
	others := []string{"alone-*"}
	for _, h := range r.all {
		if !slices.Contains(topics, h.prepared.name) {
			others = append(others, h.prepared.name)
		}
	}
	flags := []string{"--restore", "--checked=2,3", "--topic=" + strings.Join(topics, ","), "--accept-loss=" + strings.Join(others, ",")}
	res := r.judgeLogs(2, flags...)
	if i := slices.IndexFunc(res.Next, func(s stand.Step) bool { return s.Do == "choose" }); i >= 0 {
		res = r.judgeLogs(2, append(flags, res.Next[i].Flags[len(res.Next[i].Flags)-1])...)
	}
	if res.HeldBack {
		r.T.Fatalf("node 2 is still held back: %+v", res)
	}
	r.noteLogs(2, res)
	r.StartNode(2)
}
