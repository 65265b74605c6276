// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// tiergate connects from 127.0.0.1. Linux lets clients connect from any other address of loopback.
const (
	ownHost, ownNetwork = "127.0.0.1", "127.0.0.0/29"
	neighbour, outsider = "127.0.0.2", "127.0.0.9"
	deleted, forbidden  = "deleted", "TOPIC_AUTHORIZATION_FAILED"
	noResponse          = "refused"
)

// lending is a broker at which bob has no ACL of his own.
type lending struct {
	*oracle
	topics int
}

// TestAddressIsNotLent lets clients on several hosts delete a topic, directly and through tiergate.
func TestAddressIsNotLent(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := newLending(t)
	t.Run("a network", func(t *testing.T) { l.compare(t, ownNetwork, deleted) })
	t.Run("one address", func(t *testing.T) { l.compare(t, ownHost, forbidden) })
	t.Run("a new ACL", l.newACL)
	t.Run("no permission to read ACLs", l.unreadable)
	t.Run("listeners of the broker", l.listeners)
	t.Run("a start without brokers", l.startWithoutBrokers)
}

func newLending(t *testing.T) *lending {
	t.Helper()
	o := newOracle(t)
	properties := security.AuthorizerProperties()
	properties["super.users"] += ";User:CN=tiergate;User:tiergate"
	maps.Copy(properties, security.SASLProperties("PASSWORD", map[string]string{"tiergate": accessPassword, "bob": accessPassword}, 0))
	maps.Copy(properties, security.TLSProperties("OPEN", o.file("server.pem"), o.file("ca.pem"), security.ClientCertificatesNone))
	maps.Copy(properties, security.TLSProperties("MUTUAL", o.file("server.pem"), o.file("ca.pem"), security.ClientCertificatesRequired))
	listeners := []kafka.Listener{{Name: "PASSWORD", Protocol: "SASL_PLAINTEXT"}, {Name: "OPEN", Protocol: "SSL"}, {Name: "MUTUAL", Protocol: "SSL"}}
	o.Cluster = stand.Brokers(t, kafka.Options{Version: kafka.Kafka44, Properties: properties, Nodes: []kafka.NodeOptions{{NodeID: 1, Listeners: listeners}}})
	o.write(t, "password", []byte(accessPassword))
	return &lending{oracle: o}
}

// newTopic also waits for all earlier ACLs, because a broker applies metadata in order.
func (l *lending) newTopic(t *testing.T, ctx context.Context) string {
	t.Helper()
	l.topics++
	name := fmt.Sprint("lent-", l.topics)
	must(t, l.CreateTopic(ctx, name, 1, 1, nil))
	return name
}

// allow adds an ACL for all topics until the test ends, or until revoke is called.
func (l *lending) allow(t *testing.T, principal, host string) (revoke func()) {
	t.Helper()
	ctx := context.WithoutCancel(t.Context())
	acl := kadm.NewACLs().Allow(principal).AllowHosts(host).Topics("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll)
	must(t, value(l.Admin().CreateACLs(ctx, acl))(t)[0].Err)
	l.newTopic(t, ctx)
	revoke = func() {
		must(t, value(l.Admin().DeleteACLs(ctx, acl))(t)[0].Err)
		l.newTopic(t, ctx)
	}
	t.Cleanup(revoke)
	return revoke
}

func asBob() kgo.Opt { return kgo.SASL(plain.Auth{User: "bob", Pass: accessPassword}.AsMechanism()) }

// request sends a request from a host to an address, and to no other.
func (l *lending) request(t *testing.T, host, address string, req kmsg.Request, options ...kgo.Opt) (kmsg.Response, error) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(host)}}
	client := value(kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.Dialer(dialer.DialContext))...))(t)
	defer client.Close()
	return client.SeedBrokers()[0].Request(t.Context(), req)
}

// wantDeletion lets bob delete a new topic.
func (l *lending) wantDeletion(t *testing.T, host, address, want string) {
	t.Helper()
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TopicNames = []string{l.newTopic(t, t.Context())}
	req.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: &req.TopicNames[0]}}
	got := noResponse
	if resp, err := l.request(t, host, address, req, asBob()); err == nil {
		got = deleted
		if code := resp.(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode; code != 0 {
			got = kerr.TypedErrorForCode(code).Message
		}
	}
	if got != want {
		t.Errorf("from %s at %s: got %s, want %s", host, address, got, want)
	}
}

// lender is a tiergate.
type lender struct {
	*gate.Gate
	bootstrap string
}

// asUser are the keys of upstream for a user of the listener PASSWORD.
func (l *lending) asUser(name string) string {
	return fmt.Sprintf("bootstrap_servers: [%q], sasl: {mechanism: PLAIN, username: %s, password_file: %q}", l.address("PASSWORD"), name, l.file("password"))
}

// launch runs tiergate until the test ends. Without a direct route, the listener rewrites addresses.
func (*lending) launch(t *testing.T, upstream string, route ...string) lender {
	t.Helper()
	ports := value(kafka.FreePorts(2))(t)
	g := lender{bootstrap: kafka.Loopback(ports[0])}
	listener := fmt.Sprintf(`bootstrap: %q, nodes: "127.0.0.1:%d-%[2]d", first_node_id: 1, advertised_host: 127.0.0.1`, g.bootstrap, ports[1])
	if len(route) > 0 {
		g.bootstrap = route[0]
		listener = fmt.Sprintf("direct: {%q: %q}", route[0], route[1])
	}
	config := fmt.Sprintf("upstream: {%s}\nlisteners: [{name: a, %s}]\n", upstream, listener)
	g.Gate = value(gate.New(gate.Options{Binary: stand.Binary(), Folder: t.TempDir(), Config: config}))(t)
	must(t, g.Launch())
	t.Cleanup(func() {
		_ = syscall.Kill(-g.Process().PID(), syscall.SIGKILL) // A successor stays in the group.
		if t.Failed() {
			t.Log(g.LogTail())
		}
	})
	return g
}

func (l *lending) start(t *testing.T, upstream string, route ...string) lender {
	t.Helper()
	g := l.launch(t, upstream, route...)
	must(t, g.AwaitReady(t.Context(), kafka.WaitTimeout))
	return g
}

func (g lender) awaitState(t *testing.T, state string) {
	t.Helper()
	await(t, "the state "+state, func(ctx context.Context) error {
		n, err := g.Metric(ctx, "tiergate_upstream_address_acls", fmt.Sprintf("state=%q", state))
		if err == nil && n != 1 {
			return errors.New("tiergate has another state")
		}
		return err
	})
}

// wantCommand runs a command with the configuration of a tiergate. An empty problem means that it must succeed.
func (l *lending) wantCommand(t *testing.T, g lender, command, problem string) {
	t.Helper()
	args := []string{command, "--admin", g.AdminAddress()}
	if command == "check" {
		args = []string{command, g.ConfigPath()}
	}
	if out, err := l.try(t, stand.Binary(), args...); (err != nil) != (problem != "") || !strings.Contains(out, problem) {
		t.Errorf("%s: got %v, want the problem %q\n%s", command, err, problem, out)
	}
}

// compare has an ACL for a host. ofNeighbour is what the broker itself responds to the neighbour.
func (l *lending) compare(t *testing.T, host, ofNeighbour string) {
	revoke := l.allow(t, "User:*", host)
	l.wantDeletion(t, ownHost, l.address("PASSWORD"), deleted)
	l.wantDeletion(t, neighbour, l.address("PASSWORD"), ofNeighbour)
	l.wantDeletion(t, outsider, l.address("PASSWORD"), forbidden)

	g := l.start(t, l.asUser("tiergate"))
	l.wantCommand(t, g, "check", "applies to clients on any host: ALLOW User:* from "+host)
	for _, command := range []string{"reload", "upgrade"} {
		l.wantDeletion(t, ownHost, g.bootstrap, deleted)
		l.wantDeletion(t, neighbour, g.bootstrap, strings.Replace(ofNeighbour, forbidden, noResponse, 1))
		l.wantDeletion(t, outsider, g.bootstrap, noResponse)
		l.wantCommand(t, g, command, "")
	}
	l.wantDeletion(t, outsider, g.bootstrap, noResponse)
	value(g.Get(t.Context(), "/readyz"))(t)
	wantText(t, "the log", string(value(os.ReadFile(g.LogPath()))(t)), "this client would gain permissions that its own host lacks")
	wantText(t, "the status page", value(g.Get(t.Context(), "/status"))(t), "tiergate refuses clients from other hosts")

	shared := l.start(t, l.asUser("tiergate")+", share_address: true")
	l.wantCommand(t, shared, "check", "")
	l.wantDeletion(t, outsider, shared.bootstrap, deleted)

	l.allow(t, "User:*", outsider)
	l.wantCommand(t, g, "reload", "")
	l.wantDeletion(t, outsider, l.address("PASSWORD"), deleted)
	l.wantDeletion(t, outsider, g.bootstrap, deleted)

	revoke()
	l.wantCommand(t, g, "reload", "")
	l.wantCommand(t, g, "check", "")
	l.wantDeletion(t, neighbour, g.bootstrap, forbidden)
}

func (l *lending) newACL(t *testing.T) {
	g := l.start(t, l.asUser("tiergate"))
	g.awaitState(t, "none")
	l.allow(t, "User:*", ownNetwork)
	l.wantCommand(t, g, "reload", "would begin to refuse clients")
	l.wantCommand(t, g, "upgrade", "would begin to refuse clients")
	g.awaitState(t, "restart_refuses")
	l.wantDeletion(t, outsider, g.bootstrap, deleted)

	must(t, g.Stop())
	must(t, g.Start(t.Context()))
	l.wantDeletion(t, outsider, g.bootstrap, noResponse)
}

func (l *lending) unreadable(t *testing.T) {
	l.allow(t, "User:*", ownNetwork)
	g := l.start(t, l.asUser("bob"))
	l.wantDeletion(t, outsider, g.bootstrap, deleted)
	g.awaitState(t, "unknown")

	g = l.start(t, fmt.Sprintf("bootstrap_servers: [%q]", l.address("PASSWORD"))) // tiergate has no login.
	l.wantDeletion(t, outsider, g.bootstrap, deleted)
	g.awaitState(t, "unknown")
}

// An ACL for anonymous clients concerns only listeners without a login, and never a route between brokers.
func (l *lending) listeners(t *testing.T) {
	l.allow(t, "User:ANONYMOUS", ownHost)
	f := func(state string, g lender, login ...kgo.Opt) {
		t.Helper()
		g.awaitState(t, state)
		if _, err := l.request(t, outsider, g.bootstrap, kmsg.NewPtrMetadataRequest(), login...); (err != nil) != (state == "refusing") {
			t.Errorf("an outsider got %v in the state %s", err, state)
		}
	}
	secure := func(listener string) string {
		return fmt.Sprintf("bootstrap_servers: [%q], tls: {ca_file: %q, cert_file: %q, share_identity: true}",
			l.address(listener), l.file("ca.pem"), l.file("tiergate.pem"))
	}
	f("serving", l.start(t, l.asUser("tiergate")), asBob())
	f("serving", l.start(t, secure("MUTUAL")))
	f("refusing", l.start(t, secure("OPEN")))
	f("refusing", l.start(t, secure("OPEN"), kafka.Loopback(value(kafka.FreePorts(1))(t)[0]), l.address("OPEN")))

	replication := l.Node(1).Address()
	plaintext := fmt.Sprintf("bootstrap_servers: [%q]", replication)
	f("refusing", l.start(t, plaintext))
	f("serving", l.start(t, plaintext, strings.Replace(replication, ownHost, neighbour, 1), replication))
}

// The outsider keeps trying while the broker starts, so it is there before tiergate can read the ACLs.
func (l *lending) startWithoutBrokers(t *testing.T) {
	l.allow(t, "User:*", ownNetwork)
	must(t, l.Node(1).Stop(t.Context()))
	g := l.launch(t, l.asUser("tiergate"))
	g.awaitState(t, "unknown")

	started := make(chan error, 1)
	go func() { started <- l.Node(1).Start(t.Context()) }()
	await(t, "a refusal", func(ctx context.Context) error {
		if _, err := l.request(t, outsider, g.bootstrap, kmsg.NewPtrMetadataRequest(), asBob()); err == nil {
			t.Error("the outsider has reached the broker")
			return nil
		}
		if n, err := g.Metric(ctx, "tiergate_connections_refused_total", `reason="host_acl"`); err != nil || n == 0 {
			return errors.Join(err, errors.New("nobody was refused yet"))
		}
		return nil
	})
	must(t, <-started)
	l.wantDeletion(t, neighbour, g.bootstrap, deleted)
}
