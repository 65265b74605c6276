// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tlsfile

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"tiergate/internal/input/textfile"
)

var (
	beginLine = regexp.MustCompile(`(?m)^[ \t]*(-----BEGIN [A-Z0-9 ]+-----)\s*`)
	endLine   = regexp.MustCompile(`\s*(-----END [A-Z0-9 ]+-----)`)
)

// blocks returns the PEM blocks of a text, and how many begin in it. As Kafka does, it accepts blocks
// that are indented or lack their line ends.
func blocks(text []byte) (list []*pem.Block, begun int) {
	text = endLine.ReplaceAll(textfile.Lines(text), []byte("\n$1\n"))
	text = beginLine.ReplaceAll(text, []byte("$1\n"))
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		list = append(list, block)
	}
	return list, bytes.Count(append([]byte("\n"), text...), []byte("\n-----BEGIN "))
}

// kinds names the types of blocks.
func kinds(list []*pem.Block) string {
	types := make([]string, len(list))
	for i, block := range list {
		types[i] = block.Type
	}
	return strings.Join(slices.Compact(types), ", ")
}

func errDamaged(read, begun int) error {
	return fmt.Errorf("is damaged or incomplete: only %d of its %d PEM blocks can be read", read, begun)
}

// certificates returns the certificates of a PEM or DER file. There is at least one.
func certificates(f File) (list [][]byte, err error) {
	if parsed, err := x509.ParseCertificates(f.Content); err == nil && len(parsed) > 0 {
		for _, c := range parsed {
			list = append(list, c.Raw)
		}
		return list, nil
	}
	all, begun := blocks(f.Content)
	for _, block := range all {
		switch block.Type {
		case "CERTIFICATE", "X509 CERTIFICATE":
			list = append(list, block.Bytes)
		case "TRUSTED CERTIFICATE": // OpenSSL's: the uses follow
			var certificate asn1.RawValue
			var uses struct {
				Trusted  []asn1.ObjectIdentifier `asn1:"optional"`
				Rejected []asn1.ObjectIdentifier `asn1:"optional,tag:0"`
			}
			if rest, _ := asn1.Unmarshal(block.Bytes, &certificate); unmarshal(rest, &uses) && len(uses.Rejected) > 0 {
				f.warn("contains a certificate that is marked as rejected; it is skipped")
			} else {
				list = append(list, certificate.FullBytes)
			}
		}
	}
	var signed contentInfo
	switch {
	case len(all) < begun && (!f.SkipDamaged || len(list) == 0): // pem.Decode skips what it cannot read
		return nil, errDamaged(len(all), begun)
	case len(list) > 0:
		return list, nil
	case kinds(all) == "PKCS7":
		return nil, errors.New("is in PKCS #7; want PEM (openssl pkcs7 -print_certs -in OLD -out NEW.pem)")
	case unmarshalBER(f.Content, &signed):
		return nil, errors.New("is in PKCS #7; want PEM (openssl pkcs7 -print_certs -inform DER -in OLD -out NEW.pem)")
	case len(all) > 0:
		return nil, fmt.Errorf("contains only %s; want a CERTIFICATE block", kinds(all))
	case bytes.IndexByte(f.Content, 0) >= 0:
		return nil, errors.New("is a damaged or unknown binary file; want certificates as PEM, DER, PKCS #12 or JKS")
	}
	return nil, errors.New("is not a PEM file; want one that begins with -----BEGIN CERTIFICATE-----")
}

// privateKey returns the first key of a PEM file, or that of a DER file.
func privateKey(content []byte, password Password) (crypto.PrivateKey, error) {
	if key, err := parseKey(content); err == nil {
		return key, nil
	}
	all, begun := blocks(content)
	for _, block := range all {
		switch {
		case block.Type == "ENCRYPTED PRIVATE KEY" && password.Text == "":
			return nil, password.refused()
		case block.Type == "ENCRYPTED PRIVATE KEY":
			return new(budget).decryptPKCS8(block.Bytes, password)
		case !strings.HasSuffix(block.Type, "PRIVATE KEY"):
		case strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED"):
			der, _ := x509.DecryptPEMBlock(block, []byte(password.Text)) //nolint:staticcheck // SA1019: it is weak, and what OpenSSL 1 writes
			return parseDecrypted(der, password)
		default:
			return parseKey(block.Bytes)
		}
	}
	switch _, notDER := x509.ParseCertificate(content); {
	case isStore(content):
		return nil, errors.New("is a key store; want it as the certificate file, with no separate key file")
	case len(all) < begun:
		return nil, errDamaged(len(all), begun)
	case len(all) > 0:
		return nil, fmt.Errorf("%w, only %s; want a PRIVATE KEY block", ErrNoKey, kinds(all))
	case notDER == nil:
		return nil, ErrNoKey
	}
	return nil, errors.New("is not a PEM file; want one that begins with -----BEGIN PRIVATE KEY-----")
}

// parseKey accepts PKCS #8, PKCS #1 and SEC 1, whatever the type of the block says.
func parseKey(der []byte) (crypto.PrivateKey, error) {
	if len(der) > maxKeySize {
		return nil, errInvalidKey
	}
	if key, err := x509.ParsePKCS8PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}
	var info struct {
		Version   int
		Algorithm pkix.AlgorithmIdentifier
		Key       []byte
	}
	if !unmarshal(der, &info) {
		return nil, errInvalidKey
	}
	kind := cmp.Or(map[string]string{
		"1.2.840.113549.1.1.10": "RSA-PSS", "1.2.840.10040.4.1": "DSA",
		"1.3.101.113": "Ed448", "1.2.840.10045.2.1": "EC with another curve",
		"1.2.840.113549.1.1.1": "RSA, damaged or too short",
	}[info.Algorithm.Algorithm.String()], info.Algorithm.Algorithm.String())
	return nil, fmt.Errorf("contains a key of an unsupported type (%s); want RSA, Ed25519, or EC with P-256, P-384 or P-521: "+
		"get a certificate for a new key (openssl req -new -newkey rsa:3072 -keyout NEW.key -out NEW.csr)", kind)
}

var errInvalidKey = errors.New("contains an invalid key: failed to parse private key")

// parseDecrypted is parseKey for a key that was encrypted. A failure to parse it is the only sign of a wrong password.
func parseDecrypted(der []byte, password Password) (crypto.PrivateKey, error) {
	key, err := parseKey(der)
	if errors.Is(err, errInvalidKey) {
		return nil, password.refused()
	}
	return key, err
}
