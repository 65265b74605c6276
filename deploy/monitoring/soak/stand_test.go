// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build soak

package soak

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/load"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
	"tiergate/upstream/login"
)

const (
	// clients is the brokers' listener for tiergate.
	clients = "CLIENTS"
	// serviceUser is tiergate's own, alice that of all clients.
	serviceUser, alice = "tiergate", "alice"
	password           = "secret"
	// lateNode is the broker that appears during the soak.
	lateNode = 7
	// largeTopic has more bytes than sockets buffer, with one partition on each broker.
	largeTopic = "large"
)

// bench is tiergate in front of brokers. Clients connect with TLS and SASL.
type bench struct {
	t       *testing.T
	cluster *kafka.Cluster
	ca      *authority.Authority
	gate    *gate.Gate
	binary  string
	disk    disk
	dir     string
	admin   string
	// ports are those of tiergate: the bootstrap port, then nodes 1 to lateNode.
	ports []int
}

func newBench(t *testing.T, ctx context.Context) *bench {
	t.Helper()
	b := &bench{t: t, dir: t.TempDir(), disk: newDisk(t)}
	var err error
	b.binary, err = gate.Binary(ctx, b.dir)
	must(t, err)
	b.ca, err = authority.New("soak")
	must(t, err)
	b.startBrokers(ctx)
	b.startGate(ctx)
	return b
}

// startBrokers starts nodes 1 and 2. The third is known to the cluster, and down.
func (b *bench) startBrokers(ctx context.Context) {
	b.t.Helper()
	properties := security.AuthorizerProperties()
	properties["super.users"] += ";User:" + alice // The load test then watches the disks, also while a broker is stopped.
	maps.Copy(properties, security.SASLProperties(clients, nil, 0))
	maps.Copy(properties, map[string]string{"offsets.topic.replication.factor": "2", "transaction.state.log.replication.factor": "2"})
	listeners := []kafka.Listener{{Name: clients, Protocol: "SASL_PLAINTEXT"}}
	b.cluster = stand.Brokers(b.t, kafka.Options{
		Version: kafka.Kafka41, HeapMiB: 256, Properties: properties, Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)),
		Nodes: []kafka.NodeOptions{{NodeID: 1, Listeners: listeners}, {NodeID: 2, Role: kafka.RoleBroker, Listeners: listeners}, {NodeID: lateNode, Role: kafka.RoleBroker, Listeners: listeners}},
	})
	must(b.t, b.cluster.Node(lateNode).Stop(ctx))
	for _, user := range []string{serviceUser, alice} {
		must(b.t, security.AddScramUser(ctx, b.cluster, user, password))
	}
	must(b.t, b.grant(ctx))
	must(b.t, b.cluster.CreateTopic(ctx, largeTopic, 2, 1, nil))
	producer, err := b.cluster.Client(kgo.ProducerBatchMaxBytes(1 << 20))
	must(b.t, err)
	defer producer.Close()
	for i := range 2 * 64 {
		producer.Produce(ctx, &kgo.Record{Topic: largeTopic, Partition: int32(i % 2), Value: make([]byte, 900<<10)}, func(_ *kgo.Record, err error) {
			if err != nil {
				b.t.Error(err)
			}
		})
	}
	must(b.t, producer.Flush(ctx))
}

// grant gives the service client what docs/security.md asks for; revoke takes it away.
func (b *bench) grant(ctx context.Context) error {
	return security.Allow(ctx, b.cluster, serviceUser, "*", kadm.OpDescribeConfigs)
}

func (b *bench) revoke(ctx context.Context) error {
	return security.Revoke(ctx, b.cluster, serviceUser, "*", kadm.OpDescribeConfigs)
}

// startGate starts tiergate with ports for nodes 1 and 2.
func (b *bench) startGate(ctx context.Context) {
	b.t.Helper()
	var err error
	b.ports, err = kafka.FreePorts(2 + lateNode)
	must(b.t, err)
	b.admin = kafka.Loopback(b.ports[1+lateNode])
	must(b.t, b.certify("first", 90))
	must(b.t, os.WriteFile(b.file("password"), []byte(password), 0o600))
	log, err := os.OpenFile(b.disk.path("log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(b.t, err)
	defer log.Close()
	var servers []string
	for _, id := range []int32{1, 2} {
		servers = append(servers, strconv.Quote(b.cluster.Node(id).ListenerAddress(clients)))
	}
	b.gate, err = gate.New(gate.Options{Binary: b.binary, Folder: b.dir, Admin: b.admin, Stderr: log, Config: fmt.Sprintf(`
upstream:
  bootstrap_servers: [%s]
  metadata_refresh: %v
  sasl: {mechanism: SCRAM-SHA-256, username: %s, password_file: %q}
listeners:
  - name: clients
    bootstrap: "127.0.0.1:%d"
    nodes: %s
    first_node_id: 1
    advertised_host: "127.0.0.1"
    tls: {cert_file: %q, key_file: %q}
`, strings.Join(servers, ", "), 30*time.Second/pace, serviceUser, b.file("password"), b.ports[0], b.nodes(2), b.file("cert.pem"), b.file("cert.pem"))})
	must(b.t, err)
	must(b.t, b.gate.Launch())
	b.t.Cleanup(b.stop)
	must(b.t, b.gate.AwaitReady(ctx, time.Minute))
}

// stop ends the process that serves, which an upgrade may have started.
func (b *bench) stop() {
	if log, err := os.ReadFile(b.disk.path("log")); err != nil || b.t.Failed() {
		b.t.Logf("--- log of tiergate (%v)\n%s", err, log)
	}
	out, _ := b.gate.Get(context.Background(), "/process")
	var pid int
	if _, err := fmt.Sscanf(out, `{"pid":%d,`, &pid); err == nil && pid != b.gate.Process().PID() {
		_ = syscall.Kill(pid, syscall.SIGTERM)
		await(context.Background(), func() bool {
			_, err := b.gate.Get(context.Background(), "/healthz")
			return err != nil
		})
	}
	if err := b.gate.Stop(); err != nil {
		b.t.Log(err) // drain_timeout may cut connections
	}
}

func (b *bench) file(name string) string { return filepath.Join(b.dir, name) }

// nodes is the key of the listener for nodes 1 to last.
func (b *bench) nodes(last int) string {
	return fmt.Sprintf(`"127.0.0.1:%d-%d"`, b.ports[1], b.ports[last])
}

// certify gives the listener a certificate that expires in some days.
func (b *bench) certify(name string, days int) error {
	return b.certifyFor(name, time.Duration(days)*24*time.Hour+time.Hour)
}

// certifyFor gives the listener a certificate that is valid now, because tiergate loads no other one.
func (b *bench) certifyFor(name string, left time.Duration) error {
	pair, err := b.ca.Issue(authority.Leaf{
		Name: name, Hosts: []string{"127.0.0.1"}, NotBefore: time.Now().AddDate(0, 0, -90), NotAfter: time.Now().Add(left),
	})
	if err != nil {
		return err
	}
	return authority.Write(b.file("cert.pem"), pair.Keystore())
}

// edit replaces a text in the configuration.
func (b *bench) edit(from, to string) error {
	text, err := os.ReadFile(b.gate.ConfigPath())
	if err == nil && !strings.Contains(string(text), from) {
		err = fmt.Errorf("no %q in the configuration", from)
	}
	if err != nil {
		return err
	}
	return os.WriteFile(b.gate.ConfigPath(), []byte(strings.Replace(string(text), from, to, 1)), 0o600)
}

// tell runs `tiergate reload` or `tiergate upgrade`.
func (b *bench) tell(ctx context.Context, command string) error {
	out, err := exec.CommandContext(ctx, b.binary, command, "--admin", b.admin).CombinedOutput()
	if err != nil {
		return fmt.Errorf("tiergate %s: %w: %s", command, err, out)
	}
	return nil
}

// refused is tell for a command that must fail.
func (b *bench) refused(ctx context.Context, command string) error {
	if b.tell(ctx, command) == nil {
		return fmt.Errorf("tiergate %s accepts an invalid configuration", command)
	}
	return nil
}

func (b *bench) clientTLS() *tls.Config {
	return &tls.Config{RootCAs: b.ca.Pool(), ServerName: "127.0.0.1"}
}

func clientLogin() *login.SASL {
	return &login.SASL{Mechanism: login.ScramSHA256, Username: alice, Password: func() (string, error) { return password, nil }}
}

// stall opens a connection that requests 64 MB from node 1 and reads nothing.
func (b *bench) stall(ctx context.Context) (*kafka.Conn, error) {
	conn, err := kafka.DialTLS(ctx, kafka.Loopback(b.ports[1]), "slow-client", b.clientTLS())
	if err != nil {
		return nil, err
	}
	mechanism, err := clientLogin().Authenticator()
	if err == nil {
		_, err = conn.Authenticate(ctx, kafka.SASLHandshakeV1, mechanism)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.ReplicaID, fetch.MaxBytes, fetch.MaxWaitMillis = 12, -1, 64<<20, 1000
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic = largeTopic
	for p := range int32(2) { // node 1 has one of them, and refuses the other
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition, partition.PartitionMaxBytes, partition.CurrentLeaderEpoch = p, 64<<20, -1
		topic.Partitions = append(topic.Partitions, partition)
	}
	fetch.Topics = append(fetch.Topics, topic)
	_, err = conn.Send(ctx, fetch)
	return conn, err
}

// traffic produces and consumes until ctx ends, and requests -6. The returned function waits for
// the verification of all records.
func (b *bench) traffic(ctx context.Context) (end func()) {
	b.t.Helper()
	scenario, err := load.Parse("soak", fmt.Appendf(nil, `
name: soak
clusters: [{name: main, kind: existing, bootstrap: ["127.0.0.1:%d"]}]
targets: [{name: tiergate, kind: direct}]
phases:
  - name: soak
    warm_up: 1s
    duration: 1h
    workloads:
      - {name: mix, kind: produce-consume, rate: 200, partitions: 6, replicas: 2}
      - {name: connections, kind: connections, clients: 4, rate: 2, hold: 200ms}
`, b.ports[0]))
	must(b.t, err)
	block, _ := pem.Decode(b.ca.PEM())
	ca, err := x509.ParseCertificate(block.Bytes)
	must(b.t, err)
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		r, err := load.Run(ctx, load.Options{
			Scenario: scenario, Login: login.Login{TLS: &login.TLS{CAs: []*x509.Certificate{ca}}, SASL: clientLogin()}, Folder: b.t.TempDir(), Progress: progress{},
		})
		if err != nil {
			b.t.Errorf("traffic: %v", err)
		}
		b.verify(r)
	}()
	go b.lookUp(ctx)
	return func() {
		cancel()
		<-done
	}
}

// verify reports the records, none of which may be lost.
func (b *bench) verify(r *report.Run) {
	if r == nil {
		return
	}
	for _, t := range r.Targets {
		for _, w := range t.Workloads {
			c := w.Counts()
			if c.Sent > 0 {
				fmt.Printf("%s: %d records acknowledged, %d received, %d lost\n", w.Name, c.Sent, c.Received, c.Lost)
			}
			if c.Lost+c.Duplicated+c.Reordered+c.Corrupt+c.Errors > 0 {
				b.t.Errorf("%s: %+v", w.Name, c)
			}
		}
	}
}

// progress writes what the load test does.
type progress struct{}

func (progress) Say(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "traffic: "+format+"\n", args...)
}
func (progress) Second(load.Second) {}

// lookUp requests -6 of a partition again and again.
func (b *bench) lookUp(ctx context.Context) {
	options, err := login.Login{SASL: clientLogin()}.Options()
	if err != nil {
		b.t.Error(err)
		return
	}
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(kafka.Loopback(b.ports[0])), kgo.ClientID("lookups"), kgo.DialTLSConfig(b.clientTLS()))...)
	if err != nil {
		b.t.Error(err)
		return
	}
	defer client.Close()
	for tick := time.NewTicker(300 * time.Millisecond); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		request := kmsg.NewPtrListOffsetsRequest()
		request.ReplicaID = -1
		topic, partition := kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
		partition.Timestamp, partition.CurrentLeaderEpoch = codec.EarliestPendingUploadTimestamp, -1
		topic.Topic, topic.Partitions = largeTopic, append(topic.Partitions, partition)
		request.Topics = append(request.Topics, topic)
		limited, cancel := context.WithTimeout(ctx, 10*time.Second)
		_, _ = request.RequestWith(limited, client) // faults are there on purpose
		cancel()
	}
}
