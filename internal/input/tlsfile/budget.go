// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tlsfile

import (
	"errors"
	"hash"
)

const (
	// maxHashes limits all key derivations of one file to a few seconds of work, counted in blocks of 64 bytes. A store
	// written by keytool needs 50,000 blocks, and a store with 600,000 iterations needs 3 million.
	maxHashes = 20_000_000
	// maxKeySize bounds a private key in DER. One of RSA with 16,384 bits has 9 KiB.
	maxKeySize = 16 << 10
)

var errBudget = errors.New("needs too many iterations to derive its keys; want fewer, at most 10 million in the whole file " +
	"(openssl has -iter; keytool uses 10,000)")

// budget is the work that one file has caused.
type budget struct {
	hashes int64
	// dryRun makes spend count a derivation and then refuse it, so that no time is spent.
	dryRun bool
}

// covers reports whether the derivations of open fit into what is left. It derives no key: a file
// that states too many iterations is refused at once, and not after seconds of work.
func (b *budget) covers(open func(dry *budget)) bool {
	dry := &budget{hashes: b.hashes, dryRun: true}
	open(dry)
	return dry.hashes <= maxHashes
}

// spend reports whether a key of some length may be derived. Each iteration hashes so many times.
func (b *budget) spend(digest func() hash.Hash, iterations, length, times int) bool {
	h := digest()
	blocks := (length + h.Size() - 1) / h.Size() * h.BlockSize() / 64
	b.hashes += int64(min(max(iterations, 1), maxHashes+1)) * int64(max(blocks, 1)*times)
	return b.hashes <= maxHashes && !b.dryRun
}

// or returns err. If the exhausted budget caused the failure, it returns an error that says so instead.
func (b *budget) or(err error) error {
	if b.hashes > maxHashes {
		return errBudget
	}
	return err
}
