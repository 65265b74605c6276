// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package matrix

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/clients"
	"tiergate/test/kit/logstates"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

const (
	nodeID = 1
	user   = "alice"
	secret = "alice-secret"

	// brokerName is advertised by the listeners that tiergate rewrites. Only tiergate resolves
	// it: a client that gets it fails.
	brokerName = "broker-1.kafka.invalid"
	// checked is the listener for clients with SASL that do not use tiergate.
	checked = "CHECKED"
	// gateName is that of the SNI listeners' bootstrap; the node's has nodePrefix in front.
	gateName, nodePrefix = "gate.test", "b1."
)

// rig is one broker and one tiergate with a listener of each shape.
type rig struct {
	cluster   *kafka.Cluster
	dir       string
	bootstrap map[shape]string
	gate      *stand.Gate
	tiered    *logstates.Log
	pending   int64 // the response to -6 for tiered
}

func (s *rig) file(name string) string { return filepath.Join(s.dir, name) }

// newRig starts the broker, and tiergate in front of it. A direct listener has a listener of
// the broker to itself, which advertises tiergate's address.
func newRig(t *testing.T, ctx context.Context, version string) *rig {
	t.Helper()
	stand.NeedBrokers(t)
	s := &rig{dir: t.TempDir(), bootstrap: make(map[shape]string)}
	s.writeFiles(t)
	ports, err := kafka.FreePorts(2 * len(shapes()))
	must(t, err)
	listeners := []kafka.Listener{{Name: "OPEN", AdvertisedHost: brokerName}, {Name: "SECURED", Protocol: "SASL_SSL", AdvertisedHost: brokerName}, {Name: checked, Protocol: "SASL_SSL"}}
	for i, sh := range shapes() {
		s.bootstrap[sh] = kafka.Loopback(ports[2*i])
		if sh.addresses == "direct" {
			l := kafka.Listener{Name: strings.ToUpper(sh.name()), Advertised: s.bootstrap[sh]}
			if sh.security == "SASL_SSL" {
				l.Protocol = "SASL_SSL"
			}
			listeners = append(listeners, l)
		}
	}
	properties := map[string]string{"auto.create.topics.enable": "true", "num.partitions": "3"} // kcat creates none
	for _, l := range listeners {
		if l.Protocol == "SASL_SSL" {
			maps.Copy(properties, security.TLSProperties(l.Name, s.file("broker.pem"), s.file("ca.pem"), security.ClientCertificatesNone))
			maps.Copy(properties, security.SASLProperties(l.Name, map[string]string{user: secret}, 0))
		}
	}
	s.cluster = stand.Brokers(t, kafka.Options{
		Version: version, TieredStorage: kafka.TieredStorageOn, Logger: progress(), Properties: properties, HeapMiB: 512,
		Nodes: []kafka.NodeOptions{{NodeID: nodeID, Listeners: listeners}},
	})
	must(t, security.AddScramUser(ctx, s.cluster, user, secret))
	s.prepareGroups(t, ctx, version)
	s.upload(t, ctx)
	s.gate = stand.Start(t, ctx, s.config(ports))
	return s
}

// writeFiles writes the certificates, and the hosts that clients of SNI listeners see.
func (s *rig) writeFiles(t *testing.T) {
	t.Helper()
	ca, err := authority.New("test")
	must(t, err)
	broker, err := ca.Issue(authority.Leaf{Name: "kafka", Hosts: []string{"127.0.0.1", brokerName}})
	must(t, err)
	gate, err := ca.Issue(authority.Leaf{Name: "tiergate", Hosts: []string{"127.0.0.1", gateName, nodePrefix + gateName}})
	must(t, err)
	machine, err := os.Hostname() // Flink resolves it
	must(t, err)
	for name, text := range map[string]string{
		"ca.pem": string(ca.PEM()), "broker.pem": string(broker.Keystore()), "gate.pem": string(gate.Keystore()), "password": secret,
		"hosts": fmt.Sprintf("127.0.0.1 localhost %s %s %s%s\n", machine, gateName, nodePrefix, gateName),
	} {
		must(t, authority.Write(s.file(name), []byte(text)))
	}
}

// groupProtocols returns those that brokers of a version have here.
func groupProtocols(version string) []string {
	switch version {
	case kafka.Kafka39:
		return []string{"classic"}
	case kafka.Kafka40:
		return []string{"classic", "consumer"}
	}
	return []string{"classic", "consumer", "share"}
}

// prepareGroups waits until the coordinators serve every group, since some clients do not, and
// switches share groups on where they are a preview.
func (s *rig) prepareGroups(t *testing.T, ctx context.Context, version string) {
	t.Helper()
	if version == kafka.Kafka41 {
		must(t, s.cluster.SetFeature(ctx, "share.version", 1))
	}
	must(t, awaitGroups(ctx, s.cluster.Admin(), 20)) // more than enough to meet each of the 3 partitions
}

// awaitGroups waits until the coordinators of so many groups serve them.
func awaitGroups(ctx context.Context, admin *kadm.Client, groups int) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	return kafka.Poll(ctx, "coordinators of groups", func(ctx context.Context) error {
		for group := range groups {
			if _, err := admin.FetchOffsets(ctx, fmt.Sprint(group)); err != nil {
				return err
			}
		}
		return nil
	})
}

// upload makes a topic of which a part is uploaded.
func (s *rig) upload(t *testing.T, ctx context.Context) {
	t.Helper()
	logs, err := logstates.Build(ctx, s.cluster, "tiered", logstates.Named("uploaded, all still local"))
	must(t, err)
	s.tiered = logs[0].Log
	disk, err := s.tiered.Disk()
	must(t, err)
	s.pending = disk.HighestUploaded() + 1
}

// config has two clusters, which are one: sessions to the brokers are plain or use TLS.
func (s *rig) config(ports []int) string {
	node := s.cluster.Node(nodeID)
	upstream := func(listener string) string {
		_, port, _ := net.SplitHostPort(node.ListenerAddress(listener))
		return fmt.Sprintf("bootstrap_servers: [%q], hosts: {%s: 127.0.0.1}", net.JoinHostPort(brokerName, port), brokerName)
	}
	var open, secured strings.Builder
	for i, sh := range shapes() {
		to := &open
		if sh.security == "SASL_SSL" {
			to = &secured
		}
		fmt.Fprintf(to, "      - name: %s\n", sh.name())
		if sh.security != "plain" {
			fmt.Fprintf(to, "        tls: {cert_file: %q, key_file: %[1]q}\n", s.file("gate.pem"))
		}
		switch sh.addresses {
		case "rewriting":
			fmt.Fprintf(to, "        bootstrap: %q\n        nodes: \"127.0.0.1:%d-%[2]d\"\n        first_node_id: %d\n        advertised_host: 127.0.0.1\n",
				s.bootstrap[sh], ports[2*i+1], nodeID)
		case "direct":
			fmt.Fprintf(to, "        direct: {%q: %q}\n", s.bootstrap[sh], node.ListenerAddress(strings.ToUpper(sh.name())))
		case "SNI":
			fmt.Fprintf(to, "        sni: {bind: %q, bootstrap_host: %s, node_host: b$(node_id).%[2]s}\n", s.bootstrap[sh], gateName)
			s.bootstrap[sh] = net.JoinHostPort(gateName, strconv.Itoa(ports[2*i]))
		}
	}
	return fmt.Sprintf(`clusters:
  - name: open
    upstream: {%s}
    listeners:
%s  - name: secured
    upstream:
      {%s, tls: {ca_file: %q}, sasl: {mechanism: SCRAM-SHA-256, username: %s, password_file: %q}}
    listeners:
%s`, upstream("OPEN"), open.String(), upstream("SECURED"), s.file("ca.pem"), user, s.file("password"), secured.String())
}

// directly returns the environment and the bootstrap address of clients without tiergate. They
// authenticate as those of the shape do.
func (s *rig) directly(sh shape) (clients.Environment, string) {
	node := s.cluster.Node(nodeID)
	e := clients.Environment{
		Nodes: []int32{nodeID}, GroupProtocols: groupProtocols(node.Version()),
		SecurityProtocol: "PLAINTEXT", TieredTopic: s.tiered.Topic,
	}
	if sh.security != "SASL_SSL" {
		return e, node.Address()
	}
	e.SecurityProtocol, e.Username, e.Password, e.CAFile = "SASL_SSL", user, secret, s.file("ca.pem")
	return e, node.ListenerAddress(checked)
}

// through is the environment of clients of one shape.
func (s *rig) through(sh shape) clients.Environment {
	e, _ := s.directly(sh)
	e.MirrorTo = s.bootstrap[shape{"rewriting", "plain"}]
	if sh.security == "TLS" {
		e.SecurityProtocol, e.CAFile = "SSL", s.file("ca.pem")
	}
	if sh.addresses == "SNI" {
		e.Hosts = s.file("hosts")
	}
	return e
}

// brokerErrors returns the last errors in the broker's log.
func (s *rig) brokerErrors() string {
	log, err := os.ReadFile(s.cluster.Node(nodeID).LogPath())
	if err != nil {
		return err.Error()
	}
	var errors []string
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, "] ERROR ") {
			errors = append(errors, line)
		}
	}
	return strings.Join(errors[max(0, len(errors)-10):], "")
}
