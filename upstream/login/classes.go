// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// plugin is a property that names Java code.
type plugin struct {
	// known are the values whose work is done here.
	known []string
	// remedy is for any other value.
	remedy string
}

// plugins returns the properties whose Java code would change how a client connects. Sources: Kafka 4.1, Kafka 3 for
// the package "secured", aws-msk-iam-auth, and strimzi-kafka-oauth.
func plugins() map[string]plugin {
	const (
		kafka = "org.apache.kafka.common.security."
		oauth = kafka + "oauthbearer."
		files = "give PEM, PKCS #12 or JKS files instead"
	)
	handlers := plugin{remedy: "tiergate cannot run Java classes", known: []string{
		kafka + "authenticator.AbstractLogin$DefaultLoginCallbackHandler",
		kafka + "authenticator.SaslClientCallbackHandler",
		kafka + "kerberos.KerberosClientCallbackHandler",
		oauth + "OAuthBearerLoginCallbackHandler",
		oauth + "internals.OAuthBearerSaslClientCallbackHandler",
		oauth + "secured.OAuthBearerLoginCallbackHandler",
		"software.amazon.msk.auth.iam.IAMClientCallbackHandler",
		"io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler",
	}}
	return map[string]plugin{
		loginHandler:  handlers,
		clientHandler: handlers,
		"sasl.login.class": {remedy: "use one of Kafka's own login modules", known: []string{
			kafka + "authenticator.DefaultLogin", kafka + "kerberos.KerberosLogin", oauth + "internals.OAuthBearerRefreshingLogin",
		}},
		"sasl.oauthbearer.jwt.retriever.class": {remedy: "use client credentials or a token file", known: []string{
			oauth + "DefaultJwtRetriever", oauth + "ClientCredentialsJwtRetriever", oauth + "FileJwtRetriever",
		}},
		"ssl.engine.factory.class": {remedy: files, known: []string{
			kafka + "ssl.DefaultSslEngineFactory", kafka + "ssl.CommonNameLoggingSslEngineFactory",
		}},
		"ssl.provider": {remedy: files, known: []string{"SunJSSE"}},
	}
}

const (
	loginHandler  = "sasl.login.callback.handler.class"
	clientHandler = "sasl.client.callback.handler.class"
)

// classes takes the properties that name Java code, and returns an error for each whose work is not done here.
func (p javaProperties) classes() []error {
	var faults []error
	all := plugins()
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if class := p.take(key); class != "" && !slices.Contains(all[key].known, class) {
			faults = append(faults, fmt.Errorf("%s=%s is not supported: %s", key, class, all[key].remedy))
		}
	}
	if key := "sasl.oauthbearer.assertion.file"; p.take(key) != "" {
		faults = append(faults, fmt.Errorf("%s is not supported: use client credentials or a token file", key))
	}
	return faults
}

// mskOAuthHandler signs IAM requests as tokens for OAUTHBEARER.
const mskOAuthHandler = "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler"

// mskOAuth refuses mskOAuthHandler, with a remedy of its own.
func (p javaProperties) mskOAuth() error {
	for _, key := range []string{loginHandler, clientHandler} {
		if strings.TrimSpace(p[key]) == mskOAuthHandler {
			return fmt.Errorf("%s is MSK's IAM by way of OAUTHBEARER, which is not supported: set sasl.mechanism=AWS_MSK_IAM, which "+
				"uses the same port and credentials, and remove the callback handlers", key)
		}
	}
	return nil
}
