// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strings"

	"tiergate/codec"
	"tiergate/internal/input/strictyaml"
)

// ListenerTLS is the TLS configuration for the clients of a listener.
type ListenerTLS struct {
	// CertFile is the server certificate, followed by its intermediates, or a key store. It is required, and must be
	// valid for the bootstrap name and all advertised names.
	//
	// If the certificate in use expires, tiergate logs a warning and still uses it.
	CertFile File `yaml:"cert_file"` // e.g. tls/server.pem
	// KeyFile is the private key, unless `cert_file` contains it.
	KeyFile File `yaml:"key_file"` // e.g. tls/server.key
	// KeyAlias selects a key of a key store. The default is the first in alphabetical order.
	KeyAlias Text `yaml:"key_alias"` // e.g. server
	// ClientCAFile has the CAs that sign client certificates. It can be a file, a directory or a list. Brokers see the
	// clients' subjects only with `client_identity`.
	ClientCAFile File `yaml:"client_ca_file"` // e.g. tls/clients-ca.pem
	// ClientCRLFile has the revocation lists of those CAs, as PEM or DER.
	//
	// It can be a file, a directory or a list.
	ClientCRLFile File `yaml:"client_crl_file"` // e.g. tls/clients.crl
	// ClientAuth says whether clients need a certificate: `none`, `request` or `require`. `request` also accepts
	// clients without a certificate. With `client_ca_file`, the default is `require`.
	//
	// An invalid certificate is refused with `request` too.
	ClientAuth ClientAuth `yaml:"client_auth"` // e.g. require
	// MinVersion is the lowest TLS version, `1.2` or `1.3`.
	MinVersion TLSVersion `yaml:"min_version"`
	// CipherSuites lists the accepted cipher suites.
	CipherSuites cipherSuites `yaml:"cipher_suites"` // e.g. [default, TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256]
	TLSPasswords
}

func (t *ListenerTLS) setDefaults() { t.MinVersion = TLSVersion12 }

// UpstreamTLS is the TLS configuration for connections to brokers.
type UpstreamTLS struct {
	// CAFile has the CAs that sign the brokers' certificates, in place of the system's. It can be a file, a directory
	// or a list.
	CAFile File `yaml:"ca_file"` // e.g. tls/kafka-ca.pem
	// CertFile is a client certificate, followed by its intermediates. With listeners, it needs either
	// `client_identity` or `share_identity`.
	CertFile File `yaml:"cert_file"` // e.g. tls/tiergate.pem
	// KeyFile is the private key, unless `cert_file` contains it.
	KeyFile File `yaml:"key_file"` // e.g. tls/tiergate.key
	// KeyAlias selects a key of a key store. The default is the key whose CA the broker names.
	//
	// It is required if the broker trusts several of the keys, and their names differ.
	KeyAlias Text `yaml:"key_alias"` // e.g. tiergate
	// ShareIdentity lets everyone who reaches a listener use `cert_file`, and so its permissions. Give the listeners a
	// `client_ca_file` to check clients in the brokers' place.
	ShareIdentity bool `yaml:"share_identity"`
	// ServerName is the name that every broker's certificate must have, in place of the broker's host. Do not use it
	// behind a router that selects the broker by this name.
	ServerName Host `yaml:"server_name"` // e.g. kafka.internal
	// SkipHostnameVerification verifies only the CA, as for certificates that have only a common name. It requires
	// `ca_file`.
	SkipHostnameVerification bool `yaml:"skip_hostname_verification"`
	// InsecureSkipVerify accepts any certificate. Use it only in tests, because a machine in between could read and
	// change everything.
	//
	// That includes passwords of SASL/PLAIN. tiergate logs a warning at every start.
	InsecureSkipVerify bool `yaml:"insecure_skip_verify"`
	// MinVersion is the lowest TLS version, `1.2` or `1.3`.
	MinVersion TLSVersion `yaml:"min_version"`
	// CipherSuites lists the offered cipher suites.
	CipherSuites cipherSuites `yaml:"cipher_suites"` // e.g. [default]
	// Groups lists the offered groups for the key exchange.
	//
	// The groups are X25519, P-256, P-384, P-521, and with TLS 1.3 X25519MLKEM768, SecP256r1MLKEM768 and
	// SecP384r1MLKEM1024. Java's names, such as secp256r1, work too. The order has no effect, and the list does not
	// apply to a token endpoint.
	Groups tlsGroups `yaml:"groups"` // e.g. [X25519, P-256, P-384]
	TLSPasswords
	// ClientIdentity lets brokers see the subject of each client's certificate. Every listener then needs a
	// `client_ca_file`.
	//
	// tiergate opens the files of this block with the passwords of `upstream.tls`, and reloads them like other
	// certificates. `tiergate check` tests the certificates against the brokers.
	ClientIdentity *ClientIdentity `yaml:"client_identity"`

	// stores are the files that upstream.command_config names.
	stores File
}

func (t *UpstreamTLS) setDefaults() { t.MinVersion = TLSVersion12 }

// SASL is how the service client authenticates.
type SASL struct {
	// Mechanism is the mechanism, which is required: `PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512`, `OAUTHBEARER`, `GSSAPI`
	// or `AWS_MSK_IAM`. Without `upstream.tls`, PLAIN sends the password in clear text.
	Mechanism SASLMechanism `yaml:"mechanism"` // e.g. SCRAM-SHA-512
	// Username is the user name, the Kerberos principal, or the client id for `token_endpoint`.
	//
	// With a token, the brokers' ACLs need its claim `sub` instead.
	Username Text `yaml:"username"` // e.g. tiergate
	// PasswordFile contains the password, or the client secret for `token_endpoint`. tiergate ignores one line end at
	// the end of the file, but no other white space. It reads the file for every login, so a new password needs no
	// restart.
	PasswordFile File `yaml:"password_file"` // e.g. secrets/password
	// PasswordEnv names an environment variable with that password.
	//
	// Prefer `password_file`: a file can change while tiergate runs, and an environment is visible in more places.
	PasswordEnv EnvName `yaml:"password_env"` // e.g. KAFKA_PASSWORD
	// TokenFile contains a token for OAUTHBEARER, which another program renews.
	//
	// tiergate reads the file for every login.
	TokenFile File `yaml:"token_file"` // e.g. secrets/token
	// TokenEndpoint is the URL that issues tokens for OAUTHBEARER, in place of `token_file`.
	//
	// tiergate sends it client credentials (RFC 6749, section 4.4). Only a loopback address may use http.
	TokenEndpoint TokenEndpoint `yaml:"token_endpoint"` // e.g. https://idp.example.com/oauth2/token
	// TokenEndpointTLS is how tiergate connects to that URL, because `upstream.tls` does not apply there.
	//
	// tiergate reads the files of this block for every token, so renewed files need no reload.
	TokenEndpointTLS *TokenEndpointTLS `yaml:"token_endpoint_tls"`
	// Scopes lists the scopes that tiergate requests from `token_endpoint`.
	Scopes []Text `yaml:"scopes"` // e.g. [kafka]
	// Extensions lists `name=value` pairs that are sent with a token (KIP-342).
	//
	// Confluent Cloud needs those of the example.
	Extensions []Extension `yaml:"extensions"` // e.g. [logicalCluster=lkc-1234, identityPoolId=pool-5678]
	// KeytabFile is the keytab, which GSSAPI requires.
	//
	// tiergate reads it again when the old keys stop working, so a new keytab needs no restart.
	KeytabFile File `yaml:"keytab_file"` // e.g. secrets/tiergate.keytab
	// ServiceName is the brokers' `sasl.kerberos.service.name`, if it is not `kafka`.
	//
	// tiergate expects a broker's principal to be SERVICE_NAME/HOST, where HOST is the host to which it connects. If
	// the KDC does not know that principal, tiergate tries the host's fully qualified name. It waits at most 10 s for
	// the KDC.
	ServiceName Text `yaml:"service_name"` // e.g. kafka
	// Krb5ConfFile names the KDCs, in place of `KRB5_CONFIG` or `/etc/krb5.conf`.
	Krb5ConfFile File `yaml:"krb5_conf_file"` // e.g. /etc/krb5.conf

	// commandConfig is the file that the block is made from, or empty.
	commandConfig File
}

// Password reads the password at each call, so that a changed one is used from the next
// authentication on. It removes one line end at the end. Its errors do not quote
// PasswordEnv, which can be the password itself by mistake. Safe for any goroutine.
func (s *SASL) Password() (string, error) {
	if s.commandConfig != "" {
		return s.currentPassword()
	}
	if s.PasswordEnv == "" {
		return readSecret(s.PasswordFile)
	}
	return s.password().read()
}

func (s *SASL) password() password { return password{"password", &s.PasswordFile, s.PasswordEnv} }

// TokenEndpoint is the URL of an OAuth 2 token endpoint.
type TokenEndpoint string

func (*TokenEndpoint) kind() string { return "URL" }

func (*TokenEndpoint) wanted() string {
	return "the URL of a token endpoint, e.g. https://idp.example.com/oauth2/token"
}

func (e *TokenEndpoint) parse(text string) error {
	at, err := url.Parse(text)
	if err != nil || at.Host == "" || at.User != nil || at.Scheme != "https" && at.Scheme != "http" {
		return strictyaml.UnquotableError("want " + e.wanted())
	}
	if ip := net.ParseIP(at.Hostname()); at.Scheme == "http" && at.Hostname() != "localhost" && !ip.IsLoopback() {
		return strictyaml.UnquotableError("the client secret would be sent unencrypted: want https, or http to a loopback address")
	}
	*e = TokenEndpoint(text)
	return nil
}

// Extension is a SASL extension for OAUTHBEARER, name=value (KIP-342). OAuthBearerClientInitialResponse.java defines
// the valid names and values.
type Extension string

var extensionForm = regexp.MustCompile(`^[A-Za-z]+=[\x21-\x7E \t\r\n]+$`)

func (*Extension) kind() string { return "extension" }

func (*Extension) wanted() string { return "name=value, e.g. logicalCluster=lkc-1234" }

func (e *Extension) parse(text string) error {
	if !extensionForm.MatchString(text) {
		return fmt.Errorf("want %s; a name has letters only", e.wanted())
	}
	if strings.HasPrefix(text, "auth=") {
		return errors.New("auth is the token itself: remove it")
	}
	*e = Extension(text)
	return nil
}

// Split returns name and value.
func (e Extension) Split() (name, value string) {
	name, value, _ = strings.Cut(string(e), "=")
	return name, value
}

// File is the name of a file. Parse resolves a relative name from the directory of the configuration file.
type File string

func (*File) kind() string { return "file name" }

func (*File) wanted() string { return wantFile }

func (f *File) parse(text string) error {
	if strings.ContainsAny(text, "\n\r") || strings.Contains(text, "-----BEGIN") {
		return strictyaml.UnquotableError("found the content of a file; want " + wantFile)
	}
	if text == "" || strings.ContainsRune(text, 0) {
		return fmt.Errorf("want %s", wantFile)
	}
	*f = File(text)
	return nil
}

// Text is any text that is not empty.
type Text string

func (*Text) kind() string { return "text" }

func (*Text) wanted() string { return wantText }

func (t *Text) parse(text string) error {
	if text == "" {
		return fmt.Errorf("want %s", wantText)
	}
	*t = Text(text)
	return nil
}

// EnvName is the name of an environment variable.
type EnvName string

func (*EnvName) kind() string { return "environment variable name" }

func (*EnvName) wanted() string { return wantEnv }

// envName is the form that systemd and Kubernetes accept.
var envName = regexp.MustCompile(`^[A-Za-z_.-][A-Za-z0-9_.-]*$`)

func (n *EnvName) parse(text string) error {
	if !envName.MatchString(text) {
		return fmt.Errorf("want %s", wantEnv)
	}
	*n = EnvName(text)
	return nil
}

// ClientAuth says whether clients of a listener need a certificate.
type ClientAuth string

const (
	// ClientAuthNone requests no certificate.
	ClientAuthNone ClientAuth = "none"
	// ClientAuthRequest requests a certificate. A client may send none, but an invalid certificate is rejected.
	ClientAuthRequest ClientAuth = "request"
	// ClientAuthRequire rejects clients without a certificate.
	ClientAuthRequire ClientAuth = "require"
)

// UnmarshalText accepts the constants, and the values of Kafka's ssl.client.auth.
func (a *ClientAuth) UnmarshalText(text []byte) error {
	if ours, ok := map[string]ClientAuth{"requested": ClientAuthRequest, "required": ClientAuthRequire}[string(text)]; ok {
		text = []byte(ours)
	}
	return codec.ParseName(a, text, ClientAuthNone, ClientAuthRequest, ClientAuthRequire)
}

// TLSVersion is a version of TLS.
type TLSVersion string

// The supported versions. Those before 1.2 are deprecated (RFC 8996).
const (
	TLSVersion12 TLSVersion = "1.2"
	TLSVersion13 TLSVersion = "1.3"
)

func (*TLSVersion) kind() string { return "value" }

func (*TLSVersion) wanted() string { return `"1.2" or "1.3"` }

func (v *TLSVersion) parse(text string) error {
	number := strings.TrimLeft(strings.TrimPrefix(strings.ToLower(strings.TrimSpace(text)), "tls"), " v") // Java has TLSv1.3
	if version := TLSVersion(number); version == TLSVersion12 || version == TLSVersion13 {
		*v = version
		return nil
	}
	return fmt.Errorf("want %s", v.wanted())
}

// SASLMechanism is a SASL mechanism of the service client.
type SASLMechanism string

// The supported mechanisms.
const (
	SASLPlain       SASLMechanism = "PLAIN"
	SASLScramSHA256 SASLMechanism = "SCRAM-SHA-256"
	SASLScramSHA512 SASLMechanism = "SCRAM-SHA-512"
	SASLOAuthBearer SASLMechanism = "OAUTHBEARER"
	SASLAWSMSKIAM   SASLMechanism = "AWS_MSK_IAM"
	SASLGSSAPI      SASLMechanism = "GSSAPI"
)

// UnmarshalText accepts the constants.
func (m *SASLMechanism) UnmarshalText(text []byte) error {
	return codec.ParseName(m, text, SASLPlain, SASLScramSHA256, SASLScramSHA512, SASLOAuthBearer, SASLGSSAPI, SASLAWSMSKIAM)
}

// ProxyProtocol says whether clients' connections begin with a PROXY protocol header.
type ProxyProtocol string

const (
	// ProxyProtocolOff parses no header.
	ProxyProtocolOff ProxyProtocol = "off"
	// ProxyProtocolOptional parses a header if there is one.
	ProxyProtocolOptional ProxyProtocol = "optional"
	// ProxyProtocolRequired rejects connections without one.
	ProxyProtocolRequired ProxyProtocol = "required"
)

// UnmarshalText accepts the constants.
func (p *ProxyProtocol) UnmarshalText(text []byte) error {
	return codec.ParseName(p, text, ProxyProtocolOff, ProxyProtocolOptional, ProxyProtocolRequired)
}

// SendProxyProtocol is the version of a PROXY protocol header.
type SendProxyProtocol string

const (
	// SendProxyProtocolOff sends none.
	SendProxyProtocolOff SendProxyProtocol = "off"
	// SendProxyProtocolV1 sends the readable form.
	SendProxyProtocolV1 SendProxyProtocol = "v1"
	// SendProxyProtocolV2 sends the binary form.
	SendProxyProtocolV2 SendProxyProtocol = "v2"
)

// UnmarshalText accepts the constants.
func (p *SendProxyProtocol) UnmarshalText(text []byte) error {
	return codec.ParseName(p, text, SendProxyProtocolOff, SendProxyProtocolV1, SendProxyProtocolV2)
}
