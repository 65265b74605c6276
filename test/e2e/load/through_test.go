// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"tiergate/loadtest/load"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// The gateway has a CA of its own, and its admin port has TLS and a password.
func TestThroughSecuredGateway(t *testing.T) {
	stand.Tier(t, stand.Suite)
	s := startSecured(t, kafka.TieredStorageOn, "3")
	ca, err := authority.New("gateway")
	must(t, err)
	pair, err := ca.Issue(authority.Leaf{Name: "gateway", Hosts: []string{"127.0.0.1"}})
	must(t, err)
	keystore := s.write(t, "gateway.pem", string(pair.Keystore()))
	password := s.write(t, "admin-password", "open-sesame\n")
	ports, err := kafka.FreePorts(5)
	must(t, err)
	through, admin := kafka.Loopback(ports[0]), kafka.Loopback(ports[1])
	s.startGateway(t, fmt.Sprintf(`
upstream:
  bootstrap_servers: [%q]
  tls: {ca_file: %q, server_name: broker.invalid}
  sasl: {mechanism: OAUTHBEARER, token_file: %q, extensions: [logicalCluster=one]}
admin: {address: %[5]q, password_file: %[4]q, tls: {cert_file: %[6]q}}
listeners:
  - name: clients
    bootstrap: %[7]q
    tls: {cert_file: %[6]q}
    node_addresses:
      0: {bind: %[8]q, advertised: %[8]q}
      1: {bind: %[9]q, advertised: %[9]q}
      2: {bind: %[10]q, advertised: %[10]q}
`, s.Nodes()[0].ListenerAddress("USERS"), s.dir+"/ca.pem", s.write(t, "token", security.UnsecuredToken("load")), password, admin, keystore,
		through, kafka.Loopback(ports[2]), kafka.Loopback(ports[3]), kafka.Loopback(ports[4])), through)

	trusted := s.write(t, "gateway-ca.pem", string(ca.PEM()))
	client := s.write(t, "through.properties", s.properties("load", trusted))
	stranger := s.write(t, "stranger.properties", s.properties("stranger", trusted))
	s.run(t, "load", "quick", "--through", through).want(t, 1, "unknown authority.* add --through-config")
	s.run(t, "load", "quick", "--through", through, "--through-config", stranger).want(t, 1, "--through .* lacks these ACLs .*: READ, WRITE")
	plain := s.write(t, "plain.properties", "security.protocol=PLAINTEXT\n")
	s.run(t, "load", "quick", "--through", s.BootstrapServers()[0], "--through-config", plain).want(t, 1, "another listener of the brokers")
	flags := []string{"--through", through, "--through-config", client, "--admin", "https://" + admin}
	s.run(t, "load", "quick", flags...).want(t, 1, "give it with --admin-password-file")

	o := s.run(t, "load", "quick", append(flags, "--admin-password-file", password)...)
	o.want(t, 0, "Passed", `steady direct .* steady tiergate `)
	if runtime.GOOS == "linux" {
		o.want(t, 0, `peak MiB.* steady tiergate [\d.]+ [\d.,]+ [\d.]+`)
	}
	target := o.Target("tiergate")
	if target.Kind != report.TargetExternal || target.Workload("pending-upload").Counts().Responses == 0 {
		t.Errorf("no offset of the gateway was compared: %+v", target)
	}
	written, err := os.ReadFile(o.dir + "/report.json")
	must(t, err)
	if strings.Contains(string(written)+o.printed, "sesame") {
		t.Error("the password is shown")
	}
}

// startGateway starts tiergate with a whole configuration, and waits until a port accepts connections.
func (s *secured) startGateway(t *testing.T, config, address string) {
	cmd := exec.Command(s.tiergate, "serve", "--config", s.write(t, "gateway.yaml", config))
	cmd.Stderr = t.Output()
	process, err := kafka.StartProcess(cmd)
	must(t, err)
	t.Cleanup(process.Kill)
	stand.Await(t, t.Context(), "the gateway", func(context.Context) error {
		if !process.Running() {
			t.Fatal("tiergate has ended")
		}
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err
	})
}

// Without tiered storage, the run measures all else, and is incomplete.
func TestThroughWithoutUploads(t *testing.T) {
	stand.Tier(t, stand.Suite)
	broker := stand.Brokers(t, kafka.Options{Version: kafka.Kafka41}).BootstrapServers()[0]
	ports, err := kafka.FreePorts(2)
	must(t, err)
	through := kafka.Loopback(ports[0])
	stand.Start(t, t.Context(), fmt.Sprintf(`
upstream: {bootstrap_servers: [%q]}
listeners: [{name: a, bootstrap: %q, nodes: "127.0.0.1:%d-%[3]d", first_node_id: 1, advertised_host: 127.0.0.1}]
`, broker, through, ports[1]))

	scenario, err := load.Open("quick")
	must(t, err)
	r, err := load.Run(t.Context(), load.Options{
		Scenario: scenario, Cluster: broker, Through: &load.Gateway{Bootstrap: []string{through}}, Rounds: 1, Phases: []string{"lookups"}, Progress: progress{t},
	})
	must(t, err)
	if reasons := fmt.Sprint(r.Result.Reasons); r.Result.Outcome != report.Incomplete || !strings.Contains(reasons, "load-quick was tested without its uploads") {
		t.Errorf("%s: %s", r.Result.Outcome, reasons)
	}
}
