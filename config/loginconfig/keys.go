// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package loginconfig

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"tiergate/config"
	"tiergate/internal/input/ciphersuite"
	"tiergate/internal/input/strictyaml"
	"tiergate/internal/input/textfile"
	"tiergate/internal/output"
	"tiergate/upstream/login"
)

// emptyTLS is the block tls with only defaults.
const emptyTLS = "  tls: {}\n"

// block is a mapping below upstream.
type block struct {
	text string
	// todo is what the user must do before it works.
	todo []string
	// prefix tells the variables and missing files of this block from those of another one.
	prefix string
}

// set adds a key unless its value is empty.
func (b *block) set(key, value string) {
	if value != "" {
		b.text += fmt.Sprintf("    %s: %s\n", key, strictyaml.Quote(value))
	}
}

// file adds a key with an absolute path, because a relative path would be resolved from the directory of the
// configuration file.
func (b *block) file(key, name string) { b.set(key, textfile.Absolute(name)) }

// list adds a key unless it has no values.
func (b *block) list(key string, values []string) {
	if len(values) > 0 {
		b.text += fmt.Sprintf("    %s: %s\n", key, List(values))
	}
}

// variableOf returns the name of the environment variable for the secret of a key.
func variableOf(key string) string { return "TIERGATE_" + strings.ToUpper(key) }

// variable adds a key that names an environment variable. It is used for a secret that is in no file that a
// configuration could read.
func (b *block) variable(key, what string) {
	name := variableOf(b.prefix + key)
	b.text += fmt.Sprintf("    %s_env: %s # set this variable to %s\n", key, name, what)
	b.todo = append(b.todo, fmt.Sprintf("set the environment variable %s to %s", name, what))
}

// password adds the key for a password file that a flag names. Flags ignore all white space around a password, whereas
// a configuration ignores only one line end.
func (b *block) password(key, name string) {
	if name == "" {
		return
	}
	ofFlag, flagErr := login.SecretFile(name)()
	ofConfig, err := (&config.SASL{PasswordFile: config.File(name)}).Password()
	if cmp.Or(flagErr, err) != nil || ofFlag == ofConfig {
		b.file(key+"_file", name)
		return
	}
	b.variable(key, fmt.Sprintf("the password in %q, without the white space around it, which %s_file would keep", name, key))
}

// missing adds the key of a file that the user must write.
func (b *block) missing(key, name, what string) {
	name = b.prefix + name
	b.text += fmt.Sprintf("    %s: %s # write %s of the properties to this file\n", key, name, what)
	b.todo = append(b.todo, fmt.Sprintf("write %s of the properties to %s, beside the configuration", what, name))
}

// tlsBlock returns upstream.tls; it may be empty.
func tlsBlock(t *login.TLS, f login.Flags) (b block) {
	if t == nil {
		return b
	}
	if slices.Equal(t.CipherSuites, ciphersuite.OfVersion(nil, tls.VersionTLS13)) {
		b.set("min_version", string(config.TLSVersion13))
	} else {
		b.list("cipher_suites", t.CipherSuites)
	}
	b.list("groups", t.Groups)
	if t.Insecure {
		b.text += "    insecure_skip_verify: true\n"
		t = &login.TLS{Certificate: t.Certificate, KeyFile: t.KeyFile, KeyAlias: t.KeyAlias, Passwords: t.Passwords}
		f.TLSCA = ""
	}
	b.stores(t, f, strconv.Quote(f.CommandConfig))
	if t.AnyHost && len(t.CAs) > 0 {
		b.text += "    skip_hostname_verification: true\n"
	}
	head := "  tls:\n"
	if b.text == "" {
		head = emptyTLS
	}
	if t.AnyHost && len(t.CAs) == 0 { // anybody can get a certificate from the system's CAs
		head = "  # Unlike with the properties, host names are verified: " +
			"set server_name to a name in the brokers' certificates, or ca_file and skip_hostname_verification.\n" + head
	}
	b.text = head + b.text
	return b
}

// stores adds the keys for CAs and for a client certificate. source says where the properties have their passwords.
func (b *block) stores(t *login.TLS, f login.Flags, source string) {
	ca, cert := cmp.Or(f.TLSCA, t.CAFile), cmp.Or(f.TLSCert, t.CertFile)
	b.file("ca_file", ca)
	b.file("cert_file", cert)
	b.file("key_file", cmp.Or(f.TLSKey, t.KeyFile))
	b.set("key_alias", t.KeyAlias)
	b.password("truststore_password", f.TLSCAPasswordFile)
	b.password("keystore_password", f.TLSPasswordFile)
	b.password("key_password", f.TLSPasswordFile)
	if len(t.CAs) > 0 && ca == "" {
		b.missing("ca_file", "ca.pem", "the CA certificates")
	}
	if t.Certificate != nil && cert == "" {
		b.missing("cert_file", "client.pem", "the certificate and key")
	}
	for _, key := range []string{"truststore", "keystore", "key"} {
		used := t.Certificate != nil
		if key == "truststore" {
			used = len(t.CAs) > 0
		}
		if property := "ssl." + key + ".password"; used && slices.Contains(t.Passwords, property) {
			b.variable(key+"_password", fmt.Sprintf("the value of %s in %s", property, source))
		}
	}
}

// tokenTLS adds the block token_endpoint_tls, unless it would be empty.
func (b *block) tokenTLS(s *login.SASL, commandConfig string) {
	t := tokenTLSOf(s)
	if t == nil {
		return
	}
	inner := block{prefix: "token_endpoint_"}
	inner.stores(t, login.Flags{}, fmt.Sprintf("sasl.jaas.config of %q", commandConfig))
	inner.list("cipher_suites", t.CipherSuites)
	if inner.text == "" {
		return
	}
	b.text += "    token_endpoint_tls:\n"
	for line := range strings.Lines(inner.text) {
		b.text += "  " + line
	}
	b.todo = append(b.todo, inner.todo...)
}

// tokenTLSOf returns the TLS settings for the token endpoint, or nil. Those of properties have been read, and cannot fail.
func tokenTLSOf(s *login.SASL) *login.TLS {
	if s == nil || s.TokenTLS == nil {
		return nil
	}
	t, _ := s.TokenTLS()
	return t
}

// saslBlock returns upstream.sasl; it may be empty. endpoint returns the YAML value for the URL of a token endpoint.
func saslBlock(s *login.SASL, f login.Flags, endpoint func(url string) string) (b block) {
	if s == nil {
		return b
	}
	b.set("mechanism", string(s.Mechanism))
	b.set("username", s.Username)
	switch {
	case s.Kerberos != nil:
		b.file("keytab_file", strings.TrimPrefix(s.Kerberos.Keytab, "FILE:"))
		b.set("service_name", s.Kerberos.Service)
		b.file("krb5_conf_file", s.Kerberos.Config)
	case s.Username == "":
	case f.CommandConfig != "":
		b.variable("password", fmt.Sprintf("the password or client secret in %q", f.CommandConfig))
	case f.SASLPasswordFile == "":
		b.variable("password", "the password or client secret")
	default:
		b.password("password", f.SASLPasswordFile)
	}
	b.file("token_file", s.TokenFile)
	if s.TokenEndpoint != "" {
		b.text += fmt.Sprintf("    token_endpoint: %s\n", endpoint(s.TokenEndpoint))
	}
	b.tokenTLS(s, f.CommandConfig)
	b.list("scopes", s.Scopes)
	var extensions []string
	for _, name := range slices.Sorted(maps.Keys(s.Extensions)) {
		extensions = append(extensions, name+"="+s.Extensions[name])
	}
	b.list("extensions", extensions)
	b.text = "  sasl:\n" + b.text
	return b
}

// List returns a YAML list of strings in which no variable is expanded.
func List(texts []string) string { return "[" + output.Join(texts, ", ", strictyaml.Quote) + "]" }
