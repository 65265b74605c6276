// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tlsfile

import (
	"bytes"
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"hash"
	"slices"
	"unicode/utf16"
)

// maxIterations bounds the time to derive a key to seconds. OpenSSL uses 2,048.
const maxIterations = 10_000_000

var errEncryption = errors.New("contains a key with a damaged or unsupported encryption; want AES or 3DES with PBKDF2 " +
	"(openssl pkcs8 -topk8 -v2 aes-256-cbc -in OLD -out NEW)")

// decryptPKCS8 decrypts an EncryptedPrivateKeyInfo (RFC 5958), which the standard library does not.
// It has two schemes: PBES2, the default of OpenSSL, and the one that older Java versions need.
// SHA-1 and 3DES are weak, and only decrypt the keys that users have.
func decryptPKCS8(der []byte, password Password) (crypto.PrivateKey, error) {
	if password.Text == "" {
		return nil, password.refused()
	}
	var info struct {
		Scheme pkix.AlgorithmIdentifier
		Data   []byte
	}
	if !unmarshal(der, &info) {
		return nil, errEncryption
	}
	var block cipher.Block
	var iv []byte
	switch info.Scheme.Algorithm.String() {
	case "1.2.840.113549.1.5.13":
		block, iv = pbes2(info.Scheme.Parameters.FullBytes, password.Text)
	case "1.2.840.113549.1.12.1.3":
		block, iv = pbeSHA1TripleDES(info.Scheme.Parameters.FullBytes, password.Text)
	}
	if block == nil || len(iv) != block.BlockSize() || len(info.Data) == 0 || len(info.Data)%len(iv) != 0 {
		return nil, errEncryption
	}
	plain := make([]byte, len(info.Data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, info.Data)
	padding := min(int(plain[len(plain)-1]), len(plain))
	return parseDecrypted(plain[:len(plain)-padding], password)
}

func unmarshal(der []byte, into any) bool {
	_, err := asn1.Unmarshal(der, into)
	return err == nil
}

// pbes2 returns the cipher of RFC 8018, appendix A.4; nil if it is not supported.
func pbes2(parameters []byte, password string) (block cipher.Block, iv []byte) {
	var scheme struct{ Derivation, Cipher pkix.AlgorithmIdentifier }
	var derivation struct {
		Salt       []byte
		Iterations int
		KeyLength  int                      `asn1:"optional"`
		HMAC       pkix.AlgorithmIdentifier `asn1:"optional"`
	}
	if !unmarshal(parameters, &scheme) || scheme.Derivation.Algorithm.String() != "1.2.840.113549.1.5.12" ||
		!unmarshal(scheme.Derivation.Parameters.FullBytes, &derivation) || derivation.Iterations > maxIterations {
		return nil, nil
	}
	digest := map[string]func() hash.Hash{
		"": sha1.New, "1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.8": sha256.New224,
		"1.2.840.113549.2.9": sha256.New, "1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New,
	}[derivation.HMAC.Algorithm.String()]
	of, known := map[string]struct {
		keyLength int
		new       func(key []byte) (cipher.Block, error)
	}{
		"2.16.840.1.101.3.4.1.2":  {16, aes.NewCipher},
		"2.16.840.1.101.3.4.1.22": {24, aes.NewCipher},
		"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher},
		"1.2.840.113549.3.7":      {24, des.NewTripleDESCipher},
	}[scheme.Cipher.Algorithm.String()]
	if digest == nil || !known {
		return nil, nil
	}
	key, err := pbkdf2.Key(digest, password, derivation.Salt, derivation.Iterations, of.keyLength)
	if err == nil {
		block, _ = of.new(key) // nil after an error
	}
	return block, scheme.Cipher.Parameters.Bytes
}

// pbeSHA1TripleDES returns the cipher of RFC 7292, appendix C; nil for invalid parameters.
func pbeSHA1TripleDES(parameters []byte, password string) (block cipher.Block, iv []byte) {
	var p struct {
		Salt       []byte
		Iterations int
	}
	if !unmarshal(parameters, &p) || p.Iterations > maxIterations {
		return nil, nil
	}
	var secret []byte
	for _, unit := range utf16.Encode([]rune(password + "\x00")) {
		secret = binary.BigEndian.AppendUint16(secret, unit)
	}
	const forKey, forIV = 1, 2
	block, _ = des.NewTripleDESCipher(pkcs12Key(forKey, p.Salt, secret, p.Iterations, 24))
	return block, pkcs12Key(forIV, p.Salt, secret, p.Iterations, des.BlockSize)
}

// pkcs12Key is the key derivation of RFC 7292, appendix B.2, with SHA-1.
func pkcs12Key(purpose byte, salt, password []byte, iterations, length int) []byte {
	const v = sha1.BlockSize
	fill := func(b []byte) []byte { return bytes.Repeat(b, v)[:(len(b)+v-1)/v*v] }
	input := slices.Concat(fill(salt), fill(password))
	var key []byte
	for len(key) < length {
		sum := slices.Concat(fill([]byte{purpose}), input)
		for range max(iterations, 1) {
			next := sha1.Sum(sum)
			sum = next[:]
		}
		key = append(key, sum...)
		for part := range slices.Chunk(input, v) { // part += fill(sum) + 1
			for i, carry := v-1, 1; i >= 0; i-- {
				carry += int(part[i]) + int(sum[i%len(sum)])
				part[i], carry = byte(carry&0xFF), carry>>8
			}
		}
	}
	return key[:length]
}
