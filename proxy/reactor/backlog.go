// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

// backlog holds bytes that wait to be written, oldest first. The zero value is empty, and an empty backlog keeps no
// memory.
type backlog struct {
	bytes []byte
	// done is the number of bytes that have been written.
	done int
}

// len returns how many bytes wait.
func (b *backlog) len() int { return len(b.bytes) - b.done }

// memory returns how many bytes are allocated, written ones included.
func (b *backlog) memory() int { return cap(b.bytes) }

// front returns the bytes that wait.
func (b *backlog) front() []byte { return b.bytes[b.done:] }

// drop removes the first n waiting bytes.
func (b *backlog) drop(n int) {
	if b.done += n; b.done == len(b.bytes) {
		*b = backlog{}
	}
}

// add appends a copy of p.
func (b *backlog) add(p []byte) {
	if b.done > 0 && len(b.bytes)+len(p) > cap(b.bytes) {
		// The slice must grow anyway, so leave the written bytes behind.
		b.bytes, b.done = append([]byte(nil), b.bytes[b.done:]...), 0
	}
	b.bytes = append(b.bytes, p...)
}

// give appends p and takes ownership of it, which saves a copy if the backlog is empty.
func (b *backlog) give(p []byte) {
	if b.len() > 0 {
		b.add(p)
		return
	}
	b.bytes, b.done = p, 0
}
