// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/broker/prepare/advice"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/codec"
	"tiergate/upstream/lookup"
)

var update = flag.Bool("update", false, "rewrite the files in testdata")

// inPod gives the scene the command line and the variables of the chart.
func (s *scene) inPod() {
	s.doesNotRestore()
	s.Protect = true
	s.TerminationLog = filepath.Join(s.tb.TempDir(), "message")
	s.tb.Setenv("TIERGATE_POD", "kafka-3")
	s.tb.Setenv("TIERGATE_NAMESPACE", "kafka")
	for _, name := range variableNames {
		s.tb.Setenv(name, "")
	}
}

func metaFile(dir string) string { return filepath.Join(dir, "meta.properties") }

func (s *scene) isFormatted() {
	s.write(metaFile(s.dirs[0]), []byte("cluster.id=ours\nnode.id=3"))
}

func (s *scene) hasUsedDisk() { s.write(s.dirs[0]+"/other-0/00000000000000000000.log", nil) }

func (s *scene) metadataLog() *simLog {
	return s.logs[lookup.Partition{Topic: codec.RemoteLogMetadata}]
}

// hasShortReplicaInFront lets nodes 1 and 2 run. An unclean election would take node 1, which has less.
func (s *scene) hasShortReplicaInFront() {
	s.replicas = []int32{1, 2, self}
	s.down[2] = false
	s.followers = map[int32]int64{1: 0}
}

// hasLostOffsetsToo adds a partition without remote storage, whose other replica is on the stopped node 2.
func (s *scene) hasLostOffsetsToo() {
	s.logs[lookup.Partition{Topic: offsetsTopic}] = &simLog{leader: -1, replicas: []int32{2, self}, isr: []int32{self}}
}

// isDeadButListed lets the broker lead, as it does until a controller fences it.
func (s *scene) isDeadButListed() {
	s.down[self] = false
	s.addresses[self] = &net.TCPAddr{Port: 1}
	s.leader = self
}

// hasController adds a quorum of three, of which only node 1 responds. clusterUnknown stands for a leader that has not
// loaded the metadata. The responses are those of Kafka 3.9 to 4.4.
func (s *scene) hasController(state outcome.ClusterState, roles string) {
	controller := newSimCluster(s.tb)
	third := 8
	if strings.Contains(roles, "controller") {
		third = self
	}
	s.properties = fmt.Sprintf("process.roles=%s\ncontroller.quorum.voters=1@%s,9@127.0.0.1:1,%d@127.0.0.1:1\n",
		roles, controller.addresses[1], third)
	s.properties += "controller.listener.names=CONTROLLER\nlisteners=PLAINTEXT://127.0.0.1:2,CONTROLLER://127.0.0.1:3\n"

	change := func(_ int32, _ kmsg.Request, response kmsg.Response) {
		switch resp := response.(type) {
		case *kmsg.ApiVersionsResponse:
			if state == outcome.ClusterNew || state == outcome.ClusterExists {
				resp.FinalizedFeaturesEpoch = 7
			}
		case *kmsg.DescribeQuorumResponse:
			rows := make([]kmsg.DescribeQuorumResponseTopicPartition, 1)
			if state == outcome.ClusterNoQuorum {
				rows[0].ErrorCode = kerr.NotLeaderForPartition.Code
			}
			resp.Topics = []kmsg.DescribeQuorumResponseTopic{{Partitions: rows}}
		case *kmsg.DescribeConfigsResponse:
			for i := range resp.Resources {
				if state != outcome.ClusterExists {
					resp.Resources[i].ErrorCode = kerr.UnknownTopicOrPartition.Code
				}
			}
		}
	}
	controller.update(func() { controller.change = change })
}

func withoutBrokers(state outcome.ClusterState, roles string) func(*scene) {
	return func(s *scene) {
		s.hasController(state, roles)
		s.isUnreachable()
	}
}

// metadataLastLedBy lets the election for the metadata topic wait until the broker has registered.
func metadataLastLedBy(node int32) func(*scene) {
	return func(s *scene) {
		log := s.metadataLog()
		log.leader = -1
		log.replicas = []int32{1, 2, self}
		log.elr = []int32{self}
		log.lastKnown = []int32{node}
	}
}

// emptyMetadataOn makes the broker the last leader of an unwritten topic, and of its metadata, which these nodes have too.
func emptyMetadataOn(nodes ...int32) func(*scene) {
	return func(s *scene) {
		s.replicas = []int32{1, self}
		s.followers = map[int32]int64{1: 0}
		*s.metadataLog() = simLog{leader: -1, replicas: append(nodes, self), isr: []int32{self}}
	}
}

// outputCases begin with lostScene. A case whose name begins with "pod" has the termination message as its output.
var outputCases = map[string]struct {
	change func(*scene)
	code   int
	// atOnce means that the run does not wait, however long --wait is.
	atOnce bool
}{
	"first-run": {change: func(s *scene) {
		s.doesNotRestore()
		for index := range int32(6) {
			s.logs[lookup.Partition{Topic: "orders", Index: index}] = usualLog()
			s.logs[lookup.Partition{Topic: "payments", Index: index / 2}] = usualLog()
		}
		s.metadataLog().replicas = []int32{1, 2}
		s.metadataLog().isr = []int32{1, 2}
		s.describesUploads()
		s.down[2] = false
	}},
	"wiped":                {code: 2, change: (*scene).doesNotRestore},
	"restore-only-replica": {change: func(s *scene) { s.replicas, s.Checked = []int32{self}, nil }},
	"restore-unchecked":    {code: 2, change: func(s *scene) { s.Checked = nil }},
	"restore-checked":      {change: func(*scene) {}},
	"restore-dry-run":      {change: func(s *scene) { s.DryRun = true }},
	"restore-diverged":     {code: 2, change: func(s *scene) { s.hasLog(120) }},
	"restore-election":     {code: 2, change: (*scene).hasShortReplicaInFront},
	"restore-longer-log": {code: 2, change: func(s *scene) {
		s.hasLongerLog()
		s.Checked = nil
	}},
	"restore-not-finished": {code: 2, change: func(s *scene) {
		s.hasLongerLog()
		s.isLatched()
		s.doesNotRestore()
	}},
	"restore-ways-out": {code: 2, change: func(s *scene) {
		s.hasLongerLog()
		s.isLatched()
		s.doesNotRestore()
		s.DryRun = true
	}},
	"restore-untiered-unchecked": {code: 2, change: func(s *scene) {
		s.hasLostOffsetsToo()
		s.Checked = nil
	}},
	"restore-untiered": {code: 2, change: (*scene).hasLostOffsetsToo},
	"restore-kept-log": {change: func(s *scene) {
		s.hasLongerLog()
		s.keepLog("20270101T000000Z")
	}},
	"set-aside": {change: (*scene).followsShortLeader},
	"unprotected": {change: func(s *scene) {
		s.followsShortLeader()
		s.configs["unclean.leader.election.enable"] = "true"
	}},
	"restore-write-fails": {code: 1, change: func(s *scene) {
		s.hasShortLog()
		s.write(s.dirs[0]+"/replication-offset-checkpoint", []byte("damaged\n"))
	}},
	"restore-groups-open": {change: func(s *scene) {
		s.replicas = []int32{self}
		s.logs[lookup.Partition{Topic: offsetsTopic}] = &simLog{leader: -1}
	}},
	"restore-no-broker": {code: 1, change: func(s *scene) {
		s.hasLongerLog()
		s.isLatchedVoter()
		s.isUnreachable()
	}},
	"restore-no-quorum": {code: 2, change: func(s *scene) {
		s.hasLongerLog()
		s.isLatchedVoter()
		s.down[2] = false
	}},
	"restore-no-quorum-new-disk": {code: 2, change: func(s *scene) {
		s.hasController(outcome.ClusterNoQuorum, combined)
		s.down[2] = false
	}},
	"restore-drops":         {change: (*scene).hasCrashedWithATail},
	"restore-drops-of-peer": {change: func(s *scene) { s.hasTakenOver(400) }},
	"restore-reset":         {change: func(s *scene) { s.hasGroup(position{outcome.ConsumerGroup, 450, -1, 0}) }},
	"restore-leader-first":  {code: 2, change: func(s *scene) { s.isr = []int32{2} }},
	"pod-leader-first": {code: 2, change: func(s *scene) {
		s.isr = []int32{2}
		s.Restore = true
		s.Checked = &[]int32{2}
	}},
	"restore-fallback": {change: func(s *scene) {
		s.Elect = true
		s.isr = []int32{2}
		s.hasGroup(position{outcome.ConsumerGroup, 450, 4, 0})
	}},
	"restore-last-broker": {code: 2, change: (*scene).hasShortLastBroker},

	"pod-no-quorum-election": {code: 2, change: func(s *scene) {
		s.hasController(outcome.ClusterNoQuorum, combined)
		s.down[2] = false
	}},
	"pod-latched": {code: 2, change: func(s *scene) {
		s.hasLongerLog()
		s.isLatched()
	}},
	"pod-outage-before-saving": {code: 2, atOnce: true, change: func(s *scene) {
		s.replicas = []int32{self}
		s.Topic = []string{"*"}
		justStarted := usualLog()
		justStarted.pending = 0
		s.logs[lookup.Partition{Topic: "payments"}] = justStarted
	}},
	"pod-wiped":                {code: 2, change: func(*scene) {}},
	"pod-unchecked":            {code: 2, change: func(s *scene) { s.tb.Setenv(restoreVariable, "true") }},
	"pod-election":             {code: 2, change: (*scene).hasShortReplicaInFront},
	"pod-metadata-offline":     {code: 2, change: func(s *scene) { s.metadataLog().leader = -1 }},
	"pod-metadata-waits":       {code: 2, change: metadataLastLedBy(1)},
	"pod-metadata-leader-down": {code: 2, change: metadataLastLedBy(2)},
	"pod-metadata-empty":       {atOnce: true, change: emptyMetadataOn(1)},
	"pod-metadata-maybe-empty": {code: 2, change: emptyMetadataOn(1, 2)},
	"pod-not-fenced":           {code: 2, change: (*scene).isDeadButListed},
	"pod-old-permission": {code: 2, change: func(s *scene) {
		s.hasShortLog()
		s.tb.Setenv(restoreVariable, "true")
		s.tb.Setenv(acceptVariable, "*")
	}},
	"pod-deleted-log": {code: 2, change: func(s *scene) {
		s.hasUsedDisk()
		s.write(s.dirs[0]+"/replication-offset-checkpoint", []byte("0\n1\norders 0 500\n"))
		s.configs["remote.storage.enable"] = "false"
	}},
	"pod-not-last-leader": {atOnce: true, change: func(s *scene) {
		s.isr = nil
		s.elr = s.replicas
		s.lastKnown = []int32{2}
	}},
	"pod-nothing-to-lose": {atOnce: true, change: func(s *scene) {
		s.replicas = []int32{self}
		s.metadataLog().end = 0
	}},
	"pod-unwritten": {atOnce: true, change: func(s *scene) {
		s.hasEmptyLog()
		s.metadataLog().leader = -1
	}},
	"pod-crashed": {atOnce: true, change: func(s *scene) {
		s.hasEmptyLog()
		s.isDeadButListed()
		s.metadataLog().end = 0
	}},
	"pod-intact-first": {atOnce: true, change: func(s *scene) {
		s.hasUsedDisk()
		withoutBrokers(outcome.ClusterExists, "broker")(s)
	}},
	"pod-needed-voter": {atOnce: true, change: func(s *scene) {
		s.hasController(outcome.ClusterNoQuorum, "broker,controller")
		s.isDeadButListed()
		s.replicas = []int32{self, 1}
		s.isr = s.replicas
	}},
	"pod-needed-voter-last-replica": {code: 2, change: func(s *scene) {
		s.hasController(outcome.ClusterNoQuorum, "broker,controller")
		s.isDeadButListed()
	}},
	"pod-cluster-new":     {atOnce: true, change: withoutBrokers(outcome.ClusterNew, "broker")},
	"pod-cluster-exists":  {code: 2, change: withoutBrokers(outcome.ClusterExists, "broker")},
	"pod-cluster-unknown": {change: withoutBrokers(outcome.ClusterUnknown, "broker")},
	"pod-no-quorum":       {code: 2, change: withoutBrokers(outcome.ClusterNoQuorum, "broker")},
	"pod-no-quorum-voter": {change: withoutBrokers(outcome.ClusterNoQuorum, "broker,controller")},
}

// commandLine returns the arguments that would give the scene its flags for a restore.
func (s *scene) commandLine() []string {
	args := []string{"prepare", s.File, "-b", s.BootstrapServers[0]}
	if s.Restore {
		args = append(args, "--restore")
	}
	if s.Checked != nil {
		args = append(args, "--checked="+advice.NodeList(*s.Checked))
	}
	if s.DryRun {
		args = append(args, "--dry-run")
	}
	return args
}

func outputScene(t *testing.T, name string) *scene {
	s, _, _ := lostScene(t)
	s.JSON = false
	s.isFormatted()
	if strings.HasPrefix(name, "pod") {
		s.inPod()
	}
	outputCases[name].change(s)
	s.Args = s.commandLine()
	return s
}

func TestOutput(t *testing.T) {
	for name, c := range outputCases {
		t.Run(name, func(t *testing.T) {
			s := outputScene(t, name)
			if c.atOnce {
				s.Wait = time.Hour
				s.Timeout = time.Minute
			}

			code, _ := s.run(t.Context())
			got := s.stdout.String()
			if message, err := os.ReadFile(s.TerminationLog); err == nil {
				got = string(message)
			}
			got = regexp.MustCompile(`-stray/\d+T\d+Z`).ReplaceAllString(got, "-stray/TIME")
			got = strings.NewReplacer(s.BootstrapServers[0], "kafka-1:9092", s.dirs[0], "/var/lib/kafka", s.File, "server.properties").Replace(got)

			file := filepath.Join("testdata", name+".txt")
			if *update {
				s.write(file, []byte(got))
			}
			if want, _ := os.ReadFile(file); code != c.code || got != string(want) {
				t.Errorf("got exit code %d and\n%s\nwant %d and\n%s", code, got, c.code, want)
			}
		})
	}
}

// annotate does what the last printed kubectl command for an annotation does.
func (s *scene) annotate(annotation string) {
	message, _ := os.ReadFile(s.TerminationLog)
	found := regexp.MustCompile(`tiergate/(`+annotation+`=[^'\n]*)`).FindAllStringSubmatch(string(message), -1)
	if len(found) == 0 {
		s.tb.Fatalf("no command sets %s:\n%s", annotation, message)
	}
	_, variable, value := advice.SplitFlag(found[len(found)-1][1])
	s.tb.Setenv(variable, value)
}

func TestEveryHoldHasAWayOutThatCountsOnce(t *testing.T) {
	for name, c := range outputCases {
		if c.code == 0 || !strings.HasPrefix(name, "pod") {
			continue
		}
		t.Run(name, func(t *testing.T) {
			s := outputScene(t, name)
			expect := func(want int) {
				t.Helper()
				if code, out := s.run(t.Context()); code != want {
					t.Fatalf("got exit code %d, want %d:\n%s", code, want, out)
				}
			}

			expect(2)
			s.annotate("accept-loss")
			expect(0)

			if name == "pod-latched" {
				s.isLatched()
			}
			expect(2) // The annotation is still there.
			s.isUnreachable()
			expect(2)
			s.annotate("accept-loss")
			expect(0)
		})
	}
}

func TestElectTakesTheLongestReplicaAndKeepsTheOrder(t *testing.T) {
	s := outputScene(t, "pod-election")
	s.run(t.Context())
	s.annotate("elect")

	code, out := s.run(t.Context())
	if code != 0 || s.leader != 2 || !slices.Equal(s.replicas, []int32{1, 2, self}) {
		t.Errorf("got exit code %d, the leader %d and the replicas %v:\n%s", code, s.leader, s.replicas, out)
	}
}

// A restore prepares the replicas of an earlier run anew, and its dry run must say so too.
func TestADryRunPlansForALogThatWouldBeSetAside(t *testing.T) {
	s := outputScene(t, "first-run")
	s.JSON = true
	s.run(t.Context())

	s.Restore = true
	for _, s.DryRun = range []bool{true, false} {
		_, out := s.run(t.Context())
		if !strings.Contains(out, `"action":"set_aside"`) || !strings.Contains(out, `"prepared":[{"topic":"orders"`) {
			t.Errorf("dry run %t: orders is not prepared anew:\n%s", s.DryRun, out)
		}
	}
}

func TestNoElectionInTheWrongOrder(t *testing.T) {
	s := outputScene(t, "pod-election")
	s.Elect = true
	on(s, func(_ int32, _ kmsg.Request, r *kmsg.AlterPartitionAssignmentsResponse) {
		r.ErrorCode = kerr.ClusterAuthorizationFailed.Code
	})

	s.expect(t.Context(), 2, "lacks ALTER on the cluster", "")
	if s.leader >= 0 {
		t.Errorf("node %d leads", s.leader)
	}
}

func TestAnEmptiedLogOfAListedLeaderIsJudged(t *testing.T) {
	s := outputScene(t, "pod-wiped")
	s.hasEmptyLog()
	s.isDeadButListed()
	s.expect(t.Context(), 2, "still in the broker list", ": ")
}

func TestTheNextCommandHasNoSecret(t *testing.T) {
	for override, isPrinted := range map[string]bool{"node.id=3": true, "ssl.key.password=secret": false} {
		s := outputScene(t, "restore-unchecked")
		s.Broker.Override = []string{override}
		s.Args = append(s.Args, "--override", override)
		_, out := s.run(t.Context())
		if strings.Contains(out, "\n    tiergate prepare ") != isPrinted || strings.Contains(out, override) != isPrinted {
			t.Errorf("with %s, got:\n%s", override, out)
		}
	}
}
