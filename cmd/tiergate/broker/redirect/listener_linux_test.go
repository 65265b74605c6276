// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package redirect

import (
	"net/netip"
	"testing"
)

// Two sockets can have one source address if their destinations differ.
func TestOnlyASocketToTheDestinationIsTheDialer(t *testing.T) {
	at := netip.MustParseAddrPort
	l, from := &Listener{to: at("192.0.2.1:9092")}, at("192.0.2.3:40000")
	others := []Socket{{Local: from, Remote: at("192.0.2.2:9092"), Inode: 1}, {Local: at("192.0.2.3:40001"), Remote: l.to, Inode: 2}}
	if s, found := l.dialer(others, from); found {
		t.Errorf("got %+v, want none", s)
	}
	if s, _ := l.dialer(append(others, Socket{Local: from, Remote: l.to, Inode: 3}), from); s.Inode != 3 {
		t.Errorf("got %+v, want the inode 3", s)
	}
}
