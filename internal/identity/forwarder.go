// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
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
	// ErrDenied is a client whose identity may not pass.
	ErrDenied = errors.New("client identity denied")
	// ErrUnavailable is an allowed client for which tiergate has no valid certificate.
	ErrUnavailable = errors.New("no certificate for the client's identity")
	// ErrNotRequested is a broker that would treat the client as anonymous.
	ErrNotRequested = errors.New("the broker requests no client certificate, so the client's identity cannot reach it; set ssl.client.auth=required on its listener")
)

// Options configure a Forwarder.
type Options struct {
	// Allowed are the subjects that may pass.
	Allowed []Pattern
	// Lifetime is that of issued certificates, and MaxCached how many of them are kept. An issuer needs both.
	Lifetime  time.Duration
	MaxCached int
}

// Forwarder decides which clients pass, and has their certificates. Safe for concurrent use.
type Forwarder struct {
	opts Options
	now  func() time.Time

	mu     sync.RWMutex
	issuer *issuer // nil: none
	// supplied are by the text of their subject.
	supplied map[string]supplied
}

// supplied is a certificate of the operator, and its position in the configuration.
type supplied struct {
	index   int
	subject Subject
	pair    *tls.Certificate
}

// New returns a Forwarder without certificates: see SetIssuer and Supply.
func New(opts Options) *Forwarder {
	return &Forwarder{opts: opts, now: time.Now, supplied: map[string]supplied{}}
}

// SetIssuer sets or replaces the issuer. Certificates of the previous one are not used again. The
// error follows the name of the file.
func (f *Forwarder) SetIssuer(pair tls.Certificate) error {
	if err := CheckIssuer(pair.Leaf); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.issuer = &issuer{pair: pair, lifetime: f.opts.Lifetime, maxCached: f.opts.MaxCached, cached: map[Subject]issued{}}
	return nil
}

// Supply sets or replaces the operator's certificate with the given index. The error follows the
// name of the file.
func (f *Forwarder) Supply(index int, pair tls.Certificate) error {
	subject, err := SubjectOf(pair.Leaf)
	if err != nil {
		return fmt.Errorf("cannot be used: %w", err)
	}
	if !f.Allows(subject) {
		return fmt.Errorf("has the subject '%s', which is not in allowed_subjects", subject)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if other, ok := f.supplied[subject.text]; ok && other.index != index {
		return fmt.Errorf("has the duplicate subject '%s', already used by certificates[%d]", subject, other.index)
	}
	maps.DeleteFunc(f.supplied, func(_ string, s supplied) bool { return s.index == index })
	f.supplied[subject.text] = supplied{index, subject, &pair}
	return nil
}

// Allows reports whether a subject may pass. It never blocks.
func (f *Forwarder) Allows(s Subject) bool {
	return s != Subject{} && slices.ContainsFunc(f.opts.Allowed, func(p Pattern) bool { return p.Matches(s) })
}

// Guard returns the configuration for one handshake with a client. The handshake fails with
// ErrDenied unless the client's certificate is verified and allowed, also if it resumes a session.
// After its success, client is the subject.
func (f *Forwarder) Guard(listener *tls.Config, client *Subject) *tls.Config {
	c := listener.Clone()
	c.WrapSession, c.UnwrapSession = listener.EncryptTicket, listener.DecryptTicket // a clone would have ticket keys of its own
	c.VerifyConnection = func(state tls.ConnectionState) (err error) {
		if len(state.VerifiedChains) == 0 {
			return fmt.Errorf("%w: the client has no verified certificate", ErrDenied)
		}
		subject, err := SubjectOf(state.VerifiedChains[0][0])
		if err != nil {
			return fmt.Errorf("%w: %w", ErrDenied, err)
		}
		if !f.Allows(subject) {
			return denied(subject)
		}
		if listener.VerifyConnection != nil {
			err = listener.VerifyConnection(state)
		}
		*client = subject
		return err
	}
	return c
}

func denied(s Subject) error {
	return fmt.Errorf("%w: the subject '%s' is not in allowed_subjects", ErrDenied, s)
}

// Certificate returns a valid certificate of a subject: the supplied one if there is one, else an
// issued one. The error is ErrDenied or ErrUnavailable.
func (f *Forwarder) Certificate(s Subject) (*tls.Certificate, error) {
	if !f.Allows(s) {
		return nil, denied(s)
	}
	pair, err := f.certificate(s)
	if err != nil {
		return nil, fmt.Errorf("%w '%s': %w", ErrUnavailable, s, err)
	}
	return pair, nil
}

func (f *Forwarder) certificate(s Subject) (*tls.Certificate, error) {
	f.mu.RLock()
	own, isSupplied := f.supplied[s.text]
	issuer := f.issuer
	f.mu.RUnlock()
	switch {
	case isSupplied && own.subject != s:
		return nil, fmt.Errorf("certificates[%d] has this subject with other ASN.1 string types; want the bytes of the client's certificate", own.index)
	case isSupplied:
		if err := checkValidity(own.pair.Leaf, f.now()); err != nil {
			return nil, fmt.Errorf("certificates[%d] %w", own.index, err)
		}
		return own.pair, nil
	case issuer == nil:
		return nil, errors.New("none is supplied, and there is no issuer")
	}
	return issuer.certificate(s, f.now())
}

// Examples returns subjects to test brokers with, sorted: those of the supplied certificates and,
// if there is an issuer, one for each pattern.
func (f *Forwarder) Examples() []Subject {
	f.mu.RLock()
	defer f.mu.RUnlock()
	var all []Subject
	for _, s := range f.supplied {
		all = append(all, s.subject)
	}
	for _, p := range f.opts.Allowed {
		if _, isSupplied := f.supplied[p.example.text]; !isSupplied && f.issuer != nil {
			all = append(all, p.example)
		}
	}
	slices.SortFunc(all, func(a, b Subject) int { return strings.Compare(a.text, b.text) })
	return slices.Compact(all)
}

// Supplies reports whether a supplied certificate matches a pattern.
func (f *Forwarder) Supplies(p Pattern) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	for _, s := range f.supplied {
		if p.Matches(s.subject) {
			return true
		}
	}
	return false
}

// Present returns the configuration for one handshake with a broker. It has no certificate but
// pair, and resumes no session, which would keep the identity of another client. After the
// handshake, presented returns nil or ErrNotRequested.
func Present(broker *tls.Config, pair *tls.Certificate) (c *tls.Config, presented func() error) {
	err := ErrNotRequested
	c = broker.Clone()
	c.Certificates, c.ClientSessionCache, c.SessionTicketsDisabled = nil, nil, true
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		err = nil
		return pair, nil
	}
	return c, func() error { return err }
}
