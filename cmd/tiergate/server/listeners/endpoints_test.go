// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package listeners

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/cmd/tiergate/server/certs"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/proxy"
	"tiergate/proxy/replica"
	"tiergate/rewrite"
	"tiergate/test/kit/fixture"
)

// certificates is the store of a configuration.
func certificates(t *testing.T, c *config.Config) *certs.Store {
	t.Helper()
	tls, err := certs.New(c, slog.New(slog.DiscardHandler), nil)
	if err != nil {
		t.Fatal(err)
	}
	return tls
}

// dialed records what endpoints dial.
type dialed struct {
	replica.Brokers
	last  string
	nodes []codec.Node
}

func (d *dialed) Nodes() []codec.Node { return d.nodes }

var errDialed = errors.New("dialed")

func (d *dialed) DialBootstrap(context.Context) (net.Conn, error) {
	d.last = "bootstrap"
	return nil, errDialed
}

func (d *dialed) DialNode(_ context.Context, nodeID int32) (net.Conn, error) {
	d.last = fmt.Sprint("node ", nodeID)
	return nil, errDialed
}

func (d *dialed) DialAddress(_ context.Context, address string) (net.Conn, error) {
	d.last = address
	return nil, errDialed
}

func (d *dialed) ObserveBrokers(_ string, brokers []codec.Node) bool {
	d.ObserveNodes(brokers...)
	return true
}

func (d *dialed) ObserveNodes(...codec.Node) {}

func (d *dialed) CachedRemoteStorage(string) codec.RemoteStorage { return codec.RemoteStorageUnknown }

func (d *dialed) ResolveRemoteStorage(context.Context, []string) map[string]codec.RemoteStorage {
	return nil
}

func (d *dialed) ObserveRemoteStorage([]string) {}

func (d *dialed) Uploads(rewrite.PendingUpload) proxy.Uploads { return nil }

func TestEndpoints(t *testing.T) {
	to := &dialed{}
	rewriting := rewrite.Rules{
		PendingUpload: rewrite.PendingUploadAlways, AnyListOffsetsVersion: true,
		Addresses: rewrite.PortRange{
			Host: "2001:db8::7", FirstNodeID: 100, FirstPort: 9200, Count: 3,
		},
		Nodes: nodeKeeper{to, &refusing},
	}
	direct := rewrite.Rules{PendingUpload: rewrite.PendingUploadAlways, AnyListOffsetsVersion: true}
	want := []struct {
		listener, address, broker, dials string
		rules                            rewrite.Rules
	}{
		{"clients", "0.0.0.0:9192", "bootstrap", "bootstrap", rewriting},
		{"clients", "[::1]:9200", "node 100", "node 100", rewriting},
		{"clients", "[::1]:9201", "node 101", "node 101", rewriting},
		{"clients", "[::1]:9202", "node 102", "node 102", rewriting},
		{"sidecar", "10.0.0.1:9092", "kafka-0:19092", "kafka-0:19092", direct},
		{"sidecar", "10.0.0.2:9092", "kafka-1:19092", "kafka-1:19092", direct},
	}
	c := fixture.Config(t, fixture.TwoListeners)
	got := Endpoints(c.All()[0], to, certificates(t, c), nil)
	if len(got) != len(want) {
		t.Fatalf("%d endpoints, want %d: %+v", len(got), len(want), got)
	}
	for i, w := range want {
		if _, err := got[i].Dial(t.Context()); !errors.Is(err, errDialed) {
			t.Errorf("endpoint %d: %v", i, err)
		}
		g := got[i]
		if g.Listener != w.listener || g.Address != w.address || g.Broker != w.broker || to.last != w.dials || !reflect.DeepEqual(*g.Rules, w.rules) {
			t.Errorf("endpoint %d: got %q %q %q, dials %q, %+v; want %+v", i, g.Listener, g.Address, g.Broker, to.last, g.Rules, w)
		}
	}
}

func TestEndpointsOfEveryKind(t *testing.T) {
	c := fixture.EveryKind(t, "two.example.com")
	tls := certificates(t, c)
	one, two := &dialed{}, &dialed{}
	inRange := rewrite.Rules{
		Unmapped: rewrite.UnmappedHide, Nodes: nodeKeeper{one, &refusing},
		Addresses: rewrite.PortRange{Host: "h", FirstPort: 9200, Count: 2},
	}
	byAddress := rewrite.Rules{
		Unmapped: rewrite.UnmappedPassthrough, Nodes: nodeKeeper{one, &refusing},
		Addresses: rewrite.NewNodeTable(map[int32]rewrite.Address{5: {Host: "2001:db8::5", Port: 92}, 3: {Host: "10.0.0.3", Port: 9203}}),
	}
	names := rewrite.Rules{
		PendingUpload: rewrite.PendingUploadOff, Nodes: nodeKeeper{two, &refusing},
		Addresses: rewrite.NodeNames{Before: "b", After: ".two.example.com", Port: 443},
	}
	want := []struct {
		listener, address, broker, dials string
		rules                            rewrite.Rules
	}{
		{"range", "0.0.0.0:9192", "bootstrap", "bootstrap", inRange},
		{"range", "0.0.0.0:9200", "node 0", "node 0", inRange},
		{"range", "0.0.0.0:9201", "node 1", "node 1", inRange},
		{"addresses", "0.0.0.0:9193", "bootstrap", "bootstrap", byAddress},
		{"addresses", "0.0.0.0:9205", "node 5", "node 5", byAddress},
		{"addresses", "10.0.0.3:9203", "node 3", "node 3", byAddress},
		{"names", "0.0.0.0:9093", "by SNI", "", names},
		{"direct", "10.0.0.9:9092", "two-1:19092", "two-1:19092", rewrite.Rules{PendingUpload: rewrite.PendingUploadOff}},
	}
	all := c.All()
	var got []proxy.Endpoint
	got = append(got, Endpoints(all[0], one, tls, NewFallbacks(slog.New(slog.DiscardHandler)))...)
	got = append(got, Endpoints(all[1], two, tls, NewFallbacks(slog.New(slog.DiscardHandler)))...)
	if len(got) != len(want) {
		t.Fatalf("%d endpoints, want %d: %+v", len(got), len(want), got)
	}
	for i, w := range want {
		g := got[i]
		w.rules.AnyListOffsetsVersion = true
		one.last, two.last = "", ""
		if g.Dial != nil {
			if _, err := g.Dial(t.Context()); !errors.Is(err, errDialed) {
				t.Errorf("endpoint %d: %v", i, err)
			}
		}
		if (g.DialName != nil) != (w.listener == "names") || (g.TLS != nil) != (w.listener == "names") {
			t.Errorf("endpoint %d: by name %t, TLS %t", i, g.DialName != nil, g.TLS != nil)
		}
		if dials := one.last + two.last; g.Listener != w.listener || g.Address != w.address || g.Broker != w.broker || dials != w.dials ||
			!reflect.DeepEqual(*g.Rules, w.rules) {
			t.Errorf("endpoint %d: got %q %q %q, dials %q, %+v; want %+v", i, g.Listener, g.Address, g.Broker, dials, g.Rules, w)
		}
		if i > 0 && got[i-1].Listener == g.Listener && got[i-1].Rules != g.Rules {
			t.Errorf("endpoint %d does not share the rules of its listener", i)
		}
	}
}

// Each name is dialed as its node. Other names are counted, and the first one is logged.
func TestDialByName(t *testing.T) {
	c := fixture.EveryKind(t)
	tls := certificates(t, c)
	var log fixture.LockedBuffer
	metrics := prometheus.NewRegistry()
	fallbacks := NewFallbacks(slog.New(slog.NewTextHandler(&log, nil)))
	metrics.MustRegister(fallbacks.Count)
	to := &dialed{}
	e := Endpoints(c.All()[1], to, tls, fallbacks)[0]
	f := func(name, want string) {
		t.Helper()
		if _, err := e.DialName(t.Context(), name); !errors.Is(err, errDialed) || to.last != want {
			t.Errorf("%q: dialed %s, %v; want %s", name, to.last, err, want)
		}
	}
	f("b0.two.example.com", "node 0")
	f("B12.TWO.example.com", "node 12")
	f("two.example.com", "bootstrap")
	f("TWO.example.com", "bootstrap")
	if log.String() != "" {
		t.Errorf("logged %s", log.String())
	}
	f("", "bootstrap")
	f("b.two.example.com", "bootstrap")
	f("b007.two.example.com", "bootstrap")
	if got := strings.Count(log.String(), "\n"); got != 1 || !strings.Contains(log.String(), "level=WARN") {
		t.Errorf("%d lines, want one warning:\n%s", got, log.String())
	}
	families, err := metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	if len(families) != 1 || families[0].GetMetric()[0].GetCounter().GetValue() != 3 {
		t.Errorf("got %v, want one metric of 3", families)
	}
}

// With one broker, every client reaches the right one.
func TestAmbiguousNames(t *testing.T) {
	c := fixture.EveryKind(t)
	to := &dialed{}
	e := Endpoints(c.All()[1], to, certificates(t, c), NewFallbacks(slog.New(slog.DiscardHandler)))[0]
	for brokers := range 3 {
		to.nodes = make([]codec.Node, brokers)
		for name, unknown := range map[string]bool{"b0.two.example.com": false, "TWO.example.com": false, "": true, "other.example.com": true} {
			if got, want := e.Ambiguous(name), unknown && brokers == 2; got != want {
				t.Errorf("%q with %d brokers: ambiguous is %v, want %v", name, brokers, got, want)
			}
		}
	}
}

func TestAdvertisedHosts(t *testing.T) {
	c := fixture.EveryKind(t)
	var got []string
	for _, of := range c.All() {
		for _, l := range of.Listeners {
			got = append(got, fmt.Sprintf("%s %v", l.Name, Hosts(l)))
		}
	}
	want := []string{
		"range [{advertised_host h}]", "addresses [{node_addresses[5] 2001:db8::5} {node_addresses[3] 10.0.0.3}]",
		"names [{sni.bootstrap_host Two.example.com} {sni.node_host, such as b0.two.example.com}]", "direct []",
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestExplainListen(t *testing.T) {
	f := func(errno syscall.Errno, want string) {
		t.Helper()
		failed := &net.OpError{Op: "listen", Net: "tcp", Addr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 92}, Err: os.NewSyscallError("bind", errno)}
		if got := ExplainListen(fmt.Errorf("listener %q: %w", "a", failed)).Error(); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}

	f(syscall.EADDRINUSE, "listener \"a\": listen tcp 10.0.0.1:92: bind: address already in use\n"+
		"10.0.0.1:92 is in use by another tiergate, by another program, or by an outgoing connection "+
		"if the port is in net.ipv4.ip_local_port_range. Find it with \"ss -tanp 'sport = :92'\". Stop it, or configure another port")
	f(syscall.EACCES, "listener \"a\": listen tcp 10.0.0.1:92: bind: permission denied\n"+
		"Ports below 1024 need root: configure another port, or give the binary the capability CAP_NET_BIND_SERVICE")
	f(syscall.EADDRNOTAVAIL, "listener \"a\": listen tcp 10.0.0.1:92: bind: cannot assign requested address\n"+
		"No interface of this machine has the address 10.0.0.1:92: listen on one of its addresses, or on all with 0.0.0.0 or [::]. "+
		"To set the address that is advertised to clients, use advertised_host")
	f(syscall.EMFILE, "listener \"a\": listen tcp 10.0.0.1:92: bind: too many open files")
}
