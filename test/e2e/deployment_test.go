// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tiergate/codec"
	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/cluster"
	gaterig "tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// These are the sections of docs/deployment.md that the test follows.
const (
	threeCommands = "A gateway in three commands"
	withMutualTLS = "With mutual TLS"
)

// joiningNode has an id that no range of ports would have foreseen.
const joiningNode = 101

// TestDeploymentPage runs the lines of docs/deployment.md against three brokers with TLS and ACLs. Only the broker's
// address and tiergate's ports differ from the page.
func TestDeploymentPage(t *testing.T) {
	stand.Tier(t, stand.Release)
	t.Run(kafka.Kafka41, func(t *testing.T) {
		d := newDeployment(t, kafka.Kafka41)
		t.Run("SCRAM", func(t *testing.T) {
			d := d.in(t)
			lines := d.withSCRAM()
			d.WantExit(0, "tiergate offsets tiergate.yaml --check")
			d.WantExit(0, "tiergate reload tiergate.yaml")
			t.Run("a node joins", func(t *testing.T) {
				stand.Tier(t, stand.Suite)
				d.in(t).nodeJoins(lines[2])
			})
		})
		t.Run("mutual TLS", func(t *testing.T) {
			stand.Tier(t, stand.Suite)
			d.in(t).withCertificates()
		})
	})
	t.Run(kafka.Kafka38, func(t *testing.T) {
		stand.Tier(t, stand.Suite)
		newDeployment(t, kafka.Kafka38).withSCRAM()
	})
}

// deployment is a secured cluster, and the directory in which an operator follows the page.
type deployment struct {
	stand.Lab
	page string
	ca   *authority.Authority
	// port and admin are those of tiergate.
	port  int
	admin string
}

func newDeployment(t *testing.T, version string) *deployment {
	t.Helper()
	d := &deployment{Lab: stand.NewLab(t)}
	d.Commands = t.TempDir()
	page, err := os.ReadFile("../../docs/deployment.md")
	d.Must(err)
	d.page = string(page)
	ports, err := kafka.FreePorts(2)
	d.Must(err)
	d.port = ports[0]
	d.admin = kafka.Loopback(ports[1])

	d.writeCertificates()
	d.launch(version)
	d.installCommands()
	d.uploadSegments()
	return d
}

// in returns the deployment for a subtest.
func (d *deployment) in(t *testing.T) *deployment {
	sub := *d
	sub.T = t
	return &sub
}

func (d *deployment) path(name string) string { return filepath.Join(d.Commands, name) }

func (d *deployment) write(name, text string) {
	d.T.Helper()
	d.Must(os.WriteFile(d.path(name), []byte(text), 0o700))
}

func (d *deployment) read(name string) string {
	d.T.Helper()
	text, err := os.ReadFile(d.path(name))
	d.Must(err)
	return string(text)
}

// blocks returns the code blocks of a language in a section of the page.
func (d *deployment) blocks(heading, language string) (all []string) {
	_, section, _ := strings.Cut(d.page, "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(section, -1) {
		all = append(all, match[1])
	}
	return all
}

// commands returns the lines of a block, for a listener of the brokers.
func (d *deployment) commands(block, listener string) []string {
	actual := strings.NewReplacer(
		"kafka-0:9093", d.Node(1).ListenerAddress(listener), ":9192", fmt.Sprintf(":%d", d.port),
		"tiergate init ", fmt.Sprintf("tiergate init --port %d --admin %s ", d.port, d.admin))
	return strings.Split(actual.Replace(strings.TrimSpace(block)), "\n")
}

func (d *deployment) writeCertificates() {
	var err error
	d.ca, err = authority.New("ca")
	d.Must(err)
	issue := func(leaf authority.Leaf) authority.Pair {
		pair, err := d.ca.Issue(leaf)
		d.Must(err)
		return pair
	}
	app, err := asn1.Marshal(pkix.Name{CommonName: "app", OrganizationalUnit: []string{"apps"}}.ToRDNSequence())
	d.Must(err)
	listener := issue(authority.Leaf{Name: "gateway", Hosts: []string{"kafka.example.com", "*.kafka.example.com"}})
	d.write("ca.pem", string(d.ca.PEM()))
	d.write("tls.crt", string(listener.CertPEM))
	d.write("tls.key", string(listener.KeyPEM))
	d.write("broker.pem", string(issue(authority.Leaf{Name: "broker", Hosts: []string{"127.0.0.1"}}).Keystore()))
	d.write("gate.pem", string(issue(authority.Leaf{Name: "tiergate"}).Keystore()))
	d.write("app.pem", string(issue(authority.Leaf{RawSubject: app}).Keystore()))
	d.write("admin.pem", string(issue(authority.Leaf{Name: "admin"}).Keystore()))

	trusted := d.read("ca.pem")
	if stand.Includes(stand.Suite) {
		d.WantExit(0, d.blocks(withMutualTLS, "sh")[0])
		trusted += d.read("issuer.crt")
	}
	d.write("trusted.pem", trusted)
}

// launch starts the brokers. The rig cannot add a node later, so the joining one is stopped before tiergate can see it.
func (d *deployment) launch(version string) {
	properties := cluster.Properties(3)
	for _, more := range []map[string]string{
		security.AuthorizerProperties(), security.SASLProperties("SCRAM", nil, 0),
		security.TLSProperties("SCRAM", d.path("broker.pem"), d.path("trusted.pem"), security.ClientCertificatesNone),
		security.TLSProperties("MUTUAL", d.path("broker.pem"), d.path("trusted.pem"), security.ClientCertificatesRequired),
	} {
		maps.Copy(properties, more)
	}
	properties["super.users"] += ";User:admin;User:CN=admin"
	listeners := []kafka.Listener{{Name: "SCRAM", Protocol: "SASL_SSL"}, {Name: "MUTUAL", Protocol: "SSL"}}
	nodes := []kafka.NodeOptions{{NodeID: 1, Listeners: listeners}}
	for _, id := range []int32{2, 3, joiningNode} {
		if id != joiningNode || version == kafka.Kafka41 && stand.Includes(stand.Suite) {
			nodes = append(nodes, kafka.NodeOptions{NodeID: id, Role: kafka.RoleBroker, Listeners: listeners})
		}
	}
	d.LaunchBrokers(kafka.Options{Version: version, Nodes: nodes, TieredStorage: kafka.TieredStorageOn, Properties: properties, JVM: stand.QuietJava()})
	stand.LogBrokersOnFailure(d.T, d.Kafka())
	if d.Node(joiningNode) != nil {
		d.StopNode(joiningNode)
		d.Must(cluster.AwaitFenced(d.Ctx, d.Connect(), joiningNode))
		d.relieveJoiningNode()
	}
	d.Must(security.AddScramUser(d.Ctx, d.Kafka(), "admin", "PASSWORD"))
}

// relieveJoiningNode moves the replicas of internal topics away, because a node that has yet to join has none.
func (d *deployment) relieveJoiningNode() {
	assigned := func(ctx context.Context) (kadm.AlterPartitionAssignmentsReq, error) {
		var moves kadm.AlterPartitionAssignmentsReq
		topics, err := d.Admin().ListTopicsWithInternal(ctx)
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if slices.Contains(p.Replicas, joiningNode) {
				moves.Assign(p.Topic, p.Partition, []int32{1, 2, 3})
			}
		})
		return moves, err
	}
	moves, err := assigned(d.Ctx)
	d.Must(err)
	if len(moves) == 0 {
		return
	}
	d.Must(cluster.Reassign(d.Ctx, d.Admin(), moves))
	d.Await("the reassignment", func(ctx context.Context) error {
		left, err := assigned(ctx)
		if len(left) > 0 {
			return fmt.Errorf("node %d still has %v", joiningNode, left)
		}
		return err
	})
}

// installCommands runs tiergate in a mount namespace in which the names of the page lead to loopback.
func (d *deployment) installCommands() {
	tools, err := kafka.Fetch(d.Ctx, kafka.Kafka41, progress()) // Those of Kafka 3.8 cannot log in on Java 25.
	d.Must(err)
	d.Must(stand.WriteKafkaScripts(tools, d.Commands))
	hosts := "127.0.0.1 localhost kafka.example.com"
	for _, n := range d.Brokers() {
		hosts += fmt.Sprintf(" b%d.kafka.example.com", n.NodeID())
	}
	d.write("hosts", hosts+"\n")
	d.write("tiergate", fmt.Sprintf(`#!/bin/sh
exec unshare --map-root-user --mount sh -c 'mount --bind "$0" /etc/hosts && exec "$@"' %s "$@"
`, stand.ShellLine(d.path("hosts"), stand.Binary())))
}

// uploadSegments creates the topic orders. Its first partition is partly uploaded, and the others are empty.
func (d *deployment) uploadSegments() {
	configs := stand.TieredConfigs(stand.SegmentConfigs(d.SegmentKey(), 16<<10), map[string]string{"local.retention.ms": "1000"})
	d.Must(d.CreateTopic(d.Ctx, "orders", 3, 3, configs))
	_, err := d.Fill(d.Connect(), "orders", 10, 5<<10)
	d.Must(err)
	d.Await("an uploaded segment to be deleted locally", func(ctx context.Context) error {
		starts, err := d.ListOffsets(ctx, []string{"orders"}, []int32{0}, codec.EarliestLocalTimestamp)
		if err == nil && starts["orders"][0].Offset <= 0 {
			return fmt.Errorf("the local log starts at %v", starts["orders"][0])
		}
		return err
	})
	// Otherwise time would roll the last segment, and its upload could end between two checks.
	d.Must(d.AlterTopicConfigs(d.Ctx, "orders", map[string]string{"local.retention.ms": cluster.LongLocalRetention}))
	_, err = d.Fill(d.Connect(), "orders", 1, 100)
	d.Must(err)
}

// withSCRAM follows the first section, and returns its three commands.
func (d *deployment) withSCRAM() []string {
	blocks := d.blocks(threeCommands, "sh")
	properties := d.blocks(threeCommands, "properties")[0]
	d.write("gate.properties", properties)
	d.write("admin.properties", strings.Replace(properties, `"tiergate"`, `"admin"`, 1))
	d.WantExit(0, d.commands(blocks[1], "SCRAM")[0])
	d.awaitBrokers()

	lines := d.commands(blocks[0], "SCRAM")
	d.follow(lines)
	if file := d.read("tiergate.yaml"); strings.Contains(file, "PASSWORD") || !strings.Contains(file, "sni:") {
		d.T.Errorf("want sni and no password in\n%s", file)
	}
	return lines
}

// withCertificates follows the section on mutual TLS.
func (d *deployment) withCertificates() {
	properties := d.blocks(withMutualTLS, "properties")[0]
	d.write("gate.properties", properties)
	d.write("admin.properties", strings.Replace(properties, "gate.pem", "admin.pem", 1))
	d.write("client.properties", strings.Replace(properties, "gate.pem", "app.pem", 1))
	d.Must(security.Allow(d.Ctx, d.Kafka(), "CN=app,OU=apps", "orders", kadm.OpDescribe))
	report := d.follow(d.commands(d.blocks(withMutualTLS, "sh")[1], "MUTUAL"))
	if report.Partitions.Compared != 3 { // With tiergate's identity, the client would see all topics.
		d.T.Errorf("got %+v, want only the partitions of the client's own topic", report)
	}

	d.write("stranger.properties", properties)
	d.WantExit(2, fmt.Sprintf("tiergate check tiergate.yaml --through kafka.example.com:%d --client-config stranger.properties", d.port))
}

// awaitBrokers returns once every running broker has applied the changes that the controller has accepted so far.
// Brokers apply the metadata log in order, so a new topic shows that.
func (d *deployment) awaitBrokers() {
	d.T.Helper()
	topics, err := d.Admin().ListTopics(d.Ctx)
	d.Must(err)
	marker := fmt.Sprintf("marker-%d", len(topics))
	d.Must(d.CreateTopic(d.Ctx, marker, 1, 1, nil))
	for _, n := range d.running() {
		d.Await("the topic "+marker, func(ctx context.Context) error {
			_, err := kafka.TopicMetadata(ctx, cluster.AtVersion(cluster.Address(n.Address()), 9), marker)
			return err
		})
	}
}

func (d *deployment) running() []*kafka.Node {
	return slices.DeleteFunc(d.Brokers(), func(n *kafka.Node) bool { return !n.Running() })
}

// follow runs init and serve, pastes the missing ACLs once, and verifies the gateway.
func (d *deployment) follow(lines []string) verifiedGateway {
	d.T.Helper()
	d.WantExit(0, lines[0])
	d.serve(lines[1])

	plainCheck := d.blocks(threeCommands, "sh")[2]
	printed := d.Try(plainCheck).Stdout
	grants := regexp.MustCompile(`(?m)^\s*kafka-acls\.sh .*$`).FindAllString(printed, -1)
	if len(grants) == 0 {
		d.T.Fatal("check prints no ACLs for a user who has none")
	}
	d.WantExit(0, "set -e\n"+strings.Join(grants, "\n"))
	d.awaitBrokers()
	if again := d.WantExit(0, plainCheck); strings.Contains(again, "kafka-acls.sh") {
		d.T.Error("one paste has not granted all ACLs")
	}

	d.WantExit(0, lines[2])
	report := d.verify(lines[2])
	if len(report.Nodes) != len(d.running()) || report.Partitions.States["partly_uploaded"] != 1 {
		d.T.Errorf("got %+v, want all nodes and a partition with uploads", report)
	}
	return report
}

// serve runs a line until the test ends.
func (d *deployment) serve(line string) {
	d.T.Helper()
	cmd := exec.Command("sh", "-c", "exec ./"+line)
	cmd.Dir = d.Commands
	process, err := cluster.StartCommand(cmd, d.Commands)
	d.Must(err)
	d.T.Cleanup(func() {
		process.Signal(syscall.SIGTERM)
		if code, err := process.Wait(d.Ctx); code != 0 || d.T.Failed() {
			d.T.Errorf("%s: exit code %d (%v):\n%s", line, code, err, process.Output())
		}
	})
	d.Await("the gateway", func(ctx context.Context) error {
		_, err := gaterig.Get(ctx, "http://"+d.admin+"/readyz")
		return err
	})
}

// verifiedGateway is a part of what check --through prints with --json.
type verifiedGateway struct {
	Nodes      []verifiedNode
	Partitions struct {
		Compared int
		States   map[string]int
	}
}

type verifiedNode struct {
	NodeID   int32 `json:"node_id"`
	Compared int
}

func (d *deployment) verify(through string) (report verifiedGateway) {
	d.T.Helper()
	result := d.Shell(through + " --json")
	if result.ExitCode != 0 {
		d.T.Fatalf("%s: %v", through, result)
	}
	d.Must(json.Unmarshal([]byte(result.Stdout), &report))
	return report
}

// nodeJoins starts a broker while a client writes through the gateway, and moves that client's partition there.
func (d *deployment) nodeJoins(through string) {
	const topic = "load"
	before := d.read("tiergate.yaml")
	d.Must(d.CreateAssigned(d.Ctx, topic, 1, []int32{1}, nil))
	var dialed sync.Map
	client := d.clientOfGateway(func(host string) { dialed.Store(host, true) })

	var written atomic.Int64
	var stopped atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		for !stopped.Load() {
			if err := client.ProduceSync(d.Ctx, stand.RandomRecord(topic, 0, 100)).FirstErr(); err != nil {
				d.T.Errorf("a write has failed: %v", err)
				return
			}
			written.Add(1)
		}
	})
	stop := func() {
		stopped.Store(true)
		writer.Wait()
	}
	defer stop()
	awaitWrites := func() {
		goal := written.Load() + 100
		d.Await("more writes", func(context.Context) error {
			if n := written.Load(); n < goal {
				return fmt.Errorf("%d of %d records are written", n, goal)
			}
			return nil
		})
	}

	awaitWrites()
	d.StartNode(joiningNode)
	d.Must(cluster.Reassign(d.Ctx, d.Admin(), kadm.AlterPartitionAssignmentsReq{topic: {0: {joiningNode}}}))
	d.Must(d.AwaitOutOfISR(d.Ctx, 1, topic))
	awaitWrites()
	report := d.verify(through)
	stop()

	if !slices.ContainsFunc(report.Nodes, func(n verifiedNode) bool { return n.NodeID == joiningNode && n.Compared > 0 }) {
		d.T.Errorf("got %+v, want a partition that was compared at the new node", report)
	}
	if _, found := dialed.Load(fmt.Sprintf("b%d.kafka.example.com", joiningNode)); !found {
		d.T.Error("the client has not reached the new node through the gateway")
	}
	if got := len(d.Records(topic, cluster.ReadUncommitted)); int64(got) != written.Load() {
		d.T.Errorf("the log has %d records, want the %d that were acknowledged", got, written.Load())
	}
	if after := d.read("tiergate.yaml"); after != before {
		d.T.Errorf("the file has changed:\n%s", after)
	}
}

// clientOfGateway returns a client for which every host leads to the gateway. It reports each host that it dials.
func (d *deployment) clientOfGateway(dialed func(host string)) *kgo.Client {
	return d.Connect(
		kgo.SeedBrokers(fmt.Sprintf("kafka.example.com:%d", d.port)),
		kgo.SASL(scram.Auth{User: "admin", Pass: "PASSWORD"}.AsSha512Mechanism()),
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			host, _, _ := net.SplitHostPort(address)
			dialed(host)
			dialer := tls.Dialer{Config: &tls.Config{RootCAs: d.ca.Pool(), ServerName: host}}
			return dialer.DialContext(ctx, network, kafka.Loopback(d.port))
		}))
}
