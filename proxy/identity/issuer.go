// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"sync"
	"time"
)

// clockSkew is how far a broker's clock may be behind. Issued certificates are backdated by this time.
const clockSkew = 5 * time.Minute

// issuer issues certificates and caches them. A new issuer has an empty cache.
type issuer struct {
	pair tls.Certificate
	opts Options

	mu     sync.Mutex
	cached map[Subject]issued
}

// issued is a certificate in the cache. After the time renew, when half of its lifetime is over, it is replaced.
type issued struct {
	pair  *tls.Certificate
	renew time.Time
}

// CheckIssuer returns an error if a certificate may not sign others.
func CheckIssuer(c *x509.Certificate) error {
	switch {
	case !c.IsCA:
		return errors.New("is not a CA certificate; want basicConstraints CA:TRUE")
	case c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageCertSign == 0:
		return errors.New("may not sign certificates; want keyUsage keyCertSign")
	}
	return nil
}

// certificate returns a certificate of a subject, from the cache if possible.
func (i *issuer) certificate(s Subject, now time.Time) (*tls.Certificate, error) {
	if err := checkValidity(i.pair.Leaf, now); err != nil {
		return nil, fmt.Errorf("the issuer's certificate %w", err)
	}
	now = now.Round(0) // the wall clock, as brokers use it
	i.mu.Lock()
	found, ok := i.cached[s]
	i.mu.Unlock()
	if ok && now.Before(found.renew) && !now.Before(found.pair.Leaf.NotBefore) {
		return found.pair, nil
	}
	pair, err := i.issue(s, now)
	if err != nil {
		return nil, fmt.Errorf("cannot issue a certificate: %w", err)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	delete(i.cached, s)
	if len(i.cached) >= i.opts.MaxCached {
		for other := range i.cached { // evict any entry: a miss costs only one signature
			delete(i.cached, other)
			break
		}
	}
	i.cached[s] = issued{pair, now.Add(pair.Leaf.NotAfter.Sub(now) / 2)}
	return pair, nil
}

// issue returns a certificate for client authentication only, with a key of its own. It has
// nothing of the client's certificate but the names.
func (i *issuer) issue(s Subject, now time.Time) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		RawSubject: []byte(s.der), NotBefore: now.Add(-clockSkew), NotAfter: now.Add(i.opts.Lifetime), BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if s.alternative != "" {
		template.ExtraExtensions = []pkix.Extension{{Id: oidAlternativeNames, Critical: s.text == "", Value: []byte(s.alternative)}}
	}
	if i.opts.CRLURL != "" {
		template.CRLDistributionPoints = []string{i.opts.CRLURL}
	}
	if template.NotAfter.After(i.pair.Leaf.NotAfter) {
		template.NotAfter = i.pair.Leaf.NotAfter
	}
	der, err := x509.CreateCertificate(rand.Reader, template, i.pair.Leaf, &key.PublicKey, i.pair.PrivateKey)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: append([][]byte{der}, i.pair.Certificate...), PrivateKey: key, Leaf: leaf}, nil
}

func checkValidity(c *x509.Certificate, now time.Time) error {
	switch {
	case now.Before(c.NotBefore):
		return fmt.Errorf("is not valid before %s", c.NotBefore.Format(time.RFC3339))
	case now.After(c.NotAfter):
		return fmt.Errorf("has expired: it was valid until %s", c.NotAfter.Format(time.RFC3339))
	}
	return nil
}
