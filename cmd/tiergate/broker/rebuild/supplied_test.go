// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"crypto/tls"
	"errors"
	"os"
	"strings"
	"testing"

	"tiergate/internal/input/tlsfile"
	"tiergate/loadtest/rig/authority"
	"tiergate/upstream/login"
)

// The broker's own certificate would do for all these hosts, but that of a flag wins.
func TestSuppliedCertificates(t *testing.T) {
	t.Chdir(t.TempDir())
	ca, _ := authority.New("brokers")
	ownPair, _ := ca.Issue(authority.Leaf{Name: "own", Hosts: []string{"kafka-1", "kafka-2", "kafka-3"}})
	root, _ := tlsfile.Authorities(tlsfile.File{Content: ca.PEM()}, tlsfile.Password{})
	own := &login.TLS{CAs: root, Certificate: new(ownPair.TLS())}
	for _, name := range []string{"kafka-1", "kafka-2"} {
		pair, err := ca.Issue(authority.Leaf{Name: name}) // without alternative names
		if err = errors.Join(err, os.WriteFile(name+".crt", pair.CertPEM, 0o600), os.WriteFile(name+".key", pair.KeyPEM, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ certs, keys, host, want string }{
		{"kafka-1.crt kafka-2.crt", "kafka-2.key kafka-1.key", "kafka-2", "kafka-2"},
		{"kafka-1.crt", "kafka-1.key", "kafka-3", "own"},
		{"kafka-1.crt", "kafka-1.key", "kafka-4", `--leader-cert: it is only for its common name "kafka-1"`},
		{"kafka-1.crt", "", "", `--leader-key is missing, and --leader-cert "kafka-1.crt" contains no private key`},
		{"kafka-1.crt", "kafka-2.key", "", `--leader-key: "kafka-2.key" is not the key of the certificate in "kafka-1.crt"`},
		{"", "kafka-1.key", "", "--leader-cert is missing"},
	} {
		all, err := readCertificates(CertificateFlags{LeaderCert: strings.Fields(c.certs), LeaderKey: strings.Fields(c.keys)})
		var pair *tls.Certificate
		if err == nil {
			pair, err = all.forHost(own, c.host)
		}
		if err == nil && pair.Leaf.Subject.CommonName != c.want || err != nil && (!strings.HasPrefix(c.want, "--") || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: got %v, %v", c, pair != nil, err)
		}
	}
}
