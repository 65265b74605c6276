// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/internal/program"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/fault"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// TestCheckThrough runs `tiergate check --through` with real brokers. cmd/tiergate has all its faults with simulated ones.
func TestCheckThrough(t *testing.T) {
	stand.Tier(t, stand.Release)
	for _, version := range []string{kafka.Kafka41, kafka.Kafka38, kafka.Kafka43} {
		t.Run(version, func(t *testing.T) {
			if version != kafka.Kafka41 {
				stand.Tier(t, stand.Suite)
			}
			l := newThroughLab(t, version)
			stand.Subtest(l, "healthy", (*throughLab).testHealthy)
			stand.Subtest(l, "faults", (*throughLab).testFaults)
			stand.Subtest(l, "check -b", (*throughLab).testRecognition)
			stand.Subtest(l, "proofs", (*throughLab).testProofs)
		})
	}
}

const throughPartitions = 6

// throughLab has two brokers with a second listener for SASL, a tiered topic "moving", and a topic "local".
type throughLab struct {
	stand.Lab
	native bool
	// file and address are those of a healthy gateway.
	file, address string
}

// TestCheckThroughFollowers has a client that sees only partitions of node 1, so that replicas must identify the other nodes.
func TestCheckThroughFollowers(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launchThroughLab(t, kafka.Kafka41, 3)
	for topic, replicas := range map[string][]int32{"two": {1, 2}, "three": {1, 2, 3}} {
		l.Must(l.CreateAssigned(l.Ctx, topic, 1, replicas, nil))
	}
	l.Must(security.Allow(l.Ctx, l.Kafka(), "gate", "three", kadm.OpDescribe))
	l.Must(security.Allow(l.Ctx, l.Kafka(), "app", "two", kadm.OpDescribe))
	_, l.address = l.serve(l.Node(1).ListenerAddress("USERS"), fmt.Sprintf("command_config: %q", l.login("gate", "secret")), 3, "")
	as := func(user string, flags ...string) []string {
		return append(flags, "-b", l.Node(1).Address(), "--through", l.address, "--client-config", l.login(user, "secret"))
	}

	l.awaitOK(as("app")...)
	for node, other := range map[uint16]uint16{2: 3, 3: 2} {
		l.want(program.ExitIncomplete, fmt.Sprintf("node %d (%s): the address leads to another node", node, l.nodeAddress(node)),
			as("app", "--connect-to", l.nodeAddress(node)+"="+l.nodeAddress(other))...)
	}
	l.want(program.ExitCannotTell, fmt.Sprintf("NOT CHECKED: node 2 (%s), node 3 (%s): ", l.nodeAddress(2), l.nodeAddress(3)), as("gate")...)
}

func launchThroughLab(t *testing.T, version string, brokers int32) *throughLab {
	l := &throughLab{Lab: stand.NewLab(t), native: kafka.AtLeast(version, 4, 2)}
	var nodes []kafka.NodeOptions
	for i := range brokers {
		nodes = append(nodes, kafka.NodeOptions{
			NodeID: i + 1, Role: kafka.RoleBroker, Listeners: []kafka.Listener{{Name: "USERS", Protocol: "SASL_PLAINTEXT"}},
			Properties: security.SASLProperties("USERS", map[string]string{"gate": "secret", "app": "secret"}, 0),
		})
	}
	nodes[0].Role = kafka.RoleCombined
	l.LaunchBrokers(kafka.Options{
		Version: version, TieredStorage: kafka.TieredStorageOn, Properties: security.AuthorizerProperties(), JVM: stand.QuietJava(), Nodes: nodes,
	})
	l.InstallCommands(l.Jars(), filepath.Join(t.TempDir(), "bin"))
	return l
}

func newThroughLab(t *testing.T, version string) *throughLab {
	l := launchThroughLab(t, version, 2)
	l.Must(security.Allow(l.Ctx, l.Kafka(), "gate", "*", kadm.OpDescribe))
	l.Must(security.Allow(l.Ctx, l.Kafka(), "app", "local", kadm.OpDescribe))
	l.Must(l.CreateTopic(l.Ctx, "moving", throughPartitions, 2,
		stand.TieredConfigs(stand.SegmentConfigs(l.SegmentKey(), 16<<10), map[string]string{"local.retention.ms": "3000"})))
	l.Must(l.CreateTopic(l.Ctx, "local", 1, 2, nil))
	_, err := l.Fill(l.Connect(kgo.RecordPartitioner(kgo.ManualPartitioner())), "local", 3, 10)
	l.Must(err)
	l.file, l.address = l.serve(l.Node(1).Address(), "", 2, "")
	return l
}

// serve starts a gateway with ports for some nodes.
func (l *throughLab) serve(broker, upstream string, nodes int, settings string) (file, address string) {
	config, address := l.configure(broker, upstream, nodes, settings)
	return stand.Start(l.T, l.Ctx, config).ConfigPath(), address
}

func (l *throughLab) configure(broker, upstream string, nodes int, settings string) (config, address string) {
	ports, err := kafka.FreePorts(1 + nodes)
	l.Must(err)
	return fmt.Sprintf(`
upstream: {bootstrap_servers: [%q], %s}
listeners: [{name: a, bootstrap: %q, nodes: "127.0.0.1:%d-%d", first_node_id: 1, advertised_host: 127.0.0.1}]
%s
`, broker, upstream, kafka.Loopback(ports[0]), ports[1], ports[nodes], settings), kafka.Loopback(ports[0])
}

// login returns the properties file of a user of the listener USERS.
func (l *throughLab) login(user, password string) string {
	file := filepath.Join(l.T.TempDir(), user+".properties")
	l.Must(os.WriteFile(file, fmt.Appendf(nil, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		"sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;", user, password), 0o600))
	return file
}

// repeat calls f until stop is called.
func (l *throughLab) repeat(every time.Duration, f func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(l.Ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for program.Sleep(ctx, every) == nil {
			if err := f(l.Ctx); err != nil {
				l.T.Error(err)
				return
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// testHealthy expects no false alarm under writes, uploads, elections, and topics that come and go.
func (l *throughLab) testHealthy() {
	runs := 5
	switch {
	case l.Node(1).Version() != kafka.Kafka41:
		runs = 50
	case stand.Includes(stand.Suite):
		runs = 200
	}
	client := l.Connect(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(50*time.Millisecond))
	defer l.repeat(50*time.Millisecond, func(ctx context.Context) error {
		var records []*kgo.Record
		for p := range int32(throughPartitions) {
			records = append(records, stand.RandomRecord("moving", p, 2<<10))
		}
		return client.ProduceSync(ctx, records...).FirstErr()
	})()
	uploaded := func() (offset int64) {
		l.Await("an upload", func(context.Context) error {
			var listed struct {
				LatestTiered int64 `json:"latest_tiered"`
			}
			first, _, _ := strings.Cut(l.Tiergate("offsets", "-b", l.address, "-t", "moving", "--json").Stdout, "\n")
			if err := json.Unmarshal([]byte(first), &listed); err != nil || listed.LatestTiered <= 0 {
				return fmt.Errorf("no upload in %q", first)
			}
			offset = listed.LatestTiered
			return nil
		})
		return offset
	}
	uploadedAtFirst := uploaded()

	var elections atomic.Int32
	mover := l.Connect()
	defer l.repeat(time.Second, func(ctx context.Context) error {
		_, err := fault.Play(ctx, fault.NewLeaderMove(mover, "moving"), time.Second)
		elections.Add(2)
		return err
	})()

	created := 0
	defer l.repeat(500*time.Millisecond, func(ctx context.Context) error {
		created++
		if err := l.CreateTopic(ctx, fmt.Sprint("new-", created), 1, 2, nil); err != nil || created < 3 {
			return err
		}
		_, err := l.Admin().DeleteTopic(ctx, fmt.Sprint("new-", created-2))
		return err
	})()

	states, notes, run := map[string]int{}, 0, 0
	for ; run < runs || elections.Load() == 0 && !l.T.Failed(); run++ {
		var report struct {
			Notes      []string
			Partitions struct {
				Compared int
				States   map[string]int
			}
		}
		result := l.Tiergate("check", l.file, "--through", l.address, "--json")
		l.Must(json.Unmarshal([]byte(result.Stdout), &report))
		if result.ExitCode != program.ExitOK || report.Partitions.Compared < throughPartitions+1 {
			l.T.Errorf("run %d: %v", run, result)
		}
		if run%10 == 0 { // Here every partition has uploads, or none is tiered.
			l.want(program.ExitOK, fmt.Sprintf("for %d partitions", throughPartitions), l.file, "--through", l.address, "-t", "moving")
			l.want(program.ExitOK, "1 right, not tiered", l.file, "--through", l.address, "-t", "local")
		}
		for state, n := range report.Partitions.States {
			states[state] += n
		}
		for _, note := range report.Notes {
			notes++
			l.T.Logf("run %d: %s", run, note)
		}
	}
	l.T.Logf("%d runs with %d notes during %d elections of each partition: %v", run, notes, elections.Load(), states)
	if states["partly_uploaded"] == 0 {
		l.T.Errorf("no partition was partly uploaded: %v", states)
	}
	stand.AwaitTrue(l.T, l.Ctx, "further uploads", func() bool { return uploaded() > uploadedAtFirst })
}

func (l *throughLab) want(code int, text string, args ...string) {
	l.T.Helper()
	if got := l.WantExit(code, "tiergate check "+stand.ShellLine(args...)); !strings.Contains(got, text) {
		l.T.Errorf("the output lacks %q", text)
	}
}

func (l *throughLab) testFaults() {
	broker, users := l.Node(1).Address(), l.Node(1).ListenerAddress("USERS")
	password, properties := filepath.Join(l.T.TempDir(), "password"), l.login("gate", "secret")
	l.Must(os.WriteFile(password, []byte("secret"), 0o600))

	// The proxy to the second listener advertises other addresses than -b does.
	for target, flags := range map[string][]string{broker: nil, users: {"--client-config", properties}} {
		relay, err := fault.NewRelay(reserved.Address(l.T), target, 1)
		l.Must(err)
		defer relay.Close()
		l.want(program.ExitIncomplete, "plain TCP proxy", append([]string{"-b", broker, "--through", relay.Address()}, flags...)...)
	}

	file, address := l.serve(broker, "", 1, "")
	l.want(program.ExitIncomplete, "node 2: the gateway has no port", file, "--through", address)
	l.want(program.ExitIncomplete, "leads to another node", l.file, "--through", l.address, "--connect-to", l.nodeAddress(2)+"="+l.nodeAddress(1))

	file, address = l.serve(users, fmt.Sprintf("sasl: {mechanism: PLAIN, username: gate, password_file: %q}", password), 2, "")
	if l.native {
		l.want(program.ExitOK, "1 right, not tiered", file, "--through", address, "-t", "moving,local")
		return
	}
	l.want(program.ExitIncomplete, "lacks DESCRIBE_CONFIGS on the topic", file, "--through", address)

	if kafka.AtLeast(l.Node(1).Version(), 3, 9) {
		file, address = l.serve(broker, "", 2, "tiering: {tiered_topics: [local]}")
		l.want(program.ExitIncomplete, "local-0 (wrong offset: 0, want none", file, "--through", address)
	}
}

// testProofs has the states in which every compared offset is right although clients would fail, each with its harmless twin.
func (l *throughLab) testProofs() {
	stand.Tier(l.T, stand.Suite)
	stand.Subtest(l, "no gateway", (*throughLab).testNoGateway)
	stand.Subtest(l, "node without partitions", (*throughLab).testNodeWithoutPartitions)
	if kafka.AtLeast(l.Node(1).Version(), 3, 9) {
		stand.Subtest(l, "login", (*throughLab).testLogin)
	}
	stand.Subtest(l, "same cluster id", (*throughLab).testSameClusterID)
	stand.Subtest(l, "stopped broker", (*throughLab).testStoppedBroker)
}

// A direct listener has the ports of the brokers at another address, so only --connect-to leads clients to it.
func (l *throughLab) testNoGateway() {
	if runtime.GOOS != "linux" {
		l.T.Skip("other systems have no second loopback address")
	}
	refusal := "does not offer -6"
	if l.native {
		refusal = "so it is a broker or a plain TCP proxy"
	}
	var routes, forwards []string
	for _, broker := range l.BootstrapServers() {
		listen := strings.Replace(broker, "127.0.0.1", "127.0.0.2", 1)
		routes = append(routes, fmt.Sprintf("%q: %q", listen, broker))
		forwards = append(forwards, "--connect-to", broker+"="+listen)
	}
	broker := l.Node(1).Address()
	gate := stand.Start(l.T, l.Ctx, fmt.Sprintf("upstream: {bootstrap_servers: [%q]}\nlisteners: [{name: a, direct: {%s}}]\n", broker, strings.Join(routes, ", ")))
	l.want(program.ExitIncomplete, refusal, gate.ConfigPath(), "--through", broker)
	l.want(program.ExitOK, "\nOK", append(forwards, gate.ConfigPath(), "--through", broker)...)

	// The user gate cannot read advertised.listeners, so the brokers' other listener looks like a gateway.
	plaintext := filepath.Join(l.T.TempDir(), "plaintext.properties")
	l.Must(os.WriteFile(plaintext, []byte("security.protocol=PLAINTEXT"), 0o600))
	flags := []string{"-b", l.Node(1).ListenerAddress("USERS"), "--command-config", l.login("gate", "secret"), "--client-config", plaintext, "-t", "moving"}
	l.want(program.ExitIncomplete, refusal, append(flags, "--through", broker)...)
	if kafka.AtLeast(l.Node(1).Version(), 3, 9) { // Otherwise gate would need READ on the metadata topic.
		l.want(program.ExitOK, "\nOK", append(flags, "--through", l.address)...)
	}
}

// The user app sees only the topic local, which has one partition.
func (l *throughLab) testNodeWithoutPartitions() {
	_, leader, err := l.LeaderEpoch(l.Ctx, "local")
	l.Must(err)
	_, address := l.serve(l.Node(1).ListenerAddress("USERS"), fmt.Sprintf("command_config: %q", l.login("gate", "secret")), 2, "")
	at := func(node int32) string { return addressOfNode(address, uint16(node)) }
	flags := []string{"-b", l.Node(1).Address(), "--through", address, "--client-config", l.login("app", "secret")}
	l.Must(security.Allow(l.Ctx, l.Kafka(), "gate", "local", kadm.OpDescribeConfigs))
	l.awaitOK(flags...)
	l.want(program.ExitIncomplete, fmt.Sprintf("node %d (%s): the address leads to another node", 3-leader, at(3-leader)),
		append(flags, "--connect-to", at(3-leader)+"="+at(leader))...)
}

// awaitOK waits until the brokers have applied a change.
func (l *throughLab) awaitOK(args ...string) {
	l.T.Helper()
	l.Await("the exit code 0", func(context.Context) error {
		if result := l.Tiergate(append([]string{"check"}, args...)...); result.ExitCode != program.ExitOK {
			return fmt.Errorf("%v", result)
		}
		return nil
	})
}

// All partitions of moving have uploads, so from Kafka 3.9 on their -6 is right without the gateway's own login.
func (l *throughLab) testLogin() {
	users := l.Node(1).ListenerAddress("USERS")
	for password, want := range map[string]struct {
		code int
		text string
	}{"secret": {program.ExitOK, "\nOK"}, "wrong": {program.ExitIncomplete, "the brokers refuse the running gateway's own login"}} {
		config, address := l.configure(users, fmt.Sprintf("command_config: %q", l.login("gate", password)), 2, "")
		gate := stand.Launch(l.T, config)
		flags := []string{"-b", users, "--command-config", l.login("gate", "secret"), "--through", address, "-t", "moving"}
		l.awaitOK(flags...)
		l.want(program.ExitOK, "not tested", flags...)
		l.want(want.code, want.text, append(flags, "--admin", gate.AdminAddress())...)
	}
}

// The other cluster has no tiered storage.
func (l *throughLab) testSameClusterID() {
	other := stand.Brokers(l.T, kafka.Options{Version: l.Node(1).Version(), ClusterID: l.ClusterID(), JVM: stand.QuietJava()})
	l.Must(other.CreateTopic(l.Ctx, "local", 1, 1, nil))
	file, address := l.serve(other.BootstrapServers()[0], "", 2, "")
	l.want(program.ExitOK, "1 right, not tiered", file, "--through", address)
	l.want(program.ExitIncomplete, "another cluster with the same cluster id: its topic local has another topic id", "-b", l.Node(1).Address(), "--through", address)
	l.want(program.ExitIncomplete, "the address leads to another cluster with the same cluster id", l.file, "--through", l.address, "-t", "local",
		"--connect-to", l.nodeAddress(1)+"="+addressOfNode(address, 1))
}

func (l *throughLab) testStoppedBroker() {
	l.Must(l.CreateAssigned(l.Ctx, "single", 1, []int32{2}, nil))
	l.Node(2).Kill() // It stays in the broker list until it is fenced.
	l.want(program.ExitCannotTell, "NOT CHECKED: node 2", l.file, "--through", l.address, "-t", "moving,local")
	l.Must(cluster.AwaitFenced(l.Ctx, l.Connect(), 2))
	l.want(program.ExitCannotTell, "NOT CHECKED: node 2: the broker has replicas, but is not running", l.file, "--through", l.address, "-t", "moving,local")
	l.want(program.ExitCannotTell, "there is no leader", l.file, "--through", l.address, "-t", "single", "--timeout", "20s")
	l.StartNode(2)
	l.AwaitFullISRs(l.Brokers())
	l.want(program.ExitOK, "\nOK", l.file, "--through", l.address)
}

// nodeAddress returns the address of a node at the healthy gateway.
func (l *throughLab) nodeAddress(node uint16) string { return addressOfNode(l.address, node) }

func addressOfNode(bootstrap string, node uint16) string {
	return kafka.Loopback(int(netip.MustParseAddrPort(bootstrap).Port() + node))
}

func (l *throughLab) testRecognition() {
	l.want(program.ExitOK, "is a gateway, not a broker", "-b", l.address)
	if got := l.WantExit(program.ExitOK, "tiergate check -b "+l.Node(1).Address()); strings.Contains(got, "gateway") {
		l.T.Error("a broker is taken for a gateway")
	}
}
