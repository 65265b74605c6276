// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"crypto/tls"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"tiergate/internal/input/strictyaml"
	"tiergate/proxy/identity"
)

// ClientIdentity says which subjects of client certificates reach the brokers, and with which
// certificates. The passwords of its tls block open its files too.
type ClientIdentity struct {
	// AllowedSubjects lists the subjects that may connect, each in quotes. `*` matches any text within one value. Set
	// this key, `allowed_uris` or both. Write a subject as a broker without mapping rules prints it (RFC 2253). Case
	// and order matter. `\*` matches a star, and "*" alone matches every subject.
	AllowedSubjects []SubjectPattern `yaml:"allowed_subjects"` // e.g. ["CN=billing,O=example", "CN=*,OU=apps,O=example"]
	// AllowedURIs lists the URI names that may connect. `*` matches any text without a slash.
	//
	// Without `allowed_subjects`, a client must have such a name, and may have any subject.
	AllowedURIs []URIPattern `yaml:"allowed_uris"` // e.g. ["spiffe://example.org/ns/*/sa/billing"]
	// Certificates lists a certificate for each client, as `{cert_file, key_file, key_alias}`.
	//
	// It must have the client's names. tiergate prefers it to `issuer`, even after it has expired.
	Certificates []KeyPair `yaml:"certificates"` // e.g. [{cert_file: tls/billing.pem, key_file: tls/billing.key}]
	// Issuer is a CA that the brokers trust. tiergate uses it to issue certificates for the other allowed clients.
	Issuer *Issuer `yaml:"issuer"`
}

// KeyPair is a certificate and its key, as in ListenerTLS.
type KeyPair struct {
	// CertFile is the certificate, followed by its intermediates. It is required.
	CertFile File `yaml:"cert_file"` // e.g. tls/issuer.pem
	// KeyFile is the private key, unless `cert_file` contains it.
	KeyFile File `yaml:"key_file"` // e.g. tls/issuer.key
	// KeyAlias selects a key of a key store.
	//
	// The default is the first in alphabetical order.
	KeyAlias Text `yaml:"key_alias"` // e.g. issuer
}

// Issuer is a CA that the brokers trust.
type Issuer struct {
	KeyPair
	// Lifetime is how long an issued certificate is valid, from 1m to 24h.
	//
	// tiergate uses it for half of that time. Its validity starts 5 minutes in the past, for brokers whose clocks are
	// behind.
	Lifetime Duration `yaml:"lifetime"`
	// MaxCached is how many issued certificates stay in memory.
	//
	// Each needs a few KiB. A client whose certificate is not in memory costs one signature.
	MaxCached int `yaml:"max_cached"`
	// CRLURL is the CRL distribution point of issued certificates.
	//
	// Brokers that check revocation need it.
	CRLURL Text `yaml:"crl_url"` // e.g. http://pki.example.com/issuer.crl
}

func (i *Issuer) setDefaults() { i.Lifetime, i.MaxCached = Duration(time.Hour), 10_000 }

// SubjectPattern is a subject as Kafka's principals have it, in which * stands for any text within one value.
type SubjectPattern string

const wantSubjects = `a list of subjects in quotes, e.g. ["CN=alice,O=example", "CN=*,OU=apps,O=example"]`

func (*SubjectPattern) kind() string { return "subject" }

func (*SubjectPattern) wanted() string { return `a subject, e.g. "CN=alice,O=example"` }

func (p *SubjectPattern) parse(text string) error {
	_, err := identity.ParsePattern(text)
	if err == nil {
		*p = SubjectPattern(text)
	}
	return err
}

// splitSubject reports an unquoted subject in a bracketed list. YAML splits such a subject at its commas, and a part
// such as CN=* allows far more clients than the whole subject. Whole subjects of one attribute, as in [CN=a, CN=b], are
// accepted. Helm rewrites a bracketed list with one item on each line, and then only the type of an item reveals the
// mistake.
func (d *decoder) splitSubject(path string, n *strictyaml.Node) bool {
	for _, pair := range strictyaml.Unquoted(n) {
		a, b := pair[0], pair[1]
		first, _, _ := strings.Cut(a.Value, "=")
		second, _, _ := strings.Cut(b.Value, "=")
		touching := a.Line == b.Line && b.Column == a.Column+utf8.RuneCountInString(a.Value)+1
		split := first != second || touching && strings.Contains(a.Value+b.Value, "*")
		if !strictyaml.InBrackets(n) {
			split = split && !strings.Contains(a.Value+b.Value, ",") && slices.Contains([]string{"OU", "O", "L", "ST", "C", "DC"}, second)
		}
		if split {
			d.Fault(path, "without quotes, the comma makes two subjects of '%s' and '%s', and each would be allowed by itself: want %s",
				a.Value, b.Value, wantSubjects)
			return true
		}
	}
	return false
}

// URIPattern is a URI name of certificates, such as a SPIFFE ID, in which * stands for any text without a slash.
type URIPattern string

func (*URIPattern) kind() string { return "URI name" }

func (*URIPattern) wanted() string { return `a URI name, e.g. "spiffe://example.org/ns/*/sa/billing"` }

func (p *URIPattern) parse(text string) error {
	_, err := identity.ParseURIPattern(text)
	if err == nil {
		*p = URIPattern(text)
	}
	return err
}

// NewForwarder returns a forwarder that has no certificates yet.
func (c *ClientIdentity) NewForwarder() *identity.Forwarder {
	var opts identity.Options
	for _, text := range c.AllowedSubjects {
		if pattern, err := identity.ParsePattern(string(text)); err == nil { // Parse has reported the others
			opts.Allowed = append(opts.Allowed, pattern)
		}
	}
	for _, text := range c.AllowedURIs {
		if pattern, err := identity.ParseURIPattern(string(text)); err == nil {
			opts.AllowedURIs = append(opts.AllowedURIs, pattern)
		}
	}
	if c.Issuer != nil {
		opts.Lifetime = time.Duration(c.Issuer.Lifetime)
		opts.MaxCached = c.Issuer.MaxCached
		opts.CRLURL = string(c.Issuer.CRLURL)
	}
	return identity.New(opts)
}

// clientIdentity checks the block of a cluster, and that no client can bypass it.
func (d *decoder) clientIdentity(c located) {
	t, block := c.Upstream.TLS, strictyaml.Join(c.path, "upstream.tls")
	path := block + ".client_identity"
	if t.ShareIdentity && d.Given(block+".share_identity") {
		d.Fault(block+".share_identity", "conflicts with client_identity, which gives each client its own identity: remove one of them")
	}
	for i, l := range c.Listeners {
		at := fmt.Sprintf("%s[%d].tls", strictyaml.Join(c.path, "listeners"), i)
		const why = "client_identity needs a verified certificate of every client"
		switch {
		case !d.Given(at[:len(at)-len(".tls")]):
		case d.Missing(at):
			d.Fault(at, "missing: %s; want a tls block with client_ca_file", why)
		case l.TLS == nil || d.Faulty[at+".client_auth"] || d.Faulty[at+".client_ca_file"]:
		case d.Missing(at + ".client_ca_file"):
			d.Fault(at+".client_ca_file", "missing: %s; want the CAs that issue client certificates", why)
		case l.TLS.ClientAuth != ClientAuthRequire:
			d.Fault(at+".client_auth", "invalid value %q: %s; want require", l.TLS.ClientAuth, why)
		}
	}
	if d.Given(path+".allowed_uris") && len(t.ClientIdentity.AllowedURIs) == 0 {
		d.Fault(path+".allowed_uris", "missing: want %s, or remove the key", wanted(&t.ClientIdentity.AllowedURIs))
	}
	if d.Missing(path+".allowed_subjects") && d.Missing(path+".allowed_uris") ||
		d.Given(path+".allowed_subjects") && len(t.ClientIdentity.AllowedSubjects) == 0 {
		d.Fault(path+".allowed_subjects", "missing: want %s", wantSubjects)
	}
	revocable := d.identityCertificates(block, t) || t.ClientIdentity.Issuer != nil && t.ClientIdentity.Issuer.CRLURL != ""
	for i, l := range c.Listeners {
		if revocable && l.TLS != nil && l.TLS.ClientCRLFile == "" {
			d.Note(fmt.Sprintf("%s[%d].tls", strictyaml.Join(c.path, "listeners"), i),
				"missing client_crl_file: the certificates of client_identity "+
					"name a revocation list, but brokers never see a client's own certificate, so a revoked client is served")
		}
	}
}

// identityCertificates checks that each allowed subject has a certificate, and that each certificate is used. It
// reports whether a supplied certificate names a revocation list.
func (d *decoder) identityCertificates(block string, t *UpstreamTLS) (revocable bool) {
	path, id := block+".client_identity", t.ClientIdentity
	if d.Missing(path+".issuer") && !d.Faulty[path+".certificates"] && len(id.Certificates) == 0 {
		d.Fault(path, "missing certificates for the brokers: want issuer, certificates, or both")
		return false
	}
	if id.Issuer != nil {
		d.issuer(path+".issuer", id.Issuer, d.identityPair(block, path+".issuer", t, &id.Issuer.KeyPair))
	}
	subject := func(i int) string { return fmt.Sprintf("%s.allowed_subjects[%d]", path, i) }
	uri := func(i int) string { return fmt.Sprintf("%s.allowed_uris[%d]", path, i) }
	listed := !d.Faulty[path+".allowed_subjects"] && !d.Faulty[path+".allowed_uris"]
	for i := range id.AllowedURIs {
		listed = listed && d.Given(uri(i))
	}
	for i := range id.AllowedSubjects {
		listed = listed && d.Given(subject(i))
	}
	forwarder, supplied := id.NewForwarder(), d.Given(path+".certificates")
	for i := range id.Certificates {
		at := fmt.Sprintf("%s.certificates[%d]", path, i)
		if pair := d.identityPair(block, at, t, &id.Certificates[i]); pair != nil && listed {
			revocable = revocable || len(pair.Leaf.CRLDistributionPoints) > 0
			if err := forwarder.Supply(i, *pair); err != nil {
				d.Fault(at+".cert_file", "%q %v", id.Certificates[i].CertFile, err)
			}
		}
		supplied = supplied && d.Given(at+".cert_file") && !d.Faulty[at+".key_file"]
	}
	if !listed || !supplied || d.present(path+".issuer") {
		return revocable
	}
	for i, text := range id.AllowedSubjects {
		if pattern, _ := identity.ParsePattern(string(text)); !forwarder.Supplies(pattern) {
			d.Fault(subject(i), "no certificate has the subject '%s': add one to certificates, or set issuer", text)
		}
	}
	for i, text := range id.AllowedURIs {
		if pattern, _ := identity.ParseURIPattern(string(text)); !forwarder.SuppliesURI(pattern) {
			d.Fault(uri(i), "no certificate has the URI name '%s': add one to certificates, or set issuer", text)
		}
	}
	return revocable
}

// identityPair reads a certificate and its key with the passwords of the tls block. It returns nil after a fault.
func (d *decoder) identityPair(block, path string, t *UpstreamTLS, files *KeyPair) *tls.Certificate {
	d.resolve(&files.CertFile)
	d.resolve(&files.KeyFile)
	if d.Given(path) && d.Missing(path+".cert_file") {
		d.Fault(path+".cert_file", "missing: want %s", wantCertFile)
	}
	if !d.validPassword(block, t.keystore()) || !d.validPassword(block, t.key()) {
		return nil
	}
	return d.firstKey(path, d.readKeys(path, &t.TLSPasswords, *files))
}

// These are the bounds of issuer.lifetime. A certificate has at least half of the shortest lifetime left for connecting
// to the broker. The upper bound of a day limits how long a stolen certificate is useful.
const shortestLifetime, longestLifetime = time.Minute, 24 * time.Hour

func (d *decoder) issuer(path string, i *Issuer, pair *tls.Certificate) {
	if pair != nil {
		if err := identity.CheckIssuer(pair.Leaf); err != nil {
			d.Fault(path+".cert_file", "%q %v", i.CertFile, err)
		}
	}
	if life := time.Duration(i.Lifetime); d.Given(path+".lifetime") && (life < shortestLifetime || life > longestLifetime) {
		d.Fault(path+".lifetime", "invalid value %q: want from 1m to 24h", d.Texts[path+".lifetime"])
	}
	if at, err := url.Parse(string(i.CRLURL)); d.Given(path+".crl_url") &&
		(err != nil || at.Scheme == "" || at.String() != string(i.CRLURL)) {
		d.Fault(path+".crl_url", "invalid URL %q: want the URL of the issuer's revocation list, e.g. http://pki.example.com/issuer.crl",
			i.CRLURL)
	}
	d.positive([]positive{{
		path + ".max_cached", int64(i.MaxCached), "a positive number of certificates",
		"every connection costs a signature",
	}})
}
