// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"tiergate/internal/input/tlsfile"
	"tiergate/internal/input/tlsgroup"
)

// Flags are the command line of a Login, for kong.
type Flags struct {
	CommandConfig     string    `placeholder:"FILE" help:"Properties file of Kafka's Java clients, with security.protocol, ssl.* and sasl.*. It replaces the flags below."`
	TLS               bool      `name:"tls" help:"Connect with TLS. Implied by the other --tls flags."`
	TLSCA             string    `name:"tls-ca" placeholder:"FILE" help:"CA certificates that verify the brokers: PEM, PKCS #12, JKS or a directory. Default: the system's."`
	TLSCert           string    `name:"tls-cert" placeholder:"FILE" help:"Client certificate with its chain: PEM, PKCS #12 or JKS."`
	TLSKey            string    `name:"tls-key" placeholder:"FILE" help:"Private key of --tls-cert, PEM. Default: the key in that file."`
	TLSKeyAlias       string    `name:"tls-key-alias" placeholder:"NAME" help:"The key to use if --tls-cert is a store with several keys. Default: the key whose CA the broker names."`
	TLSPasswordFile   string    `name:"tls-password-file" placeholder:"FILE" help:"File with the password of --tls-cert or --tls-key."`
	TLSCAPasswordFile string    `name:"tls-ca-password-file" placeholder:"FILE" help:"File with the password of --tls-ca."`
	TLSGroups         string    `name:"tls-groups" placeholder:"LIST" help:"Groups for the key exchange, such as X25519,P-256,P-384. Default: also those with ML-KEM."`
	SASLMechanism     Mechanism `name:"sasl-mechanism" placeholder:"NAME" help:"PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI or AWS_MSK_IAM."`
	SASLUsername      string    `name:"sasl-username" placeholder:"NAME" help:"User name for PLAIN and SCRAM; the principal for GSSAPI."`
	SASLPasswordFile  string    `name:"sasl-password-file" placeholder:"FILE" help:"File with the password for PLAIN and SCRAM."`
	SASLTokenFile     string    `name:"sasl-token-file" placeholder:"FILE" help:"File with the token for OAUTHBEARER."`
	SASLKeytabFile    string    `name:"sasl-keytab-file" placeholder:"FILE" help:"Keytab for GSSAPI. Set KRB5_CONFIG to use a file other than /etc/krb5.conf."`
	SASLServiceName   string    `name:"sasl-service-name" placeholder:"NAME" help:"First part of the brokers' principals, for GSSAPI. Default: kafka."`
}

// FlagNames are the settings of Flags, for Explainer.
func FlagNames() Names {
	return Names{
		TLS: "--tls or --command-config", SASL: "--sasl-mechanism", User: "the --sasl flags", CA: "--tls-ca", Certificate: "--tls-cert",
		Groups: "--tls-groups " + tlsgroup.Small,
	}
}

// Names are FlagNames, or the keys of the properties file if there is one.
func (f Flags) Names() Names {
	if f.CommandConfig == "" {
		return FlagNames()
	}
	return Names{
		TLS: "security.protocol SSL or SASL_SSL in " + f.CommandConfig, SASL: "security.protocol with SASL in " + f.CommandConfig,
		User: f.CommandConfig, CA: "the trust store of " + f.CommandConfig, Certificate: "the key store of " + f.CommandConfig,
		AnyHost: "an empty ssl.endpoint.identification.algorithm in " + f.CommandConfig,
		Groups:  "ssl.curves.list=" + strings.ReplaceAll(tlsgroup.Small, ",", ":") + " in " + f.CommandConfig,
	}
}

// Login returns the login that the flags describe. note says what was ignored, or is empty.
func (f Flags) Login() (l Login, note string, err error) {
	if l, note, err = f.login(); err == nil && l.TLS != nil {
		note = strings.TrimPrefix(strings.Join(append([]string{note}, l.TLS.Warnings...), "; "), "; ")
	}
	return l, note, err
}

func (f Flags) login() (l Login, note string, err error) {
	if f.CommandConfig != "" {
		if f != (Flags{CommandConfig: f.CommandConfig}) {
			return l, "", errors.New("--command-config conflicts with the --tls and --sasl flags: use either")
		}
		l, ignored, err := FromProperties(f.CommandConfig)
		if err != nil {
			return l, "", fmt.Errorf("--command-config: %w", err)
		}
		if len(ignored) > 0 {
			note = fmt.Sprintf("%s: these keys have no effect here: %s", f.CommandConfig, strings.Join(ignored, ", "))
		}
		return l, note, nil
	}
	if l.TLS, err = f.tls(); err == nil {
		l.SASL, err = f.sasl()
	}
	return l, "", err
}

func (f Flags) tls() (*TLS, error) {
	switch {
	case f.TLSCert == "" && cmp.Or(f.TLSKey, f.TLSKeyAlias, f.TLSPasswordFile) != "":
		return nil, errors.New("--tls-cert is missing")
	case f.TLSCA == "" && f.TLSCAPasswordFile != "":
		return nil, errors.New("--tls-ca is missing")
	case !f.TLS && cmp.Or(f.TLSCA, f.TLSCert, f.TLSGroups) == "":
		return nil, nil // plaintext
	}
	ofCAs, caErr := passwordOf("--tls-ca-password-file", f.TLSCAPasswordFile)
	ofKey, keyErr := passwordOf("--tls-password-file", f.TLSPasswordFile)
	err := cmp.Or(caErr, keyErr)
	if err != nil {
		return nil, err
	}
	var t TLS
	if f.TLSGroups != "" {
		if t.Groups, err = tlsgroup.Parse(f.TLSGroups); err != nil {
			return nil, fmt.Errorf("--tls-groups: %w", err)
		}
	}
	if f.TLSCA != "" {
		if err = t.readCAs(f.TLSCA, ofCAs); err != nil {
			return nil, fmt.Errorf("--tls-ca: %w", err)
		}
	}
	if f.TLSCert != "" {
		err = t.readKeys(f.TLSCert, f.TLSKey, keyOptions{ofKey, ofKey, tlsfile.Alias{Name: f.TLSKeyAlias, Setting: "--tls-key-alias"}})
	}
	switch {
	case err == nil:
		return &t, nil
	case f.TLSKey != "":
		return nil, fmt.Errorf("--tls-cert and --tls-key: %w", err)
	case errors.Is(err, tlsfile.ErrNoKey):
		return nil, fmt.Errorf("--tls-key is missing, and --tls-cert %q %w", f.TLSCert, tlsfile.ErrNoKey)
	}
	return nil, fmt.Errorf("--tls-cert: %w", err)
}

// passwordOf reads the password in the file of a flag, if that is given.
func passwordOf(flag, file string) (p tlsfile.Password, err error) {
	p.Setting = flag
	if file == "" {
		return p, nil
	}
	p.Text, err = secretOf(flag, file)()
	return p, err
}

// secretOf is SecretFile for a flag. If the file does not exist, the error does not quote its name, because the
// user may have given the secret itself.
func secretOf(flag, file string) func() (string, error) {
	return func() (string, error) {
		secret, err := SecretFile(file)()
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return "", fmt.Errorf("%s: no such file; want a file that contains the password", flag)
		case err != nil:
			return "", fmt.Errorf("%s: %w", flag, err)
		}
		return secret, nil
	}
}

func (f Flags) sasl() (*SASL, error) {
	s := &SASL{Mechanism: mechanismOf(string(f.SASLMechanism)), Username: f.SASLUsername}
	switch s.Mechanism {
	case "":
		if cmp.Or(f.SASLUsername, f.SASLPasswordFile, f.SASLTokenFile, f.SASLKeytabFile, f.SASLServiceName) != "" {
			return nil, errors.New("--sasl-mechanism is missing")
		}
		return nil, nil // no authentication
	case Plain, ScramSHA256, ScramSHA512:
		if f.SASLUsername == "" || f.SASLPasswordFile == "" {
			return nil, fmt.Errorf("--sasl-mechanism %s needs --sasl-username and --sasl-password-file", s.Mechanism)
		}
		s.Password = secretOf("--sasl-password-file", f.SASLPasswordFile)
	case OAuthBearer:
		if f.SASLTokenFile == "" {
			return nil, errors.New("--sasl-mechanism OAUTHBEARER needs --sasl-token-file; for client credentials, use --command-config")
		}
		s.TokenFile = f.SASLTokenFile
	case GSSAPI:
		if f.SASLUsername == "" || f.SASLKeytabFile == "" {
			return nil, errors.New("--sasl-mechanism GSSAPI needs --sasl-username and --sasl-keytab-file; " +
				"for the tickets of kinit, use --command-config")
		}
		s.Password = noPassword
		s.Kerberos = &Kerberos{Keytab: f.SASLKeytabFile, Service: f.SASLServiceName}
	case AWSMSKIAM:
	}
	_, err := s.Authenticator()
	return s, err
}
