// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"errors"
	"fmt"
	"net"
	"syscall"

	"tiergate/cmd/tiergate/server/listeners"
)

// needsRestart returns an error if an address cannot be bound while the running process listens on held.
// Neither a reload nor an upgrade can move a port between one interface and all, since both bind before they release.
func needsRestart(address, held string) error {
	want, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil
	}
	has, err := net.ResolveTCPAddr("tcp", held)
	if err != nil || !overlap(want, has) {
		return nil
	}
	return fmt.Errorf("cannot listen on %s while the running tiergate listens on %s: "+
		"neither a reload nor an upgrade can make this change, so restart tiergate", address, held)
}

func overlap(a, b *net.TCPAddr) bool {
	everywhere := func(ip net.IP) bool { return ip == nil || ip.IsUnspecified() }
	return a.Port == b.Port && (a.IP.Equal(b.IP) || everywhere(a.IP) || everywhere(b.IP))
}

// explainListen is listeners.ExplainListen, but does not blame others for a port that the running process holds.
func explainListen(err error, held []net.Listener) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Addr != nil && errors.Is(err, syscall.EADDRINUSE) {
		for _, socket := range held {
			if restart := needsRestart(op.Addr.String(), socket.Addr().String()); restart != nil {
				return restart
			}
		}
	}
	return listeners.ExplainListen(err)
}
