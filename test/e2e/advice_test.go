// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/renameio/v2"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// These tests follow the advice about ACLs as an operator does, and let the brokers show who may do what afterwards.

// advised is a cluster with tiered storage, whose super user is aclAdmin.
type advised struct {
	aclStand
	admin *kadm.Client
}

// newAdvised starts the nodes. The properties of options override those of Kafka's own authorizer.
func newAdvised(t *testing.T, options kafka.Options) *advised {
	ctx := realBrokers(t)
	properties := kafka.Undisturbed()
	maps.Copy(properties, security.AuthorizerProperties())
	maps.Copy(properties, security.SASLProperties(saslListener, nil, 0))
	properties["super.users"] += ";User:" + aclAdmin
	maps.Copy(properties, options.Properties)
	options.Properties = properties
	options.TieredStorage = kafka.TieredStorageOn
	options.JVM = append(options.JVM, stand.QuietJava()...)
	for i := range options.Nodes {
		options.Nodes[i].Listeners = []kafka.Listener{{Name: saslListener, Protocol: "SASL_PLAINTEXT"}}
	}
	a := &advised{aclStand: *newACLStand(t, ctx, options.Version, &secured{dir: t.TempDir(), cluster: stand.Brokers(t, options)})}
	a.Timeout = 4 * time.Minute
	a.admin = kadm.NewClient(a.clientOf(aclAdmin))
	return a
}

func (a *advised) address() string { return a.cluster.Node(nodeID).ListenerAddress(saslListener) }

// createTiered creates topics with one partition and one record, so that -6 depends on their configs.
func (a *advised) createTiered(topics ...string) {
	a.T.Helper()
	created, err := a.admin.CreateTopics(a.Ctx, 1, 1, map[string]*string{"remote.storage.enable": new("true")}, topics...)
	a.Must(errors.Join(err, created.Error()))
	for _, topic := range topics {
		a.Await("a record in "+topic, func(context.Context) error { return a.produce(aclAdmin, topic) })
	}
}

func (a *advised) produce(user, topic string) error {
	client := a.clientOf(user)
	defer client.Close()
	return client.ProduceSync(a.Ctx, &kgo.Record{Topic: topic}).FirstErr()
}

// wantReadable compares the topics on which a user has READ with the wanted ones.
func (a *advised) wantReadable(user string, want ...string) {
	a.T.Helper()
	topics, err := kadm.NewClient(a.clientOf(user)).ListTopics(kadm.WithAuthorizedOps(a.Ctx))
	a.Must(err)
	got := slices.DeleteFunc(topics.Names(), func(name string) bool {
		return strings.HasPrefix(name, "__") || !slices.Contains(topics[name].AuthorizedOperations, kadm.OpRead)
	})
	if !slices.Equal(got, want) {
		a.T.Errorf("%s may read %q, want %q", user, got, want)
	}
}

// gateway is a running tiergate.
type gateway struct {
	*gate
	bootstrap string
}

// serve starts a gateway for a new user.
func (a *advised) serve(user, keys string) gateway {
	ports, err := kafka.FreePorts(3)
	a.Must(err)
	bootstrap := kafka.Loopback(ports[0])
	return gateway{startGate(a.test(), a.Ctx, fmt.Sprintf(`upstream: {bootstrap_servers: [%q], command_config: %q}
listeners: [{name: a, bootstrap: %q, nodes: "127.0.0.1:%d-%d", first_node_id: 1, advertised_host: 127.0.0.1}]
%s
`, a.address(), a.write(propertiesOf(a.addUser(user))), bootstrap, ports[1], ports[2], keys)), bootstrap}
}

// pasteOnce runs the commands that check prints, and waits until check prints no more.
func (a *advised) pasteOnce(file string) {
	a.T.Helper()
	grants := grantsIn(a.Try("tiergate check " + file).Stdout)
	if len(grants) == 0 {
		a.T.Fatal("check prints no command")
	}
	a.WantExit(0, strings.Join(grants, " && "))
	a.awaitCheck(file, 0, "OK")
}

// awaitCheck waits until check has an exit code and a text, and no command. A broker applies an ACL after the controller has confirmed it.
func (a *advised) awaitCheck(file string, code int, text string) {
	a.T.Helper()
	a.Await("check with "+text, func(context.Context) error {
		if out := a.Tiergate("check", file); out.ExitCode != code || !strings.Contains(out.Stdout, text) || len(grantsIn(out.Stdout)) > 0 {
			return errors.New(out.String())
		}
		return nil
	})
	a.Try("tiergate check " + file)
}

// wantServed wants -6 of a topic to be right, and all partitions on time in a page that asks for no ACL.
func (a *advised) wantServed(g gateway, topic string, monitored int) {
	a.T.Helper()
	a.WantExit(0, fmt.Sprintf("tiergate check %s --through %s --topic %s", g.ConfigPath(), g.bootstrap, topic))
	if monitored == 0 {
		return
	}
	a.Await("the monitor's verdicts", func(ctx context.Context) error {
		onTime, _ := g.Metric(ctx, "tiergate_monitor_partition_states", `state="on_time"`)
		if asked := g.askedFor(ctx); asked != nil || int(onTime) != monitored {
			return fmt.Errorf("%v of %d partitions are on time: %w", onTime, monitored, asked)
		}
		return nil
	})
}

// askedFor returns an error if the status page mentions a missing ACL.
func (g gateway) askedFor(ctx context.Context) error {
	page, err := g.Get(ctx, "/status")
	page = regexp.MustCompile(`(?s)id="log".*?</table>`).ReplaceAllString(page, "") // The last warnings of the log stay.
	if text := regexp.MustCompile(`[^<>]*(DESCRIBE|ACLs may|READ on)[^<>]*`).FindString(page); text != "" {
		return errors.New(text)
	}
	return err
}

func wantIn(t testing.TB, out string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("the output lacks %q", text)
		}
	}
}

func teamACL(kind kmsg.ACLResourceType, name string, pattern kadm.ACLPattern, user string) kadm.DescribedACL {
	return kadm.DescribedACL{Principal: "User:" + user, Host: "*", Type: kind, Name: name, Pattern: pattern, Operation: kadm.OpAll, Permission: kmsg.ACLPermissionTypeAllow}
}

// TestAdviceOnAnOpenCluster has allow.everyone.if.no.acl.found, a team with an ACL for its prefix, and an application without ACLs.
func TestAdviceOnAnOpenCluster(t *testing.T) {
	stand.Tier(t, stand.Suite)
	t.Parallel()
	a := newAdvised(t, kafka.Options{
		Version: kafka.Kafka41, Nodes: []kafka.NodeOptions{{NodeID: nodeID}},
		Properties: map[string]string{"allow.everyone.if.no.acl.found": "true", "super.users": "User:" + aclAdmin},
	})
	a.createACL(teamACL(kmsg.ACLResourceTypeTopic, "team-", kadm.ACLPatternPrefixed, a.addUser("team")))
	a.addUser("app")
	a.createTiered("free", "team-1")
	wantUnharmed := func(a *advised) {
		a.Must(a.produce("app", "free"))
		a.Must(a.produce("team", "team-1"))
		a.wantReadable("app", "free")
	}

	stand.Subtest(a, "no login", func(a *advised) {
		out := a.WantExit(2, fmt.Sprintf("tiergate init -b %s | tiergate check -", a.cluster.BootstrapServers()[0]))
		wantIn(a.T, out, "User:ANONYMOUS lacks READ", "Next:\n1. Every client without a login")
		if grants := grantsIn(out); len(grants) > 0 {
			a.T.Errorf("got %q, want no command", grants)
		}
	})
	stand.Subtest(a, "the team's next topic", func(a *advised) {
		g := a.serve(serviceUser, "monitor: {interval: 1s}")
		a.pasteOnce(g.ConfigPath())
		a.createTiered("team-2")
		a.awaitCheck(g.ConfigPath(), 0, "OK")
		a.wantServed(g, "team-2", 3)
		wantUnharmed(a)
	})
	stand.Subtest(a, "roles of the manual", func(a *advised) {
		a.grantRoles(a.address())
		wantIn(a.T, a.WantExit(0, "tiergate offsets --command-config viewer.properties -b "+a.address()), "team-1")
		a.WantExit(0, "tiergate offsets --check --command-config operator.properties -b "+a.address())
		wantUnharmed(a)
	})
	stand.Subtest(a, "the ACLs cannot be read at first", func(a *advised) {
		a.createACL(teamACL(kmsg.ACLResourceTypeCluster, "kafka-cluster", kadm.ACLPatternLiteral, "ANONYMOUS")) // That is the broker.
		g := a.serve("blind", "")
		out := a.Try("tiergate check " + g.ConfigPath()).Stdout
		wantIn(a.T, out, "it is unknown whether ACLs hide topics", "Expect more commands")
		a.WantExit(0, strings.Join(grantsIn(out), " && "))
		a.Await("the hidden topics", func(context.Context) error { return failUnless(!a.check(g.ConfigPath()).OK) })
		a.pasteOnce(g.ConfigPath())
		a.wantServed(g, "team-2", 0)
		wantUnharmed(a)
	})
}

// TestAdviceOnAClosedCluster has the first Kafka with ACLs for networks.
func TestAdviceOnAClosedCluster(t *testing.T) {
	stand.Tier(t, stand.Suite)
	t.Parallel()
	copies, err := cluster.NewCopies(realBrokers(t), kafka.Kafka44, t.TempDir())
	must(t, err)
	a := newAdvised(t, kafka.Options{
		Version: kafka.Kafka44, Properties: copies.Properties(), Nodes: []kafka.NodeOptions{{NodeID: nodeID}, {NodeID: 2, Role: kafka.RoleBroker}},
	})
	a.createTiered("app-log", "left-a", "lent", "secret")

	stand.Subtest(a, "patterns", func(a *advised) {
		g := a.serve("patterns", `monitor: {topics: ["*-log", "l*-a", "new-*"], interval: 1s}`)
		out := a.WantExit(2, "tiergate check "+g.ConfigPath())
		wantIn(a.T, out, "list only names and prefixes", "Expect more commands")
		a.WantExit(0, strings.Join(grantsIn(out), " && "))
		a.Await("the names of the topics", func(context.Context) error {
			return failUnless(slices.Equal(a.check(g.ConfigPath()).missing(), []string{"READ TOPIC app-log", "READ TOPIC left-a"}))
		})
		a.pasteOnce(g.ConfigPath())
		a.createTiered("new-1")
		a.wantServed(g, "new-1", 3)
		a.wantReadable("patterns", "app-log", "left-a", "new-1")
	})
	stand.Subtest(a, "no monitor, and a DENY for a network", func(a *advised) {
		g := a.serve("lookups", "")
		a.WantExit(2, fmt.Sprintf("tiergate check %s --through %s", g.ConfigPath(), g.bootstrap))
		a.pasteOnce(g.ConfigPath())
		a.createTiered("later")
		a.wantServed(g, "'*'", 0)
		a.wantReadable("lookups")

		file := a.write(fmt.Sprintf("upstream: {bootstrap_servers: [%q], command_config: %q}\nmonitor: {}\n", a.address(), a.write(propertiesOf("lookups"))))
		deny := teamACL(kmsg.ACLResourceTypeTopic, "*", kadm.ACLPatternLiteral, "*")
		deny.Permission = kmsg.ACLPermissionTypeDeny
		deny.Host = "10.0.0.0/8"
		a.createACL(deny)
		a.pasteOnce(file)
		deny.Host = "127.0.0.0/8"
		a.createACL(deny)
		a.awaitCheck(file, 2, "no ALLOW ACL overrides DENY User:* from 127.0.0.0/8")
		a.deleteACL(deny)
		a.awaitCheck(file, 0, "OK")
	})
	stand.Subtest(a, "a leader move", func(a *advised) { a.moveLeader(copies) })
}

// moveLeader runs the commands that offsets prints for a copy that hangs.
func (a *advised) moveLeader(copies *cluster.Copies) {
	const topic = "hung"
	g := a.serve("mover", "monitor: {topics: [hung]}")
	a.Must(copies.Set(topic, 0, cluster.Hang()))
	client := a.clientOf(aclAdmin)
	configs := map[string]string{"remote.storage.enable": "true", "segment.ms": "1000"}
	a.Must(cluster.Create(a.Ctx, client, cluster.Topic{Name: topic, Replicas: [][]int32{{nodeID, 2}}, Configs: configs}))
	for _, age := range []time.Duration{time.Minute, 0} { // The second record closes the segment of the first.
		a.Must(client.ProduceSync(a.Ctx, &kgo.Record{Topic: topic, Timestamp: time.Now().Add(-age)}).FirstErr())
	}
	a.pasteOnce(g.ConfigPath())

	verdict := "tiergate offsets " + g.ConfigPath() + " --check --topic hung --overdue-after 30s"
	var out string
	a.Await("a copy that hangs", func(context.Context) error {
		out = a.Try(verdict).Stdout
		return failUnless(strings.Contains(out, "This moves the leader"))
	})
	wantIn(a.T, out, "Put it into admin.properties")
	move := regexp.MustCompile(`kafka-topics\.sh .*`).FindString(out)
	if refused := a.Try(strings.ReplaceAll(move, "admin.properties", a.write(propertiesOf("mover")))); refused.ExitCode == 0 {
		a.T.Error("the gateway's login can move a leader")
	}
	a.WantExit(0, move)
	a.Await("uploads that are on time", func(context.Context) error { return failUnless(a.Try(verdict).ExitCode == 0) })
}

// TestAdviceOnALargeCluster runs init and serve before any ACL exists, as the README does.
func TestAdviceOnALargeCluster(t *testing.T) {
	stand.Tier(t, stand.Suite)
	t.Parallel()
	const partitions = 2117
	a := newAdvised(t, kafka.Options{
		Version: kafka.Kafka41, HeapMiB: 768, Nodes: []kafka.NodeOptions{{NodeID: nodeID}},
		Properties: map[string]string{"remote.log.manager.task.interval.ms": "30000"}, // Kafka's default
	})
	a.Must(a.cluster.CreateTopic(a.Ctx, "large", partitions, 1, map[string]string{"remote.storage.enable": "true", "segment.index.bytes": "4096"}))
	ports, err := kafka.FreePorts(10)
	a.Must(err)
	written := a.Tiergate("init", "-b", a.address(), "--command-config", a.write(propertiesOf(a.addUser(serviceUser))), "--port", fmt.Sprint(ports[0]))
	file := regexp.MustCompile(`(?m)^admin:\n.*\n`).ReplaceAllString(written.Stdout, "") // The stand chooses that port.
	g := gateway{startGate(t, a.Ctx, file), kafka.Loopback(ports[0])}
	a.Await("a page that asks for ACLs", func(ctx context.Context) error {
		page, _ := g.Get(ctx, "/status")
		return failUnless(strings.Contains(page, "ACLs may hide topics from the monitor: "))
	})

	a.pasteOnce(g.ConfigPath())
	pasted := time.Now()
	rounds := func(ctx context.Context) float64 {
		n, _ := g.Metric(ctx, "tiergate_monitor_rounds_total")
		return n
	}
	before := rounds(a.Ctx)
	a.Await("a page that asks for no ACL", g.askedFor)
	if n := rounds(a.Ctx) - before; n > 2 { // One may have been under way.
		t.Errorf("the page has asked for ACLs for %v more rounds", n)
	}
	t.Logf("the page asks for no ACL after %v", time.Since(pasted))
	a.wantServed(g, "large", partitions)

	limited := a.write(strings.Replace(file, "monitor: {series: topic}", "monitor: {}", 1))
	wantIn(t, a.WantExit(2, "tiergate check "+limited), "PROBLEM: the upload monitor leaves out 117 of 2,117 partitions")
}

// TestAdviceWithoutACLs has a stand-in for the authorizer of Open Policy Agent.
func TestAdviceWithoutACLs(t *testing.T) {
	stand.Tier(t, stand.Suite)
	t.Parallel()
	ctx, dir := realBrokers(t), t.TempDir()
	classPath := jars(t, ctx, kafka.Kafka41).ClassPath()
	if out, err := exec.CommandContext(ctx, "javac", "-proc:none", "-cp", classPath, "-d", dir, "testdata/Policy.java").CombinedOutput(); err != nil {
		t.Fatalf("javac: %v\n%s", err, out)
	}
	policy := filepath.Join(dir, "policy")
	allow := func(rules ...string) {
		var text []byte
		for _, rule := range rules {
			text = fmt.Appendln(text, serviceUser, rule)
		}
		must(t, renameio.WriteFile(policy, text, 0o600))
	}
	allow()
	a := newAdvised(t, kafka.Options{
		Version: kafka.Kafka41, JVM: []string{"-cp", classPath + string(os.PathListSeparator) + dir, "-Dpolicy.file=" + policy},
		// The tool that formats the broker cannot load the class.
		Nodes: []kafka.NodeOptions{{NodeID: nodeID, Prefix: []string{"sh", "-c", `exec "$@" --override authorizer.class.name=Policy`, "sh"}}},
	})
	a.createTiered("orders")
	g := a.serve(serviceUser, "")

	out := a.WantExit(2, "tiergate check "+g.ConfigPath())
	const onTopics = "DESCRIBE on all topics, DESCRIBE_CONFIGS on all topics"
	wantIn(t, out, "If the commands fail with UnknownServerException", "allow the same operations in its policy")
	wantIn(t, a.WantExit(1, grantsIn(out)[0]), "UnknownServerException")

	allow("DESCRIBE CLUSTER", "DESCRIBE_CONFIGS CLUSTER")
	a.awaitCheck(g.ConfigPath(), 2, "Policy does not support ACLs. Let its policy allow this for User:tiergate: "+onTopics+".")
	allow("DESCRIBE CLUSTER", "DESCRIBE_CONFIGS CLUSTER", "DESCRIBE TOPIC", "DESCRIBE_CONFIGS TOPIC")
	a.awaitCheck(g.ConfigPath(), 0, "OK")
	a.wantServed(g, "orders", 0)
}
