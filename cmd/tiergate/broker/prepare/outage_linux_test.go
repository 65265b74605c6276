// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/broker/logdir"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/shell"
	"tiergate/codec"
	"tiergate/test/kit/stand"
)

// isVoter makes the node a controller that has its metadata log, and that the quorum lacks.
func (s *scene) isVoter() {
	s.hasController(outcome.ClusterNoQuorum, combined)
	s.isFormatted()
	s.hasUsedDisk()
	s.write(s.dirs[0]+"/__cluster_metadata-0/00000000000000000000.log", nil)
}

func (s *scene) isLatchedVoter() {
	s.isVoter()
	dirs, err := logdir.Open(s.dirs, logdir.Write)
	stand.Must(s.tb, err)
	defer dirs.Close()
	dirs.MetadataDir = s.dirs[0]
	stand.Must(s.tb, dirs.LatchMetadata())
	stand.Must(s.tb, dirs.Latch())
}

// hasShortLastBroker lets Kafka elect node 1, which has too little, and is the only broker that runs.
func (s *scene) hasShortLastBroker() {
	s.replicas = []int32{1, self}
	s.isr = nil
	s.elr = s.replicas
	s.followers = map[int32]int64{1: 100}
}

// followsLeader gives the partition the leader 1, which lacks the last five records of the local log.
func (s *scene) followsLeader() {
	s.hasLongerLog()
	s.epochs = s.epochs[:2]
	s.end = 405
	s.leader = 1
	s.replicas = []int32{1, self}
	s.isr = []int32{1}
}

// hasLedTooEarly leaves no remote segment, and gives the local log another history than the running node 2 has.
func (s *scene) hasLedTooEarly() {
	s.metadataLog().end = 0
	s.down[2] = false
	s.hasLog(0)
	s.write(s.dirs[0]+"/orders-0/00000000000000000000.index", nil)
	s.write(s.dirs[0]+"/orders-0/leader-epoch-checkpoint", []byte("0\n1\n99 0\n"))
}

func (s *scene) hasOnlyAFutureLog() {
	s.write(s.dirs[0]+"/orders-0.0123-future/00000000000000000000.log", []byte("x"))
}

func failsWith(s *scene, topic string, code int16) {
	on(s, func(_ int32, _ kmsg.Request, r *kmsg.ListOffsetsResponse) {
		if r.Topics[0].Topic == topic {
			r.Topics[0].Partitions[0].ErrorCode = code
		}
	})
}

// holds has a scene for each kind of hold, and says whether only a controller can end it.
var holds = map[outcome.Reason]struct {
	change      func(*scene)
	needsQuorum bool
}{
	outcome.NotRequested:     {change: (*scene).doesNotRestore},
	outcome.NotChosen:        {change: func(s *scene) { s.Topic = []string{"other"} }},
	outcome.MetadataCut:      {change: func(s *scene) { s.metadataLog().start = 1 }},
	outcome.UncheckedReplica: {change: func(s *scene) { s.Checked = nil }},
	outcome.EpochsMissing:    {change: func(s *scene) { s.hasLog(420); s.write(s.dirs[0]+"/orders-0/00000000000000000420.index", nil) }},
	outcome.Diverged:         {change: func(s *scene) { s.hasLog(120) }},
	outcome.UnreadableLog:    {change: (*scene).hasOnlyAFutureLog},
	outcome.ShortReplica:     {change: (*scene).hasShortLastBroker},
	outcome.DivergedReplica:  {change: (*scene).hasLedTooEarly},
	outcome.LeaderBehind:     {change: (*scene).followsLeader},

	outcome.LongerReplica:   {func(s *scene) { s.down[2] = false }, true},
	outcome.UncleanElection: {func(s *scene) { s.configs["unclean.leader.election.enable"] = "true" }, true},
	outcome.UnknownReplica:  {func(s *scene) { s.down[2] = false; failsWith(s, "orders", kerr.NotLeaderForPartition.Code) }, true},
	outcome.MetadataOffline: {func(s *scene) { s.metadataLog().leader = -1 }, true},
	outcome.MetadataDenied:  {func(s *scene) { failsWith(s, codec.RemoteLogMetadata, kerr.TopicAuthorizationFailed.Code) }, true},
	outcome.MetadataStalled: {func(s *scene) { failsWith(s, codec.RemoteLogMetadata, kerr.OffsetNotAvailable.Code) }, true},
	outcome.NoConfig: {func(s *scene) {
		on(s, func(_ int32, _ kmsg.Request, r *kmsg.DescribeConfigsResponse) {
			r.Resources[0].ErrorCode = kerr.UnknownServerError.Code
		})
	}, true},
}

func hasStep(steps []shell.Step, do shell.Verb) bool {
	return slices.ContainsFunc(steps, func(s shell.Step) bool { return s.Do == do })
}

func TestNoHoldWaitsForWhatItPrevents(t *testing.T) {
	for why, c := range holds {
		t.Run(string(why), func(t *testing.T) {
			t.Parallel()
			s, _, _ := lostScene(t)
			s.isVoter()
			c.change(s)

			_, out := s.run(t.Context())
			res := s.lastResult()
			if !res.HeldBack || res.Judgments[0].Reason != why {
				t.Fatalf("the scene has another hold:\n%s", out)
			}
			if hasStep(res.Next, shell.Controller) != c.needsQuorum {
				t.Errorf("want a start as a controller only: %t\n%s", c.needsQuorum, out)
			}
			if len(res.Next) == 1 && len(res.Next[0].Flags) == 0 {
				t.Errorf("the only step is to run the command again:\n%s", out)
			}
			for _, step := range res.Next {
				if step.Do == shell.Stop && slices.Contains(step.Nodes, 1) {
					t.Errorf("a step stops the last broker:\n%s", out)
				}
			}
			if !res.Latched {
				return
			}

			s.isUnreachable()
			_, out = s.run(t.Context())
			if res = s.lastResult(); !hasStep(res.Next, shell.Controller) || res.Undo == nil {
				t.Errorf("without a broker, the steps do not lead to a quorum:\n%s", out)
			}
			s.AcceptLoss = []string{"*"}
			if _, out = s.run(t.Context()); s.latches() > 0 {
				t.Errorf("the flag has left the latch:\n%s", out)
			}
		})
	}
}

func TestEachChoiceEndsItsHold(t *testing.T) {
	scenes := map[string]func(*scene){
		"a short log and its future": func(s *scene) { s.hasShortLog(); s.hasOnlyAFutureLog() },
		"no remote storage":          func(s *scene) { s.configs["remote.storage.enable"] = "false" },
		"a log on two disks": func(s *scene) {
			s.hasShortLog()
			s.dirs = append(s.dirs, s.tb.TempDir())
			stand.Must(s.tb, os.CopyFS(s.dirs[1], os.DirFS(s.dirs[0])))
		},
		"a follower and its future": func(s *scene) { s.followsLeader(); s.hasOnlyAFutureLog() },
	}
	for _, why := range []outcome.Reason{
		outcome.MetadataCut, outcome.EpochsMissing, outcome.Diverged, outcome.UnreadableLog, outcome.ShortReplica, outcome.LeaderBehind,
	} {
		scenes[string(why)] = holds[why].change
	}

	for name, change := range scenes {
		for _, flag := range []string{"--discard-local=orders:0", "--accept-loss=orders:0"} {
			t.Run(name+flag, func(t *testing.T) {
				t.Parallel()
				s, _, _ := lostScene(t)
				change(s)
				logs, _ := filepath.Glob(s.dirs[0] + "/orders-0*/*.log")
				_, out := s.run(t.Context())
				isOffered := slices.ContainsFunc(s.lastResult().Next, func(s shell.Step) bool { return slices.Contains(s.Flags, flag) })
				switch discards := strings.HasPrefix(flag, "--discard"); {
				case discards && len(logs) == 0:
					return
				case !isOffered:
					t.Fatalf("%s is not offered:\n%s", flag, out)
				case discards:
					s.DiscardLocal = []string{"orders:0"}
				default:
					s.AcceptLoss = []string{"orders:0"}
				}

				if code, out := s.run(t.Context()); code != 0 || s.latches() > 0 {
					t.Fatalf("got exit code %d:\n%s", code, out)
				}
				kept, _ := filepath.Glob(s.dirs[0] + "/tiergate-kept-*/*/orders-0*/*.log")
				future, _ := filepath.Glob(s.dirs[0] + "/*-future")
				if len(s.DiscardLocal) > 0 && (len(kept) != len(logs) || len(future) > 0) {
					t.Errorf("of %v, the run has kept %v, and left %v to Kafka", logs, kept, future)
				}
			})
		}
	}
}

func TestAnEarlyLeaderTruncatesOthersOnlyWithConsent(t *testing.T) {
	const log = ": 99 0"
	s, _, _ := lostScene(t)
	s.hasLedTooEarly()
	s.expect(t.Context(), 2, "copy the directories of orders-0 on node 2", log)

	s.JSON = false
	s.DiscardLocal = []string{"orders:0"}
	s.expect(t.Context(), 2, "NOT MOVED ASIDE", log)

	s.AcceptLoss = []string{"orders:0"}
	s.expect(t.Context(), 0, "Start the broker.", log)
}

func TestOnlyOneWipedVoterIsToStart(t *testing.T) {
	s, _, _ := lostScene(t)
	s.hasController(outcome.ClusterNoQuorum, combined)
	s.expect(t.Context(), 0, "START ONLY ONE NODE WITH A NEW DISK", atX)

	// Now the other silent voter has the lower id.
	s.properties = strings.Replace(s.properties, ",9@", ",2@", 1)
	s.expect(t.Context(), 0, "Run this command on node 2", atX)
	if got := verbsOf(s.lastResult().Next); got != "format prepare again after" {
		t.Errorf("got the steps %s", got)
	}

	s.write(s.dirs[0]+"/__cluster_metadata-0/00000000000000000000.log", nil)
	s.expect(t.Context(), 0, `"do":"start"`, atX)
}

func TestNoOKForADiskThatTheClusterDoesNotKnow(t *testing.T) {
	const warning = "KNOWS NONE OF THE TOPICS"
	for name, c := range map[string]struct {
		change func(*scene)
		warns  bool
	}{
		"an empty cluster":            {func(s *scene) { clear(s.logs) }, true},
		"the topic was created again": {func(s *scene) { s.topicID[1] = 1 }, true},
		"the cluster is as it was":    {func(*scene) {}, false},
		"the replica has moved":       {func(s *scene) { s.replicas = []int32{1, 2} }, false},
		"another topic was deleted":   {func(s *scene) { s.write(s.dirs[0]+"/gone-0/partition.metadata", nil) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t)
			s.JSON = false
			s.isFormatted()
			s.hasLog(120)
			s.write(s.dirs[0]+"/__cluster_metadata-0/00000000000000000000.log", nil)
			s.hasController(outcome.ClusterExists, combined)
			c.change(s)

			code, out := s.run(t.Context())
			if strings.Contains(out, warning) != c.warns || strings.Contains(out, "Nothing to do") == c.warns || (code == 2) != c.warns {
				t.Errorf("got exit code %d:\n%s", code, out)
			}

			s.inPod()
			code, _ = s.run(t.Context())
			message, _ := os.ReadFile(s.TerminationLog)
			if code != 0 || strings.HasPrefix(string(message), "OK") == c.warns || strings.Contains(string(message), warning) != c.warns {
				t.Errorf("in a pod, got exit code %d:\n%s", code, message)
			}
		})
	}
}

// intactVoterScene is a stopped voter whose disk has the metadata topic.
func intactVoterScene(t *testing.T) *scene {
	s := newScene(t)
	s.JSON = false
	s.isFormatted()
	s.hasLog(120)
	s.write(s.dirs[0]+"/__cluster_metadata-0/00000000000000000000.log", nil)
	s.write(s.dirs[0]+"/__remote_log_metadata-0/partition.metadata", []byte("version: 0\ntopic_id: AgAAAAAAAAAAAAAAAAAAAA"))
	s.hasController(outcome.ClusterExists, combined)
	return s
}

func TestHoldOutlastsAnEmptyCluster(t *testing.T) {
	s := intactVoterScene(t)
	logs := maps.Clone(s.logs)
	servers := s.BootstrapServers
	wantWarning := func(when string) {
		t.Helper()
		code, out := s.run(t.Context())
		if code != 2 || !strings.Contains(out, "copy its metadata directory") || strings.Contains(out, "AS A CONTROLLER ONLY") {
			t.Fatalf("%s, got exit code %d:\n%s", when, code, out)
		}
	}
	clear(s.logs)
	s.Protect = true
	wantWarning("at first")
	s.Protect = false
	wantWarning("without --protect")

	s.Protect = true
	s.BootstrapServers = []string{"127.0.0.1:1"}
	s.hasController(outcome.ClusterNoQuorum, combined)
	wantWarning("when the empty cluster has stopped")
	wantWarning("in the next run")

	maps.Copy(s.logs, logs)
	s.BootstrapServers = servers
	s.hasController(outcome.ClusterExists, combined)
	if code, out := s.run(t.Context()); code != 0 {
		t.Errorf("in its own cluster, got exit code %d:\n%s", code, out)
	}
}

// Any kind of run may be the one that meets the empty cluster, or the one that comes after it has stopped.
func TestEveryRunRemembersAnEmptyCluster(t *testing.T) {
	kinds := map[string]struct{ protect, restore bool }{"plain": {}, "protect": {protect: true}, "restore": {restore: true}}
	for _, latched := range []bool{false, true} {
		for firstName, first := range kinds {
			for nextName, next := range kinds {
				t.Run(fmt.Sprintf("latched=%v/%s/%s", latched, firstName, nextName), func(t *testing.T) {
					s := intactVoterScene(t)
					if latched {
						s.isLatched()
					}
					latches := s.latches()
					wantKeptOut := func(wantCode int) {
						t.Helper()
						code, out := s.run(t.Context())
						if code != wantCode || !strings.Contains(out, "copy its metadata directory") || strings.Contains(out, "AS A CONTROLLER ONLY") {
							t.Fatalf("got exit code %d:\n%s", code, out)
						}
						if s.latches() != latches {
							t.Fatalf("got %d latches, want %d:\n%s", s.latches(), latches, out)
						}
					}
					clear(s.logs)
					s.Protect, s.Restore = first.protect, first.restore
					wantKeptOut(2)

					s.BootstrapServers = []string{"127.0.0.1:1"}
					s.hasController(outcome.ClusterNoQuorum, combined)
					s.Protect, s.Restore = next.protect, next.restore
					if next.protect {
						wantKeptOut(2)
					} else {
						wantKeptOut(1)
					}

					s.AcceptLoss = []string{"*"}
					s.run(t.Context())
					s.Protect, s.AcceptLoss = true, nil
					if code, out := s.run(t.Context()); code != 0 || s.latches() != 0 {
						t.Errorf("after the way out, got exit code %d and %d latches:\n%s", code, s.latches(), out)
					}
				})
			}
		}
	}
}

func TestBestEffortForgetsAnEmptyClusterOnlyIfKafkaCanStart(t *testing.T) {
	for _, latched := range []bool{false, true} {
		s := intactVoterScene(t)
		if latched {
			s.isLatched()
		}
		clear(s.logs)
		s.run(t.Context())
		s.BootstrapServers = []string{"127.0.0.1:1"}
		s.hasController(outcome.ClusterNoQuorum, combined)
		s.BestEffort = true
		s.run(t.Context())
		s.BestEffort = false
		if _, out := s.run(t.Context()); strings.Contains(out, "KNOWS NONE") != latched {
			t.Errorf("latched %v:\n%s", latched, out)
		}
	}
}

func TestAnOldVariableEndsNoHoldThatWasMarkedByHand(t *testing.T) {
	s := intactVoterScene(t)
	clear(s.logs)
	wantCode := func(when string, want int) {
		t.Helper()
		if code, out := s.run(t.Context()); code != want {
			t.Fatalf("%s, got exit code %d:\n%s", when, code, out)
		}
	}
	for range 2 {
		s.Protect = false
		t.Setenv(acceptVariable, "")
		wantCode("by hand", 2)
		s.Protect = true
		t.Setenv(acceptVariable, "*")
		wantCode("with the old variable", 2)
	}
	t.Setenv(acceptVariable, "*"+outcome.Renewal)
	wantCode("with a new value", 0)
}

func TestProtectHoldsTheLastDiskOfACluster(t *testing.T) {
	hide := func(s *scene) {
		on(s, func(_ int32, req kmsg.Request, resp *kmsg.MetadataResponse) {
			for _, topic := range req.(*kmsg.MetadataRequest).Topics {
				resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: topic.Topic, ErrorCode: kerr.TopicAuthorizationFailed.Code})
			}
		})
	}
	for name, c := range map[string]struct {
		change func(*scene)
		code   int
		begins string
	}{
		"an empty cluster":        {func(s *scene) { clear(s.logs) }, 2, "HELD BACK: "},
		"an ACL hides all topics": {func(s *scene) { clear(s.logs); hide(s) }, 0, "NOT CHECKED: "},
		"--accept-loss":           {func(s *scene) { clear(s.logs); s.AcceptLoss = []string{"*"} }, 0, "NOT CHECKED: "},
		"--best-effort":           {func(s *scene) { clear(s.logs); s.BestEffort = true }, 0, "NOT CHECKED: "},
		"its own cluster":         {func(*scene) {}, 0, "OK: "},
	} {
		t.Run(name, func(t *testing.T) {
			s := intactVoterScene(t)
			s.inPod()
			c.change(s)

			code, _ := s.run(t.Context())
			message, _ := os.ReadFile(s.TerminationLog)
			if code != c.code || !strings.HasPrefix(string(message), c.begins) {
				t.Fatalf("got exit code %d:\n%s", code, message)
			}
			if code == 0 {
				return
			}
			if !strings.Contains(string(message), "copy its metadata directory") || !strings.Contains(string(message), "accept-loss=*") {
				t.Errorf("the steps or the way out are missing:\n%s", message)
			}
			t.Setenv("TIERGATE_ACCEPT_LOSS", "*")
			if code, out := s.run(t.Context()); code != 0 {
				t.Errorf("the way out has the exit code %d:\n%s", code, out)
			}
		})
	}
}

// The broker has died with the quorum, so node 1 still follows it, and refuses the requests for a leader.
func TestAnIntactVoterBringsTheQuorumBack(t *testing.T) {
	s, _, _ := lostScene(t)
	s.isLatchedVoter()
	s.followsLeader()
	s.isDeadButListed()
	s.isr = []int32{self, 1}

	s.expect(t.Context(), 0, `"do":"start"`, "400: 1 50, 4 200")
	if s.latches() > 0 {
		t.Error("the latch has stayed")
	}
}

func TestAVoterElectsWithoutAStop(t *testing.T) {
	s, _, _ := lostScene(t)
	s.hasController(outcome.ClusterExists, combined)
	s.hasShortReplicaInFront()
	s.expect(t.Context(), 2, `"flags":["--elect"]`, "")
	if steps := s.lastResult().Next; hasStep(steps, shell.Stop) {
		t.Errorf("a step may end the quorum: %+v", steps)
	}

	s.Elect = true
	if code, out := s.run(t.Context()); code != 0 || s.leader != 2 {
		t.Errorf("got exit code %d and the leader %d:\n%s", code, s.leader, out)
	}
}

// Two of three disks are lost, and the operator has formatted this one with the voter's directory id.
func TestAFormattedVoterOfADynamicQuorumStartsAsAController(t *testing.T) {
	s, _, _ := lostScene(t)
	q := s.hasDynamicQuorum(combined, 1)
	q.update(func() { q.leader = -1 })
	s.properties += "listeners=C://127.0.0.1:3\n"
	s.hasDirectoryID(oldID)
	holds[outcome.UncleanElection].change(s)
	s.expect(t.Context(), 2, "--override process.roles=controller --override listeners=C://127.0.0.1:3\n", "")
}

func verbsOf(steps []shell.Step) string {
	var verbs []string
	for _, s := range steps {
		verbs = append(verbs, string(s.Do))
	}
	return strings.Join(verbs, " ")
}

// Once the stopped brokers are fenced, Kafka would elect the running replica, whatever the hold is for.
func TestUncleanElectionsAreOffBeforeTheBrokersAreFenced(t *testing.T) {
	for why, want := range map[outcome.Reason]string{
		outcome.UncleanElection: "controller run wait stop again after",
		outcome.MetadataDenied:  "controller run wait fix stop again after",
	} {
		s, _, _ := lostScene(t)
		s.isVoter()
		holds[outcome.UncleanElection].change(s)
		holds[why].change(s)
		_, out := s.run(t.Context())
		steps := s.lastResult().Next
		if verbsOf(steps) != want || !strings.HasSuffix(steps[1].Command, "unclean.leader.election.enable=false") {
			t.Errorf("%s: want the steps %s:\n%s", why, want, out)
		}
	}
}

func TestANewDataDiskIsFormattedBeforeTheControllerStarts(t *testing.T) {
	s, _, _ := lostScene(t)
	s.isVoter()
	s.dirs = append(s.dirs, t.TempDir())
	holds[outcome.LongerReplica].change(s)
	for _, want := range []string{"format controller wait run stop again", "format controller fix stop again"} {
		_, out := s.run(t.Context())
		if steps := s.lastResult().Next; verbsOf(steps) != want || !strings.Contains(steps[0].Command, " --ignore-formatted --cluster-id=ours ") {
			t.Errorf("want the steps %s:\n%s", want, out)
		}
		s.isUnreachable()
	}
}
