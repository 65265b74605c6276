// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package loginconfig

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"

	"tiergate/config"
	"tiergate/loadtest/rig/authority"
	"tiergate/upstream/login"
)

// An exported login is a valid configuration that verifies the CA, and its text has no secret.
func TestExport(t *testing.T) {
	ca, err := authority.New("ca")
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.Issue(authority.Leaf{Name: "client"})
	if err != nil {
		t.Fatal(err)
	}
	certificate := pair.TLS()
	const endpoint = "https://idp.invalid/token?key=hunter2"
	yaml, env, err := Export(login.Login{
		TLS: &login.TLS{
			CAs: []*x509.Certificate{{Raw: certificate.Certificate[0]}}, CAFile: "/trust.jks", AnyHost: true,
			Certificate: &certificate, CertFile: "/keys.jks", KeyAlias: "client", CipherSuites: []string{"TLS_AES_128_GCM_SHA256"},
			Passwords: []string{"ssl.truststore.password", "ssl.keystore.password"},
		},
		SASL: &login.SASL{
			Mechanism: login.OAuthBearer, Username: "id", Password: func() (string, error) { return "hunter2", nil },
			TokenEndpoint: endpoint, Extensions: map[string]string{"logicalCluster": "one"},
		},
	}, t.TempDir())
	if err != nil || strings.Contains(yaml, "hunter2") {
		t.Fatalf("%v\n%swant no error and no secret", err, yaml)
	}

	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	cfg, err := config.Parse("exported", []byte("monitor: {}\nupstream:\n  bootstrap_servers: [kafka:9092]\n"+yaml))
	if err != nil {
		t.Fatal(err)
	}

	got := cfg.Upstream
	if got.TLS.InsecureSkipVerify || !got.TLS.SkipHostnameVerification {
		t.Errorf("%swant the CA verified, and the host name not", yaml)
	}
	if got.TLS.CipherSuites != "TLS_AES_128_GCM_SHA256" {
		t.Errorf("%swant the cipher suite", yaml)
	}
	if _, err := tls.LoadX509KeyPair(string(got.TLS.CertFile), string(got.TLS.KeyFile)); err != nil {
		t.Error(err)
	}
	if password, err := got.SASL.Password(); password != "hunter2" || string(got.SASL.TokenEndpoint) != endpoint {
		t.Errorf("password %q (%v), endpoint %q", password, err, string(got.SASL.TokenEndpoint))
	}
	if extensions := fmt.Sprint(got.SASL.Extensions); !strings.Contains(extensions, "logicalCluster") {
		t.Errorf("extensions %s, want logicalCluster", extensions)
	}
}

// A started tiergate reads the token file itself, because another program may renew the token.
func TestTokenFileIsNotCopied(t *testing.T) {
	as := login.Login{SASL: &login.SASL{Mechanism: login.OAuthBearer, TokenFile: "/run/secrets/token"}}
	got, _, err := Export(as, t.TempDir())
	const want = "  sasl:\n    mechanism: \"OAUTHBEARER\"\n    token_file: \"/run/secrets/token\"\n"
	if got != want || err != nil {
		t.Errorf("%s (%v), want\n%s", got, err, want)
	}
}

// The configuration enables the same versions of TLS as the properties.
func TestEnabledProtocolsAreExported(t *testing.T) {
	for protocols, want := range map[string]string{
		"TLSv1.3":         "  tls:\n    min_version: \"1.3\"\n",
		"TLSv1.2,TLSv1.3": "  tls: {}\n",
		"TLSv1.2":         "  tls:\n    cipher_suites: [\"TLS_ECDHE_",
	} {
		l, err := login.JavaOfTools().Login(map[string]string{"security.protocol": "SSL", "ssl.enabled.protocols": protocols})
		if err != nil {
			t.Fatal(err)
		}
		got, _, err := Export(l, t.TempDir())
		if err != nil || !strings.HasPrefix(got, want) || strings.Contains(got, "TLS_AES_") {
			t.Errorf("%s: %s (%v), want\n%s", protocols, got, err, want)
		}
	}
}

// The token endpoint has its own block, files and variables, beside those for the brokers.
func TestTLSOfTheTokenEndpoint(t *testing.T) {
	trusting := func(name string) *login.TLS {
		ca, err := authority.New(name)
		if err != nil {
			t.Fatal(err)
		}
		block, _ := pem.Decode(ca.PEM())
		return &login.TLS{CAs: []*x509.Certificate{{Raw: block.Bytes}}, CAFile: "/" + name + ".jks", Passwords: []string{"ssl.truststore.password"}}
	}
	ofEndpoint := trusting("endpoint")
	l := login.Login{TLS: trusting("brokers"), SASL: &login.SASL{
		Mechanism: login.OAuthBearer, Username: "id", Password: func() (string, error) { return "s", nil },
		TokenEndpoint: "https://idp.invalid/token", TokenTLS: func() (*login.TLS, error) { return ofEndpoint, nil },
	}}

	const want = "    token_endpoint_tls:\n      ca_file: \"/endpoint.jks\"\n      truststore_password_env: TIERGATE_TOKEN_ENDPOINT_TRUSTSTORE_PASSWORD #"
	if keys := Translate(l, login.Flags{CommandConfig: "client.properties"}); !strings.Contains(keys.YAML, want) || len(keys.ToDo) != 3 {
		t.Errorf("%s%q\nwant three steps, and\n%s", keys.YAML, keys.ToDo, want)
	}

	yaml, env, err := Export(l, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	cfg, err := config.Parse("exported", []byte("monitor: {}\nupstream:\n  bootstrap_servers: [kafka:9092]\n"+yaml))
	if err != nil {
		t.Fatal(err)
	}
	for name, file := range map[string]config.File{"brokers": cfg.Upstream.TLS.CAFile, "endpoint": cfg.Upstream.SASL.TokenEndpointTLS.CAFile} {
		if cas, err := new(config.TLSPasswords).ReadAuthorities(file, nil); err != nil || cas[0].Subject.CommonName != name {
			t.Errorf("%s does not have the CA of the %s: %v", file, name, err)
		}
	}
}
