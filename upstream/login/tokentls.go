// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/oauth2"
)

// tokenTLS takes the TLS settings for the token endpoint. As in the clients, those for brokers do not apply there.
// Java has them as options of the login module (JaasOptionsUtils), Strimzi too but with a prefix, and librdkafka has
// keys of its own.
func (p javaProperties) tokenTLS(j Java, s *SASL, options map[string]string) error {
	keys := javaProperties{}
	for option, value := range options {
		key := strings.TrimPrefix(option, "oauth.")
		if strings.HasPrefix(key, "ssl.") && value != "" {
			keys[key] = value
		}
	}
	where := "sasl.jaas.config"
	for _, form := range []string{"location", "pem"} {
		if value := p.take("https.ca." + form); value != "" {
			keys["ssl.ca."+form] = value
			where = "https.ca." + form
		}
	}
	if len(keys) == 0 || !strings.HasPrefix(strings.ToLower(s.TokenEndpoint), "https:") {
		return nil
	}

	t, err := keys.tls(j)
	if err != nil {
		return fmt.Errorf("%s, for the token endpoint: %w", where, err)
	}
	t.AnyHost = false // Java's HttpsURLConnection checks the name in any case.
	s.TokenTLS = func() (*TLS, error) { return t, nil }
	return nil
}

// withClient returns a context that makes oauth2 use TokenTLS.
func (e endpoint) withClient(ctx context.Context) (context.Context, error) {
	if e.of.TokenTLS == nil {
		return ctx, nil
	}
	settings, err := e.of.TokenTLS()
	if err != nil {
		return nil, err
	}
	at, err := url.Parse(e.of.TokenEndpoint)
	if err != nil {
		return nil, withoutURL(err)
	}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: settings.ConfigFor(at.Hostname()), DisableKeepAlives: true,
	}
	return context.WithValue(ctx, oauth2.HTTPClient, &http.Client{Transport: transport}), nil
}

// explainTokenTLS returns a readable error if the TLS handshake with a token endpoint has failed, and otherwise nil.
// The result keeps only the text of err, because Explainer would take err for that of a broker.
func explainTokenTLS(err error) error {
	const (
		inProperties = "as an option in sasl.jaas.config"
		inConfig     = "in a configuration, upstream.sasl.token_endpoint_tls"
	)
	if refused, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		text := "the token endpoint's certificate is not accepted: " + refused.Err.Error()
		if errors.As(err, new(x509.UnknownAuthorityError)) {
			text += "; name its CA with ssl.truststore.location " + inProperties + " (" + inConfig + ".ca_file)"
		}
		return errors.New(text)
	}
	if remote, ok := errors.AsType[*net.OpError](err); ok && remote.Op == "remote error" {
		return errors.New("the token endpoint refuses the TLS handshake: " + remote.Err.Error() +
			"; if it wants a client certificate, name that with ssl.keystore.location " + inProperties + " (" + inConfig + ".cert_file)")
	}
	return nil
}
