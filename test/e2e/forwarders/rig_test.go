// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package forwarders

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

func TestMain(m *testing.M) { os.Exit(stand.Main(m, []string{kafka.Kafka41})) }

// The listeners of the brokers. HAProxy routes the TLS of the first, and ends TLS in front of the second.
const routed, ended = "ROUTED", "ENDED"

// rig is two brokers behind HAProxy. Node 1 is the controller too.
type rig struct {
	*kafka.Cluster
	dir string
	// advertised has the addresses of nodes 1 and 2 for each listener.
	advertised map[string][]string
}

func newRig(t *testing.T) *rig {
	stand.NeedBrokers(t)
	ports, err := kafka.FreePorts(3)
	stand.Must(t, err)
	r := &rig{dir: t.TempDir(), advertised: map[string][]string{
		routed: {fmt.Sprint("one.kafka.test:", ports[0]), fmt.Sprint("two.kafka.test:", ports[0])},
		ended:  {kafka.Loopback(ports[1]), kafka.Loopback(ports[2])},
	}}

	ca, err := authority.New("ca")
	stand.Must(t, err)
	pair, err := ca.Issue(authority.Leaf{Name: "kafka", Hosts: []string{"127.0.0.1", "*.kafka.test"}})
	stand.Must(t, err)
	r.write(t, "ca.pem", ca.PEM())
	r.write(t, "kafka.pem", pair.Keystore())

	properties := security.TLSProperties(routed, r.file("kafka.pem"), r.file("ca.pem"), security.ClientCertificatesNone)
	// `replicas` reads the metadata topic, also while node 2 is down.
	properties["rlmm.config.remote.log.metadata.topic.replication.factor"] = "2"
	nodes := []kafka.NodeOptions{{NodeID: 1}, {NodeID: 2, Role: kafka.RoleBroker}}
	for i := range nodes {
		nodes[i].Listeners = []kafka.Listener{
			{Name: routed, Protocol: "SSL", Advertised: r.advertised[routed][i]},
			{Name: ended, Advertised: r.advertised[ended][i]},
		}
	}
	r.Cluster = stand.Brokers(t, kafka.Options{Version: kafka.Kafka41, Nodes: nodes, Properties: properties, TieredStorage: kafka.TieredStorageOn})
	r.startHAProxy(t, ports[0])
	return r
}

func (r *rig) file(name string) string { return filepath.Join(r.dir, name) }

func (r *rig) write(t *testing.T, name string, text []byte) {
	t.Helper()
	stand.Must(t, os.WriteFile(r.file(name), text, 0o600))
}

func (r *rig) startHAProxy(t *testing.T, routerPort int) {
	config := fmt.Appendf(nil, `global
  maxconn 500
defaults
  mode tcp
  retries 0
  timeout connect 5s
  timeout client 10m
  timeout server 10m
listen router
  bind 127.0.0.1:%d
  tcp-request inspect-delay 1m
  tcp-request content accept if { req.ssl_hello_type 1 }
  use-server two if { req.ssl_sni -i two.kafka.test }
  server one %s
  server two %s weight 0
`, routerPort, r.Node(1).ListenerAddress(routed), r.Node(2).ListenerAddress(routed))
	for i, node := range r.Brokers() {
		config = fmt.Appendf(config, "listen node%d\n  bind %s ssl crt %s\n  server broker %s\n",
			node.NodeID(), r.advertised[ended][i], r.file("kafka.pem"), node.ListenerAddress(ended))
	}
	r.write(t, "haproxy.cfg", config)

	cmd := exec.Command("haproxy", "-db", "-f", r.file("haproxy.cfg"))
	cmd.Stderr = t.Output()
	process, err := kafka.StartProcess(cmd)
	stand.Must(t, err)
	t.Cleanup(process.Kill)
}

// proxy is a tiergate in front of one listener.
type proxy struct {
	*stand.Gate
	// ports are for bootstrap, node 1 and node 2.
	ports []int
}

func (r *rig) serve(t *testing.T, listener string) proxy {
	ports, err := kafka.FreePorts(3)
	stand.Must(t, err)
	return proxy{ports: ports, Gate: stand.Start(t, t.Context(), fmt.Sprintf(`
upstream:
  bootstrap_servers: [%q, %q]
  metadata_refresh: 5s
  hosts: {one.kafka.test: 127.0.0.1, two.kafka.test: 127.0.0.1}
  tls: {ca_file: %q}
listeners:
  - {name: clients, bootstrap: "127.0.0.1:%d", nodes: "127.0.0.1:%d-%d", first_node_id: 1, advertised_host: 127.0.0.1}
`, r.advertised[listener][1], r.advertised[listener][0], r.file("ca.pem"), ports[0], ports[1], ports[2]))}
}
