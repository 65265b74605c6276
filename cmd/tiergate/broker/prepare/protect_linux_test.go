// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/shell"
	"tiergate/upstream/lookup"
)

// hasEmptyLog gives the broker what Kafka creates on a wiped disk.
func (s *scene) hasEmptyLog() {
	s.hasLog(0)
	s.write(s.dirs[0]+"/orders-0/00000000000000000000.log", nil)
}

// hasShortLog gives the broker the offsets 120 to 129 of the remote log's history.
func (s *scene) hasShortLog() {
	s.hasLog(120)
	name := s.dirs[0] + "/orders-0/00000000000000000120"
	s.write(name+".index", nil)
	s.write(s.dirs[0]+"/orders-0/leader-epoch-checkpoint", []byte("0\n1\n1 50\n"))
}

func (s *scene) isUnreachable() { s.BootstrapServers = []string{"127.0.0.1:1"} }

func TestWhatHoldsABrokerBack(t *testing.T) {
	const held, starts = 2, 0
	for name, c := range map[string]struct {
		change  func(s *scene, metadata *simLog)
		code    int
		message string
	}{
		"the last replica is wiped":  {func(*scene, *simLog) {}, held, "HELD BACK: DO NOT START NODE 3 YET"},
		"its log is empty":           {func(s *scene, _ *simLog) { s.hasEmptyLog() }, held, "TIERGATE_RESTORE=true"},
		"its log is short":           {func(s *scene, _ *simLog) { s.hasShortLog() }, held, "TIERGATE_RESTORE=true"},
		"its files are gone":         {func(s *scene, _ *simLog) { s.write(s.dirs[0]+"/orders-0/x", nil) }, held, "TIERGATE_RESTORE=true"},
		"empty without metadata":     {func(s *scene, m *simLog) { s.hasEmptyLog(); m.leader = -1 }, held, "it has no leader"},
		"records without metadata":   {func(s *scene, m *simLog) { s.hasShortLog(); m.leader = -1 }, starts, "could not be compared"},
		"empty and never uploaded":   {func(s *scene, m *simLog) { s.hasEmptyLog(); m.end = 0 }, starts, "OK: Nothing to do"},
		"another replica is to lead": {func(s *scene, _ *simLog) { s.isr = []int32{2} }, starts, "OK: NO LEADER"},
		"a running replica has more": {func(s *scene, _ *simLog) { s.down[2] = false }, held, "TIERGATE_ELECT=true"},
		"a running replica is short": {func(s *scene, _ *simLog) {
			s.down[2] = false
			s.followers = map[int32]int64{2: 100}
		}, held, "TIERGATE_RESTORE=true"},
		"it is restored":       {func(s *scene, _ *simLog) { s.Restore, s.Checked = true, &[]int32{2} }, starts, "OK: Restored 1 partition"},
		"the loss is accepted": {func(s *scene, _ *simLog) { s.AcceptLoss = []string{"ord*:0"} }, starts, "because of --accept-loss: orders-0"},
		"--best-effort wins":   {func(s *scene, _ *simLog) { s.BestEffort = true }, starts, "NOT CHECKED: the broker starts because of --best-effort"},
		"no broker responds":   {func(s *scene, _ *simLog) { s.isUnreachable() }, starts, "NOT CHECKED: "},
		"a host is empty":      {func(s *scene, _ *simLog) { s.BootstrapServers = []string{":9092"} }, starts, "NOT CHECKED: "},
		"an invalid flag":      {func(s *scene, _ *simLog) { s.Wait = -1 }, 64, "FAILED: invalid --wait"},
		"it is not fenced yet": {func(s *scene, _ *simLog) { s.down[self] = false; s.leader = self }, held, "still in the broker list"},
		"a permission is missing": {func(s *scene, _ *simLog) {
			on(s, func(_ int32, _ kmsg.Request, r *kmsg.DescribeLogDirsResponse) {
				r.ErrorCode = kerr.ClusterAuthorizationFailed.Code
			})
		}, held, "lacks DESCRIBE"},
	} {
		t.Run(name, func(t *testing.T) {
			s, metadata, _ := lostScene(t)
			s.doesNotRestore()
			s.Protect = true
			s.TerminationLog = filepath.Join(t.TempDir(), "message")
			c.change(s, metadata)
			code, out := s.run(t.Context())
			message, _ := os.ReadFile(s.TerminationLog)
			if code != c.code || !strings.Contains(string(message), c.message) || strings.Contains(string(message), "kafka-storage.sh") {
				t.Errorf("got exit code %d and the message\n%s\nwant %d and %s. The output is\n%s", code, message, c.code, c.message, out)
			}
		})
	}
}

func TestAHoldOutlastsAnOutage(t *testing.T) {
	s, _, _ := lostScene(t)
	s.doesNotRestore()
	s.Protect = true
	servers := s.BootstrapServers
	s.expect(t.Context(), 2, `"held_back":true`, "")
	s.isUnreachable()
	s.expect(t.Context(), 2, `"held_back":true`, "")
	s.BootstrapServers = servers
	t.Setenv("TIERGATE_RESTORE", "true")
	t.Setenv("TIERGATE_CHECKED", "2")
	s.expect(t.Context(), 0, `"held_back":false,"excused":false`, atX)
	s.isUnreachable()
	s.expect(t.Context(), 0, `"held_back":false,"excused":true`, atX)
}

func TestProtectWaitsForAnotherReplicaToLead(t *testing.T) {
	s, _, _ := lostScene(t)
	s.doesNotRestore()
	s.Protect = true
	s.Wait = time.Hour
	s.isr = nil
	s.elr = s.replicas
	s.out.seen = func(text string) {
		if strings.Contains(text, `"step":"holding"`) {
			s.update(func() {
				s.leader = 2
				s.isr = []int32{2}
				s.down[2] = false
			})
		}
	}
	if code, out := s.run(t.Context()); code != 0 || !strings.Contains(out, `"step":"holding"`) {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}

func TestAShortLogIsRestoredAndKept(t *testing.T) {
	s, _, _ := lostScene(t)
	s.hasShortLog()
	s.expect(t.Context(), 0, `"local":"short","local_end":130,"remote_end":400,"action":"restore"`, atX)
	kept, _ := filepath.Glob(s.dirs[0] + "/tiergate-kept-*-stray/*/orders-0/00000000000000000120.log")
	watermarks, _ := os.ReadFile(s.dirs[0] + "/replication-offset-checkpoint")
	if len(kept) != 1 || string(watermarks) != "0\n1\norders 0 400\n" {
		t.Errorf("kept %v; the high watermarks are %q", kept, watermarks)
	}
}

func TestARestoredLogIsTakenBackFromAShorterLeader(t *testing.T) {
	s, _, _ := lostScene(t)
	s.expect(t.Context(), 0, "", atX)
	s.doesNotRestore()
	s.leader = 1
	s.epochs = []lookup.EpochStart{{Epoch: 1, Offset: 50}, {Epoch: 7, Offset: 100}}
	s.pending = 0
	s.expect(t.Context(), 0, `"action":"set_aside"`, "")
}

func TestANewerKafkaIsNamed(t *testing.T) {
	for level, want := range map[int16]bool{33: false, 34: true} {
		s := newScene(t)
		on(s, func(_ int32, _ kmsg.Request, r *kmsg.ApiVersionsResponse) {
			r.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{{Name: "metadata.version", MaxVersion: level}}
		})
		if code, out := s.run(t.Context()); code != 0 || strings.Contains(out, "is newer than Kafka 4.4") != want {
			t.Errorf("level %d: exit code %d:\n%s", level, code, out)
		}
	}
}

func TestWithoutEmptyFlags(t *testing.T) {
	for line, want := range map[string]string{
		"f --node-id= --protect":                 "f --protect",
		"--best-effort --node-id= --override=a=": "--best-effort --override=a=",
		"f --node-id=":                           "f --node-id=",
	} {
		if got := WithoutEmptyFlags(strings.Fields(line)); !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%s: got %v", line, got)
		}
	}
}

func TestATerminationMessageFits(t *testing.T) {
	long := shell.Indent + strings.Repeat("x", 5000) + "\n"
	got := shorten("first\n"+long+strings.Repeat("ä line\n", 1000)+"way out\n", "way out\n")
	if len(got) > maxTerminationMessage || strings.Contains(got, "xx") || !strings.HasSuffix(got, "ä line\n... The container's log has the rest.\nway out\n") {
		t.Errorf("got %d bytes:\n%s", len(got), got)
	}
}

func TestTheMetadataIsReadFromTheBrokersOwnDisk(t *testing.T) {
	s, metadata, _ := lostScene(t)
	metadata.topicID = s.topicID
	metadata.leader = -1
	metadata.replicas = []int32{self}
	dir := s.dirs[0] + "/__remote_log_metadata-0/"
	s.write(dir+"00000000000000000000.log", slices.Concat(batchOf(0, 1, metadata.record), batchOf(1, 2, metadata.record)))
	s.write(dir+"00000000000000000003.log", batchOf(3, 1, metadata.record))
	s.write(dir+"partition.metadata", []byte("version: 0\ntopic_id: AQAAAAAAAAAAAAAAAAAAAA"))
	s.expect(t.Context(), 0, `"start":50,"end":400`, atX)
}

func TestAPodIsToldItsAnnotation(t *testing.T) {
	s, _, _ := lostScene(t)
	s.doesNotRestore()
	s.JSON = false
	s.TerminationLog = filepath.Join(t.TempDir(), "message")
	t.Setenv("TIERGATE_POD", "kafka-1")
	t.Setenv("TIERGATE_NAMESPACE", "kafka")
	s.expect(t.Context(), 2, "\n    kubectl -n kafka annotate pod kafka-1 --overwrite tiergate/restore=true\n", "")
}

// Kafka has no response for a leader epoch above a replica's latest one. Such a replica is short, and nothing worse.
func TestARunningReplicaInAnOlderEpoch(t *testing.T) {
	s, _, _ := lostScene(t)
	s.down[2] = false
	s.followers = map[int32]int64{2: 150}
	on(s, func(_ int32, _ kmsg.Request, r *kmsg.ListOffsetsResponse) {
		r.Topics[0].Partitions[0].LeaderEpoch = s.leaderEpoch
	})
	s.expect(t.Context(), 0, `"may_have_more":[],"have_more":[]`, atX)
}
