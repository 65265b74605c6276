// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package redirect

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// maxRelayed bounds the connections of other processes to one destination.
	maxRelayed  = 256
	dialTimeout = 10 * time.Second
)

// Listener gets the redirected connections to one destination.
type Listener struct {
	net.Listener
	at, to  netip.AddrPort
	process func() *Process

	open    context.Context
	close   context.CancelFunc
	relayed chan struct{}
	// probes has a channel for the inode of each probe that is under way.
	probes   sync.Map
	admitted atomic.Int64
}

// Listen opens a port on loopback for a destination. process returns the process whose connections
// Accept returns, or nil.
func Listen(to netip.AddrPort, process func() *Process) (*Listener, error) {
	loopback := netip.IPv6Loopback()
	if to.Addr().Is4() {
		loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	config := net.ListenConfig{KeepAlive: -1, Control: keepAlive}
	config.SetMultipathTCP(false)
	socket, err := config.Listen(context.Background(), "tcp", netip.AddrPortFrom(loopback, 0).String())
	if err != nil {
		return nil, err
	}
	l := &Listener{Listener: socket, at: addrPort(socket.Addr()), to: to, process: process, relayed: make(chan struct{}, maxRelayed)}
	l.open, l.close = context.WithCancel(context.Background())
	return l, nil
}

// keepAlive makes the kernel probe every connection each second, including connections that a frozen process has not
// accepted. Without the probes, a peer that waits for a response would send no packet, and so could not be reset.
func keepAlive(_, _ string, c syscall.RawConn) error {
	return control(c, func(fd int) error {
		return errors.Join(
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1),
			unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, 1),
			unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, 1),
		)
	})
}

func addrPort(a net.Addr) netip.AddrPort {
	at := a.(*net.TCPAddr).AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port())
}

// admitted hides the concrete type of a connection, so that the caller does not change the keepalive.
type admitted struct{ *net.TCPConn }

// Accept returns the next connection of the process. Meanwhile it relays those of other processes,
// and resets those that were not dialed to the destination.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		accepted, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := accepted.(*net.TCPConn)
		sockets, _ := SocketsTo(l.to.Port()) // without the list, nobody is admitted
		peer, found := l.dialer(sockets, addrPort(c.RemoteAddr()))
		if !found {
			reset(c)
			continue
		}
		if arrived, ok := l.probes.LoadAndDelete(peer.Inode); ok {
			arrived.(chan *net.TCPConn) <- c
			continue
		}
		if p := l.process(); p != nil {
			if owned, _ := p.Owned(peer); len(owned) == 1 {
				l.admitted.Add(1)
				return admitted{c}, nil
			}
		}
		select {
		case l.relayed <- struct{}{}:
			go func() { l.relay(c); <-l.relayed }()
		default:
			reset(c)
		}
	}
}

// dialer returns the socket that has dialed the destination from an address.
func (l *Listener) dialer(sockets []Socket, from netip.AddrPort) (Socket, bool) {
	i := slices.IndexFunc(sockets, func(s Socket) bool { return s.Local == from && s.Remote == l.to })
	if i < 0 {
		return Socket{}, false
	}
	return sockets[i], true
}

// Admitted returns how many connections Accept has returned.
func (l *Listener) Admitted() int64 { return l.admitted.Load() }

// Dial connects to a destination directly.
func Dial(ctx context.Context, to netip.AddrPort) (*net.TCPConn, error) {
	dialer := net.Dialer{Timeout: dialTimeout, Control: Exempt}
	return dialer.DialTCP(ctx, "tcp", netip.AddrPort{}, to)
}

// Close also resets the connections that are relayed.
func (l *Listener) Close() error {
	l.close()
	return l.Listener.Close()
}

func (l *Listener) relay(client *net.TCPConn) {
	server, err := Dial(l.open, l.to)
	if err != nil {
		reset(client)
		return
	}
	abort := func() { reset(client); reset(server) }
	defer context.AfterFunc(l.open, abort)()
	var both sync.WaitGroup
	for from, to := range map[*net.TCPConn]*net.TCPConn{client: server, server: client} {
		both.Go(func() {
			if _, err := io.Copy(to, from); err != nil || to.CloseWrite() != nil {
				abort()
			}
		})
	}
	both.Wait()
	_ = client.Close()
	_ = server.Close()
}

func reset(c *net.TCPConn) {
	_ = c.SetLinger(0)
	_ = c.Close()
}
