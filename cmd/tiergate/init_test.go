// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/sim"
)

// The file of init names three brokers, so that it still works when the one of -b is down.
func TestInitNamesSeveralBrokers(t *testing.T) {
	at := startSim(t, sim.Options{Brokers: 4}).Addresses()
	single := startSim(t, sim.Options{Brokers: 1}).Addresses()[0]
	alias := func(address string) string {
		_, port, _ := net.SplitHostPort(address)
		return "localhost:" + port
	}
	for _, c := range []struct{ given, added []string }{
		{[]string{at[1]}, []string{at[0], at[2]}},
		{[]string{at[3], at[0]}, []string{at[1]}},
		{at[1:], nil},
		{[]string{alias(at[0])}, at[:3]},
		{[]string{alias(single)}, nil},
	} {
		cfg, err := config.Parse("init.yaml", []byte(wantCommand(t, program.ExitOK, "", "init", "-b", strings.Join(c.given, ","))))
		if err != nil {
			t.Fatal(err)
		}
		if got, want := fmt.Sprint(cfg.Upstream.BootstrapServers), fmt.Sprint(slices.Concat(c.given, c.added)); got != want {
			t.Errorf("-b %v: the bootstrap servers are %s, want %s", c.given, got, want)
		}
	}
}

// initFile runs init, saves its output as tiergate.yaml, and returns that configuration and the notes.
func initFile(t *testing.T, args ...string) (cfg *config.Config, notes string) {
	t.Helper()
	var out, errs bytes.Buffer
	if code := run(append([]string{"init"}, args...), program.Stop{Soon: t.Context(), Now: t.Context()}, &out, &errs); code != program.ExitOK {
		t.Fatalf("%q: exit code %d:\n%s", args, code, &errs)
	}
	saveAs(t, "tiergate.yaml", out.String())
	cfg, err := config.Load("tiergate.yaml")
	if err != nil {
		t.Fatalf("%q: %v\n%s", args, err, &out)
	}
	return cfg, errs.String()
}

// clusterForHost starts a broker with TLS, and changes to a directory with certificates and properties.
func clusterForHost(t *testing.T) (broker string) {
	t.Helper()
	ca := newAuthority(t, "ca")
	cluster := &secured{dir: t.TempDir(), Cluster: startSim(t, sim.Options{
		Brokers: 1, SystemRemoteStorage: codec.RemoteStorageEnabled,
		TLS:    &tls.Config{Certificates: []tls.Certificate{issue(t, ca, loopback("kafka")).TLS()}, ClientAuth: tls.RequestClientCert},
		Client: []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: ca.Pool()})},
	})}
	forHosts := func(hosts ...string) []byte {
		return issue(t, ca, authority.Leaf{Name: "gate", Hosts: hosts}).Keystore()
	}
	past := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	const overTLS = "security.protocol=SSL\nssl.truststore.location=ca.pem\n"
	cluster.write(t, map[string][]byte{
		"ca.pem": ca.PEM(), "own.pem": issue(t, ca, authority.Leaf{Name: "tiergate"}).Keystore(),
		"issuer.pem":   issue(t, ca, authority.Leaf{Name: "issuer", CA: true}).Keystore(),
		"wildcard.pem": forHosts("kafka.test", "*.kafka.test"), "host.pem": forHosts("kafka.test"),
		"beside.pem": forHosts("*.example.test"), "nodes.pem": forHosts("*.kafka.test"), "ip.pem": forHosts("2001:db8::1"),
		"client.pem":  issue(t, ca, authority.Leaf{Name: "gate", Hosts: []string{"kafka.test"}, ClientOnly: true}).Keystore(),
		"expired.pem": issue(t, ca, authority.Leaf{Name: "gate", Hosts: []string{"kafka.test"}, NotBefore: past, NotAfter: past.Add(time.Hour)}).Keystore(),

		"tls.properties": []byte(overTLS), "mutual.properties": []byte(overTLS + "ssl.keystore.location=own.pem\n"),
	})
	t.Chdir(cluster.dir)
	return cluster.Addresses()[0]
}

// With --host, the file works as it is printed, and uses sni if the certificate allows that.
func TestInitWithHost(t *testing.T) {
	broker := clusterForHost(t)
	const mutual = "mutual.properties --host kafka.test --listener-cert host.pem --client-ca ca.pem "
	for _, c := range []struct{ flags, node3, note string }{
		{"tls.properties --host kafka.test --listener-cert wildcard.pem", "b3.kafka.test 9192", "DNS needs both names"},
		{"tls.properties --host kafka.test --listener-cert host.pem", "kafka.test 9196", "must have both kafka.test and *.kafka.test"},
		{"tls.properties --host kafka.example.test --listener-cert beside.pem", "kafka.example.test 9196", "the ports 9192 to 9198"},
		{"tls.properties --host 2001:db8::1 --listener-cert ip.pem", "2001:db8::1 9196", "--host must be a DNS name"},
		{mutual + "--share-identity", "kafka.test 9196", "--through kafka.test:9192"},
		{mutual + "--issuer-cert issuer.pem --allowed-subject CN=*,O=example", "kafka.test 9196", "any ACLs"},
	} {
		cfg, notes := initFile(t, append([]string{"-b", broker, "--command-config"}, strings.Fields(c.flags)...)...)
		l := cfg.Listeners[0]
		host, port, _ := listeners.Addresses(l).Advertised(3)
		if got := fmt.Sprint(host, " ", port); got != c.node3 || !strings.Contains(notes, c.note) {
			t.Errorf("%s: node 3 is at %s, want %s, and %q in\n%s", c.flags, got, c.node3, c.note, notes)
		}
		if !l.BeyondLoopback() || cfg.Admin.Address.Host != "127.0.0.1" {
			t.Errorf("%s: want the listener on all interfaces, and the admin port on loopback", c.flags)
		}
		if required := l.TLS.ClientAuth == config.ClientAuthRequire; required != strings.HasPrefix(c.flags, "mutual") {
			t.Errorf("%s: client_auth is %s", c.flags, l.TLS.ClientAuth)
		}
		wantCommand(t, program.ExitOK, "\nOK", "check", "tiergate.yaml")
	}
}

// init writes no listener that clients would refuse, or that is less protected than the brokers.
func TestInitRefusesAHost(t *testing.T) {
	broker := clusterForHost(t)
	const (
		overTLS = "tls.properties --host kafka.test "
		mutual  = "mutual.properties --host kafka.test --listener-cert host.pem "
	)
	for _, c := range []struct {
		flags string
		code  int
		want  string
	}{
		{overTLS, program.ExitUsage, "add --listener-cert"},
		{overTLS + "--listener-cert nodes.pem", program.ExitFault, "is not valid for kafka.test"},
		{overTLS + "--listener-cert client.pem", program.ExitFault, "lacks serverAuth"},
		{overTLS + "--listener-cert expired.pem", program.ExitFault, "has expired"},
		{overTLS + "--listener-cert ca.pem", program.ExitFault, "--listener-key"},
		{"tls.properties --listener-cert host.pem", program.ExitUsage, "--listener-cert needs --host"},
		{"tls.properties --host kafka.test:9192", program.ExitUsage, "without a port"},
		{"tls.properties --host 0.0.0.0", program.ExitUsage, "invalid --host"},
		{mutual + "--share-identity", program.ExitUsage, "add --client-ca"},
		{mutual + "--client-ca ca.pem", program.ExitUsage, "or add --share-identity"},
		{mutual + "--client-ca ca.pem --issuer-cert issuer.pem", program.ExitUsage, "needs --allowed-subject"},
		{mutual + "--client-ca ca.pem --issuer-cert own.pem --allowed-subject CN=*", program.ExitFault, "issuer.cert_file"},
	} {
		text := wantCommand(t, c.code, c.want, append([]string{"init", "-b", broker, "--command-config"}, strings.Fields(c.flags)...)...)
		if strings.Contains(text, "bootstrap_servers") {
			t.Errorf("%s: a configuration is printed:\n%s", c.flags, text)
		}
	}
}

// Properties that work only from the operator's directory are copied, so that the file works for a service too.
func TestInitCopiesWhatItCannotReferTo(t *testing.T) {
	broker := clusterForHost(t)
	if err := os.Mkdir("elsewhere", 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename("tls.properties", "elsewhere/tls.properties"); err != nil {
		t.Fatal(err)
	}
	cfg, notes := initFile(t, "-b", broker, "--command-config", "elsewhere/tls.properties")
	if cfg.Upstream.CommandConfig != "" || !strings.Contains(notes, "has a copy of the settings") {
		t.Errorf("command_config is %q, want none, and a note:\n%s", cfg.Upstream.CommandConfig, notes)
	}
	wantCommand(t, program.ExitOK, "\nOK", "check", "tiergate.yaml")
}

// A redirect makes /dev/stdin a regular file, but the service has another one.
func TestInitDoesNotReferToADescriptor(t *testing.T) {
	broker := clusterForHost(t)
	file, err := os.Open("tls.properties")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	cfg, notes := initFile(t, "-b", broker, "--command-config", fmt.Sprintf("/dev/fd/%d", file.Fd()))
	if cfg.Upstream.CommandConfig != "" || !strings.Contains(notes, "it is a file descriptor of this command") {
		t.Errorf("command_config is %q, want none, and a note:\n%s", cfg.Upstream.CommandConfig, notes)
	}
	wantCommand(t, program.ExitOK, "\nOK", "check", "tiergate.yaml")
}
