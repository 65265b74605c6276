// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"tiergate/internal/input/strictyaml"
	"tiergate/internal/input/textfile"
	"tiergate/upstream/login"
)

// Parse translates upstream.command_config into the blocks tls and sasl, so that the rules for these blocks hold for it
// too, and so that a reload notices a change. Certificates and secrets are not copied. Like those of the blocks, they
// are read again when they are needed.

// ReadCommandConfig returns the login of a properties file, as upstream.command_config reads it. A service has neither
// the working directory nor the KAFKA_OPTS of an operator's shell. So relative names start in the directory of the
// file, and KAFKA_OPTS has no effect. Safe for any goroutine.
func ReadCommandConfig(file File) (login.Login, error) {
	if _, err := ReadFile(file); err != nil { // A pipe could not be read again.
		return login.Login{}, err
	}
	l, _, err := login.Java{Dir: filepath.Dir(string(file))}.ReadProperties(string(file))
	if err != nil {
		return login.Login{}, err
	}
	if t := l.TLS; t != nil && t.AnyHost && !t.Insecure && len(t.CAs) == 0 {
		return login.Login{}, fmt.Errorf("%s turns off the check of host names, but anybody can get a certificate from the system's CAs: "+
			"add a trust store with the CAs of the brokers, or remove ssl.endpoint.identification.algorithm", file)
	}
	return l, CheckLogin(l)
}

// CheckLogin returns an error if no configuration can have the login.
func CheckLogin(l login.Login) error {
	switch s := l.SASL; {
	case s == nil:
	case s.DelegationToken:
		return errors.New("a configuration cannot use a delegation token, which expires: use the credentials of a user")
	case s.Kerberos != nil && s.Kerberos.Keytab == "":
		return errors.New("a configuration cannot use the tickets of kinit, which expire: use a keytab")
	case s.Kerberos != nil && s.Kerberos.KDCs != "":
		return errors.New("a configuration cannot use -Djava.security.krb5.kdc from KAFKA_OPTS: " +
			"name the KDCs in a krb5.conf")
	}
	return nil
}

// commandConfigs fills in the blocks tls and sasl of the clusters that have command_config.
func (d *decoder) commandConfigs(c *Config) {
	d.commandConfig("upstream", &c.Upstream)
	for i := range c.Clusters {
		d.commandConfig(fmt.Sprintf("clusters[%d].upstream", i), &c.Clusters[i].Upstream)
	}
}

func (d *decoder) commandConfig(upstream string, u *Upstream) {
	path := strictyaml.Join(upstream, "command_config")
	if !d.Given(path) {
		return
	}
	d.resolve(&u.CommandConfig)
	u.CommandConfig = File(textfile.Absolute(string(u.CommandConfig)))
	for _, key := range []string{
		"sasl", "tls.ca_file", "tls.cert_file", "tls.key_file", "tls.key_alias", "tls.skip_hostname_verification",
		"tls.insecure_skip_verify", "tls.min_version", "tls.cipher_suites", "tls.groups",
	} {
		if at := upstream + "." + key; d.Given(at) {
			d.Fault(at, "conflicts with command_config: remove it, and put the setting into the properties")
		}
	}
	u.SASL = nil

	l, err := ReadCommandConfig(u.CommandConfig)
	switch block := upstream + ".tls"; {
	case err != nil:
		d.Fault(path, "%s", strings.ReplaceAll(err.Error(), "\n", "; "))
		u.TLS = nil
	case l.TLS == nil && u.TLS != nil:
		d.Fault(block, "conflicts with command_config, whose security.protocol has no TLS: remove it")
		u.TLS = nil
	case l.TLS != nil && d.Off[block]:
		d.Fault(block, "conflicts with command_config, whose security.protocol has TLS: remove it")
	case l.TLS != nil:
		u.takeTLS(l.TLS)
	}
	if err == nil && l.SASL != nil {
		u.takeSASL(l.SASL)
	}
}

// takeTLS sets CAFile and CertFile to the properties file itself, because it may hold the certificates inline.
func (u *Upstream) takeTLS(from *login.TLS) {
	if u.TLS == nil {
		u.TLS = new(UpstreamTLS)
		u.TLS.setDefaults()
	}
	t := u.TLS
	t.commandConfig = u.CommandConfig
	t.stores = joinFiles([]File{File(from.CAFile), File(from.CertFile), File(from.KeyFile)})
	t.CipherSuites = cipherSuites(strings.Join(from.CipherSuites, ", "))
	t.Groups = tlsGroups(strings.Join(from.Groups, ", "))
	t.InsecureSkipVerify = from.Insecure
	if len(from.CAs) > 0 && !from.Insecure {
		t.CAFile = u.CommandConfig
		t.SkipHostnameVerification = from.AnyHost
	}
	if from.Certificate != nil {
		t.CertFile = u.CommandConfig
	}
}

func (u *Upstream) takeSASL(from *login.SASL) {
	s := &SASL{
		Mechanism: SASLMechanism(from.Mechanism), Username: Text(from.Username),
		TokenFile: File(from.TokenFile), TokenEndpoint: TokenEndpoint(from.TokenEndpoint), commandConfig: u.CommandConfig,
	}
	for _, scope := range from.Scopes {
		s.Scopes = append(s.Scopes, Text(scope))
	}
	for _, name := range slices.Sorted(maps.Keys(from.Extensions)) {
		s.Extensions = append(s.Extensions, Extension(name+"="+from.Extensions[name]))
	}
	if k := from.Kerberos; k != nil {
		s.KeytabFile = File(strings.TrimPrefix(k.Keytab, "FILE:"))
		s.ServiceName = Text(k.Service)
	}
	u.SASL = s
}

// HasCommandConfig reports whether the block is made from upstream.command_config.
func (t *UpstreamTLS) HasCommandConfig() bool { return t.commandConfig != "" }

// Files returns the files that the certificates of the block are read from. Some of the names may be empty or lists.
func (t *UpstreamTLS) Files() []File {
	return append(t.PasswordFiles(), t.CAFile, t.CertFile, t.KeyFile, t.stores)
}

// isCommandConfig reports whether a key of the block names upstream.command_config instead of a file of certificates.
func (p *TLSPasswords) isCommandConfig(file File) bool { return file != "" && file == p.commandConfig }

// currentTLS returns what upstream.command_config has now, which must pass a test. If warn is not nil, it is called for
// each entry of a store that is skipped.
func (p *TLSPasswords) currentTLS(has func(*login.TLS) bool, warn func(string)) (*login.TLS, error) {
	l, err := ReadCommandConfig(p.commandConfig)
	if err != nil {
		return nil, err
	}
	if l.TLS == nil || !has(l.TLS) {
		return nil, &FileFault{p.commandConfig, "has lost its trust store or its key store: restore that, or reload tiergate"}
	}
	if warn != nil {
		for _, text := range l.TLS.Warnings {
			warn(text)
		}
	}
	return l.TLS, nil
}

// current returns what upstream.command_config has now. The secret of another user is refused, because sending it with
// the old name could lock that account.
func (s *SASL) current() (*login.SASL, error) {
	l, err := ReadCommandConfig(s.commandConfig)
	if err != nil {
		return nil, err
	}
	now := l.SASL
	if now == nil || now.Username != string(s.Username) || now.Mechanism != login.Mechanism(s.Mechanism) ||
		now.TokenEndpoint != string(s.TokenEndpoint) {
		return nil, &FileFault{s.commandConfig, "has another user, mechanism or token endpoint now: reload tiergate"}
	}
	return now, nil
}

// currentPassword returns "" if the mechanism has no password.
func (s *SASL) currentPassword() (string, error) {
	now, err := s.current()
	if err != nil || now.Password == nil {
		return "", err
	}
	return now.Password()
}

// CommandConfigTokenTLS returns login.SASL.TokenTLS for a block that is made from upstream.command_config, and nil for
// other blocks.
func (s *SASL) CommandConfigTokenTLS() func() (*login.TLS, error) {
	if s.commandConfig == "" {
		return nil
	}
	return func() (*login.TLS, error) {
		now, err := s.current()
		switch {
		case err != nil:
			return nil, err
		case now.TokenTLS == nil:
			return new(login.TLS), nil
		}
		return now.TokenTLS()
	}
}
