// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package redirect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

var (
	// ErrBlocked means that a redirected connection was dropped or rejected.
	ErrBlocked = errors.New("a redirected connection does not reach its port on loopback")
	// ErrDiverted means that another firewall rule has translated a connection.
	ErrDiverted = errors.New("a connection is not redirected, or has another source afterwards")
)

// Probe dials the destination of a listener as a redirected process would. It returns nil if the listener recognises
// that connection before ctx ends. The destination must have a route, and a goroutine must be calling Accept, but no
// user has to be redirected.
func (t *Table) Probe(ctx context.Context, l *Listener) error {
	arrived := make(chan *net.TCPConn, 1)
	var inode uint32
	defer func() {
		if _, waiting := l.probes.LoadAndDelete(inode); !waiting && arrived != nil && inode != 0 {
			reset(<-arrived) // the probe has arrived just now
		}
	}()
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return control(c, func(fd int) error {
			var stat unix.Stat_t
			if err := unix.Fstat(fd, &stat); err != nil {
				return err
			}
			inode = uint32(stat.Ino) //nolint:gosec // A socket's inode has 32 bits, as in inet_diag_msg.
			l.probes.Store(inode, arrived)
			return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PRIORITY, int(t.probe))
		})
	}}
	conn, err := dialer.DialTCP(ctx, "tcp", netip.AddrPort{}, l.to)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBlocked, err)
	}
	defer reset(conn)
	select {
	case c := <-arrived:
		arrived = nil
		reset(c)
		return nil
	case <-ctx.Done():
		return ErrDiverted
	}
}
