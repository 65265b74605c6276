// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/broker/logdir"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
)

const (
	strangerWarning = "KNOWS NONE OF THE TOPICS"
	metadataLogDir  = "/__cluster_metadata-0/"
)

// votersBatch returns a control batch with a VotersRecord. The directory id of a voter begins with its node id.
func votersBatch(offset int64, ports map[int32]int) []byte {
	value := kbin.AppendCompactArrayLen(kbin.AppendInt16(nil, 0), len(ports))
	for _, id := range slices.Sorted(maps.Keys(ports)) {
		value = kbin.AppendUuid(kbin.AppendInt32(value, id), [16]byte{byte(id)})
		value = kbin.AppendCompactString(kbin.AppendCompactArrayLen(value, 1), "C")
		value = kbin.AppendUint16(kbin.AppendCompactString(value, "127.0.0.1"), uint16(ports[id]))
		value = append(value, 0, 0, 0, 0, 1, 0, 0) // These are the versions of KRaft, and three empty lists of tags.
	}
	record := kmsg.Record{Key: []byte{0, 0, 0, 6}, Value: append(value, 0)}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	batch := kmsg.RecordBatch{FirstOffset: offset, Magic: 2, Attributes: 1 << 5, NumRecords: 1, Records: record.AppendTo(nil)}
	batch.Length = int32(49 + len(batch.Records))
	raw := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
	return raw
}

func TestTheVotersThatADiskNames(t *testing.T) {
	voters := func(offset int64, ids ...int32) []byte {
		ports := map[int32]int{}
		for _, id := range ids {
			ports[id] = 9093
		}
		return votersBatch(offset, ports)
	}
	segment := func(base int64) string { return fmt.Sprintf("%020d.log", base) }
	snapshot := func(end int64) string { return fmt.Sprintf("%020d-0000000001.checkpoint", end) }
	cutShort := voters(1, 1, 2)[:70]
	overwritten := append(voters(1, 1, 2)[:70], make([]byte, 200)...)

	for name, c := range map[string]struct {
		files map[string][]byte
		want  string
	}{
		"a static quorum": {map[string][]byte{segment(0): emptyRecords(0, 10)}, "[] 10"},
		"only a snapshot": {map[string][]byte{snapshot(0): voters(0, 1), segment(0): nil}, "[1] 0"},
		"a later change": {map[string][]byte{
			snapshot(0): voters(0, 1), segment(0): slices.Concat(emptyRecords(0, 10), voters(10, 1, 2)), segment(11): voters(11, 1, 2, 3),
		}, "[1 2 3] 12"},
		"the latest snapshot": {map[string][]byte{
			snapshot(0): voters(0, 1), snapshot(20): voters(0, 2, 3), snapshot(30) + ".deleted": voters(0, 4), segment(0): voters(0, 1),
		}, "[2 3] 20"},
		"a batch that is cut short":  {map[string][]byte{segment(0): slices.Concat(voters(0, 1), cutShort)}, "[1] 1"},
		"a batch that ends in zeros": {map[string][]byte{segment(0): slices.Concat(voters(0, 1), overwritten)}, "[1] 1"},
	} {
		s := &scene{simCluster: &simCluster{tb: t}}
		dirs := logdir.Set{MetadataDir: t.TempDir()}
		for file, content := range c.files {
			s.write(dirs.MetadataDir+metadataLogDir+file, content)
		}
		log, err := dirs.ReadMetadataLog()
		var ids []int32
		for _, v := range log.Voters {
			ids = append(ids, v.ID)
		}
		if got := fmt.Sprint(ids, log.End); got != c.want || err != nil {
			t.Errorf("%s: got %s and the error %v, want %s", name, got, err, c.want)
		}
	}
}

// wiped is what one of the nodes 1 and 2 says, after its disk has been formatted again.
type wiped struct {
	// voters are those of its quorum, which has no leader if leader is 0. following have copied that leader's log.
	leader            int32
	voters, following []int32
	// keepsIDs means that the format has kept the directory ids, and isStatic that the quorum has none.
	keepsIDs, isStatic bool
	// brokers is its broker list.
	brokers []int32
}

func standalone(id int32) wiped {
	return wiped{leader: id, voters: []int32{id}, brokers: []int32{id}}
}

func (w wiped) respond(response kmsg.Response) {
	switch resp := response.(type) {
	case *kmsg.MetadataResponse:
		resp.Topics = nil
		resp.Brokers = slices.DeleteFunc(resp.Brokers, func(b kmsg.MetadataResponseBroker) bool { return !slices.Contains(w.brokers, b.NodeID) })
	case *kmsg.DescribeQuorumResponse:
		row := kmsg.DescribeQuorumResponseTopicPartition{LeaderID: w.leader, HighWatermark: 5}
		if w.leader == 0 {
			row.ErrorCode = kerr.NotLeaderForPartition.Code
		}
		for _, id := range w.voters {
			voter := kmsg.DescribeQuorumResponseTopicPartitionReplicaState{ReplicaID: id, LogEndOffset: -1}
			switch {
			case w.keepsIDs:
				voter.ReplicaDirectoryID = [16]byte{byte(id)}
			case !w.isStatic:
				voter.ReplicaDirectoryID = [16]byte{byte(id), 1}
			}
			row.CurrentVoters = append(row.CurrentVoters, voter)
		}
		for _, id := range w.following {
			row.Observers = append(row.Observers, kmsg.DescribeQuorumResponseTopicPartitionReplicaState{ReplicaID: id, LogEndOffset: 5})
		}
		resp.Topics = []kmsg.DescribeQuorumResponseTopic{{Partitions: []kmsg.DescribeQuorumResponseTopicPartition{row}}}
	}
}

// hasWipedNodes gives the disk a dynamic quorum of that size, whose other controllers are down unless they are wiped.
// The settings name only node 1.
func (s *scene) hasWipedNodes(size int32, nodes map[int32]wiped) {
	controllers := newSimCluster(s.tb)
	ports := map[int32]int{}
	for id := int32(1); id <= size; id++ {
		if _, runs := nodes[id]; runs {
			ports[id] = controllers.addresses[id].Port
		} else {
			ports[id] = int(netip.MustParseAddrPort(reserved.Address(s.tb)).Port())
		}
	}
	s.write(s.dirs[0]+metadataLogDir+"00000000000000000000.log", votersBatch(0, ports))
	s.hasDirectoryID(oldID)
	s.properties = fmt.Sprintf("process.roles=%s\ncontroller.listener.names=C\ncontroller.quorum.bootstrap.servers=127.0.0.1:%d\n", combined, ports[1])

	change := func(node int32, _ kmsg.Request, resp kmsg.Response) {
		if w, isWiped := nodes[node]; isWiped {
			w.respond(resp)
		}
	}
	s.update(func() { s.change = change })
	controllers.update(func() { controllers.change = change })
}

// isFormattedAsStandalone lets the brokers respond as node 1 does after such a format.
func (s *scene) isFormattedAsStandalone() {
	s.change = func(_ int32, _ kmsg.Request, resp kmsg.Response) { standalone(1).respond(resp) }
}

func (s *scene) isMarked() bool {
	_, err := os.Stat(s.dirs[0] + "/tiergate-held-back")
	return err == nil
}

func (s *scene) wantCode(code int, texts ...string) string {
	s.tb.Helper()
	got, out := s.run(s.tb.Context())
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
		s.tb.Fatalf("got exit code %d and\n%s\nwant %d and %q", got, out, code, texts)
	}
	return out
}

// -b names only node 1 in every case. held says whether the hold outlasts the empty cluster.
func TestAHoldNeedsMostOfTheVoters(t *testing.T) {
	one, both, all := []int32{1}, []int32{1, 2}, []int32{1, 2, self}
	for name, c := range map[string]struct {
		size  int32
		nodes map[int32]wiped
		held  bool
	}{
		"one of three":                      {3, map[int32]wiped{1: standalone(1)}, false},
		"with a node that is no voter":      {3, map[int32]wiped{1: {leader: 1, voters: []int32{1, 7}, following: []int32{7}, brokers: one}}, false},
		"beside a voter that has no leader": {3, map[int32]wiped{1: standalone(1), 2: {}}, false},
		"two of five":                       {5, map[int32]wiped{1: standalone(1), 2: standalone(2)}, false},

		"one of two":                 {2, map[int32]wiped{1: standalone(1)}, true},
		"two of four":                {4, map[int32]wiped{1: standalone(1), 2: standalone(2)}, true},
		"two clusters of one":        {3, map[int32]wiped{1: standalone(1), 2: standalone(2)}, true},
		"the second one observes":    {3, map[int32]wiped{1: {leader: 1, voters: one, following: both, brokers: one}}, true},
		"the second one is a broker": {3, map[int32]wiped{1: {leader: 1, voters: one, brokers: both}}, true},
		"the second one has joined":  {3, map[int32]wiped{1: {leader: 1, voters: both, brokers: one}}, true},
		"the old directory ids":      {3, map[int32]wiped{1: {leader: 1, voters: all, keepsIDs: true, brokers: one}}, true},
		"the second one has stopped": {3, map[int32]wiped{1: {brokers: one}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := intactVoterScene(t)
			s.hasWipedNodes(c.size, c.nodes)
			s.wantCode(2, strangerWarning)

			s.Protect = true
			code, advice := 0, "BEFORE THIS BROKER STARTS, stop node"
			if c.held {
				code, advice = 2, "--accept-loss="+outcome.MetadataLog
			}
			s.wantCode(2, strangerWarning, advice)
			s.isUnreachable()
			s.wantCode(code)
			if s.isMarked() != c.held {
				t.Errorf("the disk has a mark: %t", s.isMarked())
			}
		})
	}
}

func TestTheSettingsNameTheVotersOfAStaticQuorum(t *testing.T) {
	for name, c := range map[string]struct {
		node wiped
		code int
	}{
		"the same voters":     {wiped{leader: 1, voters: []int32{1, self, 9}, isStatic: true, brokers: []int32{1}}, 2},
		"a quorum of its own": {wiped{leader: 1, voters: []int32{1}, isStatic: true, brokers: []int32{1}}, 0},
		"a dynamic quorum":    {standalone(1), 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := intactVoterScene(t)
			s.Protect = true
			s.change = func(_ int32, _ kmsg.Request, resp kmsg.Response) { c.node.respond(resp) }
			s.wantCode(2, strangerWarning)
			s.isUnreachable()
			s.wantCode(c.code)
		})
	}
}

func TestAnyBrokerThatKnowsTheTopicsCounts(t *testing.T) {
	s := intactVoterScene(t)
	s.Protect = true
	s.hasWipedNodes(3, map[int32]wiped{1: {leader: 1, voters: []int32{1, 2}, brokers: []int32{1}}})
	s.wantCode(2, strangerWarning)

	// The other node has its disk after all. The first one that is asked for the topics is the wiped one.
	s.hasWipedNodes(3, map[int32]wiped{1: standalone(1)})
	s.Protect = false
	s.BootstrapServers = append(s.BootstrapServers, s.addresses[2].String())
	var first int32
	on(s, func(node int32, req kmsg.Request, resp *kmsg.MetadataResponse) {
		if req.(*kmsg.MetadataRequest).Topics == nil {
			first = cmp.Or(first, node)
		}
		if node == first {
			standalone(node).respond(resp)
			s.leader = 3 - first
		}
	})
	out := s.wantCode(0, "may have formed an empty cluster", "Nothing to do")
	if s.isMarked() || strings.Contains(out, "add-controller") {
		t.Errorf("the mark has stayed, or the node is to join the empty cluster:\n%s", out)
	}
}

// An empty minority has nothing to hold a broker back for, and nothing to restore. That must end no earlier hold.
func TestAnEmptyMinorityEndsNoHold(t *testing.T) {
	t.Run("a mark", func(t *testing.T) {
		s := intactVoterScene(t)
		s.Protect = true
		s.hasWipedNodes(3, map[int32]wiped{1: standalone(1), 2: standalone(2)})
		s.wantCode(2)
		s.hasWipedNodes(3, map[int32]wiped{1: standalone(1)})
		s.wantCode(2, "copy its metadata directory")
	})
	t.Run("a hold for a partition", func(t *testing.T) {
		s := heldVoterScene(t)
		s.hasWipedNodes(3, map[int32]wiped{1: standalone(1)})
		s.wantCode(2, "stop node 1")
		s.isUnreachable()
		s.wantCode(2, "an earlier run has held it back")
	})
	t.Run("a latch", func(t *testing.T) {
		s := intactVoterScene(t)
		s.isLatched()
		s.Restore = true
		s.hasWipedNodes(3, map[int32]wiped{1: standalone(1)})
		s.wantCode(2, "stop node 1")
		if s.latches() == 0 || s.isMarked() {
			t.Errorf("got %d latches, and a mark: %t", s.latches(), s.isMarked())
		}
	})
}

// heldVoterScene is an intact voter that --protect has held back for a partition.
func heldVoterScene(t *testing.T) *scene {
	s := intactVoterScene(t)
	s.Protect = true
	dirs, err := logdir.Open(s.dirs, logdir.Write)
	stand.Must(t, err)
	defer dirs.Close()
	stand.Must(t, dirs.MarkHeldBack(logdir.Hold{}))
	return s
}

func TestTheWayOutEndsOnlyItsOwnHold(t *testing.T) {
	const earlier = "an earlier run has held it back"
	for name, c := range map[string]struct {
		scene  func(*testing.T) *scene
		accept string
		code   int
		text   string
	}{
		"the only hold":   {intactVoterScene, outcome.MetadataLog, 0, "no broker responds"},
		"as a partition":  {intactVoterScene, outcome.MetadataLog + ":0", 0, "no broker responds"},
		"not a pattern":   {intactVoterScene, "__*", 2, strangerWarning},
		"an earlier hold": {heldVoterScene, outcome.MetadataLog, 2, earlier},
		"a latch": {func(t *testing.T) *scene {
			s := intactVoterScene(t)
			s.isLatched()
			return s
		}, outcome.MetadataLog, 2, "a restore on its disk is not finished"},
	} {
		t.Run(name, func(t *testing.T) {
			s := c.scene(t)
			s.Protect = true
			clear(s.logs)
			s.wantCode(2, strangerWarning)
			s.wantCode(2, strangerWarning)

			s.isUnreachable()
			s.AcceptLoss = []string{c.accept}
			s.wantCode(c.code, c.text)
			s.AcceptLoss = nil
			s.wantCode(c.code, c.text)
		})
	}
}

func TestAPodGetsTheWayOut(t *testing.T) {
	s := intactVoterScene(t)
	s.inPod()
	clear(s.logs)
	t.Setenv(acceptVariable, outcome.MetadataLog)
	s.wantCode(2, "tiergate/accept-loss="+outcome.MetadataLog+outcome.Renewal)
	s.isUnreachable()
	t.Setenv(acceptVariable, outcome.MetadataLog+outcome.Renewal)
	s.wantCode(0)
}

func TestANodeThatIsOnlyABroker(t *testing.T) {
	lacksMetadataTopic := func(s *scene, logEnd int64) {
		stand.Must(s.tb, os.RemoveAll(s.dirs[0]+"/__remote_log_metadata-0"))
		s.write(s.dirs[0]+metadataLogDir+"00000000000000000000.log", emptyRecords(0, logEnd))
		controller := wiped{leader: 1, voters: []int32{1, 8, 9}, isStatic: true, brokers: []int32{1}}
		s.change = func(_ int32, _ kmsg.Request, resp kmsg.Response) { controller.respond(resp) }
	}
	for name, c := range map[string]struct {
		change func(*scene)
		code   int
		begins string
	}{
		"an empty cluster":              {func(s *scene) { clear(s.logs) }, 2, "HELD BACK: "},
		"new controllers and no broker": {withoutBrokers(outcome.ClusterNew, "broker"), 2, "HELD BACK: "},
		"old controllers and no broker": {withoutBrokers(outcome.ClusterExists, "broker"), 0, "NOT CHECKED: "},
		"a leader that is loading":      {withoutBrokers(outcome.ClusterUnknown, "broker"), 0, "NOT CHECKED: "},
		"its own cluster":               {func(*scene) {}, 0, "OK: "},
		"its topics were deleted":       {func(s *scene) { lacksMetadataTopic(s, 3) }, 0, "OK: "},
		"a cluster with less metadata":  {func(s *scene) { lacksMetadataTopic(s, 10) }, 0, "NOT CHECKED: "},
	} {
		t.Run(name, func(t *testing.T) {
			s := intactVoterScene(t)
			s.hasController(outcome.ClusterExists, "broker")
			s.inPod()
			c.change(s)
			s.wantCode(c.code)
			if message, _ := os.ReadFile(s.TerminationLog); !strings.HasPrefix(string(message), c.begins) {
				t.Errorf("got the message\n%s", message)
			}
		})
	}
}

// The first run of a restore has latched the disk, which has only the directory of a deleted topic.
func TestARestoreGoesOnBesideDeletedTopics(t *testing.T) {
	s, _, _ := lostScene(t)
	s.write(s.dirs[0]+metadataLogDir+"00000000000000000000.log", emptyRecords(0, 3))
	s.write(s.dirs[0]+"/deleted-0/partition.metadata", []byte("version: 0\ntopic_id: AgAAAAAAAAAAAAAAAAAAAA"))
	s.isLatched()
	s.expect(t.Context(), 0, `"action":"restore"`, atX)
	if s.latches() > 0 || s.isMarked() {
		t.Errorf("got %d latches, and a mark: %t", s.latches(), s.isMarked())
	}
}
