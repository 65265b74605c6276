// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package matrix

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/fault"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/clients"
	"tiergate/test/kit/stand"
)

// Faults, in the order in which every client meets them.
const (
	leadersMove      = "leaders move"
	brokerIsKilled   = "a broker is killed and starts again"
	tiergateRestarts = "tiergate restarts"
	tiergateUpgrade  = "`tiergate upgrade`"
)

// These kinds stand for all errors that say no more than that. Whether such an error reaches the application is
// chance, and the client's choice. Some clients report a connection that ends, but not one that is refused, and a
// proxy accepts connections to a broker that is down.
const (
	connectionRefused = "a connection is refused"
	connectionEnds    = "a connection ends"
)

// saramaNotLeader is a broker's NOT_LEADER_OR_FOLLOWER. Sarama uses up its three retries while a leader is down, and
// reports the last error. Now and then that is this one, also without a proxy.
const saramaNotLeader = "kafka server: Tried to send a message to a replica that is not the leader for some partition. " +
	"Your metadata is out of date"

var (
	ofRefusals = regexp.MustCompile(`[Cc]onnection refused|ECONNREFUSED`)
	// The Python clients report only the name of a class. Sarama's circuit breaker opens for 10 s when connections
	// to a leader have failed. kcat gives up when it has lost all its connections.
	ofEnds = regexp.MustCompile(`connection reset|broken pipe|\bEOF\b|closed network connection|broker not connected|` +
		`circuit breaker is open|KafkaConnectionError|KafkaJSConnection|ECONNRESET|All broker connections are down`)
)

// expectedErrors lists the kinds that each fault may cause through tiergate. An upgrade hands the listening sockets
// over, so it refuses no connection.
var expectedErrors = map[string][]string{
	brokerIsKilled:   {connectionRefused, connectionEnds, saramaNotLeader},
	tiergateRestarts: {connectionRefused, connectionEnds},
	tiergateUpgrade:  {connectionEnds},
}

// start is what comes before the first fault.
const start = "start"

// together is how many clients run at the same time, each twice.
const together = 5

var only = flag.String("client", "", "run TestFaults only with clients whose names contain this")

func faults() []string {
	return []string{leadersMove, brokerIsKilled, tiergateRestarts, tiergateUpgrade}
}

// TestFaults has every client produce and consume, at the brokers and through tiergate at the
// same time, while leaders move, a broker is killed and tiergate restarts. Through tiergate an
// application must see no kind of error that it does not see directly, and nothing may be lost.
func TestFaults(t *testing.T) {
	stand.Tier(t, stand.Suite)
	all, err := clients.All()
	must(t, err)
	// Each of the command line tools ends after its job.
	all = slices.DeleteFunc(all, func(c clients.Client) bool { return c.Name == "kafka-tools" })
	root, err := kafka.Repository()
	must(t, err)
	earlier := filepath.Join(root, ".cache", "faults.json")
	r := faultResults{clients: all, rows: make(map[string]map[string]disturbance)}
	must(t, recall(earlier, &r.rows))
	s := newFaultRig(t)
	run := slices.DeleteFunc(slices.Clone(all), func(c clients.Client) bool { return !strings.Contains(c.Name, *only) })
	for batch := range slices.Chunk(run, together) {
		t.Run(batch[0].Name+" "+batch[0].Version+" and others", func(t *testing.T) {
			for _, p := range s.disturb(t, batch) {
				t.Run(p.client.Name+" "+p.client.Version, p.check)
				r.rows[p.client.Name+" "+p.client.Version] = p.seen
			}
			must(t, save(earlier, r.rows, "faults", r.text())) // now, in case that the run is cut short
		})
	}
	fmt.Println(r.text())
}

// faultRig is a cluster of three brokers. Each client gets a tiergate of its own.
type faultRig struct {
	cluster *kafka.Cluster
	client  *kgo.Client
}

func newFaultRig(t *testing.T) *faultRig {
	t.Helper()
	s := &faultRig{cluster: stand.Brokers(t, kafka.Options{
		Version: kafka.Kafka41, Logger: progress(), HeapMiB: 384, Nodes: []kafka.NodeOptions{{NodeID: 1}, {NodeID: 2}, {NodeID: 3}},
		// One coordinator for all groups, so that its restart concerns both sides.
		Properties: map[string]string{"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1", "min.insync.replicas": "2"},
	})}
	var err error
	s.client, err = s.cluster.Client()
	must(t, err)
	t.Cleanup(s.client.Close)
	must(t, awaitGroups(t.Context(), kadm.NewClient(s.client), 1))
	return s
}

// startGate starts a tiergate in front of the brokers, and returns its bootstrap address.
func (s *faultRig) startGate(t *testing.T) (*stand.Gate, string) {
	t.Helper()
	ports, err := kafka.FreePorts(4)
	must(t, err)
	servers, err := json.Marshal(s.cluster.BootstrapServers())
	must(t, err)
	bootstrap := kafka.Loopback(ports[0])
	return stand.Start(t, t.Context(), fmt.Sprintf(`upstream: {bootstrap_servers: %s}
listeners:
  - {name: clients, bootstrap: %q, nodes: "127.0.0.1:%d-%d", first_node_id: 1, advertised_host: 127.0.0.1}
`, servers, bootstrap, ports[1], ports[3])), bootstrap
}

// pair is a client that runs at the brokers and through tiergate.
type pair struct {
	client            clients.Client
	directly, through *traffic
	seen              map[string]disturbance // by fault
}

// disturb runs clients and returns what their applications saw during each fault.
func (s *faultRig) disturb(t *testing.T, batch []clients.Client) []*pair {
	ctx := t.Context()
	gate, bootstrap := s.startGate(t)
	var topics []string
	for _, c := range batch {
		topics = append(topics, "direct-"+topicName(c), "through-"+topicName(c))
	}
	must(t, s.cluster.CreateTopics(ctx, topics, 3, 3, nil))
	other := s.cluster.Node(s.coordinator(t).NodeID()%3 + 1) // the coordinator restarts
	var pairs []*pair
	for i, c := range batch {
		pairs = append(pairs, &pair{
			client: c, seen: make(map[string]disturbance),
			directly: startTraffic(t, c, other.Address(), topics[2*i]), through: startTraffic(t, c, bootstrap, topics[2*i+1]),
		})
	}
	during := func(name string, begin func()) {
		began := time.Now()
		begin()
		t.Logf("%s: %.0f s", name, time.Since(began).Seconds())
		var all sync.WaitGroup
		for _, p := range pairs {
			all.Go(func() { p.await(ctx, t, name) })
		}
		all.Wait()
		t.Logf("%s: all clients go on after %.0f s", name, time.Since(began).Seconds())
	}
	during(start, func() {})
	during(leadersMove, func() { s.moveLeaders(t, topics) })
	during(brokerIsKilled, func() {
		node := s.coordinator(t)
		node.Kill()
		must(t, node.Start(ctx))
	})
	during(tiergateRestarts, func() { gate.Restart(ctx) })
	during(tiergateUpgrade, func() { upgrade(t, gate) })
	return pairs
}

// await waits until both sides go on, and notes what they saw since the last time.
func (p *pair) await(ctx context.Context, t *testing.T, name string) {
	if p.directly.stopped != "" || p.through.stopped != "" {
		return
	}
	var both sync.WaitGroup
	for _, tr := range []*traffic{p.directly, p.through} {
		both.Go(func() {
			if err := tr.await(ctx); err != nil {
				t.Logf("%s: %v", name, err)
				tr.stopped = "produce: numbers are not acknowledged any more"
				switch {
				case errors.Is(err, errMissing):
					tr.stopped = "consume: acknowledged numbers do not arrive"
				case !tr.process.Running():
					tr.stopped = "the client ended"
				}
			}
		})
	}
	both.Wait()
	found := disturbance{Directly: p.directly.errors(), Through: p.through.errors()}
	p.seen[name] = found
	t.Logf("%s: %s %s: errors directly %q, through tiergate %q", name, p.client.Name, p.client.Version, found.Directly, found.Through)
}

// unexpected returns the errors that only tiergate explains. What the application sees directly during any fault is
// usual, except a refused connection.
func (p *pair) unexpected(name string) []string {
	usual := make(map[string]bool)
	for _, other := range faults() {
		for _, text := range p.seen[other].Directly {
			usual[kind(text)] = true
		}
	}
	delete(usual, connectionRefused)
	return slices.DeleteFunc(slices.Clone(p.seen[name].Through), func(text string) bool {
		return usual[kind(text)] || slices.Contains(expectedErrors[name], kind(text))
	})
}

// check compares both sides.
func (p *pair) check(t *testing.T) {
	for _, name := range faults() {
		if texts := p.unexpected(name); len(texts) > 0 {
			t.Errorf("%s: through tiergate the application sees %q, which this fault must not cause", name, texts)
			found := p.seen[name]
			found.Different = true
			p.seen[name] = found
		}
	}
	if p.directly.stopped != "" || p.through.stopped != "" {
		t.Errorf("the client did not go on; directly %q, through tiergate %q", p.directly.stopped, p.through.stopped)
	}
	t.Logf("directly %v; through tiergate %v", p.directly, p.through)
}

// kind is an error without the call that had it.
func kind(text string) string {
	_, kind, _ := strings.Cut(text, ": ")
	return kind
}

// coordinator returns the node that coordinates all groups.
func (s *faultRig) coordinator(t *testing.T) *kafka.Node {
	t.Helper()
	_, id, err := s.cluster.LeaderEpoch(t.Context(), "__consumer_offsets")
	must(t, err)
	return s.cluster.Node(id)
}

// moveLeaders gives every partition another leader.
func (s *faultRig) moveLeaders(t *testing.T, topics []string) {
	var moves sync.WaitGroup
	for _, topic := range topics {
		moves.Go(func() {
			if err := fault.NewLeaderMove(s.client, topic).Begin(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	moves.Wait()
}

// upgrade has another process take over, which ends with the test.
func upgrade(t *testing.T, gate *stand.Gate) {
	t.Helper()
	before := gate.Process()
	must(t, syscall.Kill(before.PID(), syscall.SIGUSR2))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, kafka.Poll(ctx, "another process", func(ctx context.Context) error {
		text, err := gate.Get(ctx, "/process")
		if err != nil {
			return err
		}
		var now struct{ PID int }
		if err := json.Unmarshal([]byte(text), &now); err != nil {
			return err
		}
		if now.PID == before.PID() {
			return errors.New("the previous one still responds")
		}
		t.Cleanup(func() { _ = syscall.Kill(now.PID, syscall.SIGKILL) })
		return nil
	}))
	if err := before.Err(); err != nil { // once its connections are closed
		t.Errorf("the previous process: %v", err)
	}
}

// traffic is a client in the mode of that name, and what it has printed so far.
type traffic struct {
	process *kafka.Process
	topic   string
	stderr  bytes.Buffer // to be read when the process has ended
	stopped string       // how it did not go on after a fault

	mu           sync.Mutex
	unread       []byte // the beginning of a line
	acknowledged []string
	received     map[string]int
	kinds        map[string]bool // of errors, since errors was called
	invalid      error
}

func startTraffic(t *testing.T, c clients.Client, bootstrap, topic string) *traffic {
	t.Helper()
	cmd, err := c.Command(t.Context(), clients.Environment{}, "traffic", bootstrap, topic)
	must(t, err)
	tr := &traffic{topic: topic, received: make(map[string]int), kinds: make(map[string]bool)}
	cmd.Stdout, cmd.Stderr, cmd.Dir = tr, &tr.stderr, t.TempDir()
	tr.process, err = kafka.StartProcess(cmd)
	must(t, err)
	t.Cleanup(func() {
		tr.process.Kill()
		if text := tr.stderr.String(); t.Failed() {
			t.Logf("--- standard error of the client with %s\n%s", topic, text[max(0, len(text)-6000):])
		}
	})
	return tr
}

var (
	addresses = regexp.MustCompile(`127\.0\.0\.1:\d+`)
	integers  = regexp.MustCompile(`\b\d+\b`)
)

// Write takes what the process prints.
func (tr *traffic) Write(text []byte) (int, error) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.unread = append(tr.unread, text...)
	for {
		line, rest, whole := bytes.Cut(tr.unread, []byte("\n"))
		if !whole {
			return len(text), nil
		}
		var l struct{ Call, Result, Error string }
		if err := json.Unmarshal(line, &l); err != nil {
			tr.invalid = errors.Join(tr.invalid, fmt.Errorf("the client printed %q: %w", line, err))
		}
		switch {
		case l.Error != "":
			kind := addresses.ReplaceAllString(strings.ReplaceAll(l.Error, tr.topic, "TOPIC"), "ADDRESS")
			switch {
			case ofRefusals.MatchString(kind):
				kind = connectionRefused
			case ofEnds.MatchString(kind):
				kind = connectionEnds
			}
			tr.kinds[l.Call+": "+integers.ReplaceAllString(kind, "N")] = true
		case l.Call == "produce":
			tr.acknowledged = append(tr.acknowledged, l.Result)
		case l.Call == "consume":
			tr.received[l.Result]++
		}
		tr.unread = rest
	}
}

// errors returns the kinds of errors that the application saw since the last call.
func (tr *traffic) errors() []string {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	kinds := slices.Sorted(maps.Keys(tr.kinds))
	if tr.stopped != "" {
		kinds = append(kinds, tr.stopped)
	}
	clear(tr.kinds)
	return kinds
}

var errMissing = errors.New("acknowledged numbers were not received")

// await waits until some more numbers are acknowledged, and all that were acknowledged by then
// are received.
func (tr *traffic) await(ctx context.Context) error {
	const more = 20
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	tr.mu.Lock()
	want := len(tr.acknowledged) + more
	tr.mu.Unlock()
	return kafka.Poll(ctx, "numbers on "+tr.topic, func(context.Context) error {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		if tr.invalid != nil {
			cancel()
			return tr.invalid
		}
		if !tr.process.Running() {
			cancel()
			return fmt.Errorf("the client ended: %w", tr.process.Err())
		}
		if len(tr.acknowledged) < want {
			return fmt.Errorf("%d are acknowledged, want %d", len(tr.acknowledged), want)
		}
		var missing []string
		for _, number := range tr.acknowledged[:want] {
			if tr.received[number] == 0 {
				missing = append(missing, number)
			}
		}
		if missing != nil {
			return fmt.Errorf("%w: %d of %d, %.10q", errMissing, len(missing), want, missing)
		}
		return nil
	})
}

// String is what it did on the whole.
func (tr *traffic) String() string {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	again := 0
	for _, times := range tr.received {
		again += times - 1
	}
	return fmt.Sprintf("%d numbers acknowledged, %d received, %d of them again", len(tr.acknowledged), len(tr.received), again)
}

// disturbance is what an application saw during a fault: kinds of errors, sorted.
type disturbance struct {
	Directly, Through []string
	// Different: through tiergate there is one that it never sees directly.
	Different bool
}

// faultResults are the second table, and its rows by client and release.
type faultResults struct {
	clients []clients.Client
	rows    map[string]map[string]disturbance
}

// text is Markdown: a table of the faults in which a client's application saw an error through tiergate.
func (r *faultResults) text() string {
	table := heading("client", "release", "when")
	for _, c := range r.clients {
		var when []string
		for _, name := range faults() {
			switch found, ok := r.rows[c.Name+" "+c.Version][name]; {
			case !ok:
				when = append(when, name+" (not run)")
			case found.Different:
				when = append(when, name+" (**differs**)")
			case len(found.Through) > 0:
				when = append(when, name)
			}
		}
		if when != nil {
			table += row(c.Name, c.Version, strings.Join(when, "; "))
		}
	}
	return "These clients report errors to the application. The others report none.\n\n" + table
}

func TestUnexpectedErrors(t *testing.T) {
	stand.Tier(t, stand.CI)
	const allDown = "ERROR: Local: All broker connections are down: 3/3 brokers are down: terminating"
	const refused = "dial tcp 127.0.0.1:9192: connect: connection refused"
	for _, c := range []struct {
		fault, message string
		expected       bool
	}{
		{tiergateUpgrade, allDown, true},
		{leadersMove, allDown, false},
		{tiergateRestarts, refused, true},
		{tiergateUpgrade, refused, false},
		{tiergateRestarts, "Delivery failed for message: Broker: Invalid message", false},
		{tiergateRestarts, "exit code 139", false},
		{tiergateRestarts, "unexpected EOF", true},
		{tiergateRestarts, "_PARTITION_EOF", false},
	} {
		tr := &traffic{topic: "orders", kinds: make(map[string]bool)}
		fmt.Fprintf(tr, `{"call": "produce", "error": %q}`+"\n", c.message)
		found := disturbance{Directly: []string{"produce: " + connectionRefused}, Through: tr.errors()}
		p := pair{seen: map[string]disturbance{c.fault: found}}
		if got := p.unexpected(c.fault); (len(got) == 0) != c.expected {
			t.Errorf("%+v: the unexpected errors are %q", c, got)
		}
	}
}

func TestFaultText(t *testing.T) {
	stand.Tier(t, stand.CI)
	one, two := clients.Client{Name: "one", Version: "1.0"}, clients.Client{Name: "two", Version: "2.0"}
	three := clients.Client{Name: "three", Version: "3.0"}
	r := faultResults{clients: []clients.Client{one, two, three}, rows: map[string]map[string]disturbance{"one 1.0": {
		leadersMove:      {},
		brokerIsKilled:   {Directly: []string{"a", "b"}, Through: []string{"b"}},
		tiergateRestarts: {Through: []string{"b", "c"}, Different: true},
		tiergateUpgrade:  {Through: []string{"a"}},
	}}}
	r.rows["two 2.0"] = map[string]disturbance{brokerIsKilled: {}, tiergateRestarts: {}, tiergateUpgrade: {}}
	r.rows["three 3.0"] = map[string]disturbance{
		leadersMove: {}, brokerIsKilled: {}, tiergateRestarts: {}, tiergateUpgrade: {},
	}
	want := `These clients report errors to the application. The others report none.

| client | release | when |
|---|---|---|
| one | 1.0 | a broker is killed and starts again; tiergate restarts (**differs**); ` + tiergateUpgrade + ` |
| two | 2.0 | leaders move (not run) |
`
	if got := r.text(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
