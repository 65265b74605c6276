// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package loginconfig

import (
	"errors"
	"strings"

	"tiergate/upstream/login"
)

// Sharing is the flag by which an operator lets all clients use the certificate of a login.
type Sharing struct {
	ShareIdentity bool `help:"Let everyone who can connect to tiergate reach the brokers with the client certificate of these flags (upstream.tls.share_identity)."`
}

// Undecided reports whether the login has a client certificate that sessions may not use.
func (s Sharing) Undecided(l login.Login) bool { return HasCertificate(l) && !s.ShareIdentity }

// HasCertificate reports whether the login has a client certificate.
func HasCertificate(l login.Login) bool { return l.TLS != nil && l.TLS.Certificate != nil }

// ErrUndecided refuses to serve with a login that is Undecided.
var ErrUndecided = errors.New("every client would reach the brokers with your client certificate, " +
	"so any user of this machine could use that certificate. If that is intended, add --share-identity")

// choices are the lines of upstream.tls for a login that is Undecided.
const choices = `    # Choose how clients reach the brokers. Either everyone who can connect to a listener uses tiergate's certificate:
    # share_identity: true
    # Or each client keeps its own identity. The issuer is a CA that the brokers trust, and
    # the listener needs tls: {cert_file: FILE, key_file: FILE, client_ca_file: FILE}.
    # client_identity: {allowed_subjects: ["CN=*"], issuer: {cert_file: FILE, key_file: FILE}}
`

// Choice returns the lines of upstream.tls for the choice, or "" if the login needs none. Without a choice, they are
// comments that name the alternatives.
func (s Sharing) Choice(l login.Login) string {
	switch {
	case !HasCertificate(l):
		return ""
	case s.ShareIdentity:
		return "    share_identity: true # everyone who can connect to a listener uses tiergate's certificate\n"
	}
	return choices
}

// AddToTLS adds lines to the block tls in the YAML of a login that has TLS.
func AddToTLS(yaml, lines string) string {
	if lines == "" {
		return yaml
	}
	const head = "  tls:\n"
	for _, old := range []string{head, emptyTLS} {
		if strings.Contains(yaml, old) {
			return strings.Replace(yaml, old, head+lines, 1)
		}
	}
	return yaml + head + lines
}
