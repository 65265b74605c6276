// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tlsfile

import (
	"bytes"
	"crypto"
	"crypto/sha1" //nolint:gosec // The JKS format prescribes SHA-1.
	"slices"
	"unicode"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
)

func isJKS(content []byte) bool { return bytes.HasPrefix(content, []byte{0xfe, 0xed, 0xfe, 0xed}) }

func openJKS(content []byte, password Password) (s store, err error) {
	if password.Text == "" && len(content) > sha1.Size {
		// Without a password, Java does not verify the digest at the end of the store. The library always verifies it.
		body := content[:len(content)-sha1.Size]
		digest := sha1.Sum(append([]byte("Mighty Aphrodite"), body...)) //nolint:gosec // The JKS format prescribes SHA-1.
		content = append(slices.Clone(body), digest[:]...)
	}
	file := keystore.New(keystore.WithOrderedAliases())
	if file.Load(bytes.NewReader(content), jksPassword(password)) != nil {
		return s, password.refused()
	}
	for _, alias := range file.Aliases() {
		if entry, err := file.GetTrustedCertificateEntry(alias); err == nil {
			s.trusted = append(s.trusted, entry.Certificate.Content)
		}
		chain, _ := file.GetPrivateKeyEntryCertificateChain(alias)
		if len(chain) == 0 {
			continue
		}
		key := storedKey{alias: alias, own: chain[0].Content, open: func(password Password) (crypto.PrivateKey, error) {
			entry, err := file.GetPrivateKeyEntry(alias, jksPassword(password))
			if err != nil {
				return nil, password.refused()
			}
			return parseKey(entry.PrivateKey)
		}}
		for _, c := range chain {
			key.chain = append(key.chain, c.Content)
		}
		s.keys = append(s.keys, key)
	}
	return s, nil
}

// jksPassword returns Latin-1, since the library makes one Java character of each byte.
func jksPassword(password Password) (latin1 []byte) {
	for _, r := range password.Text {
		if r > unicode.MaxLatin1 {
			return []byte(password.Text)
		}
		latin1 = append(latin1, byte(r)) //nolint:gosec // The rune is at most MaxLatin1.
	}
	return latin1
}
