// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package wholecluster

import (
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"tiergate/loadtest/rig/authority"
	"tiergate/test/kit/security"
)

// These listeners of the brokers have TLS. Their clients log in with SASL, or with a certificate.
const (
	withSASL         = "SASL"
	withCertificates = "CERTIFICATES"
)

const (
	user     = "alice"
	password = "alice-secret"
)

// keys are the names of files with certificates and secrets.
type keys struct {
	// ca has signed server, client and the certificate in issuer. otherCA has signed stranger, and bothCAs has both CAs.
	ca, otherCA, bothCAs             string
	server, client, issuer, stranger string
	// revoked is a CRL that lists client.
	revoked  string
	password string
}

func newKeys(t *testing.T) keys {
	t.Helper()
	ca, err := authority.New("ca")
	must(t, err)
	other, err := authority.New("other")
	must(t, err)
	issue := func(by *authority.Authority, leaf authority.Leaf) authority.Pair {
		pair, err := by.Issue(leaf)
		must(t, err)
		return pair
	}
	client := issue(ca, authority.Leaf{Name: user})
	revoked, err := ca.Revoke(client.Certificate.NotBefore.Add(time.Hour), client)
	must(t, err)
	return keys{
		ca:       newFile(t, ca.PEM()),
		otherCA:  newFile(t, other.PEM()),
		bothCAs:  newFile(t, slices.Concat(ca.PEM(), other.PEM())),
		server:   newFile(t, issue(ca, authority.Leaf{Name: "server", Hosts: []string{"127.0.0.1"}}).Keystore()),
		client:   newFile(t, client.Keystore()),
		issuer:   newFile(t, issue(ca, authority.Leaf{Name: "issuer", CA: true}).Keystore()),
		stranger: newFile(t, issue(other, authority.Leaf{Name: "stranger"}).Keystore()),
		revoked:  newFile(t, revoked),
		password: newFile(t, []byte(password)),
	}
}

func newFile(t *testing.T, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	must(t, authority.Write(path, content))
	return path
}

// properties returns what the brokers need for their listeners with TLS.
func (k keys) properties() map[string]string {
	p := security.SASLProperties(withSASL, map[string]string{user: password}, 0)
	maps.Copy(p, security.TLSProperties(withSASL, k.server, k.ca, security.ClientCertificatesNone))
	maps.Copy(p, security.TLSProperties(withCertificates, k.server, k.ca, security.ClientCertificatesRequired))
	return p
}
