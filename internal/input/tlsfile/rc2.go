// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tlsfile

import (
	"encoding/binary"
	"encoding/hex"
	"math/bits"
)

// rc2 decrypts with the cipher of RFC 2268, which the standard library lacks. Bouncy Castle, OpenSSL 1
// and Java 8 encrypt the certificates of a store with it. It is the expanded key.
type rc2 [64]uint16

// rc2Table is the RFC's PITABLE.
var rc2Table, _ = hex.DecodeString("" +
	"d978f9c419ddb5ed28e9fd794aa0d89dc67e37832b76538e624c6488448bfba2179a59f587b34f1361456d8d09817d32bd8f40eb86b77b0bf09521225c6b4e82" +
	"54d66593ce60b21c7356c014a78cf1dc1275ca1f3bbee4d1423dd430a33cb6266fbf0eda4669075727f21d9bbc944303f811c7f690ef3ee706c3d52fc8661ed7" +
	"08e8eade8052eef784aa72ac354d6a2a961ad2715a1549744b9fd05e0418a4ecc2e0416e0f51cbcc2491af50a1f47039997c3a8523b8b47afc02365b25559731" +
	"2d5dfa98e38a92ae05df2910676cbac9d300e6cfe19ea82c6316013f58e289a90d38341bab33ffb0bb480c5fb9b1cd2ec5f3db47e5a59c770aa62068fe7fc1ad")

// newRC2 expands a key of which all bits are effective.
func newRC2(key []byte) *rc2 {
	var l [128]byte
	n := copy(l[:], key)
	for i := n; i < len(l); i++ {
		l[i] = rc2Table[l[i-1]+l[i-n]]
	}
	l[len(l)-n] = rc2Table[l[len(l)-n]]
	for i := len(l) - n - 1; i >= 0; i-- {
		l[i] = rc2Table[l[i+1]^l[i+n]]
	}
	var k rc2
	for i := range k {
		k[i] = binary.LittleEndian.Uint16(l[2*i:])
	}
	return &k
}

func (*rc2) BlockSize() int { return 8 }

func (k *rc2) Decrypt(dst, src []byte) {
	var r [4]uint16
	for i := range r {
		r[i] = binary.LittleEndian.Uint16(src[2*i:])
	}
	for round := 15; round >= 0; round-- {
		for i := 3; i >= 0; i-- {
			a := r[(i+3)%4]
			b := r[(i+2)%4]
			c := r[(i+1)%4]
			r[i] = bits.RotateLeft16(r[i], -[]int{1, 2, 3, 5}[i]) - k[4*round+i] - a&b - ^a&c
		}
		for i := 3; i >= 0 && (round == 11 || round == 5); i-- {
			r[i] -= k[r[(i+3)%4]&63]
		}
	}
	for i := range r {
		binary.LittleEndian.PutUint16(dst[2*i:], r[i])
	}
}
