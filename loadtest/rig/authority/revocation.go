// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package authority

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"time"
)

// Authority returns the authority that signs with the pair, which was issued with Leaf.CA.
func (p Pair) Authority() *Authority { return &Authority{p} }

// Revoke returns a revocation list in PEM, which is current from a time on for an hour.
func (a *Authority) Revoke(from time.Time, revoked ...Pair) ([]byte, error) {
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: from, NextUpdate: from.Add(time.Hour)}
	for _, p := range revoked {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: p.Certificate.SerialNumber, RevocationTime: from})
	}
	signer := *a.pair.Certificate
	signer.KeyUsage |= x509.KeyUsageCRLSign // crypto/x509 signs with no other
	der, err := x509.CreateRevocationList(rand.Reader, list, &signer, a.pair.key)
	return pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}), err
}
