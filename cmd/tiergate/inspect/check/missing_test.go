// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/hostacl"
	"tiergate/config"
	"tiergate/internal/output"
	"tiergate/test/kit/fixture"
	"tiergate/upstream"
	"tiergate/upstream/login"
)

// These tests simulate the brokers' responses. TestPrintedACLs in test/e2e has a real broker.

const (
	withListener = `listeners: [{name: a, bootstrap: "h:1", nodes: "h:10-19", advertised_host: h}]` + "\n"
	withSidecar  = `listeners: [{name: a, direct: {"h:1": "kafka-0:9092"}}]` + "\n"
)

// judged returns a cluster of one broker, whose service client has the permissions that allowed accepts.
func judged(t *testing.T, keys string, listOffsets int16, a authorization, known catalog, allowed func(permission) bool) Cluster {
	t.Helper()
	cfg := fixture.Config(t, "upstream: {bootstrap_servers: [\"kafka-0:9092\"]}\n"+keys)
	node := broker(0, listOffsets)
	b := Cluster{Config: cfg, NamedCluster: cfg.All()[0], Nodes: []upstream.Capability{node}, Direct: map[string]upstream.Capability{"kafka-0:9092": node}}
	for _, l := range b.Listeners {
		for _, r := range l.Direct {
			b.replicas = append(b.replicas, replicaRoute{Route: r, err: errors.New("denied")})
		}
	}
	a.principal.name = cmp.Or(a.principal.name, "User:CN=gate,O=a b")
	a.denied = map[permission]bool{}
	for _, n := range b.needs(known) {
		for _, r := range n.tested() {
			a.denied[permission{n.operation, r}] = !allowed(permission{n.operation, r})
		}
	}
	b.missing = a.judge(b.needs(known), known)
	return b
}

func wantCommands(t *testing.T, b Cluster, want ...string) {
	t.Helper()
	const front = "kafka-acls.sh --bootstrap-server kafka-0:9092 --command-config admin.properties --add --allow-principal 'User:CN=gate,O=a b' "
	got := output.Texts(b.grantCommands(), func(command string) string { return strings.TrimPrefix(command, front) })
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestACLsOfEachFeature(t *testing.T) {
	f := func(keys string, listOffsets int16, want ...string) {
		t.Helper()
		wantCommands(t, judged(t, keys, listOffsets, authorization{}, catalog{incomplete: true}, func(permission) bool { return false }), want...)
	}
	const (
		describe     = "--operation Describe --operation DescribeConfigs"
		read         = "--operation Read --operation DescribeConfigs"
		metadata     = " --topic __remote_log_metadata"
		transactions = "--operation Describe --transactional-id '*'"
	)
	all := describe + " --topic '*' --cluster"
	f(withListener, 10, all)
	f(withListener, 8, all, "--operation Read"+metadata)
	f(withListener, 11, all)
	f(withListener+"earliest_pending_upload: off", 8, all)
	f(withListener+"monitor: {}", 10, read+" --topic '*'", describe+" --cluster", transactions)
	f(withListener+"monitor: {without_read: true}", 10, all, "--operation Read"+metadata)
	f(withSidecar, 10, all)
	f(withSidecar+"replica_bootstrap: off", 11, all)
	f(`monitor: {topics: [order, "ord*", "o?x", "-a", pay, old], exclude_topics: [pay]}`, 10,
		read+" --topic=-a"+metadata+" --topic old", read+" --topic ord --resource-pattern-type prefixed", describe+" --cluster", transactions)
}

func TestACLsThatAreEffectiveAreLeftOut(t *testing.T) {
	known := catalog{topics: []string{"orders", "pay"}}
	b := judged(t, "monitor: {}", 10, authorization{}, known, func(p permission) bool {
		return p.operation != kmsg.ACLOperationRead || p.resource == topic("orders")
	})
	wantCommands(t, b, "--operation Read --topic '*'")
	wantLine(t, "problems", b.missing.problems, `lacks READ on the topic "pay"`)

	known.untiered = map[string]bool{"pay": true}
	b = judged(t, "monitor: {}", 10, authorization{}, known, func(p permission) bool {
		return p.operation != kmsg.ACLOperationRead || p.resource == topic("orders")
	})
	wantLine(t, "problems, if only future topics lack it", b.missing.problems, "")
	wantLine(t, "notes", b.missing.notes, "lacks READ on all topics")
}

func TestMonitorWithoutRead(t *testing.T) {
	known := catalog{topics: []string{"orders"}}
	b := judged(t, "monitor: {without_read: true}", 10, authorization{}, known, func(p permission) bool {
		return p.operation != kmsg.ACLOperationRead || p.resource == metadataTopic
	})
	wantCommands(t, b)
	wantLine(t, "problems", b.missing.problems, "")

	b = judged(t, "monitor: {without_read: true}", 10, authorization{}, known, func(p permission) bool { return p.resource != theCluster })
	wantLine(t, "problems without sizes", b.missing.problems, "has no sizes of logs")
}

func TestACLThatDenies(t *testing.T) {
	known := catalog{topics: []string{"orders", "pay"}}
	allButPay := func(p permission) bool { return p != permission{kmsg.ACLOperationRead, topic("pay")} }
	deny := hostacl.ACL{Principal: anyUser, Host: wildcard, Operation: kmsg.ACLOperationRead, Resource: resourceOf("p*").pattern()}
	b := judged(t, "monitor: {}", 10, authorization{acls: []hostacl.ACL{deny}}, known, allButPay)
	wantCommands(t, b)
	wantLine(t, "listed", b.missing.problems, `no ALLOW ACL overrides DENY User:* from * to READ on topic prefix "p"`)

	b = judged(t, "monitor: {}", 10, authorization{aclsErr: errors.New("denied")}, known, allButPay)
	wantCommands(t, b)
	wantLine(t, "not listed", b.missing.problems, "no ALLOW ACL overrides a DENY ACL")

	deny.Operation = kmsg.ACLOperationAll
	b = judged(t, "monitor: {}", 10, authorization{acls: []hostacl.ACL{deny}}, known, func(p permission) bool { return p.resource != topic("pay") })
	if len(b.missing.problems) != 1 {
		t.Errorf("got %q, want one problem for one ACL", b.missing.problems)
	}

	b = judged(t, "monitor: {exclude_topics: [pay]}", 10, authorization{acls: []hostacl.ACL{deny}}, known, allButPay)
	wantLine(t, "excluded", b.missing.problems, "")

	// With allow.everyone.if.no.acl.found, an ACL for all topics would lock the other users out.
	deny.Principal = "User:other"
	open := authorization{acls: []hostacl.ACL{deny}, unrestricted: map[resource]bool{allTopics.sample(): true}}
	wantCommands(t, judged(t, "monitor: {}", 10, open, known, allButPay), "--operation Read --topic pay")
}

func nothing(permission) bool { return false }

// nextOf returns the steps below the report.
func nextOf(b Cluster) []string { return []string{Report{Clusters: []Cluster{b}}.next(output.Size{})} }

func TestNoACLIsForEverybody(t *testing.T) {
	for why, p := range map[string]principal{
		"Use a listener of the brokers that has SASL": credential{}.principal(anonymous),
		"Require client certificates":                 credential{shared: true, public: true}.principal("User:CN=gate"),
	} {
		b := judged(t, withListener+"monitor: {}", 10, authorization{principal: p}, catalog{incomplete: true}, nothing)
		wantCommands(t, b)
		wantLine(t, "next", nextOf(b), why)
		wantLine(t, "cautions", b.missing.cautions(), why)
	}
}

func TestACLsCoverOnlySelectedTopics(t *testing.T) {
	known := catalog{topics: []string{"app-log", "left-a", "lent", "pay-1", "pay-test"}}
	f := func(monitor string, inexact bool, want ...string) {
		t.Helper()
		b := judged(t, "monitor: "+monitor, 10, authorization{}, known, func(p permission) bool {
			return p.operation != kmsg.ACLOperationRead || p.resource == metadataTopic
		})
		wantCommands(t, b, output.Texts(want, func(on string) string { return "--operation Read " + on })...)
		if got := strings.Contains(nextOf(b)[0], "list only names and prefixes"); got != inexact {
			t.Errorf("%s: %s", monitor, nextOf(b))
		}
	}
	const prefixed = " --resource-pattern-type prefixed"
	f(`{topics: ["*-log"]}`, true, "--topic app-log")
	f(`{topics: ["l*-a"]}`, true, "--topic left-a")
	f(`{topics: ["*-log", "pay-*", new]}`, true, "--topic app-log --topic new", "--topic pay-"+prefixed)
	f(`{topics: ["pay-*"], exclude_topics: ["*test"]}`, true, "--topic pay-1")
	f(`{exclude_topics: ["pay-*", "l*"]}`, true, "--topic app-log")
	f(`{topics: ["l*", "l*-a"]}`, false, "--topic l"+prefixed)
	f(`{topics: ["l*", "pay-*"], exclude_topics: ["pay*"]}`, false, "--topic l"+prefixed)
	f(`{topics: ["*"]}`, false, "--topic '*'")
}

// With allow.everyone.if.no.acl.found, the names and prefixes that have an ACL are granted, also without a topic.
func TestACLsOnAnOpenCluster(t *testing.T) {
	var acls []hostacl.ACL
	for _, pattern := range []string{"team-*", "team-a", "empty-*", "later", "__consumer_offsets"} {
		acls = append(acls, hostacl.ACL{Allows: true, Principal: "User:team", Host: wildcard, Operation: kmsg.ACLOperationAll, Resource: resourceOf(pattern).pattern()})
	}
	withoutACL := func(p permission) bool {
		return !slices.ContainsFunc(acls, func(acl hostacl.ACL) bool { return acl.Resource.Covers(p.resource.pattern()) })
	}
	known := catalog{topics: []string{"free", "team-a", "team-b"}, guarded: guardedTopics(acls)}
	open := authorization{acls: acls, open: true, unrestricted: map[resource]bool{allTopics.sample(): true}}
	const read, prefixed = "--operation Read --operation DescribeConfigs ", " --resource-pattern-type prefixed"
	wantCommands(t, judged(t, "monitor: {}", 10, open, known, withoutACL), read+"--topic empty- --topic team-"+prefixed, read+"--topic later")
	wantCommands(t, judged(t, `monitor: {exclude_topics: [team-b, "e*", later]}`, 10, open, known, withoutACL), read+"--topic team-a")

	open.acls = nil
	open.aclsErr = kerr.ClusterAuthorizationFailed
	b := judged(t, withListener, 10, open, catalog{topics: []string{"free"}}, func(p permission) bool { return p.resource != theCluster })
	wantCommands(t, b, "--operation Describe --operation DescribeConfigs --cluster")
	wantLine(t, "notes", b.missing.notes, "it is unknown whether ACLs hide topics")
	wantLine(t, "next", nextOf(b), "Expect more commands")
}

// An ACL that exists already is never printed again.
func TestAdviceEndsAtTheCause(t *testing.T) {
	known := catalog{topics: []string{"orders"}}
	f := func(a authorization, hasCommands bool, want string) {
		t.Helper()
		a.own = []netip.Addr{netip.MustParseAddr("10.1.2.3")}
		b := judged(t, "monitor: {topics: [orders]}", 10, a, known, func(p permission) bool { return p != permission{kmsg.ACLOperationRead, topic("orders")} })
		wantLine(t, "advice", append(nextOf(b), b.missing.problems...), want)
		if got := b.grantCommands(); (len(got) > 0) != hasCommands {
			t.Errorf("%s: got the commands %q", want, got)
		}
	}
	allow := hostacl.ACL{Allows: true, Principal: "User:CN=gate,O=a b", Host: wildcard, Operation: kmsg.ACLOperationRead, Resource: allTopics.pattern()}
	denyFrom := func(host string) hostacl.ACL {
		return hostacl.ACL{Principal: anyUser, Host: host, Operation: kmsg.ACLOperationAll, Resource: allTopics.pattern()}
	}
	f(authorization{acls: []hostacl.ACL{denyFrom("10.1.0.0/16")}}, false, `DENY User:* from 10.1.0.0/16 to ALL on topic "*": remove that ACL, or let tiergate connect from another address`)
	f(authorization{acls: []hostacl.ACL{denyFrom("10.2.0.0/16")}}, true, "Grant the missing ACLs")
	f(authorization{acls: []hostacl.ACL{denyFrom("10.2.0.0/16"), allow}}, false, "as behind a NAT")
	f(authorization{acls: []hostacl.ACL{allow}}, false, "has rules of its own")
	f(authorization{aclsErr: kerr.UnknownServerError, authorizer: "a.Opa"}, false, `a.Opa does not support ACLs. Let its policy allow this for User:CN=gate,O=a b: READ on the topic "orders".`)
	f(authorization{aclsErr: kerr.ClusterAuthorizationFailed, authorizer: "a.Opa"}, true, "The brokers' authorizer is a.Opa")
	f(authorization{aclsErr: kerr.ClusterAuthorizationFailed}, true, "as with Open Policy Agent")
	f(authorization{aclsErr: kerr.ClusterAuthorizationFailed}, true, "from 10.1.2.3, or from a network")
}

func TestPartitionsThatTheMonitorLeavesOut(t *testing.T) {
	known := catalog{topics: []string{"a", "b", "plain"}, untiered: map[string]bool{"plain": true}, visible: map[string]kmsg.MetadataResponseTopic{}}
	for name, partitions := range map[string]int{"a": 2000, "b": 117, "plain": 500} {
		known.visible[name] = kmsg.MetadataResponseTopic{Partitions: make([]kmsg.MetadataResponseTopicPartition, partitions)}
	}
	for monitor, want := range map[string]string{
		"{}": "leaves out 117 of 2,117 partitions", "{series: topic}": "", "{max_partitions: 2117}": "", "{exclude_topics: [b]}": "",
	} {
		cfg := fixture.Config(t, "upstream: {bootstrap_servers: [\"kafka-0:9092\"]}\nmonitor: "+monitor)
		wantLine(t, monitor, overLimit(cfg.All()[0].Monitor, known), want)
	}
}

func TestACLPrincipal(t *testing.T) {
	f := func(c credential, reported, name, caution string) {
		t.Helper()
		if got := c.principal(reported); got.name != name || !strings.Contains(got.caution, caution) || (got.caution == "") != (caution == "") {
			t.Errorf("%+v, %q: got %+v, want %q and %q", c, reported, got, name, caution)
		}
	}
	scram := credentialOf(config.Upstream{}, login.Login{SASL: &login.SASL{Mechanism: login.ScramSHA512, Username: "gate"}})
	token := credentialOf(config.Upstream{}, login.Login{SASL: &login.SASL{Mechanism: login.ScramSHA512, Username: "id", DelegationToken: true}})
	f(scram, "Group:mapped", "Group:mapped", "")
	f(scram, "", "User:gate", "principal.builder.class")
	f(scram, anonymous, "User:gate", "did not report")
	f(scram, anyUser, "", "all users")
	f(token, "", "", "Replace PRINCIPAL")
	f(credential{mechanism: login.GSSAPI, user: "gate@A.COM"}, "", "", "Replace PRINCIPAL")
	f(credential{}, anonymous, anonymous, "Every client without a login")
	f(credentialOf(config.Upstream{}, login.Login{}), "", anonymous, "Every client without a login")
	f(credential{shared: true}, "User:CN=gate", "User:CN=gate", "share_identity")
}

func TestACLCommandsAreNotWrapped(t *testing.T) {
	b := judged(t, withListener+"monitor: {}", 10, authorization{}, catalog{incomplete: true}, func(permission) bool { return false })
	text := Report{Clusters: []Cluster{b}}.text(output.Size{Columns: 60, Rows: 24})
	for _, command := range b.grantCommands() {
		if !strings.Contains(text, "\n    "+command+"\n") {
			t.Errorf("no line %s in\n%s", command, text)
		}
	}
}

// Another user's ACL for a longer prefix must not make a whole prefix seem denied. With allow.everyone.if.no.acl.found, the
// grant for that prefix would lock the other users out.
func TestSampleAvoidsLongerPrefixes(t *testing.T) {
	for _, prefix := range []string{"orders-", "orders.", "orders_", "orders0", "orderst"} {
		whole := resource{kind: kmsg.ACLResourceTypeTopic, name: "orders", prefixed: true}
		longer := resource{kind: kmsg.ACLResourceTypeTopic, name: prefix, prefixed: true}
		if sample := whole.sample(); !whole.covers(sample) || longer.covers(sample) {
			t.Errorf("the sample %v is not only in %v, beside %v", sample, whole, longer)
		}
	}
}
