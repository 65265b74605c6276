// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package loginconfig translates a client's login into the keys upstream.tls and upstream.sasl of a configuration.
// "tiergate init" and the load test share it, so that the same properties mean the same to both.
package loginconfig

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"tiergate/config"
	"tiergate/internal/input/strictyaml"
	"tiergate/internal/input/textfile"
	"tiergate/upstream/login"
)

// Keys are the keys of a login. They name files and environment variables, and never contain a secret.
type Keys struct {
	// YAML is indented for the block upstream.
	YAML string
	// ToDo is what the user must do before the keys work.
	ToDo []string
	// ByReference is true if the keys only name a properties file.
	ByReference bool
	// Copied says why Refer has translated a properties file instead, or is nil.
	Copied error
}

// descriptor matches names that mean another file in each process, although a redirect makes them regular files.
var descriptor = regexp.MustCompile(`^/(dev/stdin|(dev|proc/\w+)/fd/\d+)$`)

// Refer returns upstream.command_config for a login from a properties file, so that its secrets stay in one place.
// For other flags it is Translate, and so it is if the file would not give a service the same login.
func Refer(l login.Login, f login.Flags) Keys {
	translated := Translate(l, f)
	if f.CommandConfig == "" {
		return translated
	}
	file := textfile.Absolute(f.CommandConfig)
	ofService, err := config.ReadCommandConfig(config.File(file))
	if err == nil && Translate(ofService, f).YAML != translated.YAML {
		err = errors.New("it depends on KAFKA_OPTS or on the working directory")
	}
	if descriptor.MatchString(file) {
		err = errors.New("it is a file descriptor of this command")
	}
	if err != nil {
		translated.Copied = err
		return translated
	}
	return Keys{YAML: fmt.Sprintf("  command_config: %s # TLS and SASL\n", strictyaml.Quote(file)), ByReference: true}
}

// Translate returns the keys of a login that was read from the flags f. They name the user's own files.
func Translate(l login.Login, f login.Flags) Keys {
	withoutSecrets := func(url string) string { return strictyaml.Quote(config.TokenEndpoint(url).String()) }
	tls := tlsBlock(l.TLS, f)
	sasl := saslBlock(l.SASL, f, withoutSecrets)
	return Keys{YAML: tls.text + sasl.text, ToDo: slices.Concat(tls.todo, sasl.todo)}
}

// Export is Translate for a tiergate that this process starts, so it leaves nothing for a user to do. It writes the
// certificates and the private key into dir, and returns the other secrets as environment variables.
func Export(l login.Login, dir string) (yaml string, env []string, err error) {
	if err := config.CheckLogin(l); err != nil {
		return "", nil, err
	}
	if l.TLS != nil {
		if l.TLS, err = asPEM(l.TLS, dir, ""); err != nil {
			return "", nil, err
		}
	}
	if t := tokenTLSOf(l.SASL); t != nil {
		if t, err = asPEM(t, dir, "token_endpoint_"); err != nil {
			return "", nil, err
		}
		l.SASL = new(*l.SASL)
		l.SASL.TokenTLS = func() (*login.TLS, error) { return t, nil }
	}

	if s := l.SASL; s != nil && s.Kerberos == nil && s.Username != "" {
		password, err := s.Password()
		if err != nil {
			return "", nil, err
		}
		env = append(env, variableOf("password")+"="+password)
	}
	inVariable := func(url string) string { // A URL can contain a secret.
		name := variableOf("token_endpoint")
		env = append(env, name+"="+url)
		return `"${` + name + `}"`
	}

	yaml = tlsBlock(l.TLS, login.Flags{}).text + saslBlock(l.SASL, login.Flags{}, inVariable).text
	return yaml, env, nil
}

// asPEM returns the same settings with files in dir, which need no password. Their names begin with prefix.
func asPEM(original *login.TLS, dir, prefix string) (*login.TLS, error) {
	t := *original
	t.Passwords = nil
	t.KeyAlias = ""

	if len(t.CAs) > 0 {
		var cas [][]byte
		for _, ca := range t.CAs {
			cas = append(cas, ca.Raw)
		}
		t.CAFile = filepath.Join(dir, prefix+"ca.pem")
		if err := writePEM(t.CAFile, "CERTIFICATE", cas...); err != nil {
			return nil, err
		}
	}
	if t.Certificate == nil {
		return &t, nil
	}

	key, err := x509.MarshalPKCS8PrivateKey(t.Certificate.PrivateKey)
	if err != nil {
		return nil, err
	}
	t.KeyFile = filepath.Join(dir, prefix+"client.key")
	if err := writePEM(t.KeyFile, "PRIVATE KEY", key); err != nil {
		return nil, err
	}
	t.CertFile = filepath.Join(dir, prefix+"client.pem")
	return &t, writePEM(t.CertFile, "CERTIFICATE", t.Certificate.Certificate...)
}

func writePEM(name, kind string, blocks ...[]byte) error {
	var text []byte
	for _, block := range blocks {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: block})...)
	}
	return os.WriteFile(name, text, 0o600)
}
