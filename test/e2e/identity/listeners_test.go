// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"tiergate/cmd/tiergate/servercert"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// gateways is a broker without TLS, so tiergate has no CA unless a test gives it one, and clients that trust trusted.pem.
type gateways struct{ *oracle }

// TestClientsAreTheOracle compares what tiergate says about a listener's certificate with what Kafka's Java client, kcat
// and crypto/tls do.
func TestClientsAreTheOracle(t *testing.T) {
	stand.Tier(t, stand.Suite)
	need(t, "kcat", "kcat")
	g := &gateways{newOracle(t)}
	g.Cluster = stand.Brokers(t, kafka.Options{Version: kafka.Kafka41, Nodes: []kafka.NodeOptions{{NodeID: 1}}})
	must(t, value(g.Admin().CreateTopic(t.Context(), 1, 1, nil, "orders"))(t).Err)
	g.run(t, "javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", g.jars.ClassPath(), "-d", g.dir, value(filepath.Abs("testdata/Topics.java"))(t))
	g.write(t, "hosts", []byte("127.0.0.1 localhost kafka b1.kafka kafka.test b1.kafka.test b01.kafka.test\n"))
	g.write(t, "client.properties", []byte("security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location="+g.file("trusted.pem")+"\n"))
	g.write(t, "trusted.pem", g.root.certPEM())

	t.Run("renewals", g.renewals)
	t.Run("wildcards of init", g.wildcards)
	t.Run("shapes", g.compareShapes)
}

// command returns a command that resolves the names of the file hosts.
func (g *gateways) command(t *testing.T, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), 2*kafka.WaitTimeout)
	t.Cleanup(cancel)
	withHosts := []string{"--map-root-user", "--mount", "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, g.file("hosts")}
	cmd := exec.CommandContext(ctx, "unshare", append(withHosts, args...)...)
	cmd.Dir = g.dir
	return cmd
}

// tiergate runs a command. If systemCAs is not empty, that file stands for the system's CAs.
func (g *gateways) tiergate(t *testing.T, systemCAs string, args ...string) kafka.Result {
	t.Helper()
	cmd := g.command(t, append([]string{stand.Binary()}, args...)...)
	cmd.Env = append(os.Environ(), "SSL_CERT_FILE="+systemCAs)
	var out, errs strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errs
	must(t, cmd.Start())
	cmd.Wait()
	return kafka.Result{Stdout: out.String(), Stderr: errs.String(), ExitCode: cmd.ProcessState.ExitCode()}
}

// listen starts a tiergate with one listener for each shape. Listener number N is named lN, and has the file lN.pem.
func (g *gateways) listen(t *testing.T, shapes []shape) proxy {
	t.Helper()
	ports := value(kafka.FreePorts(2 * len(shapes)))(t)
	config := fmt.Sprintf("upstream: {bootstrap_servers: [%q]}\nlisteners:\n", g.BootstrapServers()[0])
	var addresses []string
	for i, s := range shapes {
		host := cmp.Or(s.host, usualHost)
		config += fmt.Sprintf(`  - {name: l%d, bootstrap: %q, nodes: "127.0.0.1:%d-%[3]d", first_node_id: 1, advertised_host: %s, tls: {cert_file: %q}}`+"\n",
			i, kafka.Loopback(ports[2*i]), ports[2*i+1], host, g.write(t, fmt.Sprintf("l%d.pem", i), chainFile(s.sent)))
		addresses = append(addresses, fmt.Sprintf("%s:%d", host, ports[2*i]))
	}
	return g.serve(t, config, addresses...)
}

func (g *gateways) serve(t *testing.T, config string, addresses ...string) proxy {
	t.Helper()
	options := gate.Options{Binary: stand.Binary(), Folder: t.TempDir(), Config: patientLimits + config}
	return proxy{value(gate.New(options))(t), addresses}.start(t)
}

// refusals returns the clients that refuse the certificate at each address, and what they have said.
func (g *gateways) refusals(t *testing.T, addresses ...string) (by []servercert.Clients, said []string) {
	t.Helper()
	args := []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", g.dir + string(os.PathListSeparator) + g.jars.ClassPath(), "Topics"}
	for _, address := range addresses {
		args = append(args, address, "client.properties")
	}
	out := value(g.command(t, args...).Output())(t)
	lines := regexp.MustCompile(`(?m)^> .*`).FindAllString(string(out), -1)
	must(t, equal(len(lines), len(addresses)))
	for i, address := range addresses {
		refusals := map[servercert.Clients]string{servercert.Librdkafka: g.kcat(t, address), servercert.Go: g.golang(t, address)}
		if lines[i] != "> orders" {
			refusals[servercert.Java] = lines[i]
		}
		var clients servercert.Clients
		for client, text := range refusals {
			if text != "" {
				clients |= client
			}
		}
		by = append(by, clients)
		said = append(said, fmt.Sprint(refusals))
	}
	return by, said
}

// kcat reads a topic, and returns "" or the line that says why a handshake has failed.
func (g *gateways) kcat(t *testing.T, address string) string {
	t.Helper()
	cmd := g.command(t, "kcat", "-C", "-e", "-t", "orders", "-b", address, "-m", "120", "-X", "security.protocol=ssl", "-X", "ssl.ca.location=trusted.pem")
	lines := bufio.NewScanner(value(cmd.StderrPipe())(t))
	must(t, cmd.Start())
	var said []string
	for lines.Scan() {
		if strings.Contains(lines.Text(), "SSL handshake failed") {
			cmd.Process.Kill() // It would try again until its timeout.
			cmd.Wait()
			return lines.Text()
		}
		said = append(said, lines.Text())
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("kcat at %s: %v\n%q", address, err, said)
	}
	return ""
}

func (g *gateways) trusted(t *testing.T) *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(value(os.ReadFile(g.file("trusted.pem")))(t))
	return pool
}

func (g *gateways) handshake(t *testing.T, address string) (*x509.Certificate, error) {
	host, port, _ := net.SplitHostPort(address)
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: kafka.WaitTimeout}, Config: &tls.Config{ServerName: host, RootCAs: g.trusted(t)}}
	conn, err := dialer.DialContext(t.Context(), "tcp", "127.0.0.1:"+port)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0], nil
}

// golang returns "" or why the handshake of crypto/tls has failed.
func (g *gateways) golang(t *testing.T, address string) string {
	if _, err := g.handshake(t, address); err != nil {
		return err.Error()
	}
	return ""
}

// wantAccepted fails unless every client connects at every address.
func (g *gateways) wantAccepted(t *testing.T, addresses ...string) {
	t.Helper()
	by, said := g.refusals(t, addresses...)
	for i, address := range addresses {
		if by[i] != 0 {
			t.Errorf("%s refuse %s: %s", by[i], address, said[i])
		}
	}
}

// findings are the problems and the notes of check --json.
type findings struct{ Problems, Notes []string }

func (g *gateways) check(t *testing.T, systemCAs string, p proxy) (found findings) {
	t.Helper()
	must(t, json.Unmarshal([]byte(g.tiergate(t, systemCAs, "check", "--json", p.ConfigPath()).Stdout), &found))
	return found
}

// about returns the lines about the certificate of one listener.
func about(listener int, lines []string) string {
	prefix := fmt.Sprintf(`listener "l%d": its certificate`, listener)
	return strings.Join(slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !strings.HasPrefix(line, prefix) }), "\n")
}

// compareShapes also shows that serve starts with every shape.
func (g *gateways) compareShapes(t *testing.T) {
	shapes, trusted := g.shapes(t)
	store := g.root.certPEM()
	for _, c := range trusted {
		store = append(store, c.certPEM()...)
	}
	g.write(t, "trusted.pem", store)
	p := g.listen(t, shapes)
	by, said := g.refusals(t, p.addresses...)
	alone, withRoots := g.check(t, "", p), g.check(t, g.file("trusted.pem"), p)

	for i, s := range shapes {
		t.Run(s.name, func(t *testing.T) {
			if judged := g.judge(t, s); judged != by[i] || s.refusedBy != by[i] {
				t.Errorf("%s refuse it, but Judge says %s, and the test expects %s: %s", by[i], judged, s.refusedBy, said[i])
			}
			through := g.tiergate(t, "", "check", p.ConfigPath(), "--through", p.addresses[i], "--client-config", "client.properties")
			s.wantResult(t, "check --through", through, program.ExitIncomplete)
			if s.needs == clientsStore {
				wantText(t, "the note of check", about(i, withRoots.Notes), "--client-config")
				s.refusedBy = 0 // Without proof, there is no problem.
			}
			s.wantVerdict(t, "check with the roots", about(i, withRoots.Problems))
			s.wantResult(t, "init", g.tiergate(t, g.file("trusted.pem"), "init", "-b", g.BootstrapServers()[0],
				"--host", cmp.Or(s.host, usualHost), "--listener-cert", fmt.Sprintf("l%d.pem", i)), program.ExitFault)
			if s.needs == rootCA {
				return
			}
			s.wantVerdict(t, "check without the roots", about(i, alone.Problems))
			s.wantResult(t, "check --through without the roots", g.tiergate(t, "", "check", p.ConfigPath(), "--through", p.addresses[i]), program.ExitIncomplete)
		})
	}

	// OpenSSL does not encrypt its alert.
	wantText(t, "the log", p.log(t), "the client does not accept this listener's certificate (alert: unknown certificate authority)")
	if strings.Contains(p.log(t), "bad record MAC") {
		t.Errorf("the log blames a record:\n%s", p.log(t))
	}
}

// judge returns the clients that refuse a shape according to tiergate, given their trust store.
func (g *gateways) judge(t *testing.T, s shape) (by servercert.Clients) {
	var sent []*x509.Certificate
	for _, c := range s.sent {
		sent = append(sent, c.Certificate)
	}
	verdict := servercert.Judge(sent, servercert.Options{
		Now: time.Now(), Hosts: []string{cmp.Or(s.host, usualHost)}, Stores: []servercert.Store{{Name: "clients", Roots: g.trusted(t)}},
	})
	for _, f := range slices.Concat(verdict.Faults, verdict.OnlyGo) {
		by |= f.By
	}
	if by == 0 && verdict.Trust == "" {
		return servercert.All
	}
	return by
}

// wantVerdict fails unless there are problems exactly for a bad shape, and they name the cause and the clients.
func (s shape) wantVerdict(t *testing.T, command, problems string) {
	t.Helper()
	if s.isGood() {
		if problems != "" {
			t.Errorf("%s: %s", command, problems)
		}
		return
	}
	wantText(t, command, problems, s.cause)
	if !regexp.MustCompile(`(so|tiergate:) ` + s.refusedBy.String()).MatchString(problems) {
		t.Errorf("%s does not name exactly the %s: %s", command, s.refusedBy, problems)
	}
}

func (s shape) wantResult(t *testing.T, command string, got kafka.Result, ifBad int) {
	t.Helper()
	want := program.ExitOK
	if !s.isGood() {
		want = ifBad
		s.wantVerdict(t, command, got.Stdout+got.Stderr)
	}
	if got.ExitCode != want {
		t.Errorf("%s: want exit code %d, got %s", command, want, got)
	}
}

// renewals replaces the files of a running tiergate that has none of the CAs. Clients connect afterwards in every case.
func (g *gateways) renewals(t *testing.T) {
	between := sign(t, g.root, subject("CN=intermediate"), isCA, until(72*time.Hour))
	other := sign(t, g.root, subject("CN=other"), isCA, until(72*time.Hour))
	expiredCross := sign(t, sign(t, nil, subject("CN=old root"), isCA), subject("CN=root"), isCA, key(g.root.key), until(-time.Minute))
	expiredBetween := sign(t, g.root, subject("CN=intermediate"), isCA, key(between.key), until(-time.Minute))
	old := chain(serverOf(t, between), between)
	renewed := serverOf(t, between, until(48*time.Hour))
	cases := []shape{
		{name: "the whole chain", sent: chain(renewed, between)},
		{name: "an expired cross-certificate", sent: chain(renewed, between, expiredCross)},
		{name: "another intermediate", sent: chain(serverOf(t, other, until(48*time.Hour)), other)},
		{name: "no intermediate", sent: chain(renewed), cause: "lacks its intermediate certificate (CN=intermediate), so Java, librdkafka and Go clients"},
		{name: "an expired intermediate", sent: chain(renewed, expiredBetween), cause: "(CN=intermediate) that has expired"},
		{name: "only keyAgreement", sent: chain(serverOf(t, between, usage(x509.KeyUsageKeyAgreement)), between), cause: "keyUsage, so Java clients would"},
	}
	p := g.listen(t, slices.Repeat([]shape{{sent: old}}, len(cases)))
	for i, c := range cases {
		g.write(t, fmt.Sprintf("l%d.pem", i), chainFile(c.sent))
	}
	wantShown := func(i int, want *issued) {
		t.Helper()
		if shown := value(g.handshake(t, p.addresses[i]))(t); !shown.Equal(want.Certificate) {
			t.Errorf("%s: clients get the wrong certificate", cases[i].name)
		}
		expiry := value(p.Metric(t.Context(), "tiergate_certificate_expiry_timestamp_seconds", fmt.Sprintf(`listener="l%d"`, i)))(t)
		if int64(expiry) != want.NotAfter.Unix() {
			t.Errorf("%s: the metric has the expiry %v, want %v", cases[i].name, time.Unix(int64(expiry), 0), want.NotAfter)
		}
	}
	await(t, "a decision on each renewal", func(context.Context) error { return equal(strings.Count(p.log(t), `msg="TLS files `), len(cases)) })
	for i, c := range cases {
		if c.cause == "" {
			wantShown(i, c.sent[0])
			continue
		}
		wantShown(i, old[0])
		wantText(t, c.name, p.log(t), c.cause)
		g.write(t, fmt.Sprintf("l%d.pem", i), chainFile(old))
	}
	g.wantAccepted(t, p.addresses...)

	must(t, p.Stop())
	must(t, p.Start(t.Context()))
	wantShown(1, renewed)
	if got := g.tiergate(t, "", "check", p.ConfigPath()); got.ExitCode != program.ExitOK {
		t.Errorf("check after a restart: %s", got)
	}
}

// wildcards serves the files of init. It may choose sni only if all clients accept the wildcard.
func (g *gateways) wildcards(t *testing.T) {
	var addresses []string
	for host, wantSNI := range map[string]bool{"kafka": false, "kafka.test": true} {
		port := value(kafka.FreePorts(10))(t)[0]
		file := g.write(t, host+".pem", chainFile(chain(serverOf(t, g.root, hosts(host, "*."+host)))))
		got := g.tiergate(t, "", "init", "-b", g.BootstrapServers()[0], "--host", host, "--listener-cert", file, "--port", fmt.Sprint(port))
		if got.ExitCode != program.ExitOK || strings.Contains(got.Stdout, "    sni:") != wantSNI {
			t.Fatalf("--host %s: want sni %v, got %s", host, wantSNI, got)
		}
		config := regexp.MustCompile(`(?m)^admin:.*\n( .*\n)*`).ReplaceAllString(strings.ReplaceAll(got.Stdout, "0.0.0.0", "127.0.0.1"), "")
		address := fmt.Sprintf("%s:%d", host, port)
		if got := g.tiergate(t, "", "check", g.serve(t, config).ConfigPath(), "--through", address); got.ExitCode != program.ExitOK {
			t.Errorf("--host %s: %s", host, got)
		}
		addresses = append(addresses, address)
	}
	g.wantAccepted(t, addresses...)
}
