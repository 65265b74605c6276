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
	// CertFile contains the certificate, followed by its intermediates, or is a key store.
	// KeyFile contains the private key; empty: CertFile does.
	CertFile File `yaml:"cert_file"`
	KeyFile  File `yaml:"key_file"`
	// KeyAlias chooses one key of a key store; empty: the first in alphabetical order.
	KeyAlias Text `yaml:"key_alias"`
	// ClientCAFile contains the CAs of client certificates, and ClientCRLFile contains their revocation lists. Both are
	// optional, and both can name several files or directories: see File.Names.
	ClientCAFile  File `yaml:"client_ca_file"`
	ClientCRLFile File `yaml:"client_crl_file"`
	// ClientAuth says whether clients need a certificate. Parse fills in the default, which
	// depends on ClientCAFile.
	ClientAuth ClientAuth `yaml:"client_auth"`
	// MinVersion is the oldest accepted version.
	MinVersion TLSVersion `yaml:"min_version"`
	// CipherSuites are the names of the accepted suites, separated by commas; empty: the defaults of crypto/tls.
	CipherSuites cipherSuites `yaml:"cipher_suites"`
	TLSPasswords
}

func (t *ListenerTLS) setDefaults() { t.MinVersion = TLSVersion12 }

// UpstreamTLS is the TLS configuration for connections to brokers.
type UpstreamTLS struct {
	// CAFile contains the CAs of broker certificates. If it is empty, the system's CAs are used. It can name several
	// files or directories: see File.Names.
	CAFile File `yaml:"ca_file"`
	// CertFile and KeyFile are the client certificate and its key, as in ListenerTLS; empty: none.
	CertFile File `yaml:"cert_file"`
	KeyFile  File `yaml:"key_file"`
	// KeyAlias chooses one key of a key store. If it is empty, tiergate uses the key whose CA the broker names.
	KeyAlias Text `yaml:"key_alias"`
	// ShareIdentity lets sessions use the client certificate. A cluster with that certificate and listeners needs
	// either ShareIdentity or ClientIdentity.
	ShareIdentity bool `yaml:"share_identity"`
	// ServerName is the name that every broker's certificate must have; empty: the host
	// that was dialed.
	ServerName Host `yaml:"server_name"`
	// SkipHostnameVerification accepts every certificate from the trusted CAs, whatever host it is for.
	SkipHostnameVerification bool `yaml:"skip_hostname_verification"`
	// InsecureSkipVerify accepts every certificate.
	InsecureSkipVerify bool `yaml:"insecure_skip_verify"`
	// MinVersion is the oldest accepted version.
	MinVersion TLSVersion `yaml:"min_version"`
	// CipherSuites are the names of the offered suites, as in ListenerTLS.
	CipherSuites cipherSuites `yaml:"cipher_suites"`
	// Groups are the names of the offered groups for the key exchange, separated by commas.
	Groups tlsGroups `yaml:"groups"`
	TLSPasswords
	// ClientIdentity makes each session connect with the subject of its client. If it is nil, sessions connect with
	// CertFile.
	ClientIdentity *ClientIdentity `yaml:"client_identity"`
}

func (t *UpstreamTLS) setDefaults() { t.MinVersion = TLSVersion12 }

// SASL is how the service client authenticates.
type SASL struct {
	Mechanism SASLMechanism `yaml:"mechanism"`
	Username  Text          `yaml:"username"`
	// PasswordFile or PasswordEnv, an environment variable, contains the password. One of
	// them is set.
	PasswordFile File    `yaml:"password_file"`
	PasswordEnv  EnvName `yaml:"password_env"`
	// TokenFile contains a token for OAUTHBEARER.
	TokenFile File `yaml:"token_file"`
	// TokenEndpoint issues tokens for OAUTHBEARER. Username is the client id then, and the
	// password is the client secret.
	TokenEndpoint TokenEndpoint `yaml:"token_endpoint"`
	// TokenEndpointTLS is nil if the system's CAs verify TokenEndpoint, and it wants no client certificate.
	TokenEndpointTLS *TokenEndpointTLS `yaml:"token_endpoint_tls"`
	// Scopes are requested from TokenEndpoint.
	Scopes []Text `yaml:"scopes"`
	// Extensions are sent beside each token for OAUTHBEARER.
	Extensions []Extension `yaml:"extensions"`
	// KeytabFile has the keys of the principal in Username, for GSSAPI.
	KeytabFile File `yaml:"keytab_file"`
	// ServiceName is the first part of the brokers' principals; empty: kafka.
	ServiceName Text `yaml:"service_name"`
	// Krb5ConfFile names the KDCs; empty: the files of KRB5_CONFIG, or /etc/krb5.conf.
	Krb5ConfFile File `yaml:"krb5_conf_file"`
}

// Password reads the password at each call, so that a changed one is used from the next
// authentication on. It removes one line end at the end. Its errors do not quote
// PasswordEnv, which can be the password itself by mistake. Safe for any goroutine.
func (s *SASL) Password() (string, error) {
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
