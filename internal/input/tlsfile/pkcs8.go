// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tlsfile

import (
	"bytes"
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des" //nolint:gosec // It only decrypts existing key files.
	"crypto/md5" //nolint:gosec // It only decrypts existing key files.
	"crypto/pbkdf2"
	"crypto/sha1" //nolint:gosec // It only decrypts existing key files.
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"hash"
	"slices"
	"unicode/utf16"
)

var errEncryption = errors.New("contains a key with a damaged or unsupported encryption; want AES or 3DES with PBKDF2 " +
	"(PEM: openssl pkcs8 -topk8 -v2 aes-256-cbc -in OLD -out NEW; a store: " + convertStore + ")")

// decryptPKCS8 decrypts an EncryptedPrivateKeyInfo (RFC 5958), which the standard library does not.
func (b *budget) decryptPKCS8(der []byte, password Password) (crypto.PrivateKey, error) {
	var info struct {
		Scheme pkix.AlgorithmIdentifier
		Data   []byte
	}
	if !unmarshal(der, &info) {
		return nil, errEncryption
	}
	plain, supported := b.decrypt(info.Scheme, info.Data, password.Text)
	if !supported {
		return nil, b.or(errEncryption)
	}
	return parseDecrypted(plain, password)
}

func unmarshal(der []byte, into any) bool {
	_, err := asn1.Unmarshal(der, into)
	return err == nil
}

// decrypter is the half of a cipher.Block that is needed here.
type decrypter interface {
	BlockSize() int
	Decrypt(dst, src []byte)
}

// decrypt has the schemes of OpenSSL, keytool and Bouncy Castle. Most are weak, and only decrypt the
// files that users have. plain is nil or garbage if the password is wrong.
func (b *budget) decrypt(scheme pkix.AlgorithmIdentifier, data []byte, password string) (plain []byte, supported bool) {
	secrets := [][]byte{bmpPassword(password)}
	isPBES2 := scheme.Algorithm.String() == "1.2.840.113549.1.5.13"
	if password == "" && !isPBES2 {
		secrets = append(secrets, nil) // tools disagree on the empty password
	}
	for _, secret := range secrets {
		block, iv := b.pbes1(scheme, password, secret)
		if isPBES2 {
			block, iv = b.pbes2(scheme.Parameters.FullBytes, password)
		}
		if block == nil || len(iv) != block.BlockSize() || len(data) == 0 || len(data)%len(iv) != 0 {
			return nil, false
		}
		plain = make([]byte, len(data))
		for i := 0; i < len(data); i += len(iv) { // CBC
			block.Decrypt(plain[i:], data[i:])
			subtle.XORBytes(plain[i:], plain[i:], iv)
			iv = data[i : i+len(iv)]
		}
		if n := int(plain[len(plain)-1]); n > 0 && n <= len(iv) &&
			bytes.Count(plain[len(plain)-n:], plain[len(plain)-1:]) == n && plain[0] == 0x30 {
			return plain[:len(plain)-n], true
		}
	}
	return nil, true
}

func hmacDigest(id pkix.AlgorithmIdentifier) func() hash.Hash {
	return map[string]func() hash.Hash{
		"": sha1.New, "1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.8": sha256.New224, "1.2.840.113549.2.9": sha256.New,
		"1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New,
		"1.2.840.113549.2.12": sha512.New512_224, "1.2.840.113549.2.13": sha512.New512_256,
	}[id.Algorithm.String()]
}

// pbkdf2Key derives a key (RFC 8018, appendix A.2); nil if that is not supported. Without a length, the parameters have it.
func (b *budget) pbkdf2Key(id pkix.AlgorithmIdentifier, password string, length int) []byte {
	var p struct {
		Salt       []byte
		Iterations int
		KeyLength  int                      `asn1:"optional"`
		HMAC       pkix.AlgorithmIdentifier `asn1:"optional"`
	}
	if id.Algorithm.String() != "1.2.840.113549.1.5.12" || !unmarshal(id.Parameters.FullBytes, &p) ||
		p.KeyLength > sha512.Size || hmacDigest(p.HMAC) == nil {
		return nil
	}
	if length == 0 {
		length = p.KeyLength
	}
	if !b.spend(hmacDigest(p.HMAC), p.Iterations, length, 2) { // HMAC hashes twice
		return nil
	}
	key, _ := pbkdf2.Key(hmacDigest(p.HMAC), password, p.Salt, p.Iterations, length) // nil after an error
	return key
}

// pbes2 returns the cipher of RFC 8018, appendix A.4; nil if it is not supported.
func (b *budget) pbes2(parameters []byte, password string) (block decrypter, iv []byte) {
	var scheme struct{ Derivation, Cipher pkix.AlgorithmIdentifier }
	if !unmarshal(parameters, &scheme) {
		return nil, nil
	}
	of, known := map[string]struct {
		keyLength int
		new       func(key []byte) (cipher.Block, error)
	}{
		"2.16.840.1.101.3.4.1.2":  {16, aes.NewCipher},
		"2.16.840.1.101.3.4.1.22": {24, aes.NewCipher},
		"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher},
		"1.2.840.113549.3.7":      {24, des.NewTripleDESCipher},
	}[scheme.Cipher.Algorithm.String()]
	if known {
		block, _ = of.new(b.pbkdf2Key(scheme.Derivation, password, of.keyLength)) // nil without a key
	}
	return block, scheme.Cipher.Parameters.Bytes
}

// pbes1 returns a cipher of RFC 7292, appendix C, or OpenSSL's former default; nil for others.
func (b *budget) pbes1(scheme pkix.AlgorithmIdentifier, password string, bmp []byte) (block decrypter, iv []byte) {
	var p struct {
		Salt       []byte
		Iterations int
	}
	const most = 3 * sha1.Size // two digests for a key of 3DES, and one for the IV
	if !unmarshal(scheme.Parameters.FullBytes, &p) || !b.spend(sha1.New, p.Iterations, most, 1) {
		return nil, nil
	}
	key := func(length int) []byte { return pkcs12Key(sha1.New, forKey, p.Salt, bmp, p.Iterations, length) }
	switch scheme.Algorithm.String() {
	case "1.2.840.113549.1.12.1.3":
		block, _ = des.NewTripleDESCipher(key(24)) //nolint:gosec // It only decrypts existing key files.
	case "1.2.840.113549.1.12.1.5":
		block = newRC2(key(16))
	case "1.2.840.113549.1.12.1.6":
		block = newRC2(key(5))
	case "1.2.840.113549.1.5.3": // RFC 8018, section 6.1
		sum := iterate(md5.New, append([]byte(password), p.Salt...), p.Iterations)
		block, _ = des.NewCipher(sum[:des.BlockSize]) //nolint:gosec // It only decrypts existing key files.
		return block, sum[des.BlockSize:]
	default:
		return nil, nil
	}
	return block, pkcs12Key(sha1.New, forIV, p.Salt, bmp, p.Iterations, des.BlockSize)
}

func bmpPassword(password string) (bmp []byte) {
	for _, unit := range utf16.Encode([]rune(password + "\x00")) {
		bmp = binary.BigEndian.AppendUint16(bmp, unit)
	}
	return bmp
}

// iterate returns the digest of the digest, and so on. It overwrites input.
func iterate(digest func() hash.Hash, input []byte, iterations int) []byte {
	h := digest()
	for range max(iterations, 1) {
		h.Reset()
		h.Write(input)
		input = h.Sum(input[:0])
	}
	return input
}

// The purposes of pkcs12Key.
const forKey, forIV, forMAC = 1, 2, 3

// pkcs12Key is the key derivation of RFC 7292, appendix B.2.
func pkcs12Key(digest func() hash.Hash, purpose byte, salt, password []byte, iterations, length int) []byte {
	v := digest().BlockSize()
	fill := func(b []byte) []byte {
		size := (len(b) + v - 1) / v * v
		return bytes.Repeat(b, size/max(len(b), 1)+1)[:size]
	}
	input := slices.Concat(fill(salt), fill(password))
	var key []byte
	for len(key) < length {
		sum := iterate(digest, slices.Concat(fill([]byte{purpose}), input), iterations)
		key = append(key, sum...)
		for part := range slices.Chunk(input, v) { // part += fill(sum) + 1
			for i, carry := v-1, 1; i >= 0; i-- {
				carry += int(part[i]) + int(sum[i%len(sum)])
				part[i] = byte(carry & 0xFF)
				carry >>= 8
			}
		}
	}
	return key[:length]
}
