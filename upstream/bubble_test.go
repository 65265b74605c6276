// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kfake"

	"tiergate/test/kit/reserved"
)

// network connects a test's clusters and clients in memory. The clock of synctest stands still while a goroutine waits
// for a real socket, so tests that wait for timers use this network.
type network struct {
	t *testing.T
	kfake.VirtualNetwork
}

// inBubble runs a test under synctest, where timers expire as soon as nothing else can happen.
func inBubble(t *testing.T, test func(*testing.T, *network)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, &network{t: t}) })
}

// kafka is newKafka on this network.
func (n *network) kafka(opts ...kfake.Opt) *kafka {
	n.t.Helper()
	return newKafka(n.t, append([]kfake.Opt{kfake.ListenFn(n.listen)}, opts...)...)
}

// options makes a Cluster or a CommandClient dial on this network.
func (n *network) options(opts Options) Options {
	opts.dial = n.dial
	return opts
}

func (n *network) listen(_, address string) (net.Listener, error) {
	at := netip.MustParseAddrPort(address)
	if at.Port() == 0 {
		at = netip.MustParseAddrPort(reserved.Address(n.t))
	}
	l, err := n.Listen("tcp", at.String())
	return pipeListener{l, net.TCPAddrFromAddrPort(at)}, err
}

func (n *network) dial(ctx context.Context, at netip.AddrPort) (socket, error) {
	conn, err := n.DialContext(ctx, "tcp", at.String())
	if err == nil {
		return pipeConn{conn, net.TCPAddrFromAddrPort(at)}, nil
	}
	if ctx.Err() == nil {
		err = os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
}

// pipeListener has an IP address. kfake's own listener has the name localhost, which would go to the resolver.
type pipeListener struct {
	net.Listener
	address net.Addr
}

func (l pipeListener) Addr() net.Addr { return l.address }

// pipeConn is a socket without a descriptor.
type pipeConn struct {
	net.Conn
	remote net.Addr
}

func (p pipeConn) RemoteAddr() net.Addr                { return p.remote }
func (pipeConn) SyscallConn() (syscall.RawConn, error) { return nil, errors.ErrUnsupported }
func (pipeConn) SetLinger(int) error                   { return errors.ErrUnsupported }
