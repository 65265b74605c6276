// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestKafkasOwnClasses(t *testing.T) {
	const (
		kafka     = "org.apache.kafka.common.security."
		retriever = "sasl.oauthbearer.jwt.retriever.class="
		// This is the example of Kafka's manual for the grant client_credentials.
		example = `security.protocol=SASL_SSL
sasl.mechanism=OAUTHBEARER
sasl.jaas.config=` + kafka + `oauthbearer.OAuthBearerLoginModule required ;
sasl.oauthbearer.client.credentials.client.id=jdoe
sasl.oauthbearer.client.credentials.client.secret=$3cr3+
sasl.oauthbearer.scope=my-application-scope
sasl.oauthbearer.token.endpoint.url=https://example.com/oauth2/v1/token
`
	)
	for line, supported := range map[string]bool{
		retriever + kafka + "oauthbearer.ClientCredentialsJwtRetriever":                                           true,
		retriever + kafka + "oauthbearer.DefaultJwtRetriever":                                                     true,
		retriever + kafka + "oauthbearer.FileJwtRetriever\nsasl.oauthbearer.token.endpoint.url=file:DIR/password": true,
		retriever + kafka + "oauthbearer.JwtBearerJwtRetriever":                                                   false,
		retriever + "com.example.ClientCredentialsJwtRetriever":                                                   false,
		"sasl.login.class=" + kafka + "oauthbearer.internals.OAuthBearerRefreshingLogin":                          true,
		"sasl.login.class=com.example.Login":                                                                      false,
		"ssl.engine.factory.class=" + kafka + "ssl.DefaultSslEngineFactory":                                       true,
		"ssl.provider=SunJSSE": true,
		"ssl.provider=BCJSSE":  false,
	} {
		l, ignored, err := FromProperties(filepath.Join(files(t, example+line), "client.properties"))
		switch {
		case supported && (err != nil || len(ignored) > 0 || l.SASL.Username != "jdoe" && l.SASL.TokenFile == ""):
			t.Errorf("%s: %v, %v; ignored: %q", line, l.SASL, err, ignored)
		case !supported && (err == nil || !strings.Contains(err.Error(), line+" is not supported")):
			t.Errorf("%s: got %v, want it refused", line, err)
		}
	}
}

// A file must not lose its check of revocation lists. Where kcat would not check them either, the file works.
func TestRevocationIsNotIgnored(t *testing.T) {
	const crl = "ssl.ca.location=DIR/ca.pem\nssl.crl.location=DIR/ca.crl\nsecurity.protocol="
	for text, refused := range map[string]bool{
		crl + "ssl": true, crl + "plaintext": false, crl + "ssl\nenable.ssl.certificate.verification=false": false,
	} {
		_, _, err := FromProperties(filepath.Join(files(t, text), "client.properties"))
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "ssl.crl.location is not supported") {
			t.Errorf("%q: %v, want refused: %t", text, err, refused)
		}
	}

	java := NewJava("", []string{"-Dcom.sun.net.ssl.checkRevocation=true"}, map[string]string{})
	l, err := java.Login(map[string]string{"security.protocol": "SSL"})
	if err != nil || len(l.TLS.Warnings) != 1 {
		t.Errorf("with Java's option: %v, %+v; want one warning", err, l.TLS)
	}
}
