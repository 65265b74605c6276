// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	rig "tiergate/loadtest/rig/kafka"
	"tiergate/upstream/login"
	"tiergate/upstream/lookup"
)

// places are the addresses a to f, at which simulated clusters come and go.
type places struct {
	*Cluster
	t       *testing.T
	network *network
	ports   []int
	// secured are the options of every cluster.
	secured []kfake.Opt
	clock   *clock
	log     logged
}

// placed is a simulated cluster that is too old to refuse the clients of another one by itself (KIP-1242).
type placed struct {
	*kafka
	listedBrokers
}

// withPlaces runs a test under synctest.
func withPlaces(t *testing.T, test func(*testing.T, *places)) {
	// The process remembers refused logins by the bootstrap servers, so no two tests may share those.
	ports, err := rig.FreePorts(6)
	if err != nil {
		t.Fatal(err)
	}
	inBubble(t, func(t *testing.T, n *network) {
		test(t, &places{t: t, network: n, ports: ports, clock: newClock()})
	})
}

func needsLogin(password string) []kfake.Opt {
	return []kfake.Opt{kfake.EnableSASL(), kfake.Superuser("PLAIN", "user", password)}
}

// withAndWithoutLogin runs a test with brokers that give tiergate their cluster id, and with ones that only give it to sessions.
func withAndWithoutLogin(t *testing.T, test func(*testing.T, *places)) {
	t.Run("open brokers", func(t *testing.T) { withPlaces(t, test) })
	t.Run("no login", func(t *testing.T) {
		withPlaces(t, func(t *testing.T, p *places) {
			p.secured = needsLogin("secret")
			test(t, p)
		})
	})
}

func (p *places) addresses(letters string) (addresses []string) {
	for _, letter := range letters {
		addresses = append(addresses, rig.Loopback(p.ports[letter-'a']))
	}
	return addresses
}

// launch starts a cluster with one broker at each of the letters.
func (p *places) launch(id, letters string) placed {
	var ports []int
	list := listedBrokers{clusterID: id}
	for i, address := range p.addresses(letters) {
		node := nodeAt(p.t, int32(i), address)
		ports = append(ports, int(node.Port))
		list.nodes = append(list.nodes, node)
	}
	opts := []kfake.Opt{kfake.NumBrokers(len(ports)), kfake.Ports(ports...), kfake.ClusterID(id), kfake.MaxVersions(kversion.V4_1_0())}
	return placed{p.network.kafka(slices.Concat(p.secured, opts)...), list}
}

// serve makes the Cluster, whose first session reaches first.
func (p *places) serve(first placed, opts Options) {
	opts.Logger = p.log.logger()
	p.Cluster = newTestCluster(p.t, p.network.options(opts), p.clock.now)
	p.ObserveBrokers(first.clusterID, first.nodes)
	if err := p.BrokerList(testContext(p.t)); err != nil && !IsLoginError(err) {
		p.t.Fatal(err)
	}
}

func (p *places) reload(servers string) {
	next := newTestCluster(p.t, p.network.options(Options{BootstrapServers: p.addresses(servers), Logger: p.log.logger()}), p.clock.now)
	next.Inherit(p.Cluster)
	p.Close()
	p.Cluster = next
}

// sessionsReach lets time pass, in which sessions reach only one cluster, and tiergate makes all its checks.
func (p *places) sessionsReach(only placed) {
	for range 3 {
		p.ObserveBrokers(only.clusterID, only.nodes)
		p.checkServers(testContext(p.t))
		p.clock.pass(goneAfter)
		_ = p.BrokerList(testContext(p.t)) // It fails in an outage.
	}
}

func (p *places) wantServed(want placed) {
	p.t.Helper()
	if got := p.Served(); got.ClusterID != want.clusterID || !slices.Equal(addressesOf(got.Nodes), addressesOf(want.nodes)) {
		p.t.Fatalf("tiergate serves %v, want %v\n%s", got, want.listedBrokers, p.log.lines(""))
	}
}

// The first cluster stops, and then only the second one responds.
func TestProofOfAReplacement(t *testing.T) {
	for name, c := range map[string]struct {
		first, servers, second string
		followed               bool
	}{
		"one outdated server":                         {"a", "af", "f", false},
		"one outdated server of four":                 {"abc", "abcf", "f", false},
		"more outdated servers than current ones":     {"a", "aef", "ef", false},
		"one broker's address is reused":              {"abc", "abc", "c", false},
		"half of the brokers' addresses are reused":   {"abcd", "abcd", "cd", false},
		"created anew":                                {"abc", "abc", "abc", true},
		"created anew, with a dead server":            {"abc", "abcf", "abc", true},
		"one broker created anew, with a dead server": {"a", "af", "a", true},
		"created anew with more brokers":              {"a", "af", "abc", true},
		"created anew with two of three brokers":      {"abc", "abc", "ab", true},
		"created anew with only the bootstrap server": {"abc", "a", "a", true},
		"created anew without the bootstrap server":   {"abc", "c", "ab", true},
		"all servers lead to the second cluster":      {"abc", "ef", "ef", true},
		"one of the second cluster's servers is dead": {"abc", "def", "ef", false},
	} {
		t.Run(name, func(t *testing.T) {
			withAndWithoutLogin(t, func(t *testing.T, p *places) {
				first := p.launch("first", c.first)
				p.serve(first, Options{BootstrapServers: p.addresses(c.first)})
				p.reload(c.servers)
				if strings.ContainsAny(c.servers, c.first) {
					_ = p.BrokerList(testContext(t)) // It fails without a login.
				}
				first.Close()
				second := p.launch("second", c.second)
				p.sessionsReach(second)
				if c.followed {
					p.wantServed(second)
				} else {
					p.wantServed(first)
				}
			})
		})
	}
}

func TestRestartBesideAnOutdatedServer(t *testing.T) {
	withAndWithoutLogin(t, func(t *testing.T, p *places) {
		first, second := p.launch("first", "a"), p.launch("second", "ef")
		p.serve(first, Options{BootstrapServers: p.addresses("af")})
		first.Close()
		p.sessionsReach(second)

		// A session that reaches the second cluster just after the restart adds nothing to those of the outage.
		first = p.launch("first", "a")
		p.sessionsReach(second)
		p.wantServed(first)
		for range 4 {
			if got, _ := dialedBootstrap(t, p.Cluster); got != p.addresses("a")[0] {
				t.Fatalf("a new session arrives at %s, want the first cluster", got)
			}
		}
		want := "address=" + p.addresses("f")[0] + " bootstrap_server=true cluster_id=first other_cluster_id=second"
		if lines := p.log.lines("belongs to another cluster"); len(lines) != 1 || !strings.Contains(lines[0], want) {
			t.Errorf("the log has %q, want one line with %s", lines, want)
		}
	})
}

// All bootstrap servers and most brokers' addresses lead elsewhere, but one broker is left, as in a rolling restart.
func TestOneRunningBrokerKeepsItsCluster(t *testing.T) {
	withAndWithoutLogin(t, func(t *testing.T, p *places) {
		first := p.launch("first", "abc")
		p.serve(first, Options{BootstrapServers: p.addresses("ab")})
		first.Close()
		last, second := p.launch("first", "c"), p.launch("second", "ab")
		p.sessionsReach(second)
		if got := p.Served().ClusterID; got != "first" {
			t.Fatalf("the %s cluster is served", got)
		}
		last.Close()
		p.ObserveBrokers(first.clusterID, first.nodes)
		p.sessionsReach(second)
		p.wantServed(second)
	})
}

func TestServersOfTwoOtherClustersProveNothing(t *testing.T) {
	withPlaces(t, func(t *testing.T, p *places) {
		first := p.launch("first", "a")
		p.serve(first, Options{BootstrapServers: p.addresses("a")})
		p.reload("ef")
		first.Close()
		p.launch("third", "e")
		p.sessionsReach(p.launch("second", "f"))
		p.wantServed(first)
	})
}

// The only bootstrap server is a name. Its records lead to the places in turn.
func TestEachRecordOfANameCounts(t *testing.T) {
	for name, c := range map[string]struct {
		records  []string
		places   string
		followed bool
	}{
		"one record is outdated":       {[]string{"127.0.0.2", "127.0.0.3"}, "fa", false},
		"all records have moved":       {[]string{"127.0.0.2", "127.0.0.3"}, "ef", true},
		"nothing listens on IPv6":      {[]string{"::1", "127.0.0.2"}, "df", true},
		"most of the records are gone": {[]string{"127.0.0.2", "127.0.0.3", "127.0.0.4"}, "efa", false},
	} {
		t.Run(name, func(t *testing.T) {
			withPlaces(t, func(t *testing.T, p *places) {
				var records []netip.Addr
				for _, record := range c.records {
					records = append(records, netip.MustParseAddr(record))
				}
				first, second := p.launch("first", "a"), p.launch("second", "ef")
				p.serve(first, Options{
					BootstrapServers: []string{"kafka.example.com:1"},
					LookupHost:       func(context.Context, string) ([]netip.Addr, error) { return records, nil },
					Own: func(at netip.AddrPort) (string, bool) {
						if i := slices.Index(records, at.Addr()); i >= 0 {
							return p.addresses(c.places)[i], true
						}
						return "", false
					},
				})
				first.Close()
				p.sessionsReach(second)
				if c.followed {
					p.wantServed(second)
					return
				}

				p.wantServed(first)
				p.launch("first", "a")
				eventually(t, "a broker list", func() bool {
					p.clock.pass(minRefresh)
					return p.BrokerList(testContext(t)) == nil
				})
				p.wantServed(first)
			})
		})
	}
}

// A load balancer without a broker accepts connections, and closes them.
func TestDeadServerThatAcceptsConnections(t *testing.T) {
	withAndWithoutLogin(t, func(t *testing.T, p *places) {
		l, err := p.network.listen("tcp", p.addresses("f")[0])
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				_, _ = conn.Read(make([]byte, 1024)) // A kernel would take the first request, but a pipe has no buffer.
				_ = conn.Close()
			}
		}()
		first := p.launch("first", "a")
		p.serve(first, Options{BootstrapServers: p.addresses("af")})
		first.Close()
		second := p.launch("second", "a")
		p.sessionsReach(second)
		p.wantServed(second)
	})
}

// A cluster that was created anew may not have tiergate's user yet.
func TestNewClusterRefusesTheLogin(t *testing.T) {
	withPlaces(t, func(t *testing.T, p *places) {
		p.secured = needsLogin("secret")
		first := p.launch("first", "a")
		sasl := &login.SASL{Mechanism: login.Plain, Username: "user", Password: password("secret")}
		p.serve(first, Options{BootstrapServers: p.addresses("af"), SASL: sasl})
		if !p.nodes.hasList() {
			t.Fatal("the first cluster refuses the login too")
		}
		first.Close()
		p.secured = needsLogin("another")
		second := p.launch("second", "a")
		p.sessionsReach(second)
		p.wantServed(second)
	})
}

// Too few addresses lead to a smaller cluster, until a reload removes the others. The way back has the same rule.
func TestReloadCompletesTheProof(t *testing.T) {
	withAndWithoutLogin(t, func(t *testing.T, p *places) {
		first := p.launch("first", "abc")
		p.serve(first, Options{BootstrapServers: p.addresses("abc")})
		first.Close()
		second := p.launch("second", "a")
		p.sessionsReach(second)
		p.wantServed(first)
		p.reload("a")
		p.sessionsReach(second)
		p.wantServed(second)

		second.Close()
		first = p.launch("first", "abc")
		p.sessionsReach(first)
		p.wantServed(first)
	})
}

// FindCoordinator, and Metadata before version 2, have no cluster id. In an outage they come from the outdated server.
func TestOutageChangesNoAddress(t *testing.T) {
	withPlaces(t, func(t *testing.T, p *places) {
		first := p.launch("first", "a")
		p.serve(first, Options{BootstrapServers: p.addresses("af")})
		first.Close()
		p.clock.pass(minRefresh)
		if p.BrokerList(testContext(t)) == nil {
			t.Fatal("a broker list from a broker that is down")
		}

		second := p.launch("second", "ef")
		p.ObserveNodes(second.nodes[0])
		if p.ObserveBrokers("", second.nodes) {
			t.Error("the second cluster's list is passed on")
		}
		p.wantServed(first)

		p.checkServers(testContext(t))
		p.ObserveNodes(second.nodes[1]) // The first cluster has no node with this id.
		p.wantServed(first)
	})
}

// kgo sends its requests to the brokers of the last Metadata response, whatever their cluster.
func TestOwnRequestsStayAwayFromAnOutdatedServer(t *testing.T) {
	withPlaces(t, func(t *testing.T, p *places) {
		first, second := p.launch("first", "a"), p.launch("second", "f")
		p.serve(first, Options{BootstrapServers: p.addresses("af")})
		first.Close()
		client, err := p.NewClient()
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		misled, err := p.newServiceClient(p.addresses("f")...)
		if err != nil {
			t.Fatal(err)
		}
		client.current.Swap(misled).Close()
		if _, err := client.Request(testContext(t), kmsg.NewPtrMetadataRequest()); !errors.Is(err, errNotReplaced) {
			t.Fatalf("got %v, want %v", err, errNotReplaced)
		}
		if _, err := lookup.Configs(testContext(t), client, kmsg.ConfigResourceTypeTopic, []string{"orders"}); err == nil {
			t.Error("a response while the first cluster is down")
		}
		second.wantRequested(t)
	})
}

// A client may write on its bootstrap connection without requesting Metadata.
func TestNoSessionReachesAnIdentifiedServerDuringAnOutage(t *testing.T) {
	withPlaces(t, func(t *testing.T, p *places) {
		first, second := p.launch("first", "a"), p.launch("second", "f")
		p.serve(first, Options{BootstrapServers: p.addresses("af")})
		p.checkServers(testContext(t))
		first.Close()
		if conn, err := p.DialBootstrap(testContext(t)); err == nil {
			t.Fatalf("a new session arrives at %s", conn.RemoteAddr())
		}

		// The first cluster returns at the outdated address.
		second.Close()
		p.launch("first", "f")
		p.checkServers(testContext(t))
		if got, _ := dialedBootstrap(t, p.Cluster); got != p.addresses("f")[0] {
			t.Errorf("a new session arrives at %s, want the first cluster", got)
		}
	})
}

func TestSuccessorChecksItsServers(t *testing.T) {
	withPlaces(t, func(t *testing.T, p *places) {
		first := p.launch("first", "a")
		p.launch("second", "f")
		c := newTestCluster(t, p.network.options(Options{BootstrapServers: p.addresses("af"), Logger: p.log.logger()}), p.clock.now)
		c.Resume(Served{first.clusterID, first.nodes})
		c.Start(t.Context())
		eventually(t, "the outdated server to be avoided", func() bool { return c.identity.mayBeForeign(p.addresses("f")[0]) })
	})
}
