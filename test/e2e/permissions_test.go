// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"encoding/json"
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

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/logstates"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
	"tiergate/upstream/lookup"
)

const (
	uploadedState = "uploaded, all still local"
	localState    = "tiered, only the active segment"
)

// TestMissingPermissions grants tiergate's user one ACL after the other. Until it has all, -6 is an error wherever it depends
// on a missing one, and the log, check and the status page name that ACL. Nothing is restarted.
func TestMissingPermissions(t *testing.T) {
	stand.Tier(t, stand.Suite)
	t.Parallel()
	for _, version := range []string{kafka.Kafka38, kafka.Kafka41} {
		t.Run(version, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(realBrokers(t), 4*time.Minute)
			defer cancel()
			s := newSecured(t, ctx, version, withoutGSSAPI)
			g := s.guard(t, ctx, side{listener: saslListener, mode: "auto", user: serviceWithoutConfigs})
			conn := dial(t, ctx, g.node)
			_, err := conn.Authenticate(ctx, kafka.SASLHandshakeV1, mechanisms(alice, passwordOf(alice))[1])
			must(t, err)
			disk, err := s.logIn(t, uploadedState).Disk()
			must(t, err)
			uploaded, unknown := fmt.Sprint(disk.HighestUploaded()+1), kerr.UnknownServerError.Message

			if version == kafka.Kafka38 {
				s.awaitPending(t, ctx, conn, unknown, unknown, unknown)
			} else {
				s.awaitPending(t, ctx, conn, uploaded, unknown, unknown)
			}
			g.wantRemedy(t, ctx, "DESCRIBE_CONFIGS on the topics")
			s.wantNoRetries(t, ctx, g)
			denied := s.denials(t, codec.RemoteLogMetadata)
			must(t, security.Allow(ctx, s.cluster, serviceWithoutConfigs, openPrefix, kadm.OpDescribe, kadm.OpDescribeConfigs))

			if version == kafka.Kafka38 {
				s.awaitPending(t, ctx, conn, unknown, unknown, "-1")
				must(t, kafka.Poll(ctx, "three readings", func(ctx context.Context) error {
					s.awaitPending(t, ctx, conn, unknown, unknown, "-1")
					return failUnless(g.counter(t, ctx, "tiergate_upstream_tiered_reader_restarts_total", "") >= 3)
				}))
				if n := s.denials(t, codec.RemoteLogMetadata) - denied; n != 1 {
					t.Errorf("the broker has logged %d denials for the metadata topic, want 1", n)
				}
				g.wantRemedy(t, ctx, "grant READ on the topic")
				must(t, security.Allow(ctx, s.cluster, serviceWithoutConfigs, codec.RemoteLogMetadata, kadm.OpRead))
			}

			s.awaitPending(t, ctx, conn, uploaded, "0", "-1")
			if out, err := exec.CommandContext(ctx, stand.Binary(), "check", g.ConfigPath()).CombinedOutput(); err != nil {
				t.Errorf("check with all ACLs: %v\n%s", err, out)
			}
			must(t, kafka.Poll(ctx, "a page without problems", func(ctx context.Context) error {
				page, err := g.Get(ctx, "/status")
				return failUnless(err == nil && strings.Contains(page, "No problem found"))
			}))
		})
	}
}

func (s *secured) logIn(t *testing.T, state string) logstates.StateLog {
	t.Helper()
	i := slices.IndexFunc(s.logs, func(l logstates.StateLog) bool { return l.State.Name == state })
	if i < 0 {
		t.Fatalf("no log is in the state %q", state)
	}
	return s.logs[i]
}

// wantNoRetries expects that Java and librdkafka report the error after one request.
func (s *secured) wantNoRetries(t *testing.T, ctx context.Context, g *guard) {
	t.Helper()
	failures := func() int {
		return g.counter(t, ctx, "tiergate_pending_upload_partitions_total", `outcome="none_unknown_remote_storage"`)
	}
	topic, before := s.logIn(t, localState).Topic, failures()

	properties := filepath.Join(t.TempDir(), "client.properties")
	must(t, os.WriteFile(properties, fmt.Appendf(nil, `security.protocol=SASL_PLAINTEXT
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;
`, alice, passwordOf(alice)), 0o600))
	java, err := jars(t, ctx, kafka.Kafka43).Run(ctx, kafka.Tool{Class: getOffsetShell, Args: []string{
		"--bootstrap-server", g.bootstrap, "--command-config", properties, "--topic", topic, "--time", "earliest-pending-upload",
	}})
	must(t, err)
	if java.Stdout != "" || !strings.Contains(java.Stderr, "UnknownServerException") {
		t.Errorf("Java: %v\nwant UnknownServerException", java)
	}

	out, err := exec.CommandContext(ctx, "kcat", "-b", g.bootstrap, "-Q", "-t", topic+":0:-6", "-X", "security.protocol=SASL_PLAINTEXT",
		"-X", "sasl.mechanism=PLAIN", "-X", "sasl.username="+alice, "-X", "sasl.password="+passwordOf(alice)).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "Unknown broker error") {
		t.Errorf("kcat: %v: %s\nwant an unknown broker error", err, out)
	}

	must(t, kafka.Poll(ctx, "the metrics", func(context.Context) error { return failUnless(failures() >= before+2) }))
	if n := failures() - before; n != 2 {
		t.Errorf("the two clients have sent %v requests, want 2", n)
	}
}

// denials counts the broker's log lines about denied requests for a topic.
func (s *secured) denials(t *testing.T, topic string) int {
	t.Helper()
	log, err := os.ReadFile(s.cluster.Node(nodeID).LogPath())
	must(t, err)
	return strings.Count(string(log), "resource = Topic:LITERAL:"+topic)
}

func failUnless(done bool) error {
	if !done {
		return errors.New("not yet")
	}
	return nil
}

// awaitPending waits until -6 has these offsets or errors, in one response, at the version of kcat. They are those of a log
// with uploads, a tiered one without, and one that is not tiered. No other offset may come meanwhile.
func (s *secured) awaitPending(t *testing.T, ctx context.Context, conn *kafka.Conn, uploaded, local, plain string) {
	t.Helper()
	wanted := map[string]string{uploadedState: uploaded, localState: local, logstates.NotTiered: plain}
	var all []want
	for _, l := range s.logs {
		all = append(all, pending(l.Topic))
	}
	must(t, kafka.Poll(ctx, "-6", func(ctx context.Context) error {
		resp, err := conn.Request(ctx, listOffsets(2, consumer, readUncommitted, all...))
		must(t, err)
		for _, r := range results(resp.(*kmsg.ListOffsetsResponse)) {
			state, got := s.log(t, r.topic).State.Name, fmt.Sprint(r.position.Offset)
			if r.errorCode != 0 {
				got = kerr.TypedErrorForCode(r.errorCode).Message
			}
			switch {
			case got == wanted[state]:
			case r.errorCode == 0:
				t.Fatalf("%s: the offset %s, want %s", state, got, wanted[state])
			default:
				err = fmt.Errorf("%s: %s, want %s", state, got, wanted[state])
			}
		}
		return err
	}))
}

// wantRemedy expects a remedy in the log, and as a problem in check and on the status page. tiergate stays ready.
func (g *guard) wantRemedy(t *testing.T, ctx context.Context, remedy string) {
	t.Helper()
	check := exec.CommandContext(ctx, stand.Binary(), "check", g.ConfigPath())
	out, _ := check.CombinedOutput()
	_, problems, _ := strings.Cut(string(out), "PROBLEM: ")
	if check.ProcessState.ExitCode() != 2 || !strings.Contains(problems, remedy) {
		t.Errorf("check exits with %d, want 2 and %q:\n%s", check.ProcessState.ExitCode(), remedy, out)
	}
	must(t, kafka.Poll(ctx, remedy+" in the log and on the page", func(ctx context.Context) error {
		page, err := g.Get(ctx, "/status")
		headline, _, _ := strings.Cut(page, "</section>")
		return failUnless(err == nil && strings.Contains(headline, remedy) && strings.Contains(g.LogTail(), remedy))
	}))
	_, err := g.Get(ctx, "/readyz")
	must(t, err)
}

// TestPrintedACLs runs the commands that check prints with Kafka's own tool. The broker then shows that the ACLs suffice,
// and that it denies a request of tiergate without each of them.
func TestPrintedACLs(t *testing.T) {
	stand.Tier(t, stand.Release)
	t.Parallel()
	t.Run(kafka.Kafka41, func(t *testing.T) { testPrintedACLs(t, kafka.Kafka41) })
	t.Run(kafka.Kafka38, func(t *testing.T) {
		stand.Tier(t, stand.Suite)
		testPrintedACLs(t, kafka.Kafka38)
	})
}

// TestPrintedACLsOnAnOpenCluster has allow.everyone.if.no.acl.found, where an ACL for all topics would lock the other users out.
// The broker also has delegation tokens, and the request for the principal must not create one.
func TestPrintedACLsOnAnOpenCluster(t *testing.T) {
	stand.Tier(t, stand.Suite)
	t.Parallel()
	for _, version := range []string{kafka.Kafka38, kafka.Kafka41} {
		t.Run(version, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(realBrokers(t), 4*time.Minute)
			defer cancel()
			properties := security.AuthorizerProperties()
			maps.Copy(properties, security.SASLProperties(saslListener, nil, 0))
			properties["allow.everyone.if.no.acl.found"] = "true"
			properties["delegation.token.secret.key"] = "secret"
			a := newACLStand(t, ctx, version, &secured{dir: t.TempDir(), cluster: stand.Brokers(t, kafka.Options{
				Version: version, Logger: progress(), Properties: properties,
				Nodes: []kafka.NodeOptions{{NodeID: nodeID, Listeners: []kafka.Listener{{Name: saslListener, Protocol: "SASL_PLAINTEXT"}}}},
			})})
			_, err := a.cluster.Admin().CreateTopic(ctx, 1, 1, nil, "guarded")
			a.Must(err)
			a.Must(security.Allow(ctx, a.cluster, alice, "guarded", kadm.OpRead))
			user := a.addUser(serviceUser) // The broker applies metadata in order, so it now has the ACL too.

			file := a.fileOf(side{listener: saslListener, mode: "auto", user: user})
			acls := a.check(file).Clusters[0].ACLs
			if len(acls.Commands) != 1 || !strings.HasSuffix(acls.Commands[0], "User:tiergate --operation Describe --operation DescribeConfigs --topic guarded --resource-pattern-type prefixed") || len(acls.Cautions) > 0 {
				t.Fatalf("got %+v, want one command for the one prefix, and the broker's own principal", acls)
			}
			a.WantExit(0, acls.Commands[0])
			a.Await("no missing ACL", func(context.Context) error { return failUnless(len(a.check(file).missing()) == 0) })

			admin := kadm.NewClient(a.clientOf(user))
			own, err := admin.CreateDelegationToken(ctx, kadm.CreateDelegationToken{})
			a.Must(err)
			a.Await("only the test's own token", func(ctx context.Context) error {
				tokens, err := admin.DescribeDelegationTokens(ctx)
				return failUnless(err == nil && len(tokens) == 1 && tokens[0].TokenID == own.TokenID)
			})
		})
	}
}

// aclStand is a secured broker and an administrator's shell.
type aclStand struct {
	*secured
	stand.Base
}

const (
	aclAdmin        = "admin"
	openTransaction = "open-transaction"
)

func newACLStand(t *testing.T, ctx context.Context, version string, s *secured) *aclStand {
	a := &aclStand{s, stand.Base{T: t, Ctx: ctx, Timeout: time.Minute}}
	if version == kafka.Kafka38 { // Its tools cannot log in on Java 25, where Subject.getSubject always fails.
		version = kafka.Kafka41
	}
	a.InstallCommands(jars(t, ctx, version), t.TempDir())
	a.Must(os.WriteFile(filepath.Join(a.Commands, "admin.properties"), []byte(propertiesOf(a.addUser(aclAdmin))), 0o600))
	return a
}

func testPrintedACLs(t *testing.T, version string) {
	ctx, cancel := context.WithTimeout(realBrokers(t), 8*time.Minute)
	defer cancel()
	a := newACLStand(t, ctx, version, newSecured(t, ctx, version, withGSSAPI))
	a.Must(security.AllowCluster(ctx, a.cluster, aclAdmin, kadm.OpAlter))
	a.beginTransaction()

	const metadata, cluster = "TOPIC " + codec.RemoteLogMetadata, "CLUSTER kafka-cluster"
	stand.Subtest(a, "no ACL", func(a *aclStand) {
		on := side{listener: saslListener, mode: "auto", user: a.addUser("everything"), more: "monitor: {interval: 1s}\n"}
		file := a.fileOf(on)
		a.paste(file, on.user)
		a.wantMonitored(on)
		a.wantOnlyNeeded(file, on.user, "DESCRIBE "+cluster, "DESCRIBE TRANSACTIONAL_ID *",
			"DESCRIBE_CONFIGS "+cluster, "DESCRIBE_CONFIGS TOPIC *", "READ TOPIC *")
		a.wantDenyNamed(file, on.user)
	})
	stand.Subtest(a, "ACLs on one topic, and a monitor for a prefix", func(a *aclStand) {
		user := a.addUser("prefix")
		a.Must(security.Allow(ctx, a.cluster, user, a.topicIn(uploadedState), kadm.OpRead, kadm.OpDescribeConfigs))
		file := a.write(fmt.Sprintf("upstream: {bootstrap_servers: [%q], sasl: {mechanism: SCRAM-SHA-256, username: %s, password_file: %q}}\n"+
			"monitor: {topics: [%q]}\n", a.cluster.Node(nodeID).ListenerAddress(saslListener), user, a.file(user), openPrefix+"*"))
		a.paste(file, user)
		a.revoke(user, a.topicIn(uploadedState), kadm.OpRead, kadm.OpDescribeConfigs)
		a.wantOnlyNeeded(file, user, "DESCRIBE "+cluster, "DESCRIBE TRANSACTIONAL_ID *", "DESCRIBE_CONFIGS "+cluster,
			"DESCRIBE_CONFIGS "+metadata, "DESCRIBE_CONFIGS TOPIC "+openPrefix, "READ "+metadata, "READ TOPIC "+openPrefix)
	})
	stand.Subtest(a, "only -6", func(a *aclStand) {
		on := side{listener: saslListener, mode: "auto", user: a.addUser("lookups")}
		file := a.fileOf(on)
		a.paste(file, on.user)
		g := a.guard(a.test(), ctx, on)
		a.wantPending(g)
		a.WantExit(0, "tiergate check "+g.ConfigPath()+" --through "+g.bootstrap)
		want := []string{"DESCRIBE " + cluster, "DESCRIBE_CONFIGS " + cluster, "DESCRIBE TOPIC *", "DESCRIBE_CONFIGS TOPIC *"}
		if version == kafka.Kafka38 {
			want = append(want, "READ "+metadata)
		}
		a.wantOnlyNeeded(file, on.user, want...)
	})
	stand.Subtest(a, "principals", (*aclStand).wantPrincipals)
	if version != kafka.Kafka38 { // There, offsets needs a gateway.
		stand.Subtest(a, "roles of the manual", (*aclStand).wantRoles)
	}
	stand.Subtest(a, "super user", func(a *aclStand) {
		out := a.Tiergate("check", a.write(fmt.Sprintf("upstream: {bootstrap_servers: [%q]}\nmonitor: {}\n", a.cluster.BootstrapServers()[0])))
		if out.ExitCode != 0 || strings.Contains(out.Stdout, "ACL") || strings.Contains(out.Stdout, "note:") {
			a.T.Errorf("%v\nwant nothing about ACLs", out)
		}
	})
}

func (a *aclStand) addUser(name string) string {
	a.Must(security.AddScramUser(a.Ctx, a.cluster, name, passwordOf(name)))
	a.Must(os.WriteFile(a.file(name), []byte(passwordOf(name)), 0o600))
	a.Await("the user "+name, func(ctx context.Context) error { return a.clientOf(name).Ping(ctx) })
	return name
}

func (a *aclStand) clientOf(user string) *kgo.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(a.cluster.Node(nodeID).ListenerAddress(saslListener)),
		kgo.SASL(scram.Auth{User: user, Pass: passwordOf(user)}.AsSha512Mechanism()))
	a.Must(err)
	a.T.Cleanup(client.Close)
	return client
}

// beginTransaction leaves a transaction open, in a topic without remote storage.
func (a *aclStand) beginTransaction() {
	client, err := kgo.NewClient(kgo.SeedBrokers(a.cluster.BootstrapServers()...), kgo.TransactionalID(openTransaction), kgo.TransactionTimeout(10*time.Minute))
	a.Must(err)
	a.T.Cleanup(client.Close)
	a.Must(client.BeginTransaction())
	a.Must(client.ProduceSync(a.Ctx, &kgo.Record{Topic: a.topicIn(logstates.NotTiered)}).FirstErr())
}

func (a *aclStand) topicIn(state string) string { return a.logIn(a.test(), state).Topic }

func (a *aclStand) test() *testing.T { return a.T.(*testing.T) }

func (a *aclStand) write(text string) string {
	file := filepath.Join(a.T.TempDir(), "file")
	a.Must(os.WriteFile(file, []byte(text), 0o600))
	return file
}

func (a *aclStand) fileOf(on side) string {
	yaml, _, _ := a.config(a.test(), on)
	return a.write(yaml)
}

// checked is a part of the output of check --json.
type checked struct {
	OK              bool
	Problems, Notes []string
	Clusters        []struct {
		ACLs struct {
			Principal          string
			Commands, Cautions []string
			Missing            []struct {
				Operation string
				Type      string `json:"resource_type"`
				Name      string `json:"resource_name"`
			}
		}
	}
}

func (c checked) missing() (acls []string) {
	for _, m := range c.Clusters[0].ACLs.Missing {
		acls = append(acls, m.Operation+" "+m.Type+" "+m.Name)
	}
	return acls
}

func (a *aclStand) check(args ...string) (c checked) {
	out := a.Tiergate(append([]string{"check", "--json"}, args...)...)
	if err := json.Unmarshal([]byte(out.Stdout), &c); err != nil || len(c.Clusters) != 1 {
		a.T.Fatalf("%v: %v", err, out)
	}
	return c
}

// awaitClean waits because a broker applies an ACL after the controller has confirmed it.
func (a *aclStand) awaitClean(file string) {
	a.Await("a check without problems and notes", func(context.Context) error {
		if c := a.check(file); !c.OK || len(c.Notes) > 0 || len(c.missing()) > 0 {
			return fmt.Errorf("%+v", c)
		}
		return nil
	})
}

// paste runs the printed commands once.
func (a *aclStand) paste(file, user string) {
	out := a.WantExit(2, "tiergate check "+file)
	commands := grantsIn(out)
	if acls := a.check(file).Clusters[0].ACLs; !slices.Equal(acls.Commands, commands) || acls.Principal != "User:"+user {
		a.T.Fatalf("the JSON has %+v, want the same commands for %s", acls, user)
	}
	a.WantExit(0, strings.Join(commands, " && "))
	a.awaitClean(file)
}

func (a *aclStand) wantPending(g *guard) {
	conn := dial(a.test(), a.Ctx, g.node)
	_, err := conn.Authenticate(a.Ctx, kafka.SASLHandshakeV1, mechanisms(alice, passwordOf(alice))[1])
	a.Must(err)
	disk, err := a.logIn(a.test(), uploadedState).Disk()
	a.Must(err)
	a.awaitPending(a.test(), a.Ctx, conn, fmt.Sprint(disk.HighestUploaded()+1), "0", "-1")
}

func (a *aclStand) wantMonitored(on side) {
	g := a.guard(a.test(), a.Ctx, on)
	a.wantPending(g)
	a.Await("a verdict on both tiered topics, and a page that asks for no ACL", func(ctx context.Context) error {
		page, err := g.Get(ctx, "/status")
		if err != nil || strings.Contains(page, "DESCRIBE") || strings.Contains(page, "ACLs may") {
			return fmt.Errorf("%w\n%s", err, page)
		}
		onTime, _ := g.Metric(ctx, "tiergate_monitor_partition_states", `state="on_time"`) // The first round creates the series.
		intact, _ := g.Metric(ctx, "tiergate_monitor_replicas", `state="intact"`)
		return failUnless(onTime == 2 && intact == 2)
	})
	if log := g.LogTail(); strings.Contains(log, "grant") || strings.Contains(log, "DESCRIBE") {
		a.T.Errorf("the log asks for an ACL:\n%s", log)
	}
}

// revoke returns once the broker lists none of the ACLs. It applies their deletion after the controller has confirmed it.
func (a *aclStand) revoke(user, topic string, operations ...kadm.ACLOperation) {
	a.Must(security.Revoke(a.Ctx, a.cluster, user, topic, operations...))
	a.Await("the deletion of the ACLs for "+topic, func(context.Context) error {
		return failUnless(!slices.ContainsFunc(a.aclsOf(user), func(acl kadm.DescribedACL) bool { return acl.Name == topic }))
	})
}

func (a *aclStand) aclsOf(user string) []kadm.DescribedACL {
	filter := kadm.NewACLs().Allow("User:" + user).AllowHosts().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations(kadm.OpAny)
	described, err := a.cluster.Admin().DescribeACLs(a.Ctx, filter)
	a.Must(err)
	return described[0].Described
}

// wantOnlyNeeded takes each of a user's ACLs away in turn. The broker must then deny the request for which it was granted,
// and check must print that ACL and no other.
func (a *aclStand) wantOnlyNeeded(file, user string, want ...string) {
	client := a.clientOf(user)
	var got []string
	for _, acl := range a.aclsOf(user) {
		name := fmt.Sprintf("%v %v %s", acl.Operation, acl.Type, acl.Name)
		got = append(got, name)
		isDenied := func(ctx context.Context) bool { return a.isDenied(ctx, client, acl) }
		a.Await("the request that needs "+name, func(ctx context.Context) error { return failUnless(!isDenied(ctx)) })

		a.deleteACL(acl)
		a.Await("a denial without "+name, func(ctx context.Context) error { return failUnless(isDenied(ctx)) })
		if missing := a.check(file).missing(); !slices.Equal(missing, []string{name}) {
			a.T.Errorf("without %s, check prints %q", name, missing)
		}
		a.createACL(acl)
		a.Await(name, func(ctx context.Context) error { return failUnless(!isDenied(ctx)) })
	}
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		a.T.Errorf("the broker has the ACLs %q, want %q", got, want)
	}
}

// isDenied sends a request of tiergate that needs an ACL.
func (a *aclStand) isDenied(ctx context.Context, client *kgo.Client, acl kadm.DescribedACL) bool {
	topic := a.topicIn(localState)
	if acl.Name == codec.RemoteLogMetadata {
		topic = acl.Name
	}
	broker, first := client.Broker(nodeID), []lookup.Partition{{Topic: topic}}
	var err error
	switch {
	case acl.Type == kmsg.ACLResourceTypeTransactionalId:
		all, err := a.cluster.Admin().DescribeTransactions(ctx, openTransaction)
		a.Must(err)
		return len(lookup.OpenTransactions(ctx, client, []int64{all[openTransaction].ProducerID})) == 0
	case acl.Type == kmsg.ACLResourceTypeCluster && acl.Operation == kadm.OpDescribe:
		_, err = lookup.LogDirs(ctx, broker, nil)
	case acl.Type == kmsg.ACLResourceTypeCluster:
		resp, failed := lookup.ConfigsRequest(kmsg.ConfigResourceTypeBroker, []string{fmt.Sprint(nodeID)}).RequestWith(ctx, broker)
		a.Must(failed)
		err = kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	case acl.Operation == kadm.OpDescribeConfigs:
		configs, _ := lookup.TopicConfigs(ctx, broker, []string{topic})
		err = configs[topic].Err
	case acl.Operation == kadm.OpDescribe:
		resp, failed := lookup.Metadata(ctx, broker, []string{topic})
		a.Must(failed)
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	default:
		topics, failed := a.cluster.Admin().ListTopicsWithInternal(ctx, topic)
		a.Must(failed)
		_, err = lookup.FetchOneBatch(ctx, broker, topics[topic].ID, lookup.Rows(first, 0)[0])
	}
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed)
}

func (a *aclStand) createACL(acl kadm.DescribedACL) {
	req := kmsg.NewPtrCreateACLsRequest()
	req.Creations = []kmsg.CreateACLsRequestCreation{{
		ResourceType: acl.Type, ResourceName: acl.Name, ResourcePatternType: acl.Pattern,
		Principal: acl.Principal, Host: acl.Host, Operation: acl.Operation, PermissionType: acl.Permission,
	}}
	resp, err := req.RequestWith(a.Ctx, a.clientOf(aclAdmin))
	a.Must(err)
	a.Must(kerr.ErrorForCode(resp.Results[0].ErrorCode))
}

func (a *aclStand) deleteACL(acl kadm.DescribedACL) {
	req := kmsg.NewPtrDeleteACLsRequest()
	req.Filters = []kmsg.DeleteACLsRequestFilter{{
		ResourceType: acl.Type, ResourceName: &acl.Name, ResourcePatternType: acl.Pattern,
		Principal: &acl.Principal, Host: &acl.Host, Operation: acl.Operation, PermissionType: acl.Permission,
	}}
	resp, err := req.RequestWith(a.Ctx, a.clientOf(aclAdmin))
	a.Must(err)
	a.Must(kerr.ErrorForCode(resp.Results[0].ErrorCode))
}

// wantDenyNamed hides a topic from a user who has all ACLs.
func (a *aclStand) wantDenyNamed(file, user string) {
	deny := kadm.DescribedACL{
		Principal: "User:" + user, Host: "*", Type: kmsg.ACLResourceTypeTopic, Name: a.topicIn(localState),
		Pattern: kadm.ACLPatternLiteral, Operation: kadm.OpAll, Permission: kmsg.ACLPermissionTypeDeny,
	}
	a.createACL(deny)
	a.Await("the DENY ACL as a problem, without a command", func(context.Context) error {
		c := a.check(file)
		if !strings.Contains(strings.Join(c.Problems, "\n"), "no ALLOW ACL overrides DENY User:"+user) || len(c.missing()) > 0 {
			return fmt.Errorf("%+v", c)
		}
		return nil
	})
	a.Try("tiergate check " + file)
	a.deleteACL(deny)
	a.awaitClean(file)
}

// wantPrincipals uses logins whose principal is not in the configuration. The broker's default rule removes the realm of Kerberos.
func (a *aclStand) wantPrincipals() {
	token, err := a.issuer.token("subject-of-the-token")
	a.Must(err)
	trust := fmt.Sprintf("ca_file: %q", a.file("ca.pem"))
	krb5 := strings.TrimPrefix(a.kdc.JVM()[0], "-Djava.security.krb5.conf=")
	keytab := regexp.MustCompile(`keyTab="(.*?)" .*principal="(.*?)"`).FindStringSubmatch(a.kdc.JAAS(alice))
	for _, c := range []struct{ listener, keys, want string }{
		{saslListener, fmt.Sprintf("sasl: {mechanism: PLAIN, username: alice, password_file: %q}", a.write(passwordOf(alice))), alice},
		{mutualListener, fmt.Sprintf("tls: {%s, cert_file: %q, key_file: %q}", trust, a.file("gate.pem"), a.file("gate.key")), "CN=" + serviceUser},
		{tokenListener, fmt.Sprintf("tls: {%s}, sasl: {mechanism: OAUTHBEARER, token_file: %q}", trust, a.write(token)), "subject-of-the-token"},
		{saslListener, fmt.Sprintf("sasl: {mechanism: GSSAPI, username: %q, keytab_file: %q, krb5_conf_file: %q}", keytab[2], keytab[1], krb5), alice},
	} {
		got := a.check(a.write(fmt.Sprintf("upstream: {bootstrap_servers: [%q], %s}\nmonitor: {}\n", a.cluster.Node(nodeID).ListenerAddress(c.listener), c.keys)))
		if got.Clusters[0].ACLs.Principal != "User:"+c.want {
			a.T.Errorf("%s: got %+v, want User:%s", c.keys, got, c.want)
		}
	}
}

// wantRoles runs the commands of docs/security.md, and then the commands that the roles are for.
func (a *aclStand) wantRoles() {
	stand.Tier(a.T, stand.Suite)
	address := a.cluster.Node(nodeID).ListenerAddress(saslListener)
	a.grantRoles(address)

	for _, c := range []struct{ user, command string }{{"viewer", "offsets"}, {"operator", "offsets --check"}, {"operator", "replicas --read"}} {
		out := a.WantExit(0, fmt.Sprintf("tiergate %s -b %s --command-config %s", c.command, address, c.user+".properties"))
		if c.user == "operator" && (strings.Contains(out, "DESCRIBE") || strings.Contains(out, "READ on")) {
			a.T.Errorf("%s asks for an ACL", c.command)
		}
	}
}

// grantRoles runs the commands of docs/security.md for a viewer and an operator, and pastes what they print.
func (a *aclStand) grantRoles(address string) {
	page, err := os.ReadFile("../../docs/security.md")
	a.Must(err)
	for _, user := range []string{"viewer", "operator"} {
		a.Must(os.WriteFile(filepath.Join(a.Commands, user+".properties"), []byte(propertiesOf(a.addUser(user))), 0o600))
		lines := regexp.MustCompile(`(?m)^tiergate init .* ` + user + `\.properties .*\n.*`).Find(page)
		command := strings.ReplaceAll(string(lines), "kafka-0:9094", address)
		a.WantExit(0, strings.Join(grantsIn(a.WantExit(2, command)), " && "))
		a.Await("the ACLs of "+user, func(context.Context) error {
			out := a.Shell(command)
			return failUnless(out.ExitCode == 0 && len(grantsIn(out.Stdout)) == 0)
		})
	}
}

// grantsIn returns the commands in the output of check.
func grantsIn(out string) []string {
	return regexp.MustCompile(`kafka-acls\.sh --bootstrap-server .*`).FindAllString(out, -1)
}

func propertiesOf(user string) string {
	return fmt.Sprintf(`security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;
`, user, passwordOf(user))
}
