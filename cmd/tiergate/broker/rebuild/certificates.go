// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"tiergate/cmd/tiergate/servercert"
	"tiergate/internal/input/textfile"
	"tiergate/internal/input/tlsfile"
	"tiergate/internal/output"
	"tiergate/proxy/identity"
	"tiergate/upstream/login"
)

// certificates are those that tiergate can show the broker in place of a leader's.
type certificates struct {
	supplied []tls.Certificate
	issuer   *tls.Certificate
}

func readCertificates(f CertificateFlags) (c certificates, err error) {
	password := tlsfile.Password{Setting: "--leader-password-file"}
	if f.LeaderPasswordFile != "" {
		if password.Text, err = login.SecretFile(f.LeaderPasswordFile)(); err != nil {
			return c, errors.New("--leader-password-file cannot be read: want a file that contains the password") // its name may be the secret
		}
	}
	if len(f.LeaderKey) > 0 && len(f.LeaderCert) == 0 {
		return c, errors.New("--leader-cert is missing")
	}
	for _, file := range f.LeaderCert {
		pair, err := readSupplied(file, f.LeaderKey, password)
		if err != nil {
			return c, err
		}
		c.supplied = append(c.supplied, pair)
	}
	if f.IssuerCert == "" {
		return c, nil
	}
	pair, err := readPair(f.IssuerCert, cmp.Or(f.IssuerKey, f.IssuerCert), password)
	if err != nil {
		return c, fmt.Errorf("--issuer-cert: %w", err)
	}
	if err := identity.CheckIssuer(pair.Leaf); err != nil {
		return c, fmt.Errorf("--issuer-cert: %s %w", f.IssuerCert, err)
	}
	c.issuer = &pair
	return c, nil
}

// readSupplied returns a certificate with the key of its own file, or else with the one of keys that fits.
func readSupplied(file string, keys []string, password tlsfile.Password) (tls.Certificate, error) {
	pair, err := readPair(file, file, password)
	switch {
	case err == nil:
		return pair, nil
	case !errors.Is(err, tlsfile.ErrNoKey):
		return pair, fmt.Errorf("--leader-cert: %w", err)
	case len(keys) == 0:
		return pair, fmt.Errorf("--leader-key is missing, and --leader-cert %q %w", file, tlsfile.ErrNoKey)
	}
	var faults []error
	for _, key := range keys {
		if pair, err = readPair(file, key, password); err == nil {
			return pair, nil
		}
		faults = append(faults, fmt.Errorf("--leader-key: %w", err))
	}
	return pair, errors.Join(faults...)
}

func readPair(certName, keyName string, password tlsfile.Password) (pair tls.Certificate, err error) {
	cert := tlsfile.File{Name: certName}
	cert.Content, err = textfile.Read(certName, tlsfile.MaxSize)
	key := cert
	if err == nil && keyName != certName {
		key.Name = keyName
		key.Content, err = textfile.Read(keyName, tlsfile.MaxSize)
	}
	if err != nil {
		return pair, err
	}
	return tlsfile.KeyPair(cert, key, password, password)
}

// forHost returns a certificate that the broker accepts from a leader of that name. Those of the flags come first.
func (c certificates) forHost(own *login.TLS, host string) (*tls.Certificate, error) {
	var faults []string
	accepted := func(what string, pair *tls.Certificate) bool {
		err := own.Accepts(servercert.Sent(*pair), host)
		if err != nil {
			faults = append(faults, fmt.Sprintf("%s: %s", what, whyRefused(err)))
		}
		return err == nil
	}
	for i := range c.supplied {
		if accepted("--leader-cert", &c.supplied[i]) {
			return &c.supplied[i], nil
		}
	}
	if c.issuer != nil {
		pair, err := issue(c.issuer, host)
		if err != nil {
			return nil, fmt.Errorf("--issuer-cert cannot issue a certificate for %s: %w", host, err)
		}
		if accepted("one of --issuer-cert", pair) {
			return pair, nil
		}
	}
	if own.Certificate != nil && accepted("the broker's own", own.Certificate) {
		return own.Certificate, nil
	}
	return nil, fmt.Errorf("tiergate has no certificate that the broker accepts for %s (%s)\n"+
		"Give one with --leader-cert, or a CA that the broker trusts with --issuer-cert and --issuer-key", host, output.Listed(faults))
}

func whyRefused(err error) string {
	if name, ok := errors.AsType[x509.HostnameError](err); ok && len(name.Certificate.DNSNames)+len(name.Certificate.IPAddresses) == 0 {
		return fmt.Sprintf("it is only for its common name %q", name.Certificate.Subject.CommonName)
	}
	return strings.TrimPrefix(err.Error(), "x509: ")
}

// issue returns a certificate for servers only. Its key never leaves this process, so it lasts as
// long as the issuer does.
func issue(issuer *tls.Certificate, host string) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "tiergate rebuild"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: issuer.Leaf.NotAfter,
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	if ip := net.ParseIP(host); ip != nil {
		template.IPAddresses = []net.IP{ip}
	} else {
		template.DNSNames = []string{host}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, &key.PublicKey, issuer.PrivateKey)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	return &tls.Certificate{Certificate: append([][]byte{der}, issuer.Certificate...), PrivateKey: key, Leaf: leaf}, err
}

// onlyFor returns identities that admit the subject of the broker's key, and present that key.
func onlyFor(key *tls.Certificate, roots *x509.CertPool) (*identity.Forwarder, error) {
	options := x509.VerifyOptions{
		Roots: roots, Intermediates: tlsfile.Pool(servercert.Sent(*key)[1:]), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if _, err := key.Leaf.Verify(options); err != nil {
		return nil, fmt.Errorf("the broker's trust store does not accept its own certificate, so tiergate cannot recognise it: %w", err)
	}
	subject, err := identity.SubjectOf(key.Leaf)
	if err != nil {
		return nil, fmt.Errorf("the broker's certificate: %w", err)
	}
	pattern, err := identity.ParsePattern(strings.ReplaceAll(subject.String(), "*", `\*`))
	if err != nil {
		return nil, fmt.Errorf("the subject of the broker's certificate: %w", err)
	}
	identities := identity.New(identity.Options{Allowed: []identity.Pattern{pattern}})
	if err := identities.Supply(0, *key); err != nil {
		return nil, fmt.Errorf("the broker's certificate %w", err)
	}
	return identities, nil
}
