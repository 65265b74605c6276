// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/cmd/tiergate/inspect/check"
	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/sim"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
)

// wantCommand runs a command, whose output must have a text.
func wantCommand(t *testing.T, code int, want string, args ...string) string {
	t.Helper()
	text, got := runCommand(t, args...)
	if got != code || !strings.Contains(text, want) {
		t.Fatalf("%q: exit code %d, want %d and %q:\n%s", args, got, code, want, text)
	}
	return text
}

func saveAs(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// saslSSL starts a broker with TLS and the user alice, and writes its authority to a file.
func saslSSL(t *testing.T, caFile string) (address string) {
	t.Helper()
	pair, err := authority.SelfSigned(authority.Leaf{Name: "kafka", Hosts: []string{"127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	saveAs(t, caFile, string(pair.CertPEM))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pair.CertPEM)
	cluster := startSim(t, sim.Options{
		Brokers: 1, Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled,
		TLS:    &tls.Config{Certificates: []tls.Certificate{pair.TLS()}},
		Kfake:  []kfake.Opt{kfake.EnableSASL(), kfake.Superuser("PLAIN", "alice", "s3cr3t")},
		Client: []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(plain.Auth{User: "alice", Pass: "s3cr3t"}.AsMechanism())},
	})
	return cluster.Addresses()[0]
}

// With one properties file for SASL_SSL, each step says what the next one needs, and that works.
func TestFirstStepsWithSASLAndTLS(t *testing.T) {
	dir := t.TempDir()
	broker := saslSSL(t, filepath.Join(dir, "ca.pem"))
	properties := filepath.Join(dir, "my client.properties")
	saveAs(t, properties, "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nssl.truststore.location="+filepath.Join(dir, "ca.pem")+
		"\nsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"alice\" password=\"s3cr3t\";")
	first, _ := reservePorts(t, 8)
	address := "127.0.0.1:" + strconv.Itoa(first+1)
	p := newProcess(t, dir, "127.0.0.1:"+strconv.Itoa(first), "")
	p.cmd.Args = []string{"tiergate", "serve", "--admin", p.admin, "--port", strconv.Itoa(first + 1), "-b", broker, "--command-config", properties}
	p.start(t)

	wantCommand(t, program.ExitFault, "this port has no TLS, and requires SASL (PLAIN", "offsets", "-b", address)
	wantCommand(t, program.ExitFault, "): leave out the --tls flags\n",
		"offsets", "-b", address, "--tls", "--sasl-mechanism", "PLAIN", "--sasl-username", "alice", "--sasl-password-file", properties)
	advice := wantCommand(t, program.ExitFault, "use --command-config 'local-my client.properties'", "offsets", "-b", address, "--command-config", properties)
	write := exec.Command("sh", "-c", regexp.MustCompile(`\(umask.*`).FindString(advice))
	write.Dir = dir
	if out, err := write.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v: %s", write, err, out)
	}
	local := filepath.Join(dir, "local-my client.properties")
	if stat, err := os.Stat(local); err != nil || stat.Mode() != 0o600 {
		t.Errorf("the copy with the password: %v, %v; want mode 0600", stat, err)
	}
	wantServed(t, wantCommand(t, program.ExitOK, `"earliest_pending_upload":4200`, "offsets", "--json", "-b", address, "--command-config", local))
	wantCommand(t, program.ExitOK, "command_config: "+strconv.Quote(properties), "init", "-b", broker, "--command-config", properties)

	fixture.Await(t, "what clients need", func() bool { return strings.Contains(p.out.String(), "Try: ") })
	if want := "\n  " + write.Args[2] + "\nTry: tiergate offsets -b " + address + " --command-config 'local-my client.properties'\n"; !strings.Contains(p.out.String(), want) {
		t.Errorf("serve prints\n%swant%s", p.out.String(), want)
	}
}

// Flags ignore white space around a password. So does everything that is made of them.
func TestPasswordFileWithWhiteSpace(t *testing.T) {
	dir := t.TempDir()
	ca, password, file := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "password"), filepath.Join(dir, "tiergate.yaml")
	flags := []string{"-b", saslSSL(t, ca), "--tls-ca", ca, "--sasl-mechanism", "PLAIN", "--sasl-username", "alice", "--sasl-password-file", password}
	t.Setenv("TIERGATE_PASSWORD", "s3cr3t")
	for _, content := range []string{"s3cr3t \n", "s3cr3t\r\n\r\n", "\ts3cr3t"} {
		saveAs(t, password, content)
		wantCommand(t, program.ExitOK, "by tiergate", append([]string{"check"}, flags...)...)
		printed := wantCommand(t, program.ExitOK, "TIERGATE_PASSWORD to the password in "+strconv.Quote(password)+", without the white space", append([]string{"init"}, flags...)...)
		text, _, _ := strings.Cut(printed, "note: ")
		saveAs(t, file, text)
		wantCommand(t, program.ExitOK, "by tiergate", "check", file)
	}
}

// check -b opens no port, so the cluster may be where serve -b would listen. The other commands name the remedy.
func TestClusterAtTheOwnPorts(t *testing.T) {
	address := startSim(t, sim.Options{Brokers: 1, SystemRemoteStorage: codec.RemoteStorageEnabled}).Addresses()[0]
	_, port, _ := net.SplitHostPort(address)
	number, _ := strconv.Atoi(port)
	for _, at := range []bootstrap.Ports{{Port: uint16(number)}, {Port: uint16(number - 1)}, {Admin: address}} {
		report, err := check.Run(within(t), bootstrap.Source{BootstrapServers: []string{address}, Ports: at}, "1", io.Discard)
		if err != nil || len(report.Problems()) > 0 || len(report.Clusters[0].Brokers()) != 1 {
			t.Errorf("%+v: %v, %q", at, err, report.Problems())
		}
	}
	const remedy = "choose other ports with both --port and --admin"
	wantCommand(t, program.ExitFault, remedy, "init", "-b", address, "--port", port)
	taken, err := net.Listen("tcp", reserved.Address(t))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	wantCommand(t, program.ExitFault, remedy, "serve", "-b", address, "--admin", taken.Addr().String())
}

// A command says what it waits for, while it waits.
func TestSilentBrokerIsNamed(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	silent, err := net.Listen("tcp", reserved.Address(t))
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	for command, want := range map[string]string{"check": fmt.Sprintf("note: waiting for %v, for up to 20s\n", silent.Addr()), "offsets": "note: waiting for the brokers"} {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		notes := &tables{most: 1, word: want, stop: stop}
		run([]string{command, "-b", silent.Addr().String()}, program.Stop{Soon: ctx, Now: ctx}, io.Discard, notes)
		if !strings.HasPrefix(notes.String(), want) {
			t.Errorf("%s: got %q, want %q", command, notes, want)
		}
	}
}
