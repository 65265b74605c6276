// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/magiconair/properties"
)

// kerberos is Kafka's default mechanism (SaslConfigs.DEFAULT_SASL_MECHANISM).
const kerberos = "GSSAPI"

// unsupported are properties that change how a client connects, and are not supported.
func unsupported() map[string]string {
	return map[string]string{ //nolint:gosec // G101: names of properties, no credentials
		"config.providers":                     "write the values into the file",
		"ssl.engine.factory.class":             "give PEM, PKCS #12 or JKS files instead",
		"ssl.provider":                         "give PEM, PKCS #12 or JKS files instead",
		"sasl.login.class":                     "use one of Kafka's own login modules",
		"sasl.oauthbearer.assertion.file":      "use client credentials or a token file",
		"sasl.oauthbearer.jwt.retriever.class": "use client credentials or a token file, which need no class",
	}
}

// callbackHandlers are classes whose work is done here. Source: the packages
// org.apache.kafka.common.security.oauthbearer, in Kafka 3 with "secured", and aws-msk-iam-auth.
func callbackHandlers() []string {
	return []string{
		"org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
		"org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerLoginCallbackHandler",
		"software.amazon.msk.auth.iam.IAMClientCallbackHandler",
	}
}

// javaProperties are the properties of a file. Those that were read are removed.
type javaProperties map[string]string

func (p javaProperties) take(key string) string {
	value := p[key]
	delete(p, key)
	return strings.TrimSpace(value)
}

// FromProperties reads a properties file for Kafka's Java clients. ignored are the keys in it
// that have no effect here, sorted. Keys that have one but are not supported are an error.
// Lines that do not look like a client's property may be secrets, so the last element only counts them.
func FromProperties(file string) (l Login, ignored []string, err error) {
	content, err := os.ReadFile(file)
	if err != nil {
		return Login{}, nil, err
	}
	loader := properties.Loader{Encoding: properties.ISO_8859_1, DisableExpansion: true} // as java.util.Properties
	parsed, err := loader.LoadBytes(content)
	if err != nil { // which may quote the file
		return Login{}, nil, fmt.Errorf("%s: %w", file, errNotProperties)
	}
	p := javaProperties(parsed.Map())
	if l, err = p.login(); err != nil {
		return Login{}, nil, fmt.Errorf("%s: %w", file, err)
	}
	for _, key := range slices.Sorted(maps.Keys(p)) {
		if clientKey.MatchString(key) && p[key] != "" {
			ignored = append(ignored, key)
		}
	}
	switch others := len(p) - len(ignored); {
	case others == 0:
	case others == parsed.Len():
		return Login{}, nil, fmt.Errorf("%s: %w", file, errNotProperties)
	default:
		ignored = append(ignored, fmt.Sprintf("%d more (not shown)", others))
	}
	return l, ignored, nil
}

var errNotProperties = errors.New("not a properties file of a Kafka client: want lines such as security.protocol=SSL")

// clientKey is the form of the keys of Kafka's clients. Any text parses as properties, a private
// key or a password too: the first word of each line is a key then.
var clientKey = regexp.MustCompile(`^(acks|retries|debug|[a-z][a-z0-9]*(\.[a-z0-9_-]+)+)$`)

func (p javaProperties) login() (l Login, err error) {
	var faults []error
	hints := unsupported()
	for _, key := range slices.Sorted(maps.Keys(hints)) {
		if p.take(key) != "" {
			faults = append(faults, fmt.Errorf("%s is not supported: %s", key, hints[key]))
		}
	}
	for _, key := range []string{"sasl.login.callback.handler.class", "sasl.client.callback.handler.class"} {
		if class := p.take(key); class != "" && !slices.Contains(callbackHandlers(), class) {
			faults = append(faults, fmt.Errorf("%s=%s is not supported: tiergate cannot run Java classes", key, class))
		}
	}
	// Both are read in any case, so that keys without effect under this protocol are not reported.
	secured, err := p.tls()
	authentication, saslErr := p.sasl()
	protocol := strings.ToUpper(p.take("security.protocol"))
	switch protocol {
	case "", "PLAINTEXT":
	case "SSL", "SASL_SSL", "SASL_PLAINTEXT":
		if strings.HasSuffix(protocol, "SSL") {
			l.TLS, faults = secured, append(faults, err)
		}
		if strings.HasPrefix(protocol, "SASL") {
			l.SASL, faults = authentication, append(faults, saslErr)
		}
	default:
		faults = append(faults, fmt.Errorf("invalid security.protocol %q: want PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", protocol))
	}
	return l, errors.Join(faults...)
}

// pemMarker is the first or the last line of a PEM block.
var pemMarker = regexp.MustCompile(`\s*(-----(?:BEGIN|END) [A-Z0-9 ]+-----)\s*`)

// pemLines returns PEM with line ends, which Kafka does not require: a value of a properties file is
// often one line.
func pemLines(text string) []byte { return pemMarker.ReplaceAll([]byte(text), []byte("\n$1\n")) }

func (p javaProperties) tls() (*TLS, error) {
	var t TLS
	var faults []error
	note := func(key string, err error) {
		if err != nil {
			faults = append(faults, fmt.Errorf("%s: %w", key, err))
		}
	}
	for _, key := range []string{"ssl.truststore.type", "ssl.keystore.type"} {
		p.take(key) // the content of the file tells
	}
	var err error
	file, password := p.take("ssl.truststore.location"), p.take("ssl.truststore.password")
	if file != "" {
		t.CAs, err = readCAs(file, password)
		note("ssl.truststore.location", err)
	}
	if text := p.take("ssl.truststore.certificates"); text != "" {
		t.CAs, err = authoritiesInPEM(pemLines(text))
		note("ssl.truststore.certificates", err)
	}
	file, password = p.take("ssl.keystore.location"), p.take("ssl.keystore.password")
	keyPassword := p.take("ssl.key.password")
	if keyPassword == "" {
		keyPassword = password
	}
	if file != "" {
		t.Certificate, err = readKeyPair(file, password, keyPassword)
		note("ssl.keystore.location", err)
	}
	chain, key := p.take("ssl.keystore.certificate.chain"), p.take("ssl.keystore.key")
	if chain != "" || key != "" {
		t.Certificate, err = pairInPEM(pemLines(chain), pemLines(key))
		note("ssl.keystore.certificate.chain and ssl.keystore.key", err)
	}
	algorithm, given := p["ssl.endpoint.identification.algorithm"]
	delete(p, "ssl.endpoint.identification.algorithm")
	t.AnyHost = given && strings.TrimSpace(algorithm) == ""
	return &t, errors.Join(faults...)
}

func (p javaProperties) sasl() (*SASL, error) {
	mechanism, jaas := p.take("sasl.mechanism"), p.take("sasl.jaas.config")
	endpoint, scope := p.take("sasl.oauthbearer.token.endpoint.url"), p.take("sasl.oauthbearer.scope")
	id, secret := p.take("sasl.oauthbearer.client.credentials.client.id"), p.take("sasl.oauthbearer.client.credentials.client.secret")
	if mechanism == "" {
		mechanism = kerberos
	}
	if mechanism == kerberos {
		return nil, errors.New("sasl.mechanism is GSSAPI (Kerberos), which is also Kafka's default: it is not supported; " +
			"want PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM")
	}
	s := &SASL{Mechanism: Mechanism(mechanism)}
	options, err := parseJAAS(jaas)
	if s.Mechanism == AWSMSKIAM {
		for _, key := range []string{"awsProfileName", "awsRoleArn"} {
			if options[key] != "" {
				return nil, fmt.Errorf("sasl.jaas.config: %s is not supported: set the environment variable AWS_PROFILE to a profile with these credentials or this role", key)
			}
		}
		return s, nil
	}
	if err != nil && (jaas != "" || s.Mechanism != OAuthBearer) {
		return nil, fmt.Errorf("sasl.jaas.config: %w", err)
	}
	if s.Mechanism != OAuthBearer {
		s.Username, s.Password = options["username"], fixed(options["password"])
		if s.Username == "" || options["password"] == "" {
			return nil, fmt.Errorf("sasl.jaas.config has no username or no password, which %s needs", mechanism)
		}
		_, err = s.Authenticator()
		return s, err
	}
	for key, value := range options {
		if name, ok := strings.CutPrefix(key, "extension_"); ok {
			if s.Extensions == nil {
				s.Extensions = map[string]string{}
			}
			s.Extensions[name] = value
		}
	}
	s.Username, s.Password = first(id, options["clientId"]), fixed(first(secret, options["clientSecret"]))
	s.Scopes = strings.Fields(first(scope, options["scope"]))
	return s, s.setEndpoint(endpoint)
}

// setEndpoint sets where tokens come from: for Kafka, the URL of a file is a token file.
func (s *SASL) setEndpoint(endpoint string) error {
	at, err := url.Parse(endpoint)
	switch {
	case err != nil || endpoint == "":
		return errors.New("sasl.oauthbearer.token.endpoint.url is missing or invalid: want the URL of a token endpoint, or file:///path of a token")
	case at.Scheme == "file":
		s.Username, s.Password, s.TokenFile = "", nil, at.Path
	case s.Username == "":
		return errors.New("the client id is missing: want clientId and clientSecret in sasl.jaas.config")
	default:
		s.TokenEndpoint = endpoint
	}
	return nil
}

func first(texts ...string) string {
	for _, t := range texts {
		if t != "" {
			return t
		}
	}
	return ""
}

func fixed(secret string) func() (string, error) {
	return func() (string, error) { return secret, nil }
}

// SecretFile returns a function that reads a password or a token from a file at each call. White
// space at both ends is removed.
func SecretFile(file string) func() (string, error) {
	return func() (string, error) {
		content, err := os.ReadFile(file)
		if err != nil {
			return "", err
		}
		secret := strings.TrimSpace(string(content))
		if secret == "" {
			return "", fmt.Errorf("%s is empty", file)
		}
		return secret, nil
	}
}
