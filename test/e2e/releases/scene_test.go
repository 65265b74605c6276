// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package releases

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/pavlo-v-chernykh/keystore-go/v4"

	"tiergate/codec"
	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/stand"
)

// scene is a simulated cluster, and a working directory with the files of a release. In those
// files and in command lines, words such as @BROKER@ stand for its addresses.
type scene struct {
	folder string
	// Addresses of tiergate. partial is a listener that has a port for one node only.
	admin, bootstrap, partial string
	words                     *strings.Replacer
}

func newScene(t *testing.T, r release) *scene {
	t.Helper()
	topics := append(sim.SampleTopics(), sim.Topic{Name: "__remote_log_metadata", Partitions: []*tierlog.Log{tierlog.New(0)}})
	cluster, err := sim.New(sim.Options{Version: sim.Kafka41, Topics: topics, SystemRemoteStorage: codec.RemoteStorageEnabled})
	stand.Must(t, err)
	bounded.Cleanup(t, cluster.Close)
	stand.Must(t, cluster.RecordUploads())
	cluster.ServeFromFollowers()
	ports, err := kafka.FreePorts(8)
	stand.Must(t, err)
	s := &scene{folder: t.TempDir(), admin: kafka.Loopback(ports[0]), bootstrap: kafka.Loopback(ports[1]), partial: kafka.Loopback(ports[2])}
	s.words = strings.NewReplacer(
		"@BROKER@", cluster.Addresses()[0], "@ADMIN@", s.admin, "@BOOTSTRAP@", s.bootstrap, "@PARTIAL@", s.partial,
		"@NODE@", kafka.Loopback(ports[3]), "@SNI@", kafka.Loopback(ports[4]), "@NODES@", fmt.Sprintf("%s-%d", kafka.Loopback(ports[5]), ports[7]),
	)
	for _, file := range []string{"tiergate.yaml", "keys.yaml", "scenario.yaml", "scenario-keys.yaml", "report.json"} {
		s.write(t, file, []byte(s.words.Replace(r.read(t, file))))
	}
	s.write(t, "secret", []byte("secret\n"))
	s.write(t, "client.properties", []byte("security.protocol=SSL\n"))
	ca, err := authority.SelfSigned(authority.Leaf{Name: "issuer", CA: true})
	stand.Must(t, err)
	s.write(t, "issuer.pem", ca.CertPEM)
	s.write(t, "issuer.key", ca.KeyPEM)
	s.write(t, "issuer.jks", keyStore(t, "issuer", ca.CertPEM, ca.KeyPEM))
	crl, err := ca.Authority().Revoke(time.Now())
	stand.Must(t, err)
	s.write(t, "issuer.crl", crl)
	s.write(t, "krb5.conf", []byte("[libdefaults]\ndefault_realm = KAFKA.TEST\n[realms]\nKAFKA.TEST = {\nkdc = 127.0.0.1:1\n}\n"))
	keys := keytab.New()
	err = keys.AddEntry("tiergate", "KAFKA.TEST", "secret", time.Now(), 1, etypeID.AES256_CTS_HMAC_SHA1_96)
	text, err2 := keys.Marshal()
	stand.Must(t, errors.Join(err, err2))
	s.write(t, "keytab", text)
	for name, notAfter := range map[string]time.Time{"valid": time.Now().AddDate(1, 0, 0), "expired": time.Now().Add(-time.Hour)} {
		pair, err := authority.SelfSigned(authority.Leaf{
			Name: name, Hosts: []string{"127.0.0.1", "kafka.test", "*.kafka.test"}, NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: notAfter,
		})
		stand.Must(t, err)
		s.write(t, name+".pem", pair.CertPEM)
		s.write(t, name+".key", pair.KeyPEM)
		s.write(t, name+".jks", keyStore(t, name, pair.CertPEM, pair.KeyPEM))
	}
	return s
}

// keyStore returns a JKS file with one key, whose password is "secret".
func keyStore(t *testing.T, alias string, certPEM, keyPEM []byte) []byte {
	t.Helper()
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	stand.Must(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	stand.Must(t, err)
	entry := keystore.PrivateKeyEntry{PrivateKey: key, CertificateChain: []keystore.Certificate{{Type: "X.509", Content: pair.Certificate[0]}}}
	store := keystore.New()
	stand.Must(t, store.SetPrivateKeyEntry(alias, entry, []byte("secret")))
	var file bytes.Buffer
	stand.Must(t, store.Store(&file, []byte("secret")))
	return file.Bytes()
}

func (s *scene) write(t *testing.T, file string, text []byte) {
	t.Helper()
	stand.Must(t, os.WriteFile(filepath.Join(s.folder, file), text, 0o600))
}

func (s *scene) read(t *testing.T, file string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(s.folder, file))
	stand.Must(t, err)
	return text
}

// result is that of a command.
type result struct {
	code           int
	stdout, stderr bytes.Buffer
}

func (r *result) String() string {
	return fmt.Sprintf("exit code %d\n%s%s", r.code, &r.stdout, &r.stderr)
}

// run runs a command line.
func (s *scene) run(t *testing.T, line string) *result {
	t.Helper()
	words := strings.Fields(s.words.Replace(line))
	cmd := exec.CommandContext(t.Context(), filepath.Join(binaries, words[0]), words[1:]...)
	r := &result{}
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.Env = s.folder, &r.stdout, &r.stderr, append(os.Environ(), "KAFKA_PASSWORD=secret")
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	r.code = cmd.ProcessState.ExitCode()
	return r
}

// output returns the standard output of a command that must succeed.
func (s *scene) output(t *testing.T, line string) []byte {
	t.Helper()
	r := s.run(t, line)
	if r.code != 0 {
		t.Fatalf("%s: %v", line, r)
	}
	return r.stdout.Bytes()
}

// serve starts a binary with tiergate.yaml, and waits until it is ready.
func (s *scene) serve(t *testing.T, binary string) *gate.Gate {
	t.Helper()
	config := s.read(t, "tiergate.yaml")
	g, err := gate.New(gate.Options{Binary: binary, Folder: s.folder, Admin: s.admin})
	stand.Must(t, err)
	s.write(t, "tiergate.yaml", config) // New has written one with today's keys
	stand.Must(t, g.Start(t.Context()))
	bounded.Cleanup(t, func() {
		g.Kill()
		if t.Failed() {
			t.Logf("--- log of tiergate\n%s", g.LogTail())
		}
	})
	return g
}
