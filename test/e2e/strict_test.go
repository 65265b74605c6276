// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/logstates"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// testTokensOnly has a listener that accepts nothing but signed tokens. tiergate reads its own from
// a file, and then gets it for client credentials.
func (s *secured) testTokensOnly(t *testing.T, ctx context.Context) {
	broker := s.cluster.Node(nodeID).ListenerAddress(tokenListener)
	for _, refused := range mechanisms(alice, passwordOf(alice)) {
		want := kerr.UnsupportedSaslMechanism
		if refused.Name() == "OAUTHBEARER" { // without a signature
			want = kerr.SaslAuthenticationFailed
		}
		if _, err := dialAs(t, ctx, broker, s.clientTLS()).Authenticate(ctx, kafka.SASLHandshakeV1, refused); !errors.Is(err, want) {
			t.Errorf("%s at the broker: %v, want %v", refused.Name(), err, want)
		}
	}
	for _, user := range []string{serviceUser, loader} {
		token, err := s.issuer.token(user)
		must(t, err)
		must(t, authority.Write(s.file(user+".token"), []byte(token)))
	}
	token, err := s.issuer.token(alice)
	must(t, err)

	on := s.tlsSide(tokenListener, "auto")
	on.user = ""
	tls := on.upstream
	var g *guard
	for _, from := range []string{
		fmt.Sprintf("token_file: %q", s.file(serviceUser+".token")),
		fmt.Sprintf("token_endpoint: %q, username: %s, password_file: %q", s.issuer.endpoint, serviceUser, s.file(serviceUser)),
	} {
		on.upstream = tls + "  sasl: {mechanism: OAUTHBEARER, extensions: [logicalCluster=lkc-1], " + from + "}\n"
		g = s.guard(t, ctx, on)
		testCheck(t, ctx, g)
		s.testSession(t, ctx, g, kafka.SASLHandshakeV1, oauth.Auth{Token: token}.AsMechanism())
	}

	// One file for Kafka's tools and for tiergate's.
	config := s.file("token.properties")
	must(t, authority.Write(config, fmt.Appendf(nil, `security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=%s
sasl.mechanism=OAUTHBEARER
sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler
sasl.oauthbearer.token.endpoint.url=%s
sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required clientId="%s" clientSecret="%s";
`, s.file("ca.pem"), s.issuer.endpoint, alice, passwordOf(alice))))
	s.testShell(t, ctx, g, config, security.TokenJVM(s.issuer.endpoint)...)
	s.testOffsets(t, ctx, g, "--command-config", config)
	s.testLoad(t, ctx, broker, "--tls-ca", s.file("ca.pem"), "--sasl-mechanism", "OAUTHBEARER", "--sasl-token-file", s.file(loader+".token"))
}

// testCertificateAndSASL has a listener that wants a client certificate and SASL. So does the
// listener of tiergate in front of it.
func (s *secured) testCertificateAndSASL(t *testing.T, ctx context.Context) {
	broker := s.cluster.Node(nodeID).ListenerAddress(bothListener)
	as := scram.Auth{User: alice, Pass: passwordOf(alice)}.AsSha512Mechanism()
	if _, err := dialAs(t, ctx, broker, s.clientTLS()).Authenticate(ctx, kafka.SASLHandshakeV1, as); err == nil {
		t.Error("the broker accepts a client without a certificate")
	}
	pair, err := s.ca.Issue(authority.Leaf{Name: "client"})
	must(t, err)
	must(t, authority.Write(s.file("client.pem"), pair.Keystore()))

	on := s.tlsSide(bothListener, "auto")
	on.client = fmt.Sprintf("    tls: {cert_file: %q, key_file: %q, client_ca_file: %q}\n", s.file("gate.pem"), s.file("gate.key"), s.file("ca.pem"))
	on.upstream = fmt.Sprintf("  tls: {ca_file: %q, cert_file: %q, key_file: %q, share_identity: true}\n", s.file("ca.pem"), s.file("gate.pem"), s.file("gate.key"))
	g := s.guard(t, ctx, on)
	g.tls.Certificates = append(g.tls.Certificates, pair.TLS())
	testCheck(t, ctx, g)
	s.testSession(t, ctx, g, kafka.SASLHandshakeV1, as)

	config := func(user string) string {
		file := s.file(user + "-certificate.properties")
		must(t, authority.Write(file, fmt.Appendf(nil, `security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=%s
ssl.keystore.type=PEM
ssl.keystore.location=%s
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="%s" password="%s";
`, s.file("ca.pem"), s.file("client.pem"), user, passwordOf(user))))
		return file
	}
	s.testShell(t, ctx, g, config(alice))
	must(t, authority.Write(s.file(alice), []byte(passwordOf(alice))))
	s.testOffsets(t, ctx, g, "--tls-ca", s.file("ca.pem"), "--tls-cert", s.file("client.pem"), "--tls-key", s.file("client.pem"),
		"--sasl-mechanism", "SCRAM-SHA-512", "--sasl-username", alice, "--sasl-password-file", s.file(alice))
	s.testLoad(t, ctx, broker, "--command-config", config(loader), "--share-identity")
}

// testCheck runs `tiergate check` with the configuration of a running tiergate. It reads the
// broker's configs, so the service client is who it should be.
func testCheck(t *testing.T, ctx context.Context, g *guard) {
	t.Helper()
	if out := output(t, ctx, stand.Binary(), "check", "--config", g.ConfigPath()); !regexp.MustCompile(` on +by tiergate `).MatchString(out) {
		t.Errorf("tiergate check:\n%s\nwant a broker with tiered storage on, and -6 by tiergate", out)
	}
}

// testShell requests -6 of all logs with GetOffsetShell of Kafka 4.3 and a properties file.
func (s *secured) testShell(t *testing.T, ctx context.Context, g *guard, config string, jvm ...string) {
	t.Helper()
	var want []string
	for _, l := range s.logs {
		want = append(want, shellLine(l.Topic, 0, s.pendingUpload(t, ctx, l)))
	}
	slices.Sort(want)
	r, err := jars(t, ctx, kafka.Kafka43).Run(ctx, kafka.Tool{
		Class: getOffsetShell, JVM: jvm,
		Args: []string{"--bootstrap-server", g.bootstrap, "--command-config", config, "--topic", openPrefix + ".*", "--time", "earliest-pending-upload"},
	})
	must(t, err)
	if r.ExitCode != 0 || r.Stdout != strings.Join(want, "") {
		t.Errorf("GetOffsetShell: %v\nwant on stdout\n%s", r, strings.Join(want, ""))
	}
}

// pendingUpload is the offset that a native broker returns for -6 of a log; -1 for none.
func (s *secured) pendingUpload(t *testing.T, ctx context.Context, l logstates.StateLog) int64 {
	t.Helper()
	epoch, _, err := s.cluster.LeaderEpoch(ctx, l.Topic)
	must(t, err)
	return replay(t, l, epoch).NativeEarliestPendingUpload(readUncommitted, consumer, anyEpoch).Offset
}

// testOffsets compares the records that `tiergate offsets` lists as pending with the model.
func (s *secured) testOffsets(t *testing.T, ctx context.Context, g *guard, login ...string) {
	t.Helper()
	listed := pendingByCommand(t, ctx, g, login...)
	for _, l := range s.logs {
		want := int64(0)
		if from := s.pendingUpload(t, ctx, l); from >= 0 {
			want = l.End - from
		}
		if got, ok := listed[l.Topic]; !ok || got != want {
			t.Errorf("tiergate offsets: %d records of log state %q are pending, want %d", got, l.State.Name, want)
		}
	}
}

// testLoad runs the load test with an existing cluster, through a tiergate that it starts. It ends
// with exit code 0 only if every record was read back and every offset was right. Nothing of its
// topic is uploaded, so the offset for -6 depends on the service client of that tiergate.
func (s *secured) testLoad(t *testing.T, ctx context.Context, broker string, login ...string) {
	t.Helper()
	program, scenario := s.file("tiergate-loadtest"), s.file("load.yaml")
	output(t, ctx, "go", "build", "-o", program, "tiergate/cmd/tiergate-loadtest")
	must(t, authority.Write(scenario, fmt.Appendf(nil, `
name: existing-cluster
topics: [{name: %sshared, tiered: true, records: 100, record_size: 100}]
targets: [{kind: tiergate, binary: %q}]
phases:
  - name: all
    duration: 3s
    workloads:
      - {kind: produce-consume, rate: 100, partitions: 2, in_flight: 500}
      - {kind: pending-upload, topic: %sshared, every: 50ms}
`, loadPrefix, stand.Binary(), loadPrefix)))
	output(t, ctx, program, append([]string{"run", scenario, "--cluster", broker, "--out", t.TempDir()}, login...)...)
}

// output runs a program, which must end with exit code 0, and returns its standard output.
func output(t *testing.T, ctx context.Context, program string, args ...string) string {
	t.Helper()
	command := exec.CommandContext(ctx, program, args...)
	var stderr strings.Builder
	command.Stderr = &stderr
	out, err := command.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", filepath.Base(program), args[0], err, out, stderr.String())
	}
	return string(out)
}
