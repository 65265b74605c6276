// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

var (
	// ErrDenied means that a client's identity may not pass.
	ErrDenied = errors.New("client identity denied")
	// ErrUnavailable means that a client is allowed, but tiergate has no valid certificate for it.
	ErrUnavailable = errors.New("no certificate for the client's identity")
	// ErrNotRequested means that the broker requested no certificate, and would treat the client as anonymous.
	ErrNotRequested = errors.New(
		"the broker requests no client certificate, so the client's identity cannot reach it; set ssl.client.auth=required on its listener")
)

// Options configure a Forwarder.
type Options struct {
	// Allowed are the subjects that may pass.
	Allowed []Pattern
	// AllowedURIs, unless empty, are the URI names that may pass. See Forwarder.Allows.
	AllowedURIs []URIPattern
	// Lifetime is that of issued certificates, and MaxCached how many of them are kept. An issuer needs both.
	Lifetime  time.Duration
	MaxCached int
	// CRLURL, unless empty, is the CRL distribution point of issued certificates.
	CRLURL string
}

// Forwarder decides which clients pass, and has their certificates. Safe for concurrent use.
type Forwarder struct {
	opts Options
	now  func() time.Time

	mu     sync.RWMutex
	issuer *issuer // nil: none
	// supplied holds the operator's certificates by Subject.key. Certificates with the same key differ in their other
	// names. A slice is replaced, never changed.
	supplied map[string][]supplied
}

// supplied is a certificate of the operator, and its position in the configuration.
type supplied struct {
	index   int
	subject Subject
	pair    *tls.Certificate
}

// New returns a Forwarder without certificates: see SetIssuer and Supply.
func New(opts Options) *Forwarder {
	return &Forwarder{opts: opts, now: time.Now, supplied: map[string][]supplied{}}
}

// SetIssuer sets or replaces the issuer. Certificates of the previous one are not used again. The
// error follows the name of the file.
func (f *Forwarder) SetIssuer(pair tls.Certificate) error {
	if err := CheckIssuer(pair.Leaf); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.issuer = &issuer{pair: pair, opts: f.opts, cached: map[Subject]issued{}}
	return nil
}

// Supply sets or replaces the operator's certificate with the given index. The error follows the
// name of the file.
func (f *Forwarder) Supply(index int, pair tls.Certificate) error {
	subject, err := SubjectOf(pair.Leaf)
	if err != nil {
		return fmt.Errorf("cannot be used: %w", err)
	}
	if kind, name, list := f.unlisted(subject); kind != "" {
		return fmt.Errorf("has the %s '%s', which is not in %s", kind, name, list)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, other := range f.supplied[subject.key()] {
		if other.index != index && subject.hasNamesOf(other.subject) && other.subject.hasNamesOf(subject) {
			return fmt.Errorf("has the duplicate subject '%s', already used by certificates[%d]", subject.Label(), other.index)
		}
	}
	isOld := func(s supplied) bool { return s.index == index }
	for key, list := range f.supplied {
		if slices.ContainsFunc(list, isOld) {
			f.supplied[key] = slices.DeleteFunc(slices.Clone(list), isOld)
		}
	}
	maps.DeleteFunc(f.supplied, func(_ string, list []supplied) bool { return len(list) == 0 })
	list := append(slices.Clone(f.supplied[subject.key()]), supplied{index, subject, &pair})
	slices.SortFunc(list, func(a, b supplied) int { // the one with most names first
		return cmp.Or(len(b.subject.names())-len(a.subject.names()), a.index-b.index)
	})
	f.supplied[subject.key()] = list
	return nil
}

// Allows reports whether a client may pass. Each list that is set must include all the client's names of that kind. If
// the client has no subject, or if no subjects are listed, the client needs an allowed URI name. Allows never blocks.
func (f *Forwarder) Allows(s Subject) bool {
	kind, _, _ := f.unlisted(s)
	return kind == ""
}

// unlisted returns a name that may not pass, its kind, and the key that would have to list it. kind is empty if there is none.
func (f *Forwarder) unlisted(s Subject) (kind, name, list string) {
	allowedByURI := false
	for _, uri := range s.uris() {
		allowedByURI = slices.ContainsFunc(f.opts.AllowedURIs, func(p URIPattern) bool { return p.form.MatchString(uri) })
		if !allowedByURI && (len(f.opts.AllowedURIs) > 0 || s.text == "") {
			return "URI name", uri, "allowed_uris"
		}
	}
	if allowedByURI && (s.text == "" || len(f.opts.Allowed) == 0) ||
		s.text != "" && slices.ContainsFunc(f.opts.Allowed, func(p Pattern) bool { return p.Matches(s) }) {
		return "", "", ""
	}
	return "subject", s.text, "allowed_subjects"
}

// denied returns nil or ErrDenied.
func (f *Forwarder) denied(s Subject) error {
	if kind, name, list := f.unlisted(s); kind != "" {
		return fmt.Errorf("%w: the %s '%s' is not in %s", ErrDenied, kind, name, list)
	}
	return nil
}

// Guard returns the configuration for one handshake with a client. The handshake fails with ErrDenied unless the
// client's certificate is verified, allowed, and acceptable to a broker. The same holds for a resumed TLS session.
// After a successful handshake, client provides the subject.
func (f *Forwarder) Guard(listener *tls.Config, client *Subject) *tls.Config {
	c := listener.Clone()
	// A clone would have ticket keys of its own.
	c.WrapSession = listener.EncryptTicket
	c.UnwrapSession = listener.DecryptTicket
	c.VerifyConnection = func(state tls.ConnectionState) (err error) {
		if len(state.VerifiedChains) == 0 {
			return fmt.Errorf("%w: the client has no verified certificate", ErrDenied)
		}
		subject, err := SubjectOf(state.VerifiedChains[0][0])
		if err != nil {
			return fmt.Errorf("%w: %w", ErrDenied, err)
		}
		if err := checkAsBroker(state.PeerCertificates, state.VerifiedChains); err != nil {
			return fmt.Errorf("%w: brokers refuse the certificate of '%s': %w", ErrDenied, subject.Label(), err)
		}
		if err := f.denied(subject); err != nil {
			return err
		}
		if listener.VerifyConnection != nil {
			err = listener.VerifyConnection(state)
		}
		*client = subject
		return err
	}
	return c
}

// Certificate returns a valid certificate with a client's names: a supplied one if there is one, else an
// issued one. The error is ErrDenied or ErrUnavailable.
func (f *Forwarder) Certificate(s Subject) (*tls.Certificate, error) {
	if err := f.denied(s); err != nil {
		return nil, err
	}
	pair, err := f.certificate(s)
	if err != nil {
		return nil, fmt.Errorf("%w '%s': %w", ErrUnavailable, s.Label(), err)
	}
	return pair, nil
}

func (f *Forwarder) certificate(s Subject) (*tls.Certificate, error) {
	f.mu.RLock()
	candidates, issuer := f.supplied[s.key()], f.issuer
	f.mu.RUnlock()
	for _, own := range candidates {
		if !s.hasNamesOf(own.subject) {
			continue
		}
		if err := checkValidity(own.pair.Leaf, f.now()); err != nil {
			return nil, fmt.Errorf("certificates[%d] %w", own.index, err)
		}
		return own.pair, nil
	}
	if issuer != nil {
		return issuer.certificate(s, f.now())
	}
	for _, other := range f.allSupplied() {
		if other.subject.text == s.text {
			return nil, fmt.Errorf("certificates[%d] has this subject with the alternative names %v, the client has %v, and there is no issuer; "+
				"want the same URI names, and no name that the client lacks", other.index, other.subject.names(), s.names())
		}
	}
	return nil, errors.New("none is supplied, and there is no issuer")
}

// allSupplied returns the supplied certificates in the order of the configuration.
func (f *Forwarder) allSupplied() []supplied {
	f.mu.RLock()
	defer f.mu.RUnlock()
	all := slices.Concat(slices.Collect(maps.Values(f.supplied))...)
	slices.SortFunc(all, func(a, b supplied) int { return a.index - b.index })
	return all
}

// Examples returns subjects to test brokers with, sorted: those of the supplied certificates and,
// if there is an issuer, one for each pattern.
func (f *Forwarder) Examples() []Subject {
	var all, ofPatterns []Subject
	for _, s := range f.allSupplied() {
		all = append(all, s.subject)
	}
	for _, p := range f.opts.Allowed {
		ofPatterns = append(ofPatterns, p.example)
	}
	for _, p := range f.opts.AllowedURIs {
		subject, _ := parseSubject([]byte{0x30, 0}) // the empty one
		if len(f.opts.Allowed) > 0 {
			subject = f.opts.Allowed[0].example
		}
		ofPatterns = append(ofPatterns, subject.withURI(p.example))
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	for _, s := range ofPatterns {
		if f.supplied[s.key()] == nil && f.issuer != nil {
			all = append(all, s)
		}
	}
	slices.SortStableFunc(all, func(a, b Subject) int { return strings.Compare(a.Label(), b.Label()) })
	return slices.Compact(all)
}

// Supplies reports whether a supplied certificate matches a pattern.
func (f *Forwarder) Supplies(p Pattern) bool {
	return slices.ContainsFunc(f.allSupplied(), func(s supplied) bool { return p.Matches(s.subject) })
}

// SuppliesURI reports whether a supplied certificate has a URI name that matches a pattern.
func (f *Forwarder) SuppliesURI(p URIPattern) bool {
	return slices.ContainsFunc(f.allSupplied(), func(s supplied) bool { return slices.ContainsFunc(s.subject.uris(), p.form.MatchString) })
}

// Present returns the configuration for one handshake with a broker. It has no certificate but
// pair, and resumes no session, which would keep the identity of another client. After the
// handshake, presented returns nil or ErrNotRequested.
func Present(broker *tls.Config, pair *tls.Certificate) (c *tls.Config, presented func() error) {
	err := ErrNotRequested
	c = broker.Clone()
	c.Certificates = nil
	c.ClientSessionCache = nil
	c.SessionTicketsDisabled = true
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		err = nil
		return pair, nil
	}
	return c, func() error { return err }
}
