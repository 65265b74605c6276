// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Names are what an operator calls the settings for TLS and SASL.
type Names struct {
	TLS, SASL string
	// User names the setting for the mechanism, user and password. If it is empty, SASL is used.
	User string
	// CA and Certificate name the settings for the trusted CAs and for the client's certificate. If they are empty,
	// TLS is used.
	CA, Certificate string
	// AnyHost says how to turn off the check of host names. It is empty if that is not possible.
	AnyHost string
	// Groups is the setting, with its value, that makes the TLS hello small. It is empty if there is none.
	Groups string
}

// Explainer puts the errors of a client that a broker refuses into plain words.
type Explainer struct {
	Names Names
	// Plaintext is true if the client does not use TLS.
	Plaintext bool
	SASL      *SASL // nil: none
	// TLS explains a broker's TLS alert or a refused certificate. If it is nil, such errors are not explained.
	TLS func(err error) error
}

// ErrPortHasTLS is why a client without TLS is refused.
var ErrPortHasTLS = errors.New("the broker speaks TLS on this port")

// Explain returns a readable error if err means that a broker refused the client. Otherwise it returns nil.
func (e Explainer) Explain(err error) error {
	var eof *kgo.ErrFirstReadEOF
	var remote *net.OpError
	user := cmp.Or(e.Names.User, e.Names.SASL)
	switch {
	case e.SASL != nil && errors.Is(err, kerr.SaslAuthenticationFailed):
		return fmt.Errorf("the broker refuses %s%s: %w", e.Principal(), e.SASL.oddPassword(), brokersWords(err))
	case e.SASL != nil && errors.Is(err, kerr.UnsupportedSaslMechanism):
		return fmt.Errorf("the broker's port does not offer %s, the mechanism of %s: %w", e.SASL.Mechanism, user, brokersWords(err))
	case e.SASL != nil && errors.Is(err, kerr.IllegalSaslState):
		return fmt.Errorf("the broker's port has no SASL, and %s is set: %w", e.Names.SASL, brokersWords(err))
	case e.TLS != nil && (errors.As(err, &remote) && remote.Op == "remote error" || errors.As(err, new(*tls.CertificateVerificationError))):
		return e.TLS(err)
	case e.Plaintext && strings.Contains(err.Error(), "tls alert record"): // kgo's text; it has no type for it
		return fmt.Errorf("%w, and there is no %s", ErrPortHasTLS, e.Names.TLS)
	case errors.As(err, &eof):
		return fmt.Errorf("the broker closed the connection at the first request%s: %w", e.Lacking(), eof.Unwrap())
	}
	return nil
}

// Principal says who the client is to brokers, and where that is set.
func (e Explainer) Principal() string {
	switch {
	case e.SASL != nil:
		return fmt.Sprintf("%v of %s", e.SASL, cmp.Or(e.Names.User, e.Names.SASL))
	case e.Plaintext:
		return "the anonymous user"
	}
	return "the principal of " + cmp.Or(e.Names.Certificate, e.Names.TLS)
}

// refusal is an error code with a shorter text.
type refusal struct {
	cause error
	text  string
}

func (r refusal) Error() string { return r.text }

func (r refusal) Unwrap() error { return r.cause }

// brokersWords reduces an error with a code to the code's name and the broker's message.
func brokersWords(err error) error {
	code, ok := errors.AsType[*kerr.Error](err)
	if !ok {
		return err
	}
	_, message, _ := strings.Cut(err.Error(), code.Error())
	return refusal{err, code.Message + message}
}

// oddPassword names a likely cause of a refusal that an editor does not show. It is empty or begins with a comma.
func (s *SASL) oddPassword() string {
	if s.Password == nil {
		return ""
	}
	switch password, _ := s.Password(); {
	case !utf8.ValidString(password):
		return ", whose password is not UTF-8 (is it Windows-1252?)"
	case strings.TrimSpace(password) != password:
		return ", whose password begins or ends with white space"
	}
	return ""
}

// Lacking says what a broker may require that the client does not have. It is empty or begins
// with a semicolon.
func (e Explainer) Lacking() string {
	var wants []string
	if e.Plaintext {
		wants = append(wants, "TLS ("+e.Names.TLS+")")
	}
	if e.SASL == nil {
		wants = append(wants, "SASL ("+e.Names.SASL+")")
	}
	if len(wants) == 0 {
		return ""
	}
	return "; it may require " + strings.Join(wants, " or ")
}

// Offered returns the mechanisms that a broker's port offers. client must be one without SASL.
// The list is empty if the port has no SASL, or if the broker does not respond.
func Offered(ctx context.Context, client kmsg.Requestor) []string {
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Mechanism = "UNKNOWN" // the error response has the list
	resp, err := client.Request(ctx, req)
	if err != nil {
		return nil
	}
	return resp.(*kmsg.SASLHandshakeResponse).SupportedMechanisms
}
