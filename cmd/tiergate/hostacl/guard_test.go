// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package hostacl

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tiergate/test/kit/bounded"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/reserved"
	"tiergate/upstream"
	"tiergate/upstream/login"
)

const (
	lentToAll       = "ALLOW User:* 127.0.0.0/8 ALL *"
	lentToAnonymous = "ALLOW User:ANONYMOUS 127.0.0.1 ALL *"
	rewriting       = `{name: a, bootstrap: "127.0.0.1:9192", nodes: "127.0.0.1:9193-9194", advertised_host: h}`
	directAddress   = "127.0.0.1:9093"
)

var stranger = netip.MustParseAddr("192.0.2.1")

// simulated is a simulated broker that lists the ACLs of a test. It does not apply them.
type simulated struct {
	t       *testing.T
	address string
	client  *upstream.Cluster

	mu   sync.Mutex
	acls []ACL
	// listCode and configCode are the error codes of DescribeAcls and DescribeConfigs.
	listCode, configCode int16
	// replication is the value of advertised.listeners, whose inter-broker listener is called R.
	replication string
}

func simulate(t *testing.T, acls string, security upstream.Security, options ...kfake.Opt) *simulated {
	t.Helper()
	cluster, err := reserved.NewCluster(t, append(options, kfake.NumBrokers(1))...)
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, cluster.Close)
	s := &simulated{t: t, address: cluster.ListenAddrs()[0], acls: parseACLs(t, acls)}
	cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := s.respond(req)
		return resp, nil, resp != nil
	})
	s.client, err = upstream.New(upstream.Options{BootstrapServers: []string{s.address}, Security: security})
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, s.client.Close)
	return s
}

func (s *simulated) respond(req kmsg.Request) kmsg.Response {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch resp := req.ResponseKind().(type) {
	case *kmsg.DescribeACLsResponse:
		resp.ErrorCode = s.listCode
		for _, a := range s.acls {
			resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{
				ResourceType: a.Resource.Kind, ResourceName: a.Resource.Name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				ACLs: []kmsg.DescribeACLsResponseResourceACL{
					{Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: kmsg.ACLPermissionTypeAllow},
				},
			})
		}
		return resp
	case *kmsg.DescribeConfigsResponse:
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{
			ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "0", ErrorCode: s.configCode,
			Configs: []kmsg.DescribeConfigsResponseResourceConfig{
				{Name: "inter.broker.listener.name", Value: new("R")}, {Name: "advertised.listeners", Value: new(s.replication)},
			},
		}}
		return resp
	}
	return nil
}

func (s *simulated) change(acls string, listCode int16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.acls = parseACLs(s.t, acls)
	s.listCode = listCode
}

// guard returns a Guard that reads only when the test says so.
func (s *simulated) guard(listener string) *Guard {
	s.t.Helper()
	cfg := fixture.Config(s.t, fmt.Sprintf("{upstream: {bootstrap_servers: [%q]}, listeners: [%s]}", s.address, listener))
	g := NewGuard(cfg.All()[0].Cluster, s.client, slog.New(slog.DiscardHandler), prometheus.NewRegistry())
	bounded.Cleanup(s.t, g.Close)
	return g
}

// wantAfterReading reads the ACLs once. The finding also says whether a stranger is refused.
func wantAfterReading(t *testing.T, g *Guard, want finding) {
	t.Helper()
	r := g.read(t.Context(), g.State().Links)
	g.apply(r)
	refusal := g.Entrance(directAddress).Refusal(stranger)
	if got := g.finding(); got != want || (refusal != nil) != (want == findingRefusing) {
		t.Fatalf("got %s and the refusal %v after %+v, want %s", got, refusal, r, want)
	}
}

func TestChangesOfACLsOnlyAdmitMoreClients(t *testing.T) {
	s := simulate(t, lentToAll, upstream.Security{})
	g := s.guard(rewriting)
	wantAfterReading(t, g, findingRefusing)

	s.change("", kerr.UnknownServerError.Code)
	for range maxFailures {
		wantAfterReading(t, g, findingRefusing)
	}

	s.change(lentToAll+", ALLOW User:* 192.0.2.2 ALL *", 0)
	wantAfterReading(t, g, findingRefusing)
	if err := g.Entrance("").Refusal(stranger.Next()); err != nil {
		t.Errorf("a host that has got the same permissions: %v", err)
	}

	s.change("", 0)
	wantAfterReading(t, g, findingNone)
	s.change(lentToAll, 0)
	wantAfterReading(t, g, findingRestartRefuses)
	s.change("ALLOW User:alice 127.0.0.1 ALL *", 0)
	wantAfterReading(t, g, findingServing)
}

func TestWithoutProofEverybodyIsServed(t *testing.T) {
	s := simulate(t, lentToAll, upstream.Security{})
	g := s.guard(rewriting)
	wantAfterReading(t, g, findingRefusing)
	s.change("", kerr.ClusterAuthorizationFailed.Code) // The deleted ACL was also tiergate's permission to read.
	wantAfterReading(t, g, findingUnknown)
	s.change("", kerr.SecurityDisabled.Code)
	wantAfterReading(t, g, findingNone)

	for failures, want := range map[int]finding{maxFailures - 1: findingRefusing, maxFailures: findingRestartRefuses} {
		g = s.guard(rewriting)
		s.change("", kerr.UnknownServerError.Code)
		for range failures {
			wantAfterReading(t, g, findingUnknown)
		}
		s.change(lentToAll, 0)
		wantAfterReading(t, g, want)
	}
}

func TestSuccessorRefusesOnlyWhomItsPredecessorRefuses(t *testing.T) {
	s := simulate(t, lentToAll, upstream.Security{})
	first := s.guard(rewriting)
	undecided := first.State()
	wantAfterReading(t, first, findingRefusing)
	f := func(from State, mayTakeOver, refuses bool) {
		t.Helper()
		var inherited State
		text, err := json.Marshal(from)
		if err == nil {
			err = json.Unmarshal(text, &inherited)
		}
		if err != nil {
			t.Fatal(err)
		}
		g := s.guard(rewriting)
		g.Inherit(inherited)
		g.Start()
		if err := g.CanTakeOver(t.Context()); (err == nil) != mayTakeOver {
			t.Errorf("after %s: got %v, want a takeover: %t", text, err, mayTakeOver)
		}
		if err := g.Entrance("").Refusal(stranger); (err != nil) != refuses {
			t.Errorf("after %s: got %v, want a refusal: %t", text, err, refuses)
		}
	}
	f(first.State(), true, true)
	f(undecided, true, true)
	f(State{}, false, false)
	s.change("ALLOW User:* 127.0.0.1 ALL *", 0)
	f(first.State(), false, true)
	s.change("", 0)
	f(first.State(), true, false)
}

func TestBrokersAreNeverRefused(t *testing.T) {
	s := simulate(t, lentToAll, upstream.Security{})
	direct := fmt.Sprintf("{name: a, direct: {%q: %q}}", directAddress, s.address)
	f := func(listener, advertised string, configCode int16, want finding) {
		t.Helper()
		s.mu.Lock()
		s.replication = "R://" + advertised
		s.configCode = configCode
		s.mu.Unlock()
		wantAfterReading(t, s.guard(listener), want)
	}
	f(direct, "127.0.0.1:1", 0, findingRefusing) // The route leads to a listener for clients.
	f(direct, s.address, 0, findingRefusing)     // The followers connect to the broker's own port.
	f(direct, s.address, kerr.ClusterAuthorizationFailed.Code, findingServing)
	_, port, _ := strings.Cut(s.address, ":")
	f(fmt.Sprintf(`{name: a, direct: {"192.0.2.7:%s": %q}}`, port, s.address), s.address, kerr.UnknownServerError.Code, findingServing)

	g := s.guard(rewriting)
	wantAfterReading(t, g, findingRefusing)
	g.state.Links["kafka-2:9092"] = Link{Broker: stranger}
	if err := g.Entrance("").Refusal(stranger); err != nil {
		t.Errorf("the address of a broker: %v", err)
	}
}

// A broker that is down must not make tiergate forget the address from which it reaches that broker.
func TestLinkToAStoppedBrokerIsKept(t *testing.T) {
	s := simulate(t, "ALLOW User:* 10.0.0.1 ALL *", upstream.Security{})
	const stopped = "127.0.0.1:1"
	g := s.guard(rewriting + fmt.Sprintf(`, {name: b, direct: {"127.0.0.1:9095": %q}}`, stopped))
	g.state.Links = map[string]Link{stopped: {Own: netip.MustParseAddr("10.0.0.1")}}
	wantAfterReading(t, g, findingRefusing)
}

func TestClientsWithALoginAreNotAnonymous(t *testing.T) {
	wantAfterReading(t, simulate(t, lentToAnonymous, upstream.Security{}).guard(rewriting), findingRefusing)

	sasl := upstream.Security{SASL: &login.SASL{Mechanism: login.Plain, Username: "u", Password: func() (string, error) { return "p", nil }}}
	s := simulate(t, lentToAnonymous, sasl, kfake.EnableSASL(), kfake.Superuser("PLAIN", "u", "p"))
	wantAfterReading(t, s.guard(rewriting), findingServing)
	s.change(lentToAll, 0)
	wantAfterReading(t, s.guard(rewriting), findingRefusing)
}

// waits reports whether a new client would wait for the next reading.
func waits(t *testing.T, g *Guard) bool {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	g.Entrance(directAddress).Await(ctx)
	select {
	case <-g.wanted: // Only a client that waits requests a reading.
		return true
	default:
		return false
	}
}

func TestClientsDoNotWaitForAServiceClientWithoutALogin(t *testing.T) {
	g := simulate(t, lentToAll, upstream.Security{}, kfake.EnableSASL(), kfake.Superuser("PLAIN", "user", "secret")).guard(rewriting)
	wantAfterReading(t, g, findingUnknown)
	if waits(t, g) {
		t.Error("clients wait for a second reading")
	}
}

func TestClientsDoNotWaitForABrokerWithoutDescribeACLs(t *testing.T) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.DescribeACLs.Int16(), -1)
	g := simulate(t, lentToAll, upstream.Security{}, kfake.MaxVersions(versions)).guard(rewriting)
	wantAfterReading(t, g, findingUnknown)
	if waits(t, g) {
		t.Error("clients wait for a second reading")
	}
}

// A session can reach a broker that the service client cannot, as through a direct listener beside dead bootstrap servers.
func TestClientsDoNotWaitForAServiceClientThatFails(t *testing.T) {
	s := simulate(t, lentToAll, upstream.Security{})
	g := s.guard(rewriting)
	unreachable := reading{err: errors.New("no broker list")}
	for range 2 * maxFailures {
		g.apply(unreachable) // While all brokers are down, no client gets as far as Await.
	}
	for range maxFailures {
		if !waits(t, g) {
			t.Fatal("one of the first clients does not wait for the ACLs")
		}
		g.apply(unreachable)
	}
	if waits(t, g) {
		t.Error("clients still wait")
	}
	wantAfterReading(t, g, findingRefusing)
}

// Whichever broker gets the first request never responds.
func TestASilentBrokerDoesNotHoldUpTheDecision(t *testing.T) {
	cluster, err := reserved.NewCluster(t, kfake.NumBrokers(2))
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, cluster.Close)
	s := &simulated{t: t, address: cluster.ListenAddrs()[0], acls: parseACLs(t, lentToAll)}
	requests := 0
	cluster.ControlKey(int16(kmsg.DescribeACLs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		requests++
		if requests == 1 {
			return nil, nil, true
		}
		return s.respond(req), nil, true
	})
	// Without a second request, the reading would end before the first one is repeated.
	s.client, err = upstream.New(upstream.Options{BootstrapServers: []string{s.address}, RequestTimeout: 2 * readTime})
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, s.client.Close)
	wantAfterReading(t, s.guard(rewriting), findingRefusing)
}
