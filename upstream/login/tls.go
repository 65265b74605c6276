// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"regexp"
	"slices"

	"tiergate/internal/input/ciphersuite"
	"tiergate/internal/input/textfile"
	"tiergate/internal/input/tlsfile"
	"tiergate/internal/input/tlsgroup"
)

// TLS is how a client verifies brokers, and how it identifies itself.
type TLS struct {
	// CAs are the trusted issuers of broker certificates. Default: the system's CAs.
	CAs []*x509.Certificate
	// Certificate is the client's own certificate, or nil. If the key store has several, this is the first, and
	// Config chooses among all of them.
	Certificate *tls.Certificate
	// AnyHost accepts a valid certificate of any host.
	AnyHost bool
	// CAFile, CertFile and KeyFile are the files that FromProperties has read. A name is empty if the content was
	// inline or not given. KeyFile is also empty if the key is in CertFile.
	CAFile, CertFile, KeyFile string
	// Passwords are the keys of the passwords that were given, such as ssl.keystore.password.
	Passwords []string
	// KeyAlias is the one key of the key store that is used; empty: any.
	KeyAlias string
	// Insecure accepts every certificate.
	Insecure bool
	// CipherSuites are the names of the offered suites, as in ssl.cipher.suites. Default: those of crypto/tls.
	// A version of TLS is off if none of its suites is named, which is how ssl.enabled.protocols takes effect.
	CipherSuites []string
	// Groups are the names of the offered groups for the key exchange. Default: those of crypto/tls.
	Groups []string
	// Warnings say which entries of the files are not used.
	Warnings []string

	// keys are all of the key store, if one was read.
	keys tlsfile.Keys
}

// Keys returns all keys of the key store that was read.
func (t *TLS) Keys() tlsfile.Keys { return t.keys }

// Config returns a new configuration for handshakes with brokers. The dialer sets ServerName, which Go then checks.
func (t *TLS) Config() *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12, CurvePreferences: tlsgroup.IDs(t.Groups)}
	ciphersuite.Apply(c, t.CipherSuites)
	if len(t.CAs) > 0 {
		c.RootCAs = tlsfile.Pool(t.CAs)
	}
	if len(t.keys.All()) > 1 {
		c.GetClientCertificate = t.keys.Choose
	} else if t.Certificate != nil {
		c.Certificates = []tls.Certificate{*t.Certificate}
	}
	c.InsecureSkipVerify = t.Insecure //nolint:gosec // The user has asked for it.
	if t.AnyHost && !t.Insecure {
		c.InsecureSkipVerify = true //nolint:gosec // VerifyConnection checks the chain.
		c.VerifyConnection = verifier(c.RootCAs, "")
	}
	return c
}

// ConfigFor is Config for one host, whose name is checked as Java checks it.
func (t *TLS) ConfigFor(host string) *tls.Config {
	c := t.Config()
	c.ServerName = host
	VerifyAsJava(c)
	return c
}

// VerifyAsJava makes a configuration that checks its ServerName do so by Java's rules.
func VerifyAsJava(c *tls.Config) {
	if !c.InsecureSkipVerify && c.ServerName != "" {
		c.InsecureSkipVerify = true //nolint:gosec // VerifyConnection checks the chain and the name.
		c.VerifyConnection = verifier(c.RootCAs, c.ServerName)
	}
}

// Accepts returns why a client with these settings refuses a chain from a server at a host, or nil.
func (t *TLS) Accepts(chain []*x509.Certificate, host string) error {
	if t.Insecure {
		return nil
	}
	if t.AnyHost {
		host = ""
	}
	return verifyServer(chain, t.Config().RootCAs, host)
}

// file returns a tlsfile.File whose damaged parts are skipped, as Kafka skips them.
func (t *TLS) file(name string, content []byte) tlsfile.File {
	return tlsfile.File{Name: name, Content: content, SkipDamaged: true, Warn: func(text string) { t.Warnings = append(t.Warnings, text) }}
}

// hashedName matches the file names that OpenSSL uses in a directory of CA certificates.
var hashedName = regexp.MustCompile(`/[0-9a-f]{8}\.\d+$`)

// readCAs reads CA certificates from a file or a directory. If the directory has OpenSSL's hashed file names, only
// those files are read.
func (t *TLS) readCAs(name string, password tlsfile.Password) error {
	if tlsfile.IsFolder(name) {
		files, err := tlsfile.ReadFolder(name)
		if err != nil {
			return err
		}
		hashed := slices.DeleteFunc(slices.Clone(files), func(f tlsfile.File) bool { return !hashedName.MatchString(f.Name) })
		if len(hashed) > 0 {
			files = hashed
		}
		t.CAs, err = tlsfile.FolderAuthorities(t.file(name, nil), files)
		return err
	}
	content, err := textfile.Read(name, tlsfile.MaxSize)
	if err == nil {
		t.CAs, err = tlsfile.Authorities(t.file(name, content), password)
	}
	return err
}

// keyOptions open a key.
type keyOptions struct {
	ofStore, ofKey tlsfile.Password
	alias          tlsfile.Alias
}

// readKeys reads a certificate and its key. Without keyName, the key is in the certificate's file.
func (t *TLS) readKeys(certName, keyName string, o keyOptions) error {
	cert, err := textfile.Read(certName, tlsfile.MaxSize)
	key := cert
	if err == nil && keyName != "" && keyName != certName {
		key, err = textfile.Read(keyName, tlsfile.MaxSize)
	}
	if err != nil {
		return err
	}
	return t.setKeys(t.file(certName, cert), t.file(cmp.Or(keyName, certName), key), o)
}

func (t *TLS) setKeys(cert, key tlsfile.File, o keyOptions) error {
	keys, err := tlsfile.ReadKeys(cert, key, o.ofStore, o.ofKey, o.alias)
	if err != nil {
		return err
	}
	t.Certificate = keys.First()
	t.KeyAlias = o.alias.Name
	t.keys = keys
	return nil
}
