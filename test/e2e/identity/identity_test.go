// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

func TestMain(m *testing.M) { os.Exit(stand.Main(m, []string{kafka.Kafka41})) }

const (
	clientListener = "CLIENTS"
	readTopic      = "orders-read"
	writtenTopic   = "orders-written"
	sharedTopic    = "shared"
	// uploaded is how many records of readTopic are in remote storage. One more is not.
	uploaded = 3
	// patientLimits keep a slow broker from looking like a refusal.
	patientLimits = "limits: {dial_timeout: 2m, handshake_timeout: 2m, remote_storage_timeout: 2m, lookup_timeout: 2m}\n"
)

// lab is two brokers of Kafka 4.1 with ACLs, and ssl.client.auth=required for clients and for followers.
type lab struct {
	*replication.Cluster
	*certificates
}

func TestClientIdentities(t *testing.T) {
	stand.Tier(t, stand.Release)
	stand.NeedBrokers(t)
	c := launch(t)
	c.fill(t)
	direct := c.directOutcomes(t)
	allowed := fmt.Sprintf("allowed_subjects: ['%s', 'CN=app-*,O=example']", aliceSubject)
	t.Run("issued", func(t *testing.T) { c.compare(t, direct, allowed+", "+c.issuer("issuer.pem")) })
	t.Run("supplied", func(t *testing.T) {
		c.compare(t, direct, fmt.Sprintf("%s, certificates: [{cert_file: %q}, {cert_file: %q}]", allowed, c.file("supplied-alice.pem"), c.file("supplied-bob.pem")))
	})
	t.Run("name constraint", c.nameConstraint)
	t.Run("untrusted issuer", c.untrustedIssuer)
	t.Run("host name", c.hostName)
	t.Run("shared identity", c.sharedIdentity)
	t.Run("follower", c.follower)
}

func launch(t *testing.T) lab {
	t.Helper()
	c := lab{certificates: newCertificates(t)}
	properties := security.AuthorizerProperties()
	properties["super.users"] += ";User:" + brokerSubject
	for listener, keystore := range map[string]string{replication.Listener: "broker.pem", clientListener: "common-name-only.pem"} {
		maps.Copy(properties, security.TLSProperties(listener, c.file(keystore), c.file("trusted.pem"), security.ClientCertificatesRequired))
	}
	c.Cluster = value(replication.Launch(t.Context(), replication.Options{
		Version: kafka.Kafka41, Binary: stand.Binary(), Mode: replication.Always, Protocol: "SSL", Properties: properties,
		// The service client of each tiergate reaches the other broker through that one's tiergate.
		UpstreamYAML: c.upstreamTLS(fmt.Sprintf("client_identity: {allowed_subjects: [%q, %q], %s}", brokerSubject, tiergateSubject, c.issuer("issuer.pem"))),
		ListenerYAML: c.listenerTLS(), YAML: patientLimits,
		BeforeLaunch: func(o *kafka.Options) error {
			for i := range o.Nodes {
				o.Nodes[i].Listeners = append(o.Nodes[i].Listeners, kafka.Listener{Name: clientListener, Protocol: "SSL"})
			}
			return nil
		},
	}))(t)
	t.Cleanup(func() {
		for _, n := range c.Brokers() {
			if id := n.NodeID(); t.Failed() {
				t.Logf("--- log of broker %d\n%s\n--- log of its tiergate\n%s", id, n.LogTail(), c.Gate(id).LogTail())
			}
		}
		c.Close()
	})
	return c
}

func (c lab) upstreamTLS(more string) string {
	return fmt.Sprintf("tls: {ca_file: %q, cert_file: %q, %s}", c.file("users.pem"), c.file("tiergate.pem"), more)
}

func (c lab) listenerTLS() string {
	return fmt.Sprintf("tls: {cert_file: %q, client_ca_file: %q}", c.file("broker.pem"), c.file("users.pem"))
}

func (c lab) issuer(file string) string {
	return fmt.Sprintf("issuer: {cert_file: %q}", c.file(file))
}

func await(t *testing.T, what string, holds func(context.Context) error) {
	t.Helper()
	stand.Await(t, t.Context(), what, holds)
}

func equal[T comparable](got, want T) error {
	if got != want {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

// fill creates the ACLs, and the topics on node 1. Each record of readTopic gets a segment of its own.
func (c lab) fill(t *testing.T) {
	t.Helper()
	ctx, brokers := t.Context(), c.Kafka()
	for _, user := range []string{aliceSubject, "CN=carol,O=example", "CN=dave,O=other"} {
		must(t, security.Allow(ctx, brokers, user, "orders", kadm.OpRead, kadm.OpWrite))
	}
	must(t, security.Allow(ctx, brokers, tiergateSubject, sharedTopic, kadm.OpWrite))
	// tiergate itself may read: a denied user would show it if -6 or a Fetch were sent with these rights.
	must(t, security.Allow(ctx, brokers, tiergateSubject, "*", kadm.OpRead, kadm.OpDescribeConfigs))
	must(t, security.AllowCluster(ctx, brokers, tiergateSubject, kadm.OpDescribeConfigs))
	// A broker applies metadata in order, so it has the ACLs once it leads these topics.
	must(t, c.CreateAssigned(ctx, readTopic, 1, []int32{1}, map[string]string{"remote.storage.enable": "true", "segment.bytes": "1048576"}))
	must(t, c.CreateAssigned(ctx, writtenTopic, 1, []int32{1}, nil))
	must(t, c.CreateAssigned(ctx, sharedTopic, 1, []int32{1}, nil))
	producer := value(c.Client())(t)
	defer producer.Close()
	for range uploaded + 1 {
		must(t, producer.ProduceSync(ctx, &kgo.Record{Topic: readTopic, Value: make([]byte, 600<<10)}).FirstErr())
	}
	await(t, "the uploads", func(ctx context.Context) error {
		got, err := c.ListOffsets(ctx, []string{readTopic}, []int32{0}, codec.LatestTieredTimestamp)
		if err != nil {
			return err
		}
		return equal(got[readTopic][0].Offset, uploaded-1)
	})
}

// directOutcomes returns what each client gets without tiergate.
func (c lab) directOutcomes(t *testing.T) map[string]outcome {
	t.Helper()
	all := map[string]outcome{}
	for name := range c.clients {
		all[name] = client{address: c.Node(1).ListenerAddress(clientListener), tls: c.tls(name), direct: true}.try(t.Context())
	}
	served := outcome{"written", all["allowed"].consume, fmt.Sprint("offset ", uploaded)}
	want := map[string]outcome{
		"allowed": served, "unlisted": served, "outside the constraint": served,
		"denied": denied, "expired": refused, "foreign authority": refused, "no certificate": refused,
	}
	if !maps.Equal(all, want) || !strings.HasPrefix(served.consume, "614") {
		t.Fatalf("without tiergate:\n%v\nwant, with one record of 600 KiB:\n%v", all, want)
	}
	return all
}

// front is a tiergate for clients.
type front struct {
	lab
	*gate.Gate
	ports []int // bootstrap, node 1, node 2
}

// newFront configures one. It takes more keys of upstream.tls and of the listener.
func (c lab) newFront(t *testing.T, upstreamTLS, listener string) front {
	t.Helper()
	f := front{lab: c, ports: value(kafka.FreePorts(3))(t)}
	f.Gate = value(gate.New(gate.Options{Binary: stand.Binary(), Folder: t.TempDir(), Config: f.config(upstreamTLS, listener), Control: true}))(t)
	return f
}

func (f front) config(upstreamTLS, listener string) string {
	return patientLimits + fmt.Sprintf("upstream: {bootstrap_servers: [%q], %s}\nlisteners: [{name: clients, bootstrap: %q, nodes: \"%s-%d\", first_node_id: 1, advertised_host: 127.0.0.1, %s}]\n",
		f.Node(1).ListenerAddress(clientListener), f.upstreamTLS(upstreamTLS), kafka.Loopback(f.ports[0]), kafka.Loopback(f.ports[1]), f.ports[2], listener)
}

// The certificate of the brokers' listener for clients has a common name only.
const anyHost = "skip_hostname_verification: true"

func forwarding(keys string) string { return anyHost + ", client_identity: {" + keys + "}" }

func (f front) start(t *testing.T) {
	t.Helper()
	must(t, f.Start(t.Context()))
	t.Cleanup(func() {
		if err := f.Stop(); err != nil || t.Failed() {
			t.Errorf("tiergate ended with %v, and logged:\n%s", err, f.LogTail())
		}
	})
}

func (f front) client(name string) client {
	return client{address: kafka.Loopback(f.ports[1]), tls: f.tls(name)}
}

// check runs `tiergate check`. Its lines with PROBLEM must have the wanted texts, in order.
func (f front) check(t *testing.T, exitCode int, want ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), stand.Binary(), "check", "--config", f.ConfigPath())
	out, err := cmd.CombinedOutput()
	found := slices.DeleteFunc(strings.Split(string(out), "\n"), func(line string) bool {
		return !strings.HasPrefix(line, "PROBLEM:")
	})
	if cmd.ProcessState.ExitCode() != exitCode || !slices.EqualFunc(found, want, strings.Contains) {
		t.Errorf("check ended with %v, want exit code %d and %q:\n%s", err, exitCode, want, out)
	}
}

// compare checks that each client gets what it gets directly, unless its subject is not listed.
func (c lab) compare(t *testing.T, direct map[string]outcome, keys string) {
	t.Helper()
	f := c.newFront(t, forwarding(keys), c.listenerTLS())
	f.check(t, 0)
	f.start(t)
	for name, want := range direct {
		if name == "unlisted" || name == "outside the constraint" {
			want = refused
		}
		if got := f.client(name).try(t.Context()); got != want {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
	for reason, clients := range map[string]float64{"identity_denied": 2, "handshake": 3} {
		await(t, "the refusals for "+reason, func(ctx context.Context) error {
			return equal(value(f.Metric(ctx, "tiergate_connections_refused_total", `reason="`+reason+`"`))(t), 3*clients)
		})
	}
}

// The broker enforces the issuer's name constraint, whatever tiergate allows.
func (c lab) nameConstraint(t *testing.T) {
	f := c.newFront(t, forwarding("allowed_subjects: ['CN=*,O=example', 'CN=*,O=other'], "+c.issuer("issuer.pem")), c.listenerTLS())
	f.check(t, 2, "'CN=tiergate-check,O=other'")
	f.start(t)
	must(t, equal(f.client("unlisted").produce(t.Context(), writtenTopic), "written"))
	must(t, equal(f.client("outside the constraint").try(t.Context()), refused))
}

func (c lab) untrustedIssuer(t *testing.T) {
	c.newFront(t, forwarding("allowed_subjects: ['*'], "+c.issuer("foreign-issuer.pem")), c.listenerTLS()).check(t, 2, "node 1", "node 2")
}

func (c lab) hostName(t *testing.T) {
	c.newFront(t, "share_identity: true", c.listenerTLS()).check(t, 2, "skip_hostname_verification")
}

// With share_identity, a client without any credential has the rights of tiergate.
func (c lab) sharedIdentity(t *testing.T) {
	anybody := fmt.Sprintf("tls: {cert_file: %q}", c.file("broker.pem"))
	c.newFront(t, anyHost, anybody).check(t, 1)
	f := c.newFront(t, anyHost+", share_identity: true", anybody)
	f.check(t, 0)
	f.start(t)
	nobody := f.client("no certificate")
	must(t, equal(nobody.produce(t.Context(), sharedTopic), "written"))

	keys := forwarding("allowed_subjects: ['*'], " + c.issuer("issuer.pem"))
	must(t, f.Configure(f.config(keys, anybody)))
	f.check(t, 1) // a listener that wants no certificate cannot have client_identity
	must(t, f.Configure(f.config(keys, c.listenerTLS())))
	must(t, f.Reload(t.Context()))
	must(t, f.Configure(f.config(anyHost, anybody)))
	wantText(t, "a reload without a choice", fmt.Sprint(f.Reload(t.Context())), "share_identity: true")
	must(t, equal(nobody.produce(t.Context(), sharedTopic), "refused"))
	must(t, equal(f.client("allowed").produce(t.Context(), sharedTopic), "TOPIC_AUTHORIZATION_FAILED"))
}

// Only the brokers' own subject may replicate: tiergate's lacks CLUSTER_ACTION.
func (c lab) follower(t *testing.T) {
	const topic = "replicated"
	ctx := t.Context()
	must(t, c.CreateAssigned(ctx, topic, 1, []int32{1, 2}, map[string]string{"min.insync.replicas": "2"}))
	must(t, c.AwaitISR(ctx, 2, topic))
	producer := value(c.Client())(t)
	defer producer.Close()
	const records, size = 5, 100 << 10
	for range records {
		must(t, producer.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: make([]byte, size)}).FirstErr())
	}
	written := value(c.Read(ctx, topic, 0, cluster.ReadUncommitted))(t)
	must(t, c.Elect(ctx, 2, topic))
	await(t, "the records at the former follower", func(ctx context.Context) error {
		got, err := c.Read(ctx, topic, 0, cluster.ReadUncommitted)
		if err != nil || len(got) != records || !slices.Equal(got, written) {
			return fmt.Errorf("%v, want %d like %v: %w", got, records, written, err)
		}
		return nil
	})
	await(t, "the records in the metrics of the former leader's tiergate", func(ctx context.Context) error {
		return equal(value(c.Gate(1).Metric(ctx, "tiergate_received_bytes_total", `direction="responses"`))(t) > records*size, true)
	})
}
