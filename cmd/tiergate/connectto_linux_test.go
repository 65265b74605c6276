// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"tiergate/internal/program"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
)

// dropping returns an address that neither accepts nor refuses. Linux drops a SYN while the accept queue is full.
func dropping(t *testing.T) net.Addr {
	t.Helper()
	ln, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.MustParseAddrPort(reserved.Address(t))))
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, func() { ln.Close() })
	raw, err := ln.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	raw.Control(func(fd uintptr) { err = unix.Listen(int(fd), 0) })
	if err != nil {
		t.Fatal(err)
	}
	filler, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, func() { filler.Close() })
	return ln.Addr()
}

// The command's time ends before the dial does. init finds the failed dial in the same way, but takes 10 s.
func TestAdvertisedAddressDropsPackets(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	advertised := dropping(t)
	reached := forwarded(t, advertised)
	remedy := fmt.Sprintf("add --connect-to %v=HOST:PORT", advertised)
	text := wantCommand(t, program.ExitIncomplete, remedy, "offsets", "-b", reached, "--timeout", "4s")
	text += watchUntil(t, fmt.Sprintf("no response within --timeout\n%v: this advertised address cannot be reached", advertised),
		"-b", reached, "--timeout", "1s")
	if strings.Contains(text, "context deadline exceeded") {
		t.Errorf("a timeout is not put into words:\n%s", text)
	}
}
