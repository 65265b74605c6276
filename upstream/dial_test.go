// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kfake"

	"tiergate/codec"
	"tiergate/test/kit/reserved"
)

// names is a resolver of its own: nothing leaves the machine.
type names struct {
	mu        sync.Mutex
	hosts     map[string][]string
	requested int
}

func (n *names) lookup(_ context.Context, host string) ([]netip.Addr, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.requested++
	ips, ok := n.hosts[host]
	if !ok {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	var found []netip.Addr
	for _, ip := range ips {
		found = append(found, netip.MustParseAddr(ip))
	}
	return found, nil
}

func TestDialBootstrapTakesTurns(t *testing.T) {
	a, b := listen(t, reserved.Address(t)), listen(t, reserved.AddressOn(t, "::1"))
	c := newTestCluster(t, Options{BootstrapServers: []string{a.Addr().String(), b.Addr().String()}}, time.Now)
	for range 4 {
		conn, err := c.DialBootstrap(testContext(t))
		connect(t, conn, err)
	}
	eventually(t, "two connections to each server", func() bool { return a.count() == 2 && b.count() == 2 })
}

func TestDialBootstrapGoesOnToTheNext(t *testing.T) {
	live := listen(t, reserved.Address(t))
	c := newTestCluster(t, Options{
		BootstrapServers: []string{refusing(t), "kafka.invalid:9092", live.Addr().String()},
		LookupHost:       (&names{}).lookup,
	}, newClock().now)
	for range 3 { // beginning with each server once
		conn, err := c.DialBootstrap(testContext(t))
		connect(t, conn, err)
	}
	eventually(t, "three connections", func() bool { return live.count() == 3 })
}

// When all bootstrap servers are gone, brokers of the cluster's list stand in for them, but none that
// the list names no more.
func TestDialBootstrapWithoutBootstrapServers(t *testing.T) {
	live, gone := listen(t, reserved.Address(t)), listen(t, reserved.Address(t))
	c := newTestCluster(t, Options{BootstrapServers: []string{refusing(t)}}, newClock().now)
	at := func(id int32, l *server) codec.Node {
		return codec.Node{NodeID: id, Host: "127.0.0.1", Port: int32(l.Addr().(*net.TCPAddr).Port)}
	}
	c.nodes.Sync([]codec.Node{at(1, gone), at(2, live)}, 1)
	c.nodes.Sync([]codec.Node{at(2, live)}, 1)
	for range 3 {
		conn, err := c.DialBootstrap(testContext(t))
		connect(t, conn, err)
	}
	eventually(t, "three connections", func() bool { return live.count() == 3 })
	if first := c.router.firstBrokers()[0].address; first != live.Addr().String() {
		t.Errorf("%s is dialed first, want the broker that stood in", first)
	}
	if n := gone.count(); n != 0 {
		t.Errorf("%d connections to a broker that is not in the list", n)
	}
}

func TestDialBootstrapNamesAllThatFailed(t *testing.T) {
	first, second := refusing(t), refusing(t)
	_, port, _ := net.SplitHostPort(second)
	clock := newClock()
	c := newTestCluster(t, Options{
		BootstrapServers: []string{first, "kafka.invalid:9092", "two.invalid:" + port},
		LookupHost:       (&names{hosts: map[string][]string{"two.invalid": {"127.0.0.1", "::1"}}}).lookup,
	}, clock.now)
	_, err := c.DialBootstrap(testContext(t))
	down := ": connect: connection refused"
	wantText(t, err, "no bootstrap server can be reached: "+first+down+
		"; kafka.invalid:9092: lookup kafka.invalid: no such host"+
		"; two.invalid:"+port+": 127.0.0.1:"+port+down+"; [::1]:"+port+down)
	if !errors.Is(err, syscall.ECONNREFUSED) {
		t.Fatal("the error is not ECONNREFUSED to errors.Is")
	}

	// Again, beginning with the second. Only the name that does not resolve is not tried.
	_, err = c.DialBootstrap(testContext(t))
	memory := " (not retried for 100ms)"
	wantText(t, err, "no bootstrap server can be reached: "+
		"kafka.invalid:9092: lookup kafka.invalid: no such host"+memory+
		"; two.invalid:"+port+": 127.0.0.1:"+port+down+"; [::1]:"+port+down+
		"; "+first+down)
}

func TestDialAddressTriesEveryAddressOfAName(t *testing.T) {
	v6 := listen(t, reserved.AddressOn(t, "::1"))
	dns := &names{hosts: map[string][]string{"kafka.invalid": {"127.0.0.1", "::ffff:127.0.0.2", "::1"}}}
	c := newTestCluster(t, Options{BootstrapServers: []string{"kafka.invalid:1"}, LookupHost: dns.lookup}, newClock().now)
	conn, err := c.DialAddress(testContext(t), "kafka.invalid:"+v6.port())
	connect(t, conn, err)

	// The broker moves: the next dial knows, as nothing of the old response is kept.
	v4 := listen(t, reserved.AddressOn(t, "127.0.0.3"))
	dns.mu.Lock()
	dns.hosts["kafka.invalid"] = []string{"127.0.0.3"}
	dns.mu.Unlock()
	conn, err = c.DialAddress(testContext(t), "kafka.invalid:"+v4.port())
	connect(t, conn, err)
	if dns.requested != 2 {
		t.Fatalf("%d lookups, want 2: one for every dial", dns.requested)
	}
}

func TestDialAddressBoundsTheAddressesOfAName(t *testing.T) {
	_, port, _ := net.SplitHostPort(refusing(t))
	var ips []string
	for i := range 50 {
		ips = append(ips, fmt.Sprintf("127.0.1.%d", i+1))
	}
	dns := &names{hosts: map[string][]string{"many.invalid": ips, "none.invalid": {}}}
	c := newTestCluster(t, Options{BootstrapServers: []string{"many.invalid:1"}, LookupHost: dns.lookup}, newClock().now)
	_, err := c.DialAddress(testContext(t), "many.invalid:"+port)
	if n := strings.Count(fmt.Sprint(err), "connection refused"); n != maxAddresses {
		t.Fatalf("%d addresses tried, want %d: %v", n, maxAddresses, err)
	}
	_, err = c.DialAddress(testContext(t), "none.invalid:"+port)
	wantText(t, err, "none.invalid:"+port+": lookup none.invalid: no addresses")
}

func TestDialAddressRefusesWhatIsNoAddress(t *testing.T) {
	c := newTestCluster(t, Options{BootstrapServers: []string{"127.0.0.1:1"}}, newClock().now)
	for address, want := range map[string]string{
		"kafka":      `dial "kafka": want host:port, and an IPv6 address in brackets`,
		"::1:9092":   `dial "::1:9092": want host:port, and an IPv6 address in brackets`,
		"kafka:0":    `dial "kafka:0": want host:port with a port from 1 to 65535`,
		"kafka:http": `dial "kafka:http": want host:port with a port from 1 to 65535`,
		":9092":      `dial ":9092": want host:port with a port from 1 to 65535`,
	} {
		_, err := c.DialAddress(testContext(t), address)
		wantText(t, err, want)
	}
}

func TestDialThatIsCalledOffIsNotRemembered(t *testing.T) {
	live := listen(t, reserved.Address(t))
	looking := make(chan struct{}, 1)
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	c := newTestCluster(t, Options{
		BootstrapServers: []string{"slow.invalid:" + live.port()},
		LookupHost: func(ctx context.Context, _ string) ([]netip.Addr, error) {
			select {
			case looking <- struct{}{}:
				cancel() // The caller gives up during the first lookup.
				<-ctx.Done()
				return nil, ctx.Err()
			default: // the second time the response is there at once
				return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
			}
		},
	}, newClock().now)
	if _, err := c.DialBootstrap(ctx); !errors.Is(err, context.Canceled) {
		t.Fatalf("dial ended with %v, want canceled", err)
	}
	conn, err := c.DialBootstrap(testContext(t))
	connect(t, conn, err)
}

// A client that gives up while its broker is dialed says nothing about the broker. Load
// balancers do that all the time, to see whether the port is open.
func TestDialNodeThatIsCalledOff(t *testing.T) {
	registry, looking := prometheus.NewRegistry(), make(chan struct{}, 10)
	c := newTestCluster(t, Options{
		BootstrapServers: []string{refusing(t)}, Registerer: registry,
		LookupHost: func(ctx context.Context, _ string) ([]netip.Addr, error) {
			looking <- struct{}{}
			<-ctx.Done()
			return nil, ctx.Err()
		},
	}, newClock().now)
	c.ObserveNodes(codec.Node{NodeID: 4, Host: "slow.invalid", Port: 9092})
	ctx, cancel := context.WithCancel(testContext(t))
	go func() {
		<-looking
		cancel()
	}()
	for _, node := range []int32{4, 77} {
		if _, err := c.DialNode(ctx, node); !errors.Is(err, context.Canceled) {
			t.Errorf("node %d: dial ended with %v, want canceled", node, err)
		}
	}
	wantCounted(t, registry, "tiergate_upstream_node_dial_failures_total", map[string]float64{})
	if len(c.nodes.wanted) != 0 {
		t.Error("a broker list is wanted")
	}
	late, cancel := context.WithTimeout(testContext(t), time.Millisecond)
	defer cancel()
	_, err := c.DialNode(late, 4)
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("dial ended with %v, want that its time was up", err)
	}
	if spare, ok := errors.AsType[sparePortError](err); ok {
		spare.Requested()
	}
	wantCounted(t, registry, "tiergate_upstream_node_dial_failures_total", map[string]float64{"4": 1})
}

func TestDialNode(t *testing.T) {
	k := newKafka(t)
	clock := newClock()
	c := newTestCluster(t, Options{BootstrapServers: k.ListenAddrs()[:1]}, clock.now)
	ctx := testContext(t)

	// The first dial finds the list by itself, and all who wait share it.
	var dials sync.WaitGroup
	for i := range 30 {
		dials.Go(func() {
			conn, err := c.DialNode(ctx, int32(i%3))
			if err != nil {
				t.Error(err)
				return
			}
			if got, want := conn.RemoteAddr().String(), k.ListenAddrs()[i%3]; got != want {
				t.Errorf("node %d dialed at %s, want %s", i%3, got, want)
			}
			_ = conn.Close()
		})
	}
	dials.Wait()
	if n := k.metadataRequests(); n != 1 {
		t.Fatalf("%d Metadata requests, want 1 for all", n)
	}

	// A node that is not there, for a second from memory.
	for range 5 {
		_, err := c.DialNode(ctx, 7)
		wantText(t, err, "node 7 is not known: brokers seen are 0, 1, 2")
	}
	if n := k.metadataRequests(); n != 1 {
		t.Fatalf("%d Metadata requests within a second, want 1", n)
	}
	if _, _, err := k.AddNode(7, 0); err != nil {
		t.Fatal(err)
	}
	clock.pass(minRefresh)
	conn, err := c.DialNode(ctx, 7)
	connect(t, conn, err)
	if n := k.metadataRequests(); n != 2 {
		t.Fatalf("%d Metadata requests, want 2", n)
	}
}

func TestDialNodeWithoutACluster(t *testing.T) {
	down := refusing(t)
	c := newTestCluster(t, Options{BootstrapServers: []string{down}}, newClock().now)
	_, err := c.DialNode(testContext(t), 7)
	wantText(t, err, "node 7 is not known: no broker was seen yet: no broker list: "+down+": connect: connection refused")
}

// A health check of a spare port must not raise the alert for an unreachable node.
func TestUnknownNodeCountsOnlyIfAClientWantsIt(t *testing.T) {
	registry := prometheus.NewRegistry()
	c := newTestCluster(t, Options{BootstrapServers: []string{refusing(t)}, Registerer: registry}, newClock().now)
	_, err := c.DialNode(testContext(t), 7)
	spare, ok := errors.AsType[sparePortError](err)
	if !ok {
		t.Fatalf("got %v, want the error of a spare port", err)
	}
	wantCounted(t, registry, "tiergate_upstream_node_dial_failures_total", map[string]float64{})
	spare.Requested()
	wantCounted(t, registry, "tiergate_upstream_node_dial_failures_total", map[string]float64{"7": 1})
}

// A wrong guess would lose the client's first requests with acks=0.
func TestNodeIsNotGuessedAfterAnOutage(t *testing.T) {
	address, clock := refusing(t), newClock()
	c := newTestCluster(t, Options{BootstrapServers: []string{address}}, clock.now)
	for range 3 {
		if _, err := c.DialNode(testContext(t), 0); err == nil {
			t.Fatal("a connection without a broker")
		}
		clock.pass(guessAfter)
	}

	_, port, _ := splitAddress(address)
	newKafka(t, kfake.NumBrokers(1), kfake.Ports(int(port)))
	eventually(t, "a connection", func() bool {
		clock.pass(firstPause)
		conn, err := c.DialNode(testContext(t), 0)
		if err != nil {
			return false
		}
		defer conn.Close()
		if conn.(*nodeConn).guessed {
			t.Error("the broker was guessed, although the broker list can be read")
		}
		return true
	})
}

func TestDialNodeAtAnObservedAddress(t *testing.T) {
	live := listen(t, reserved.Address(t))
	port, _ := strconv.Atoi(live.port())
	c := newTestCluster(t, Options{BootstrapServers: []string{refusing(t)}}, newClock().now)
	c.ObserveNodes(codec.Node{NodeID: 4, Host: "127.0.0.1", Port: int32(port)})
	c.ObserveNodes(codec.Node{NodeID: -1, Host: "", Port: -1}) // FindCoordinator without a coordinator
	conn, err := c.DialNode(testContext(t), 4)
	connect(t, conn, err)
	if got, want := fmt.Sprint(c.Nodes()), fmt.Sprintf("[{4 127.0.0.1 %d }]", port); got != want {
		t.Fatalf("nodes %s, want %s", got, want)
	}
}

func TestDialNodeOfALargeCluster(t *testing.T) {
	c := newTestCluster(t, Options{BootstrapServers: []string{refusing(t)}}, newClock().now)
	for id := range int32(22) {
		c.ObserveNodes(codec.Node{NodeID: id, Host: "kafka.invalid", Port: 9092})
	}
	_, err := c.DialNode(testContext(t), 99)
	text, _, _ := strings.Cut(err.Error(), ": no broker list")
	if want := "node 99 is not known: brokers seen are 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19 and 2 more"; text != want {
		t.Fatalf("error %q, want %q", text, want)
	}
}

// A node that has moved is dialed at its new address when the old one fails, long before
// the next refresh is due, and also when the last one was a moment ago.
func TestDialNodeThatFailsRefreshesTheMap(t *testing.T) {
	k := newKafka(t, kfake.NumBrokers(1))
	clock := newClock()
	c := newTestCluster(t, Options{BootstrapServers: k.ListenAddrs()}, clock.now)
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	c.Start(ctx)
	eventually(t, "node 0 is known", func() bool { return len(c.Nodes()) == 1 })

	host, port, _ := splitAddress(refusing(t))
	c.ObserveNodes(codec.Node{NodeID: 0, Host: host, Port: int32(port)})
	conn, err := c.DialNode(ctx, 0)
	connect(t, conn, err)
	if got, want := c.Nodes()[0].Address(), k.ListenAddrs()[0]; got != want {
		t.Fatalf("node 0 at %s, want %s", got, want)
	}
}

// moved is a broker that goes and comes back under another port.
func moved(t *testing.T, k *kafka, nodeID int32) (was, is string) {
	t.Helper()
	was = k.ListenAddrs()[nodeID]
	if err := k.RemoveNode(nodeID); err != nil {
		t.Fatal(err)
	}
	_, port, err := k.AddNode(nodeID, 0)
	if err != nil {
		t.Fatal(err)
	}
	return was, net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
}

// A broker that restarts under another port is dialed there: the dial itself finds out, or
// the service client's list, or a response to some client, has named it before.
func TestDialNodeThatMoved(t *testing.T) {
	k := newKafka(t)
	clock := newClock()
	c := newTestCluster(t, Options{BootstrapServers: k.ListenAddrs()[:1]}, clock.now)
	ctx := testContext(t)
	if err := c.BrokerList(ctx); err != nil {
		t.Fatal(err)
	}
	dial := func(want string) {
		t.Helper()
		conn, err := c.DialNode(ctx, 2)
		if err != nil {
			t.Fatal(err)
		}
		if got := conn.RemoteAddr().String(); got != want {
			t.Fatalf("node 2 dialed at %s, want %s", got, want)
		}
		_ = conn.Close()
	}
	_, is := moved(t, k, 2)
	dial(is) // within a second after the last list

	_, is = moved(t, k, 2)
	clock.pass(minRefresh)
	if err := c.BrokerList(ctx); err != nil {
		t.Fatal(err)
	}
	dial(is)

	_, is = moved(t, k, 2)
	host, port, _ := splitAddress(is)
	c.ObserveNodes(codec.Node{NodeID: 2, Host: host, Port: int32(port)})
	dial(is)
}

// A broker that was removed says so, for as long as it is remembered and afterwards; one
// that is added is dialed without further ado.
func TestDialNodeThatWasRemoved(t *testing.T) {
	k := newKafka(t)
	clock := newClock()
	c := newTestCluster(t, Options{BootstrapServers: k.ListenAddrs()[:1]}, clock.now)
	ctx := testContext(t)
	lists := func(n int) {
		t.Helper()
		for range n {
			clock.pass(c.opts.MetadataRefresh)
			if err := c.BrokerList(ctx); err != nil {
				t.Fatal(err)
			}
		}
	}
	lists(1)
	was := k.ListenAddrs()[2]
	if err := k.RemoveNode(2); err != nil {
		t.Fatal(err)
	}
	lists(1)
	clock.pass(time.Minute) // the service client has tried it too
	_, err := c.DialNode(ctx, 2)
	wantText(t, err, "node 2: "+was+": connect: connection refused; it is down or was removed: the cluster's last broker list does not name it")
	lists(19)
	clock.pass(time.Minute)
	_, err = c.DialNode(ctx, 2)
	wantText(t, err, "node 2: "+was+": connect: connection refused; it is down or was removed: the cluster's last 20 broker lists do not name it")
	lists(1)
	_, err = c.DialNode(ctx, 2)
	wantText(t, err, "node 2 is not known: brokers seen are 0, 1")

	if _, _, err := k.AddNode(9, 0); err != nil {
		t.Fatal(err)
	}
	clock.pass(minRefresh)
	conn, err := c.DialNode(ctx, 9)
	connect(t, conn, err)
}

// A broker whose name leads elsewhere now is dialed there: nothing is remembered of names.
func TestDialNodeResolvesEachTime(t *testing.T) {
	first := listen(t, reserved.Address(t))
	second := listen(t, "127.0.0.2:"+first.port())
	port, _ := strconv.Atoi(first.port())
	dns := &names{hosts: map[string][]string{"kafka-4.internal": {"127.0.0.1"}}}
	c := newTestCluster(t, Options{BootstrapServers: []string{refusing(t)}, LookupHost: dns.lookup}, newClock().now)
	c.ObserveNodes(codec.Node{NodeID: 4, Host: "kafka-4.internal", Port: int32(port)})
	for _, want := range []string{"127.0.0.1:" + first.port(), "127.0.0.2:" + second.port()} {
		conn, err := c.DialNode(testContext(t), 4)
		if err != nil {
			t.Fatal(err)
		}
		if got := conn.RemoteAddr().String(); got != want {
			t.Fatalf("dialed %s, want %s", got, want)
		}
		_ = conn.Close()
		dns.mu.Lock()
		dns.hosts["kafka-4.internal"] = []string{"127.0.0.2"}
		dns.mu.Unlock()
	}
}

// Dialing a broker that is down again and again does not make the map forget it.
func TestFailedDialsForgetNoBroker(t *testing.T) {
	k := newKafka(t)
	clock := newClock()
	c := newTestCluster(t, Options{BootstrapServers: k.ListenAddrs()[:1], MetadataRefresh: time.Hour}, clock.now)
	c.Start(t.Context())
	eventually(t, "three nodes", func() bool { return len(c.Nodes()) == 3 })
	if err := k.RemoveNode(2); err != nil {
		t.Fatal(err)
	}
	for second := range 100 {
		clock.pass(minRefresh)
		_, err := c.DialNode(testContext(t), 2)
		if _, known := c.nodes.Get(2); !known {
			t.Fatalf("forgotten after %d s of failed dials, with a refresh interval of an hour: %v", second+1, err)
		}
		_, _ = c.DialNode(testContext(t), 77) // nor does dialing one that never was
		eventually(t, "the list that the dial wanted", func() bool { return len(c.nodes.wanted) == 0 })
	}
}

// A lookup leaves the system's resolver time to try the second name server.
func TestLookupWithASilentNameServer(t *testing.T) {
	live := listen(t, reserved.Address(t))
	c := newTestCluster(t, Options{
		BootstrapServers: []string{"kafka.invalid:" + live.port()},
		LookupHost: func(ctx context.Context, host string) ([]netip.Addr, error) {
			if at, ok := ctx.Deadline(); ok && time.Until(at) <= 5*time.Second {
				return nil, &net.DNSError{Err: "i/o timeout", Name: host, IsTimeout: true}
			}
			return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
		},
	}, time.Now)
	conn, err := c.DialBootstrap(testContext(t))
	connect(t, conn, err)
}
