// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// outcome is the login of flags in one line, with its note, or their error.
func outcome(t *testing.T, flags Flags) string {
	t.Helper()
	l, note, err := flags.Login()
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(describe(t, l) + " " + note)
}

// stores are files that OpenSSL and keytool have made.
const stores = "../../internal/input/tlsfile/testdata/"

// Properties files as editors save them, and as vendors offer them.
func TestFormsOfProperties(t *testing.T) {
	const (
		scram  = "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=M required \\\n  username=\"a\" \\\n  password=\"s\""
		asUser = `TLS user "a" (SCRAM-SHA-512) secret=s`
		oauth  = "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\n"
		asTool = `TLS client id "tool" (OAUTHBEARER) secret=s endpoint=https://idp/token scopes=[] extensions=map[]`
	)
	for _, c := range []struct{ name, properties, want string }{
		{"CRLF with continued lines", strings.ReplaceAll(scram+";\n", "\n", "\r\n"), asUser},
		{"byte order mark", "\uFEFF" + scram + ";", asUser},
		{"UTF-16", "\xff\xfe" + strings.Join(strings.Split(scram+";", ""), "\x00") + "\x00", asUser},
		{"Latin-1", strings.Replace(scram, `"s"`, "\"s\xe4\";", 1), asUser + "ä"},
		{"UTF-8", "\uFEFF" + strings.Replace(scram, `"s"`, `"sä";`, 1), asUser + "ä"},
		{"delegation token", scram + ` tokenauth="true";`, `TLS delegation token "a" (SCRAM-SHA-512) secret=s`},
		{
			"no protocol", strings.TrimPrefix(scram, "security.protocol=SASL_SSL") + ";",
			"plaintext FILE: these keys have no effect here: ssl.* and sasl.* (security.protocol is missing, so the connection is PLAINTEXT)",
		},
		{"librdkafka", "security.protocol=sasl_ssl\nsasl.mechanisms=scram-sha-512\nsasl.username=a\nsasl.password=sä\n", asUser + "ä"},
		{
			"librdkafka with certificates", "security.protocol=ssl\nssl.ca.location=STORES/ca.pem\nssl.certificate.location=STORES/client.pem\n" +
				"ssl.key.location=STORES/aes256.key\nssl.key.password=changeit\n", "TLS ca=ca as=client",
		},
		{
			"librdkafka with OAuth", oauth + "sasl.oauthbearer.method=oidc\nsasl.oauthbearer.client.id=tool\nsasl.oauthbearer.client.secret=s\n" +
				"sasl.oauthbearer.token.endpoint.url=https://idp/token\n", asTool,
		},
		{
			"Strimzi with OAuth", oauth + "sasl.login.callback.handler.class=io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler\n" +
				`sasl.jaas.config=M required oauth.client.id="tool" oauth.client.secret="s" oauth.token.endpoint.uri="https://idp/token";`, asTool,
		},
		{
			"MSK with OAuth", oauth + "sasl.login.callback.handler.class=" + mskOAuthHandler,
			"--command-config: FILE: sasl.login.callback.handler.class is MSK's IAM by way of OAUTHBEARER, which is not supported: " +
				"set sasl.mechanism=AWS_MSK_IAM, which uses the same port and credentials, and remove the callback handlers",
		},
		{
			"one store for both", "security.protocol=SSL\nssl.keystore.location=STORES/openssl.p12\nssl.keystore.password=changeit\n" +
				"ssl.truststore.location=STORES/openssl.p12\nssl.truststore.password=changeit\n", fmt.Sprintf("TLS ca=client as=client %q has no trusted entry: as in Java, the certificate of a key is trusted, but not the CAs of its chain "+
				"(keytool -importcert -alias ca -file CA.pem -keystore STORE)", stores+"openssl.p12"),
		},
		{"authority imported first", "security.protocol=SSL\nssl.keystore.location=STORES/ca-first.p12\nssl.keystore.password=changeit\n", "TLS as=client"},
		{
			"encrypted key", "security.protocol=SSL\nssl.key.password=changeit\nssl.keystore.key=" + oneLine(t, "pbes1.key") +
				"\nssl.keystore.certificate.chain=" + oneLine(t, "client.pem"), "TLS as=client",
		},
	} {
		file := filepath.Join(files(t, strings.ReplaceAll(c.properties, "STORES/", stores)), "client.properties")
		if got := strings.ReplaceAll(outcome(t, Flags{CommandConfig: file}), file, "FILE"); got != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", c.name, got, c.want)
		}
	}
}

// A login says which files and passwords it is from, so that a configuration can name the same.
func TestSourcesOfTLS(t *testing.T) {
	for properties, want := range map[string]string{
		"ssl.truststore.location=STORES/trust.jks\nssl.keystore.location=STORES/openssl.p12\nssl.keystore.password=changeit": "trust.jks|openssl.p12||[ssl.keystore.password]",
		"ssl.ca.location=STORES/ca.pem\nssl.certificate.location=STORES/client.pem\nssl.key.location=STORES/plain.key":       "ca.pem|client.pem|plain.key|[]",
		"ssl.truststore.certificates=" + oneLine(t, "ca.pem"):                                                                "|||[]",
	} {
		l, _, err := FromProperties(filepath.Join(files(t, "security.protocol=SSL\n"+strings.ReplaceAll(properties, "STORES/", stores)), "client.properties"))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.ReplaceAll(fmt.Sprintf("%s|%s|%s|%v", l.TLS.CAFile, l.TLS.CertFile, l.TLS.KeyFile, l.TLS.Passwords), stores, ""); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func oneLine(t *testing.T, name string) string {
	t.Helper()
	content, err := os.ReadFile(stores + name)
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(content), "\n", " ")
}

func TestFormsOfFlags(t *testing.T) {
	home := files(t, "")
	t.Setenv("HOME", home)
	for name, text := range map[string]string{"bom.password": "\uFEFFchangeit\r\n", "bom.pem": "\uFEFF" + oneLine(t, "ca.pem")} {
		if err := os.WriteFile(filepath.Join(home, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		flags Flags
		want  string
	}{
		{Flags{SASLMechanism: "scram-sha-512", SASLUsername: "a", SASLPasswordFile: "~/bom.password"}, `plaintext user "a" (SCRAM-SHA-512) secret=changeit`},
		{Flags{TLSCA: "~/bom.pem"}, "TLS ca=ca"},
		{Flags{TLSCert: "~/client.pem"}, "TLS as=client"},
		{Flags{TLSCert: stores + "ca-first.jks", TLSPasswordFile: "~/bom.password"}, "TLS as=client"},
		{Flags{TLSCA: stores + "trust.p12", TLSCAPasswordFile: "~/bom.password"}, "TLS ca=ca"},

		{Flags{TLSCA: stores + "trust.p12"}, fmt.Sprintf("--tls-ca: %q needs a password; want it in --tls-ca-password-file", stores+"trust.p12")},
		{Flags{TLSCert: "~/client.crt"}, `--tls-key is missing, and --tls-cert "~/client.crt" contains no private key`},
		{Flags{TLSKey: "~/client.key"}, "--tls-cert is missing"},
		{Flags{TLSCA: "/dev/zero"}, "--tls-ca: read /dev/zero: is larger than 16 MiB"},
		{Flags{CommandConfig: "/dev/zero"}, "--command-config: read /dev/zero: is larger than 4 MiB"},
	} {
		if got := outcome(t, c.flags); got != c.want {
			t.Errorf("%+v:\ngot  %s\nwant %s", c.flags, got, c.want)
		}
	}
}

// A broker looks a name up among the delegation tokens only if the first message says so.
func TestDelegationToken(t *testing.T) {
	message, err := firstMessage(t, &SASL{Mechanism: ScramSHA256, Username: "id", Password: fixed("hmac"), DelegationToken: true}, "")
	if err != nil || !strings.HasSuffix(message, ",tokenauth=true") {
		t.Errorf("first message %q, %v", message, err)
	}
}
