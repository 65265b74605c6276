// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/sim"
	"tiergate/test/kit/bounded"
)

// runCommand runs a command in the test's process.
func runCommand(t *testing.T, args ...string) (text string, code int) {
	t.Helper()
	var out, errs bytes.Buffer
	code = run(args, program.Stop{Soon: t.Context(), Now: t.Context()}, &out, &errs)
	return out.String() + errs.String(), code
}

// check, init and serve log in with flags or with a properties file, and show no secret.
func TestLoginWithoutAConfiguration(t *testing.T) {
	t.Parallel()
	const secret = "s3cr3t-${X}"
	pair, err := authority.SelfSigned(authority.Leaf{Name: "kafka", Hosts: []string{"127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := tls.X509KeyPair(pair.CertPEM, pair.KeyPEM)
	if err != nil {
		t.Fatal(err)
	}
	asUser := kgo.SASL(plain.Auth{User: "a${B}", Pass: secret}.AsMechanism())
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pair.CertPEM)
	cluster := startSim(t, sim.Options{
		Brokers: 1, Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled,
		TLS:    &tls.Config{Certificates: []tls.Certificate{certificate}},
		Kfake:  []kfake.Opt{kfake.EnableSASL(), kfake.Superuser("PLAIN", "a${B}", secret)},
		Client: []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), asUser},
	})
	dir := t.TempDir()
	write := func(name, text string) string {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	ca := write("ca.pem", string(pair.CertPEM))
	sasl := []string{"--sasl-mechanism", "PLAIN", "--sasl-username", "a${B}", "--sasl-password-file", write("password", secret)}
	properties := write("client.properties", fmt.Sprintf("security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nssl.truststore.location=%s\n"+
		"sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"a${B}\" password=%q;\n", ca, secret))
	f := func(want string, args ...string) string {
		t.Helper()
		text, code := runCommand(t, args...)
		if code != program.ExitOK || !strings.Contains(text, want) || strings.Contains(text, "s3cr3t") {
			t.Errorf("%q: exit code %d, want %q and no secret:\n%s", args, code, want, text)
		}
		return text
	}
	for key, login := range map[string][]string{"password_file: ": append(sasl, "--tls-ca", ca), "command_config: ": {"--command-config", properties}} {
		flags := append([]string{"-b", cluster.Addresses()[0]}, login...)
		f("by tiergate", append([]string{"check"}, flags...)...)
		printed, _, _ := strings.Cut(f(key, append([]string{"init"}, flags...)...), "\nnote: ") // of standard error
		f("by tiergate", "check", write("init.yaml", printed))

		first, _ := reservePorts(t, 8)
		p := newProcess(t, dir, "127.0.0.1:"+strconv.Itoa(first), "")
		p.cmd.Args = append([]string{"tiergate", "serve", "--admin", p.admin, "--port", strconv.Itoa(first + 1)}, flags...)
		bounded.Cleanup(t, func() { // This runs after the process has ended.
			if strings.Contains(p.out.String()+p.log.String(), "s3cr3t") {
				t.Error("serve shows the secret")
			}
		})
		p.start(t)
		wantServed(t, f(`"earliest_pending_upload":4200`, append([]string{"offsets", "--json", "-b", "127.0.0.1:" + strconv.Itoa(first+1)}, sasl...)...))
	}
	if text, code := runCommand(t, "check", "-b", cluster.Addresses()[0]); code != program.ExitIncomplete || !strings.Contains(text, "--tls") {
		t.Errorf("without TLS: exit code %d, want the flag:\n%s", code, text)
	}
}

// check names entries of monitor.topics that select nothing, and the right that the monitor lacks.
func TestCheckOfTheMonitor(t *testing.T) {
	may := func(topic string, operation kmsg.ACLOperation) kfake.ACL {
		return kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: topic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: operation, Allow: true}
	}
	cluster := startSim(t, sim.Options{
		Brokers: 1, Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled,
		Kfake: []kfake.Opt{
			kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "a"),
			kfake.User("PLAIN", "tiergate", "t", may("*", kmsg.ACLOperationDescribe), may("*", kmsg.ACLOperationDescribeConfigs), may("orders", kmsg.ACLOperationRead)),
		},
		Client: []kgo.Opt{kgo.SASL(plain.Auth{User: "admin", Pass: "a"}.AsMechanism())},
	})
	t.Setenv("PASSWORD", "t")
	const syntax = " of monitor.topics selects no topic with remote storage that the service client may DESCRIBE; " +
		"patterns are not regular expressions: * stands for any text, ? for any character\n"
	for monitor, want := range map[string]string{
		`{topics: ["ord*"]}`:                        "",
		`{topics: ["ord*", "pay*"]}`:                `PROBLEM: User:tiergate lacks READ on the topic "payments", so the upload monitor cannot tell whether pending records are on time there (to do without READ, set monitor.without_read: true)` + "\n",
		`{exclude_topics: ["c*", "p*", "s*"]}`:      "",
		`{topics: [".*", orders, sessions, order]}`: `note: ".*"` + syntax + `note: "sessions"` + syntax + `note: "order"` + syntax,
	} {
		file := filepath.Join(t.TempDir(), "tiergate.yaml")
		text := fmt.Sprintf("upstream: {bootstrap_servers: [%q], sasl: {mechanism: PLAIN, username: tiergate, password_env: PASSWORD}}\nmonitor: %s\n", cluster.Addresses()[0], monitor)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		text, code := runCommand(t, "check", file)
		got := strings.Join(regexp.MustCompile(`(?m)^(PROBLEM: |note: .*monitor\.topics).*\n`).FindAllString(text, -1), "")
		if got != want || (code == program.ExitOK) == strings.HasPrefix(want, "PROBLEM") {
			t.Errorf("%s: exit code %d\n%swant\n%s", monitor, code, text, want)
		}
	}
}
