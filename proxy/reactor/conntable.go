// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

// connTable finds a connection by its descriptor. The kernel hands out the lowest free descriptor, so a slice stays
// small, and saves the hashing of a map at each event. The zero value is empty.
type connTable struct {
	byDescriptor []*Conn
	count        int
}

// get returns nil if no connection has the descriptor.
func (t *connTable) get(fd int) *Conn {
	if fd >= len(t.byDescriptor) {
		return nil
	}
	return t.byDescriptor[fd]
}

func (t *connTable) add(c *Conn) {
	if missing := c.fd + 1 - len(t.byDescriptor); missing > 0 {
		t.byDescriptor = append(t.byDescriptor, make([]*Conn, missing)...)
	}
	t.byDescriptor[c.fd] = c
	t.count++
}

// remove does nothing for a connection that was never added.
func (t *connTable) remove(c *Conn) {
	if t.get(c.fd) == c {
		t.byDescriptor[c.fd] = nil
		t.count--
	}
}
