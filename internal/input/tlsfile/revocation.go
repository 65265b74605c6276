// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tlsfile

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// ErrRevocation means that a certificate is revoked, or that no revocation list confirms that it is not.
var ErrRevocation = errors.New("revocation check failed")

// Revocations are certificate revocation lists. Check is safe for concurrent use.
type Revocations []*revocationList

type revocationList struct {
	// x509.RevocationList has no lists of version 1, which "openssl ca" writes by default.
	signed  *pkix.CertificateList
	issuer  string
	revoked map[string]time.Time // by serial number
	// delta lists have only the changes since another one.
	delta bool
	// signer is the public key that has verified the signature, which takes long for a large list.
	signer atomic.Pointer[string]
}

var oidDeltaList = asn1.ObjectIdentifier{2, 5, 29, 27}

// ErrNoList means that a file contains something other than revocation lists.
var ErrNoList = errors.New("contains no revocation list; want DER, or PEM that begins with -----BEGIN X509 CRL-----")

// ReadRevocations returns the lists of a PEM or DER file, at least one. The error is an *Error.
func ReadRevocations(f File) (Revocations, error) {
	if list, err := parseList(f.Content); err == nil {
		return Revocations{list}, nil
	}
	var lists Revocations
	all, begun := blocks(f.Content)
	if len(all) < begun {
		return nil, &Error{f.Name, errDamaged(len(all), begun)}
	}
	for _, block := range all {
		if block.Type != "X509 CRL" {
			continue
		}
		list, err := parseList(block.Bytes)
		if err != nil {
			return nil, &Error{f.Name, fmt.Errorf("contains an invalid revocation list, number %d", len(lists)+1)}
		}
		lists = append(lists, list)
	}
	switch {
	case len(lists) > 0:
		return lists, nil
	case len(f.Content) > 1 && f.Content[0] == 0x30 && f.Content[1] > 0x80 && !unmarshal(f.Content, new(asn1.RawValue)):
		return nil, &Error{f.Name, errors.New("is damaged or incomplete")}
	}
	return nil, &Error{f.Name, ErrNoList}
}

func parseList(der []byte) (*revocationList, error) {
	signed, err := x509.ParseDERCRL(der) //nolint:staticcheck // SA1019: see revocationList
	if err != nil {
		return nil, err
	}
	content := signed.TBSCertList
	list := &revocationList{
		signed: signed, issuer: content.Issuer.String(), revoked: map[string]time.Time{},
		delta: slices.ContainsFunc(content.Extensions, func(e pkix.Extension) bool { return e.Id.Equal(oidDeltaList) }),
	}
	for _, entry := range content.RevokedCertificates {
		list.revoked[entry.SerialNumber.String()] = entry.RevocationTime
	}
	signed.TBSCertList.RevokedCertificates = nil // the signature is that of the raw bytes
	return list, nil
}

func (l *revocationList) isSignedBy(authority *x509.Certificate) bool {
	key := string(authority.RawSubjectPublicKeyInfo)
	if signer := l.signer.Load(); signer != nil {
		return *signer == key
	}
	if authority.CheckCRLSignature(l.signed) != nil { //nolint:staticcheck // SA1019: see revocationList
		return false
	}
	l.signer.Store(&key)
	return true
}

// listSkew is how long Java accepts a list after its nextUpdate, and before its thisUpdate.
const listSkew = 15 * time.Minute

func (l *revocationList) isCurrent(now time.Time) bool {
	from, until := l.signed.TBSCertList.ThisUpdate, l.signed.TBSCertList.NextUpdate
	return !now.Before(from.Add(-listSkew)) && now.Before(until.Add(listSkew))
}

// Outdated describes the lists that are not current, and have no current successor.
func (r Revocations) Outdated(now time.Time) (texts []string) {
	for _, l := range r {
		if !slices.ContainsFunc(r, func(other *revocationList) bool { return other.issuer == l.issuer && other.isCurrent(now) }) {
			texts = append(texts, l.outdated())
		}
	}
	return texts
}

func (l *revocationList) outdated() string {
	return fmt.Sprintf("the revocation list of '%s' is valid only from %s until %s", l.issuer,
		l.signed.TBSCertList.ThisUpdate.Format(time.RFC3339), l.signed.TBSCertList.NextUpdate.Format(time.RFC3339))
}

// Check returns ErrRevocation if a certificate of any verified chain is revoked, or if no chain has a current list from
// each of its CAs. A broker that checks revocation requires these lists too.
func (r Revocations) Check(chains [][]*x509.Certificate, now time.Time) error {
	var unknown error
	complete := false
	for _, chain := range chains {
		known := true
		for i, c := range chain[:len(chain)-1] {
			revoked, err := r.status(c, chain[i+1], now)
			if revoked != nil {
				return fmt.Errorf("%w: the certificate '%s' with the serial number %X was revoked at %s",
					ErrRevocation, c.Subject, c.SerialNumber, revoked.Format(time.RFC3339))
			}
			if err != nil {
				known = false
				unknown = fmt.Errorf("%w: %w", ErrRevocation, err)
			}
		}
		complete = complete || known
	}
	if complete {
		return nil
	}
	return unknown
}

// status returns when a certificate was revoked, or why that is unknown.
func (r Revocations) status(c, authority *x509.Certificate, now time.Time) (revoked *time.Time, unknown error) {
	var name pkix.RDNSequence
	unmarshal(c.RawIssuer, &name)
	issuer := name.String()
	unknown = fmt.Errorf("there is no revocation list that '%s' has signed", issuer)
	for _, l := range r {
		if l.issuer != issuer || !l.isSignedBy(authority) {
			continue
		}
		switch at, listed := l.revoked[c.SerialNumber.String()]; {
		case listed:
			return &at, nil
		case l.delta || unknown == nil:
		case l.isCurrent(now):
			unknown = nil
		default:
			unknown = errors.New(l.outdated())
		}
	}
	return nil, unknown
}
