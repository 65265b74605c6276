// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"tiergate/internal/program"
	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/sim"
)

// offsets, replicas, reload and upgrade take what they need from the file that is served.
func TestOneFileServesEveryCommand(t *testing.T) {
	dir := t.TempDir()
	broker := saslSSL(t, filepath.Join(dir, "ca.pem"))
	saveAs(t, filepath.Join(dir, "gate.properties"), "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nssl.truststore.location=ca.pem\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="alice" password="s3cr3t";`)
	first, at := reservePorts(t, 3)
	p := newProcess(t, dir, at(0), fmt.Sprintf(`upstream: {bootstrap_servers: [%q], command_config: gate.properties}
listeners: [{name: a, bootstrap: %q, nodes: "%s-%d", advertised_host: 127.0.0.1}]`, broker, at(1), at(2), first+2))
	p.start(t)
	file := filepath.Join(dir, "tiergate.yaml")

	wantCommand(t, program.ExitOK, `"earliest_pending_upload":4200`, "offsets", file, "--json", "--topic", "orders")
	withFlags, code := runCommand(t, "replicas", "--json", "-b", broker, "--command-config", absolute(t, dir))
	wantCommand(t, code, withFlags, "replicas", "--json", "--config", file)
	wantCommand(t, program.ExitUsage, "use either the file or the flags", "offsets", file, "-b", broker)
	wantCommand(t, program.ExitUsage, "leave out --cluster", "replicas", file, "--cluster", "east")
	if runtime.GOOS != "linux" {
		return // Signals need /proc.
	}
	wantCommand(t, program.ExitOK, "was reloaded", "reload", file)
	wantCommand(t, program.ExitFault, "no tiergate responds at "+broker+" (--admin)", "upgrade", file, "--admin", broker)
	saveAs(t, file, fmt.Sprintf("admin: {address: %q}", broker))
	wantCommand(t, program.ExitFault, "no tiergate responds at "+broker+" (admin.address of "+file, "upgrade", file)
}

// absolute returns a copy of gate.properties that works from any directory.
func absolute(t *testing.T, dir string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "gate.properties"))
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "absolute.properties")
	saveAs(t, file, fmt.Sprintf("%s\nssl.truststore.location=%s\n", text, filepath.Join(dir, "ca.pem")))
	return file
}

// offsets reaches the chosen cluster as serve does, and needs no key of a listener.
func TestOffsetsWithSeveralClusters(t *testing.T) {
	ca := newAuthority(t, "ca")
	// Only Java's rules accept this certificate, and so only a login from properties does.
	shown := issue(t, ca, authority.Leaf{Name: "kafka.test"})
	east := startSecured(t, &shown)
	_, port, _ := net.SplitHostPort(east.Addresses()[0])
	west := startSim(t, sim.Options{Brokers: 1}).Addresses()[0]
	east.write(t, map[string][]byte{
		"ca.pem": ca.PEM(), "gate.properties": []byte("security.protocol=SSL\nssl.truststore.location=ca.pem\n"),
		"tiergate.yaml": fmt.Appendf(nil, `clusters:
  - name: east
    upstream:
      bootstrap_servers: ["kafka.test:%s"]
      hosts: {kafka.test: 127.0.0.1}
      command_config: gate.properties
      tls: {server_name: kafka.test}
    listeners: [{name: a, direct: {"0.0.0.0:9192": "k:1"}, tls: {cert_file: unreadable.pem}}]
  - {name: west, upstream: {bootstrap_servers: [%q]}, monitor: {}}
`, port, west),
	})
	file := filepath.Join(east.dir, "tiergate.yaml")

	wantCommand(t, program.ExitUsage, "with --cluster: east, west", "offsets", file)
	wantCommand(t, program.ExitOK, `"earliest_pending_upload":4200`, "offsets", file, "--cluster", "east", "--json", "--topic", "orders")
	wantCommand(t, program.ExitFault, "orders", "offsets", file, "--cluster", "west", "--topic", "orders")

	east.show(issue(t, ca, authority.Leaf{Name: "another.test"}))
	wantCommand(t, program.ExitFault, "not for kafka.test", "offsets", file, "--cluster", "east")
}
