// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"tiergate/internal/input/parse"
	"tiergate/internal/input/textfile"
	"tiergate/upstream/login/lockout"
)

// Mechanism is a SASL mechanism, by the name that brokers have for it.
type Mechanism string

// The supported mechanisms.
const (
	Plain       Mechanism = "PLAIN"
	ScramSHA256 Mechanism = "SCRAM-SHA-256"
	ScramSHA512 Mechanism = "SCRAM-SHA-512"
	OAuthBearer Mechanism = "OAUTHBEARER"
	AWSMSKIAM   Mechanism = "AWS_MSK_IAM"
	GSSAPI      Mechanism = "GSSAPI"
)

// mechanismOf returns the mechanism that a name stands for, or else that name.
func mechanismOf(name string) Mechanism {
	if m, ok := parse.Option(name, Plain, ScramSHA256, ScramSHA512, OAuthBearer, AWSMSKIAM, GSSAPI); ok {
		return m
	}
	return Mechanism(name)
}

const (
	// tokenTimeout bounds one request for a token or for credentials.
	tokenTimeout = 10 * time.Second
	// tokenReserve is the remaining life below which a token is not used again. A client
	// authenticates again after 95 % of the life (KIP-368), and then needs a new token.
	tokenReserve = time.Minute
)

// SASL is how a client authenticates. Its functions are called for every authentication, the
// repeated ones of KIP-368 included, from any goroutine.
type SASL struct {
	Mechanism Mechanism
	// Username is for PLAIN and SCRAM. With a TokenEndpoint it is the client id, with GSSAPI the principal.
	Username string
	// Password returns the password of Username, or the client secret.
	Password func() (string, error)
	// OnAccepted is called with a password that a broker or the token endpoint has accepted. It may be nil.
	OnAccepted func(password string)
	// TokenFile contains a token for OAUTHBEARER. It is read for every authentication, so another program can renew
	// it. If TokenFile is empty, TokenEndpoint issues the tokens.
	TokenFile string
	// TokenEndpoint is the URL that issues tokens for client credentials (RFC 6749, section
	// 4.4), and Scopes are what is requested there; none: the endpoint's default.
	TokenEndpoint string
	Scopes        []string
	// TokenTLS returns the TLS settings for one request to TokenEndpoint. If it is nil, the system's CAs are used.
	TokenTLS func() (*TLS, error)
	// Extensions are sent next to the token (KIP-342).
	Extensions map[string]string
	// DelegationToken says that Username and Password are the id and the HMAC of a delegation token
	// (KIP-48), for SCRAM.
	DelegationToken bool
	// Kerberos is for GSSAPI; nil: its defaults.
	Kerberos *Kerberos
}

// String names who authenticates, for messages: `user "alice" (PLAIN)`.
func (s *SASL) String() string {
	switch {
	case s.Username == "":
		return string(s.Mechanism)
	case s.DelegationToken:
		return fmt.Sprintf("delegation token %q (%s)", s.Username, s.Mechanism)
	case s.Mechanism == GSSAPI:
		return fmt.Sprintf("principal %q (%s)", s.Username, s.Mechanism)
	case s.Mechanism == OAuthBearer:
		return fmt.Sprintf("client id %q (%s)", s.Username, s.Mechanism)
	}
	return fmt.Sprintf("user %q (%s)", s.Username, s.Mechanism)
}

// Authenticator returns the client's side of the mechanism. An error says what is missing.
//
// If a KDC or a token endpoint refuses a secret, no mechanism of this process sends that secret
// there again until it changes or a pause has passed.
func (s *SASL) Authenticator() (sasl.Mechanism, error) {
	mechanism, err := s.mechanism()
	if err != nil {
		return nil, err
	}
	fingerprint := s.fingerprint
	if kerberos, ok := mechanism.(gssapi); ok {
		fingerprint = kerberos.client.Fingerprint
	}
	return lockout.Mechanism{
		Mechanism: mechanism, Fingerprint: fingerprint,
		Lockable: s.Mechanism == Plain, // Kafka itself locks no account, but PLAIN is often checked by a directory that does.
		Metered:  s.Mechanism == OAuthBearer && s.TokenFile == "",
	}, nil
}

// fingerprint reads the secret. If that fails, the login fails too, and reports why.
func (s *SASL) fingerprint() lockout.Fingerprint {
	read := s.Password
	switch {
	case s.Mechanism == AWSMSKIAM:
		content, _ := textfile.Read(awsCredentialsFile(), maxFileSize) // Its comments may have any encoding.
		return s.fingerprintOf(strings.TrimSpace(string(content)))
	case s.Mechanism == OAuthBearer && s.TokenFile != "":
		read = SecretFile(s.TokenFile)
	}
	secret, _ := read()
	return s.fingerprintOf(secret)
}

// fingerprintOf includes each setting whose change can turn a refusal into a success.
func (s *SASL) fingerprintOf(secret string) lockout.Fingerprint {
	return lockout.FingerprintOf(s.Mechanism, s.Username, secret, s.DelegationToken, s.TokenEndpoint, s.Scopes, s.Extensions)
}

func (s *SASL) mechanism() (sasl.Mechanism, error) {
	switch s.Mechanism {
	case Plain:
		return passwordMechanism{s, func(password string) sasl.Mechanism {
			return plain.Auth{User: s.Username, Pass: password}.AsMechanism()
		}}, nil
	case ScramSHA256, ScramSHA512:
		return passwordMechanism{s, func(password string) sasl.Mechanism {
			auth := scram.Auth{User: s.Username, Pass: password, IsToken: s.DelegationToken}
			if s.Mechanism == ScramSHA256 {
				return auth.AsSha256Mechanism()
			}
			return auth.AsSha512Mechanism()
		}}, nil
	case OAuthBearer:
		token := s.issuedToken()
		if s.TokenFile != "" {
			token = SecretFile(s.TokenFile)
		}
		return oauth.Oauth(func(context.Context) (oauth.Auth, error) {
			text, err := token()
			return oauth.Auth{Token: text, Extensions: s.Extensions}, err
		}), nil
	case AWSMSKIAM:
		return mskIAM()
	case GSSAPI:
		return newGSSAPI(s.Username, s.Kerberos)
	}
	return nil, fmt.Errorf("SASL mechanism %q is not supported: "+
		"want PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI or AWS_MSK_IAM", s.Mechanism)
}

func (s *SASL) password() (string, error) {
	password, err := s.Password()
	if err != nil {
		return "", fmt.Errorf("password of SASL user %q: %w", s.Username, err)
	}
	return password, nil
}

// issuedToken returns a function that requests tokens from the endpoint, and uses each as long
// as it lasts, or once if the endpoint does not say how long that is.
func (s *SASL) issuedToken() func() (string, error) {
	source := oauth2.ReuseTokenSourceWithExpiry(nil, endpoint{s}, tokenReserve)
	return func() (string, error) {
		token, err := source.Token()
		if err != nil {
			return "", fmt.Errorf("no token for client id %q from %s: %w", s.Username, shownURL(s.TokenEndpoint), err)
		}
		return token.AccessToken, nil
	}
}

// shownURL is a URL without what may be secret in it: its password and its query.
func shownURL(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return "the token endpoint"
	}
	u.RawQuery = ""
	return u.Redacted()
}

// withoutURL removes the URL that net/http puts into its errors.
func withoutURL(err error) error {
	if of := (*url.Error)(nil); errors.As(err, &of) {
		return of.Err
	}
	return err
}

// endpoint is an oauth2.TokenSource that reads the client secret for every token.
type endpoint struct{ of *SASL }

// Token requests a token.
func (e endpoint) Token() (*oauth2.Token, error) {
	secret, err := e.of.Password()
	if err != nil {
		return nil, fmt.Errorf("client secret: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), tokenTimeout)
	defer cancel()
	ctx, err = e.withClient(ctx)
	if err != nil {
		return nil, err
	}

	var token *oauth2.Token
	request := func() (failure lockout.Failure, err error) {
		token, failure, err = e.request(ctx, secret)
		return failure, err
	}
	guarded := lockout.Secret{Fingerprint: e.of.fingerprintOf(secret), Reread: e.of.fingerprint}
	if err := guarded.Login(ctx, request); err != nil {
		return nil, err
	}
	e.of.accepted(secret)
	if token.Expiry.IsZero() {
		token.Expiry = time.Now() // zero would mean that it never expires
	}
	return token, nil
}

// request sends the secret in a header and, if that fails, in the form, since many endpoints accept only one of the
// two. oauth2 can do that too, but it drops the first response, and the second alone proves nothing.
func (e endpoint) request(ctx context.Context, secret string) (*oauth2.Token, lockout.Failure, error) {
	client := clientcredentials.Config{
		ClientID: e.of.Username, ClientSecret: secret, TokenURL: e.of.TokenEndpoint, Scopes: e.of.Scopes,
	}
	var errs []error
	for _, style := range []oauth2.AuthStyle{oauth2.AuthStyleInHeader, oauth2.AuthStyleInParams} {
		client.AuthStyle = style
		token, err := client.Token(ctx)
		if err == nil {
			return token, 0, nil
		}
		errs = append(errs, err)
	}

	failure, cause := failureOfBoth(errs[0], errs[1])
	return nil, failure, e.explain(cause, secret)
}

// failureOfBoth classifies the two responses together, and returns the one that explains the failure.
// An endpoint refuses the style that it does not accept either as an invalid request, or like a wrong secret.
func failureOfBoth(header, form error) (lockout.Failure, error) {
	ofHeader, ofForm := failureOf(header), failureOf(form)
	switch {
	case ofHeader == lockout.Counted && isInvalidRequest(form):
		return lockout.Counted, header
	case ofForm == lockout.Counted && isInvalidRequest(header), ofHeader == ofForm:
		return ofForm, form
	case ofHeader == lockout.Unavailable, ofForm == lockout.Counted:
		return lockout.Uncounted, header
	}
	return lockout.Uncounted, form
}

func isInvalidRequest(err error) bool {
	refused, ok := errors.AsType[*oauth2.RetrieveError](err)
	return ok && refused.ErrorCode == "invalid_request"
}

// failureOf classifies one response (RFC 6749, section 5.2). Only invalid_client and status 401 say that the secret
// is wrong. Keycloak, for example, returns unauthorized_client with status 400 for its internal errors.
func failureOf(err error) lockout.Failure {
	refused, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok {
		return lockout.Unavailable
	}
	status := refused.Response.StatusCode
	switch code := refused.ErrorCode; {
	case status >= http.StatusInternalServerError, status == http.StatusTooManyRequests:
		return lockout.Unavailable
	case code == "temporarily_unavailable", code == "server_error":
		return lockout.Unavailable
	case code == "invalid_client", status == http.StatusUnauthorized:
		return lockout.Counted
	case code != "":
		return lockout.Uncounted
	}
	return lockout.Unavailable
}

// maxEndpointText bounds each text of a token endpoint in an error, in bytes.
const maxEndpointText = 200

// explain returns a short error without the client secret. That of oauth2 has the whole response,
// which may repeat the request.
func (e endpoint) explain(err error, secret string) error {
	basic := base64.StdEncoding.EncodeToString([]byte(url.QueryEscape(e.of.Username) + ":" + url.QueryEscape(secret)))
	shown := func(text string) string {
		if secret != "" {
			text = strings.NewReplacer(basic, "[hidden]", url.QueryEscape(secret), "[hidden]", secret, "[hidden]").Replace(text)
		}
		if len(text) > maxEndpointText {
			text = strings.ToValidUTF8(text[:maxEndpointText], "") + "..."
		}
		return text
	}
	var refused *oauth2.RetrieveError
	if !errors.As(err, &refused) {
		err = withoutURL(err)
		if explained := explainTokenTLS(err); explained != nil {
			return explained
		}
		if _, network := errors.AsType[*net.OpError](err); network { // no text of the endpoint
			return err
		}
		if text := shown(err.Error()); text != err.Error() { // net/http quotes what is not HTTP
			return errors.New(text)
		}
		return err
	}
	code := refused.Response.StatusCode
	status := strings.TrimSpace(fmt.Sprintf("status %d %s", code, http.StatusText(code)))
	switch {
	case refused.ErrorCode == "":
		return fmt.Errorf("%s, without an OAuth error (is this a token endpoint?)", status)
	case refused.ErrorDescription == "":
		return fmt.Errorf("%s, error %q", status, shown(refused.ErrorCode))
	}
	return fmt.Errorf("%s, error %q: %q", status, shown(refused.ErrorCode), shown(refused.ErrorDescription))
}
