// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"net/url"
	"slices"
)

// The limits of Java: jdk.tls.server.maxInboundCertificateChainLength, jdk.tls.maxHandshakeMessageSize,
// and the default of PKIXBuilderParameters.
const maxSent, maxSentBytes, maxIntermediates = 8, 32 << 10, 5

var (
	oidKeyUsage         = asn1.ObjectIdentifier{2, 5, 29, 15}
	oidExtendedKeyUsage = asn1.ObjectIdentifier{2, 5, 29, 37}
	oidPolicies         = asn1.ObjectIdentifier{2, 5, 29, 32}
	oidDistribution     = asn1.ObjectIdentifier{2, 5, 29, 31}
	oidNetscapeType     = asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1, 1}
)

// checkAsBroker adds the rules of Java's PKIX trust manager to those of crypto/x509, which has
// verified the chains. Source: sun.security.validator and sun.security.provider.certpath of OpenJDK.
func checkAsBroker(sent []*x509.Certificate, chains [][]*x509.Certificate) (err error) {
	size := 4
	for _, c := range sent {
		size += len(c.Raw) + 5
	}
	if len(sent) > maxSent || size > maxSentBytes {
		return fmt.Errorf("the client sent %d certificates with %d bytes; want at most %d with %d", len(sent), size, maxSent, maxSentBytes)
	}
	if len(chains[0]) == 1 && selfIssued(sent[0]) {
		return nil // Java accepts a trusted certificate for any use
	}
	if err := checkClient(sent[0]); err != nil {
		return err
	}
	for _, chain := range chains {
		if path := sentPath(sent, chain[len(chain)-1]); path != nil &&
			!slices.EqualFunc(path, chain[:len(chain)-1], (*x509.Certificate).Equal) {
			if err == nil {
				err = errors.New(
					"the chain that the client sent is invalid, and Java tries no other; want a chain without expired or replaced CAs")
			}
		} else if err = checkChain(chain); err == nil {
			return nil
		}
	}
	return err
}

// sentPath returns the certificates that lead to an anchor in the order in which they were sent, or nil.
func sentPath(sent []*x509.Certificate, anchor *x509.Certificate) []*x509.Certificate {
	for i := 1; i < len(sent); i++ {
		if !bytes.Equal(sent[i].RawSubject, sent[i-1].RawIssuer) {
			return nil
		}
		if bytes.Equal(sent[i].RawSubject, anchor.RawSubject) &&
			bytes.Equal(sent[i].RawSubjectPublicKeyInfo, anchor.RawSubjectPublicKeyInfo) {
			return sent[:i]
		}
	}
	if !sent[0].Equal(anchor) && bytes.Equal(sent[len(sent)-1].RawIssuer, anchor.RawSubject) {
		return sent
	}
	return nil
}

// checkClient checks what a client's own certificate may be used for.
func checkClient(c *x509.Certificate) error {
	if _, has := extension(c, oidKeyUsage); has && c.KeyUsage&x509.KeyUsageDigitalSignature == 0 {
		return errors.New("its keyUsage lacks digitalSignature")
	}
	if _, has := extension(c, oidExtendedKeyUsage); has && len(c.ExtKeyUsage) == 0 {
		return errors.New("its extendedKeyUsage lacks clientAuth")
	}
	if e, has := extension(c, oidNetscapeType); has {
		var types asn1.BitString
		if _, err := asn1.Unmarshal(e.Value, &types); err != nil || types.At(0) == 0 {
			return errors.New("its nsCertType lacks client")
		}
	}
	names, _ := extension(c, oidAlternativeNames)
	if len(c.Subject.Names) == 0 && !names.Critical {
		return errors.New("its subject is empty, and its subjectAltName is not critical")
	}
	if names.Critical && slices.ContainsFunc(c.URIs, func(u *url.URL) bool { return u.Scheme == "" }) {
		return errors.New("it has a URI name without a scheme")
	}
	return nil
}

// checkChain checks a chain, which begins with the client's certificate.
func checkChain(chain []*x509.Certificate) error {
	if len(chain)-2 > maxIntermediates {
		return fmt.Errorf("it has %d intermediate CAs; want at most %d", len(chain)-2, maxIntermediates)
	}
	for i, c := range chain {
		if key, ok := c.PublicKey.(*ecdsa.PublicKey); ok && key.Params().BitSize < 256 {
			return fmt.Errorf("the key of '%s' has the curve %s; want P-256, P-384 or P-521", c.Subject, key.Params().Name)
		}
		// Java ignores the extensions of a trusted certificate. An intermediate that only tiergate trusts is not
		// trusted by the broker, so its extensions count.
		if i == len(chain)-1 && selfIssued(c) {
			break
		}
		if err := checkExtensions(c); err != nil {
			return fmt.Errorf("'%s' %w", c.Subject, err)
		}
		if _, has := extension(c, oidKeyUsage); i > 0 && has && c.KeyUsage&x509.KeyUsageCertSign == 0 {
			return fmt.Errorf("the keyUsage of its CA '%s' lacks keyCertSign", c.Subject)
		}
		if err := checkConstraints(c, chain[:i]); err != nil {
			return err
		}
	}
	return nil
}

func selfIssued(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, c.RawIssuer) }

// checkExtensions finds what crypto/x509 accepts in any certificate of a chain, and Java does not.
func checkExtensions(c *x509.Certificate) error {
	if len(c.Issuer.Names) == 0 {
		return errors.New("has an empty issuer")
	}
	if e, _ := extension(c, oidDistribution); e.Critical {
		return errors.New("has critical crlDistributionPoints")
	}
	if e, _ := extension(c, oidPolicies); e.Critical {
		var policies [][]asn1.RawValue // an id, and perhaps qualifiers
		hasQualifiers := func(p []asn1.RawValue) bool { return len(p) > 1 }
		if _, err := asn1.Unmarshal(e.Value, &policies); err != nil || slices.ContainsFunc(policies, hasQualifiers) {
			return errors.New("has critical certificatePolicies with qualifiers")
		}
	}
	return nil
}

// WhyRefused returns the probable reason why a broker has refused a certificate, and the remedy. trusted holds the
// subjects of the CAs that the broker named in the handshake.
func WhyRefused(pair *tls.Certificate, trusted [][]byte) string {
	chain, err := x509.ParseCertificates(slices.Concat(pair.Certificate...))
	if err != nil {
		return "its chain is invalid: " + err.Error()
	}
	known := slices.ContainsFunc(chain, func(c *x509.Certificate) bool {
		return slices.ContainsFunc(trusted, func(name []byte) bool { return bytes.Equal(name, c.RawIssuer) })
	})
	if !known {
		return "its CA is not among those that the broker names; check its ssl.truststore"
	}
	if err = checkClient(chain[0]); err == nil {
		err = checkChain(chain)
	}
	switch {
	case err != nil:
		return err.Error()
	case len(chain[0].CRLDistributionPoints) == 0:
		return "the broker trusts a CA of that name, so it probably checks revocation, " +
			"and this certificate has no CRL distribution point; " +
			"set issuer.crl_url, or supply a certificate that has one; otherwise compare the CA's key with the key in ssl.truststore"
	}
	return "the broker trusts a CA of that name, so the certificate is probably revoked, or the broker cannot get the revocation list " +
		chain[0].CRLDistributionPoints[0] + "; otherwise compare the CA's key with the key in ssl.truststore"
}
