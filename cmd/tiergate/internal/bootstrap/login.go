// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package bootstrap

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"tiergate/config"
	"tiergate/internal/input/textfile"
	"tiergate/upstream/login"
)

// block is a mapping below upstream.
type block struct{ strings.Builder }

// set adds a key unless its value is empty.
func (b *block) set(key, value string) {
	if value != "" {
		fmt.Fprintf(b, "    %s: %s\n", key, quote(value))
	}
}

// file adds a key with an absolute path: a relative one would be that of the configuration's folder.
func (b *block) file(key, name string) {
	if abs, err := filepath.Abs(textfile.Resolve("", name)); name != "" && err == nil {
		b.set(key, abs)
	}
}

// variable adds the key of a variable for a secret that a properties file has.
func (b *block) variable(key, what string) {
	fmt.Fprintf(b, "    %s_env: TIERGATE_%s # set this variable to %s\n", key, strings.ToUpper(key), what)
}

// tls returns upstream.tls, or "".
func (c *Cluster) tls() string {
	t, f := c.login.TLS, c.flags
	if t == nil {
		return ""
	}
	var b block
	ca, cert := cmp.Or(f.TLSCA, t.CAFile), cmp.Or(f.TLSCert, t.CertFile)
	if t.Insecure {
		b.WriteString("    insecure_skip_verify: true\n")
		t, ca = &login.TLS{Certificate: t.Certificate, KeyFile: t.KeyFile, KeyAlias: t.KeyAlias, Passwords: t.Passwords}, ""
	}
	b.file("ca_file", ca)
	b.file("cert_file", cert)
	b.file("key_file", cmp.Or(f.TLSKey, t.KeyFile))
	b.set("key_alias", t.KeyAlias)
	b.file("truststore_password_file", f.TLSCAPasswordFile)
	b.file("keystore_password_file", f.TLSPasswordFile)
	b.file("key_password_file", f.TLSPasswordFile)
	if len(t.CAs) > 0 && ca == "" {
		b.WriteString("    ca_file: ca.pem # write the authorities of the properties to this file\n")
	}
	if t.Certificate != nil && cert == "" {
		b.WriteString("    cert_file: client.pem # write the certificate and key of the properties to this file\n")
	}
	for _, key := range []string{"truststore", "keystore", "key"} {
		used := t.Certificate != nil
		if key == "truststore" {
			used = len(t.CAs) > 0
		}
		if property := "ssl." + key + ".password"; used && slices.Contains(t.Passwords, property) {
			b.variable(key+"_password", property)
		}
	}
	if t.AnyHost && len(t.CAs) > 0 {
		b.WriteString("    skip_hostname_verification: true\n")
	}
	head := "  tls:\n"
	if b.Len() == 0 {
		head = "  tls: {}\n"
	}
	if t.AnyHost && len(t.CAs) == 0 { // anybody can get a certificate of the system's authorities
		head = "  # Unlike with the properties, host names are verified: set server_name to a name in the brokers' certificates, or ca_file and skip_hostname_verification.\n" + head
	}
	return head + b.String()
}

// sasl returns upstream.sasl, or "".
func (c *Cluster) sasl() string {
	s := c.login.SASL
	if s == nil {
		return ""
	}
	var b block
	b.set("mechanism", string(s.Mechanism))
	b.set("username", s.Username)
	switch {
	case s.Kerberos != nil:
		b.file("keytab_file", strings.TrimPrefix(s.Kerberos.Keytab, "FILE:"))
		b.set("service_name", s.Kerberos.Service)
		b.file("krb5_conf_file", s.Kerberos.Config)
	case s.Username == "":
	case c.flags.CommandConfig != "":
		b.variable("password", "the password or client secret")
	default:
		b.file("password_file", c.flags.SASLPasswordFile)
	}
	b.file("token_file", s.TokenFile)
	if s.TokenEndpoint != "" {
		b.set("token_endpoint", config.TokenEndpoint(s.TokenEndpoint).String()) // without its secrets
	}
	if len(s.Scopes) > 0 {
		fmt.Fprintf(&b, "    scopes: %s\n", list(s.Scopes))
	}
	var extensions []string
	for _, name := range slices.Sorted(maps.Keys(s.Extensions)) {
		extensions = append(extensions, name+"="+s.Extensions[name])
	}
	if len(extensions) > 0 {
		fmt.Fprintf(&b, "    extensions: %s\n", list(extensions))
	}
	return "  sasl:\n" + b.String()
}
