// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// The listeners of an oracle. All but the last require a certificate.
const (
	bySubject = "SUBJECTS"
	byURI     = "URIS"
	bySASL    = "SASL"
)

// oracle is one real broker that says who a client is, and the files of a test.
type oracle struct {
	*kafka.Cluster
	dir  string
	jars kafka.Jars
	root *issued
}

// TestBrokerIsTheOracle compares what tiergate does with certificates, stores and properties with
// what a real broker, Java's client and kcat do.
func TestBrokerIsTheOracle(t *testing.T) {
	stand.Tier(t, stand.Release)
	o := newOracle(t)
	bc := value(kafka.FetchLibrary(t.Context(), "bouncycastle", "org.bouncycastle", "bcprov-jdk18on", "1.78.1", slog.New(slog.DiscardHandler)))(t)
	classPath := strings.Join([]string{o.dir, o.jars.ClassPath(), filepath.Join(bc, "lib", "*")}, string(os.PathListSeparator))
	sources := value(filepath.Glob(filepath.Join(value(filepath.Abs("testdata"))(t), "*.java")))(t)
	o.run(t, "javac", append([]string{"-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", classPath, "-d", o.dir}, sources...)...)

	properties := security.SASLProperties(bySASL, passwords(), 0)
	properties["listener.name.uris.principal.builder.class"] = "URIPrincipal"
	o.launch(t, properties, "-cp", classPath)
	t.Run("certificates", o.certificateForms)
	t.Run("workloads", o.workloads)
	t.Run("one store for both", o.oneStore)
	t.Run("new key of the authority", o.newAuthority)
	t.Run("stores and properties", func(t *testing.T) {
		stand.Tier(t, stand.Suite)
		o.storeForms(t, classPath)
	})
}

func newOracle(t *testing.T) *oracle {
	t.Helper()
	stand.NeedBrokers(t)
	o := &oracle{dir: t.TempDir(), root: sign(t, nil, subject("CN=root"), isCA)}
	o.jars = value(kafka.Fetch(t.Context(), kafka.Kafka41, slog.New(slog.DiscardHandler)))(t)
	o.write(t, "ca.pem", o.root.certPEM())
	o.write(t, "ca.key", o.root.keyPEM())
	o.write(t, "server.pem", sign(t, o.root, subject("CN=server"), isServer).keystore())
	o.write(t, "tiergate.pem", sign(t, o.root, subject("CN=tiergate")).keystore())
	o.write(t, "issuer.pem", sign(t, o.root, subject("CN=issuer"), isCA).keystore())
	return o
}

func (o *oracle) launch(t *testing.T, properties map[string]string, jvm ...string) {
	t.Helper()
	maps.Copy(properties, security.AuthorizerProperties())
	properties["super.users"] += ";User:CN=tiergate"
	properties["delegation.token.secret.key"] = "the response with a token names the principal"
	listeners := []kafka.Listener{{Name: bySASL, Protocol: "SASL_PLAINTEXT"}}
	for _, name := range []string{bySubject, byURI} {
		listeners = append(listeners, kafka.Listener{Name: name, Protocol: "SSL"})
		maps.Copy(properties, security.TLSProperties(name, o.file("server.pem"), o.file("ca.pem"), security.ClientCertificatesRequired))
	}
	o.Cluster = stand.Brokers(t, kafka.Options{Version: kafka.Kafka41, Properties: properties, JVM: jvm, Nodes: []kafka.NodeOptions{{NodeID: 1, Listeners: listeners}}})
}

func (o *oracle) address(listener string) string { return o.Node(1).ListenerAddress(listener) }

func (o *oracle) file(name string) string { return filepath.Join(o.dir, name) }

func (o *oracle) write(t *testing.T, name string, content []byte) string {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(o.file(name)), 0o700))
	must(t, authority.Write(o.file(name), content))
	return o.file(name)
}

// try runs a program in the folder of the files.
func (o *oracle) try(t *testing.T, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), kafka.WaitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = o.dir
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (o *oracle) run(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := o.try(t, program, args...)
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return out
}

// need skips a test if a program is missing, and fails it in CI.
func need(t *testing.T, program, debianPackage string) {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil && os.Getenv("CI") == "true" {
		t.Fatalf("%s is missing: install the package %s", program, debianPackage)
	} else if err != nil {
		t.Skipf("%s is missing: install the package %s", program, debianPackage)
	}
}

// proxy is a tiergate in front of one listener of the broker.
type proxy struct {
	*gate.Gate
	// addresses all lead to the broker. Each has its own limit of log lines.
	addresses []string
}

// newProxy takes the keys of upstream.tls, in which cert_file has a default, and those of the listeners' tls block.
func (o *oracle) newProxy(t *testing.T, listener, upstreamTLS, listenerTLS string, addresses int) proxy {
	t.Helper()
	var p proxy
	if !strings.HasPrefix(upstreamTLS, "cert_file") {
		upstreamTLS += ", cert_file: tiergate.pem"
	}
	if !strings.Contains(upstreamTLS, "client_identity") {
		upstreamTLS += ", share_identity: true"
	}
	config := patientLimits + fmt.Sprintf("upstream: {bootstrap_servers: [%q], tls: {%s}}\nlisteners:\n", o.address(listener), upstreamTLS)
	for i, port := range value(kafka.FreePorts(addresses))(t) {
		p.addresses = append(p.addresses, kafka.Loopback(port))
		config += fmt.Sprintf("  - {name: l%d, direct: {%q: %q}, tls: {%s}}\n", i, kafka.Loopback(port), o.address(listener), listenerTLS)
	}
	p.Gate = value(gate.New(gate.Options{Binary: stand.Binary(), Folder: o.dir, Config: config, Log: strings.TrimPrefix(p.addresses[0], "127.0.0.1:") + ".log"}))(t)
	return p
}

const verifying = "cert_file: server.pem, client_ca_file: ca.pem"

// identities are the keys of upstream.tls with client_identity.
func identities(keys string) string { return "ca_file: ca.pem, client_identity: {" + keys + "}" }

func (p proxy) start(t *testing.T) proxy {
	t.Helper()
	must(t, p.Start(t.Context()))
	t.Cleanup(func() {
		if err := p.Stop(); err != nil {
			t.Errorf("tiergate ended with %v, and logged:\n%s", err, p.LogTail())
		}
	})
	return p
}

func (p proxy) log(t *testing.T) string { return string(value(os.ReadFile(p.LogPath()))(t)) }

// outcome returns the principal of a client, or "refused" and the log line that says why.
func (p proxy) outcome(t *testing.T, n int, c presenter) string {
	t.Helper()
	before := len(p.log(t))
	got := c.principal(t, p.addresses[n%len(p.addresses)])
	if got != noPrincipal {
		return got
	}
	await(t, "the log line of a refusal", func(context.Context) error {
		for line := range strings.Lines(p.log(t)[before:]) {
			if _, cause, ok := strings.Cut(line, " error="); ok && strings.Contains(line, " client=") {
				got += ": " + cause
				return nil
			}
		}
		return fmt.Errorf("none in\n%s", p.LogTail())
	})
	return got
}

func wantText(t *testing.T, what, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("%s:\ngot  %s\nwant %s", what, got, want)
	}
}

const noPrincipal = "refused"

// presenter is a client with a certificate. principal returns "User:" and its name, or noPrincipal.
type presenter interface {
	principal(t *testing.T, address string) string
}

func (c *issued) principal(t *testing.T, address string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), kafka.WaitTimeout)
	defer cancel()
	conn, err := (&tls.Dialer{Config: &tls.Config{
		InsecureSkipVerify:   true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.pair(), nil },
	}}).DialContext(ctx, "tcp", address)
	if err != nil {
		must(t, ctx.Err())
		return noPrincipal
	}
	defer conn.Close()
	context.AfterFunc(ctx, func() { conn.Close() })
	return whoAmI(t, ctx, conn, conn)
}

// opensslClient is the name of the files of a certificate and its key. Go cannot use all keys.
type opensslClient string

func (c opensslClient) principal(t *testing.T, address string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), kafka.WaitTimeout)
	cmd := exec.CommandContext(ctx, "openssl", "s_client", "-quiet", "-cipher", "DEFAULT@SECLEVEL=0", "-connect", address, "-cert", string(c)+".pem", "-key", string(c)+".key")
	in, out := value(cmd.StdinPipe())(t), value(cmd.StdoutPipe())(t)
	must(t, cmd.Start())
	defer cmd.Wait()
	defer cancel()
	return whoAmI(t, ctx, in, out)
}

// whoAmI requests a delegation token, whose owner is the principal.
func whoAmI(t *testing.T, ctx context.Context, to io.Writer, from io.Reader) string {
	t.Helper()
	req, resp := kmsg.NewPtrCreateDelegationTokenRequest(), kmsg.NewPtrCreateDelegationTokenResponse()
	req.Version, resp.Version, req.MaxLifetimeMillis = 1, 1, -1
	to.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, req, 1))
	var size uint32
	if binary.Read(from, binary.BigEndian, &size) != nil {
		must(t, ctx.Err())
		return noPrincipal
	}
	frame := make([]byte, size)
	value(io.ReadFull(from, frame))(t)
	must(t, resp.ReadFrom(frame[4:]))
	must(t, kerr.ErrorForCode(resp.ErrorCode))
	return resp.PrincipalType + ":" + resp.PrincipalName
}

// Workloads with one subject are themselves at a broker that reads URI names, or are refused.
func (o *oracle) workloads(t *testing.T) {
	workload := func(name string) *issued {
		return sign(t, o.root, subject("C=printable:US", "O=printable:SPIRE"), names(uri("spiffe://example.org/"+name)))
	}
	o.write(t, "billing.pem", workload("billing").keystore())
	const billing, web, supplied = "User:spiffe://example.org/billing", "User:spiffe://example.org/web", "certificates: [{cert_file: billing.pem}]"
	for keys, want := range map[string][]string{
		`allowed_subjects: "O=SPIRE,C=US", ` + supplied:                                  {billing, "the client has [URI:spiffe://example.org/web]"},
		`allowed_subjects: "O=SPIRE,C=US", issuer: {cert_file: issuer.pem}, ` + supplied: {billing, web},
		`allowed_uris: "spiffe://example.org/w*", issuer: {cert_file: issuer.pem}`:       {"'spiffe://example.org/billing' is not in allowed_uris", web},
	} {
		t.Run("", func(t *testing.T) {
			p := o.newProxy(t, byURI, identities(keys), verifying, 1).start(t)
			wantText(t, keys, o.run(t, stand.Binary(), "check", p.ConfigPath()), "client identities reach the brokers")
			for i, name := range []string{"billing", "web"} {
				wantText(t, name+" with "+keys, p.outcome(t, 0, workload(name)), want[i])
			}
		})
	}
}

// The authority in the chain of a store's key is not trusted, as in Java.
func (o *oracle) oneStore(t *testing.T) {
	o.run(t, "openssl", "pkcs12", "-export", "-in", "server.pem", "-certfile", "ca.pem", "-passout", "pass:changeit", "-out", "server.p12")
	o.write(t, "changeit", []byte("changeit"))
	p := o.newProxy(t, bySubject, "ca_file: ca.pem", "cert_file: server.p12, client_ca_file: server.p12, keystore_password_file: changeit, truststore_password_file: changeit", 1).start(t)
	wantText(t, "a client of that authority", p.outcome(t, 0, sign(t, o.root, subject("CN=admin"))), "is not in client_ca_file")
	wantText(t, "the log", p.log(t), "has no trusted entry")
}

// Strimzi is simulated: its secret gets a new ca.crt, and keeps the brokers' authority under another name.
func (o *oracle) newAuthority(t *testing.T) {
	recipe := string(value(os.ReadFile("../../../deploy/chart/examples/strimzi.yaml"))(t))
	_, rest, _ := strings.Cut(recipe, "ca_file: /")
	mount := func(version string, files map[string][]byte) { // as the kubelet does
		const secret = "secrets/my-cluster-cluster-ca-cert/"
		files["ca.password"], files["ca.p12"] = []byte("changeit"), value(os.ReadFile("../../../internal/input/tlsfile/testdata/trust.p12"))(t)
		for name, content := range files {
			o.write(t, secret+version+"/"+name, content)
		}
		must(t, os.Symlink(version, o.file(secret+"..next")))
		must(t, os.Rename(o.file(secret+"..next"), o.file(secret+"..data")))
		for _, name := range slices.Sorted(maps.Keys(files)) {
			os.Symlink("..data/"+name, o.file(secret+name)) // some exist
		}
	}
	mount("..1", map[string][]byte{"ca.crt": o.root.certPEM()})
	p := o.newProxy(t, bySubject, "ca_file: "+rest[:strings.IndexByte(rest, '}')], verifying, 1).start(t)
	mount("..2", map[string][]byte{"ca.crt": sign(t, nil, subject("CN=new root"), isCA, until(48*time.Hour)).certPEM(), "ca-2026-01-01T00-00-00Z.crt": o.root.certPEM()})
	await(t, "the reload", func(context.Context) error { return equal(strings.Contains(p.log(t), "CN=new root"), true) })
	await(t, "a session", func(context.Context) error {
		return equal(sign(t, o.root, subject("CN=app")).principal(t, p.addresses[0]), "User:CN=tiergate")
	})
}
