// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/test/kit/stand"
	"tiergate/upstream/lookup"
)

// keptDir is where tiergate 2.0.0 has kept logs too.
const keptDir = "/tiergate-kept-0.74696572676174650000000000000000-stray/"

// followsShortLeader gives the broker the offsets 400 to 409. Node 1 has led since an unclean election at offset 300.
func (s *scene) followsShortLeader() {
	s.doesNotRestore()
	s.hasLongerLog()
	s.leader = 1
	s.replicas = []int32{1, self}
	s.isr = []int32{1}
	s.local = s.end // The leader's log is small, so any disk has room for its copy.
	s.epochs = []lookup.EpochStart{{Epoch: 1, Offset: 50}, {Epoch: 4, Offset: 200}, {Epoch: 7, Offset: 300}}
}

// keepLog does what a run at that time has done to the log.
func (s *scene) keepLog(at string) {
	stand.Must(s.tb, os.MkdirAll(s.dirs[0]+keptDir+at, 0o755))
	stand.Must(s.tb, os.Rename(s.dirs[0]+"/orders-0", s.dirs[0]+keptDir+at+"/orders-0"))
}

func TestASetAsideOnlyUndoesTheRiskOfASkip(t *testing.T) {
	const setAside, waits = `"action":"set_aside"`, "stay as they are until a run lets the broker start"
	config := func(key, value string) func(*scene) { return func(s *scene) { s.configs[key] = value } }
	withWholeLog := func(key, value string) func(*scene) {
		return func(s *scene) {
			s.configs[key] = value
			s.write(s.dirs[0]+"/log-start-offset-checkpoint", []byte("0\n1\norders 0 400\n"))
		}
	}
	onceCompared := func(change func(*scene)) func(*scene) {
		return func(s *scene) {
			on(s, func(int32, kmsg.Request, *kmsg.OffsetForLeaderEpochResponse) { change(s) })
		}
	}
	isHeldBack := func(s *scene) {
		s.JSON = false
		s.logs[lookup.Partition{Topic: "payments"}] = &simLog{leader: -1, replicas: []int32{2, self}, isr: []int32{self}}
	}
	for name, c := range map[string]struct {
		change          func(*scene)
		code            int
		text, directory string
	}{
		"it may have skipped":                {func(*scene) {}, 0, "BEFORE ANY ELECTION for orders-0", ""},
		"unclean elections":                  {config("unclean.leader.election.enable", "true"), 0, `"unprotected":"unclean_election"`, atX},
		"default retention":                  {withWholeLog("local.retention.bytes", "-2"), 0, `"unprotected":"full_local_retention"`, atX},
		"no uploads":                         {withWholeLog("remote.log.copy.disable", "true"), 0, `"unprotected":"copy_disabled"`, atX},
		"a skip before the settings changed": {config("remote.log.copy.disable", "true"), 0, setAside, ""},
		"an unknown config": {func(s *scene) {
			on(s, func(_ int32, _ kmsg.Request, r *kmsg.DescribeConfigsResponse) {
				r.Resources[0].ErrorCode = kerr.TopicAuthorizationFailed.Code
			})
		}, 0, `"unprotected":"unknown"`, atX},
		"all records are uploaded": {func(s *scene) {
			s.configs["unclean.leader.election.enable"] = "true"
			s.write(s.dirs[0]+tailSegment, nil)
		}, 0, `"unprotected":"unclean_election"`, atX},
		"the loss is accepted": {func(s *scene) {
			s.configs["unclean.leader.election.enable"] = "true"
			s.Restore = true
			s.AcceptLoss = []string{"*"}
		}, 0, `"unprotected":"unclean_election"`, atX},
		"the operator discards it": {func(s *scene) {
			s.configs["unclean.leader.election.enable"] = "true"
			s.Restore = true
			s.DiscardLocal = []string{"orders"}
		}, 0, setAside, ""},
		"the leader has an exbibyte": {func(s *scene) { s.end = 1 << 40 }, 0, `"unprotected":"no_room"`, atX},
		"the leader dies meanwhile":  {onceCompared(func(s *scene) { s.leader = -1 }), 0, `"unprotected":"no_leader"`, atX},
		"another leads meanwhile":    {onceCompared(func(s *scene) { s.leader = 2 }), 0, setAside, ""},
		"the broker is held back":    {isHeldBack, 2, waits, atX},
		"it starts in spite of that": {func(s *scene) { isHeldBack(s); s.BestEffort = true }, 0, "copied from it anew", ""},
		"--replace during a hold": {func(s *scene) {
			isHeldBack(s)
			s.Replace = true
			s.local = 100
			s.pending = 490
			s.TrustMetadataManager = true
			delete(s.logs, lookup.Partition{Topic: "__remote_log_metadata"})
		}, 2, waits, atX},
	} {
		t.Run(name, func(t *testing.T) {
			s, _, _ := lostScene(t)
			s.followsShortLeader()
			s.down[2] = name != "another leads meanwhile"
			c.change(s)
			s.expect(t.Context(), c.code, c.text, c.directory)
		})
	}
}

// With --protect, the broker starts after a failure, so its log must be protected all the same.
func TestASetAsideAfterAFailure(t *testing.T) {
	for protect, want := range map[bool]string{true: "", false: atX} {
		s := newScene(t)
		s.followsShortLeader()
		s.logs[lookup.Partition{Topic: "payments"}] = usualLog()
		s.Protect = protect
		s.Topic = []string{"*"}
		s.write(s.dirs[0]+"/log-start-offset-checkpoint", []byte("damaged\n"))
		if _, out := s.run(t.Context()); !strings.Contains(out, `"end":"failed"`) || s.directory() != want {
			t.Errorf("--protect %t: the directory is %q after:\n%s", protect, s.directory(), out)
		}
	}
}

// The kept log has the offsets 400 to 409, which remote storage lacks.
func TestARestoreUsesAKeptLog(t *testing.T) {
	const putBack, restored = `"local":"longer","local_end":410,"remote_end":400,"action":"none"`, `"action":"restore"`
	const kept = keptDir + "20270101T000000Z/orders-0/"
	epochs := func(directory, lines string) func(*scene) {
		return func(s *scene) { s.write(s.dirs[0]+directory+"leader-epoch-checkpoint", []byte(lines)) }
	}
	for name, c := range map[string]struct {
		change          func(*scene)
		code            int
		text, directory string
		isPutBack       bool
	}{
		"the broker has not started": {func(*scene) {}, 0, putBack, atX, true},
		"it has copied nothing":      {(*scene).hasEmptyLog, 0, putBack, atX, true},
		"it has copied a part":       {(*scene).hasShortLog, 0, putBack, atX, true},
		"a newer kept log has a part": {func(s *scene) {
			s.hasShortLog()
			s.keepLog("20270102T000000Z")
		}, 0, putBack, atX, true},
		"remote storage has nothing": {func(s *scene) { s.metadataLog().end = 0 }, 0, `"local":"longer"`, atX, true},
		"it has copied newer records": {func(s *scene) {
			s.hasShortLog()
			epochs("/orders-0/", "0\n2\n1 50\n9 120\n")(s)
		}, 2, `"local":"diverged","local_end":130`, "120: 1 50, 9 120", false},
		"another history is uploaded": {epochs(kept, "0\n2\n1 50\n3 200\n"), 2, `"reason":"diverged"`, "", false},
		"the operator discards it":    {func(s *scene) { s.DiscardLocal = []string{"orders"} }, 0, restored, atX, false},
		"it is of a deleted topic": {func(s *scene) {
			s.write(s.dirs[0]+kept+"partition.metadata", []byte("version: 0\ntopic_id: AgAAAAAAAAAAAAAAAAAAAA"))
		}, 0, restored, atX, false},
		"it is damaged": {func(s *scene) {
			s.write(s.dirs[0]+kept+"00000000000000000390.log", []byte("damaged"))
		}, 0, "The restore cannot use", atX, false},
		"a broker is not checked": {func(s *scene) { s.Checked = nil }, 2, `"records_beyond_remote":10`, "", false},
		"a dry run":               {func(s *scene) { s.DryRun = true }, 0, putBack, "", false},
		"no restore is requested": {func(s *scene) {
			s.doesNotRestore()
			s.JSON = false
		}, 2, "DO NOT ELECT node 3 for orders-0 before this command has run with --restore", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			s, _, _ := lostScene(t)
			s.hasLongerLog()
			s.keepLog("20270101T000000Z")
			c.change(s)
			s.expect(t.Context(), c.code, c.text, c.directory)
			if _, err := os.Stat(s.dirs[0] + kept); (err != nil) != c.isPutBack {
				t.Errorf("the kept log: %v", err)
			}
			if !c.isPutBack {
				return
			}
			starts, _ := os.ReadFile(s.dirs[0] + "/log-start-offset-checkpoint")
			indexes, _ := filepath.Glob(s.dirs[0] + "/orders-0/*.index")
			if string(starts) != "0\n1\norders 0 50\n" || len(indexes) > 0 {
				t.Errorf("the log starts are %q, and Kafka would trust %v", starts, indexes)
			}
			s.expect(t.Context(), 0, `"local_end":410`, atX)
		})
	}
}

// A broker can have several turns in one restore, and each begins without the flags of the last.
func TestADiscardedLogIsNotPutBack(t *testing.T) {
	for name, change := range map[string]func(*scene){
		"the local log": func(*scene) {},
		"a kept log":    func(s *scene) { s.keepLog("20270101T000000Z") },
	} {
		t.Run(name, func(t *testing.T) {
			s, _, _ := lostScene(t)
			s.hasLongerLog()
			s.write(s.dirs[0]+"/orders-0/leader-epoch-checkpoint", []byte("0\n2\n1 50\n3 200\n"))
			change(s)
			s.DiscardLocal = []string{"orders"}
			s.expect(t.Context(), 0, `"action":"restore"`, atX)

			s.DiscardLocal = nil
			stand.Must(t, os.RemoveAll(s.dirs[0]+"/orders-0"))
			s.expect(t.Context(), 0, `"action":"restore"`, atX)
		})
	}
}

// Kafka alone would have the old log, and the flag leaves the partition to Kafka.
func TestAnAcceptedLossPutsAnotherHistoryBack(t *testing.T) {
	s, _, _ := lostScene(t)
	s.hasLongerLog()
	s.write(s.dirs[0]+"/orders-0/leader-epoch-checkpoint", []byte("0\n2\n1 50\n3 200\n"))
	s.keepLog("20270101T000000Z")
	s.AcceptLoss = []string{"orders"}
	s.expect(t.Context(), 0, `"local":"diverged"`, "400: 1 50, 3 200")
}
