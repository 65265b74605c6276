// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/internal/tcp"
)

const (
	// fallbackDelay is how long an attempt may run before the next address is tried in parallel, as in RFC 8305
	// (Happy Eyeballs), which advises 250 ms or more. So a dead first server costs this delay, not a whole
	// DialTimeout.
	fallbackDelay = 300 * time.Millisecond
	// lookupTimeout bounds one lookup of a name. The system's resolver tries its second name
	// server after 5 s (resolv.conf, timeout).
	lookupTimeout = 7 * time.Second
	// maxAddresses of one name are tried; more in a DNS response are a mistake or a trick.
	maxAddresses = 16
)

// dialer opens connections to addresses, and remembers which ones fail. It knows nothing of
// node ids. Safe for concurrent use.
type dialer struct {
	opts       *Options
	now        func() time.Time
	dials      *prometheus.CounterVec
	failed     *failures
	prefer     preference
	selfDialed noted                     // addresses that Options.Own refused
	reachedAt  atomic.Pointer[time.Time] // when a broker was last reached
}

// reached notes that a broker has accepted a connection, or has responded.
func (d *dialer) reached() {
	now := d.now()
	d.reachedAt.Store(&now)
}

// dial opens a connection to an address, counts it and remembers a failure.
func (d *dialer) dial(ctx context.Context, address string, target dialTarget) (net.Conn, error) {
	host, port, err := splitAddress(address)
	if err != nil {
		return nil, fmt.Errorf("dial %w", err)
	}
	conn, result, err := d.failed.guard(ctx, address, func() (net.Conn, error) {
		return d.dialHost(ctx, host, port, d.opts.Own)
	})
	d.dials.WithLabelValues(string(target), string(result)).Inc()
	if err != nil {
		return nil, err
	}
	if d.opts.TLS == nil {
		d.reached() // with TLS, a port that takes connections is no broker yet
	}
	return conn, nil
}

// dialHost resolves host and tries its addresses.
func (d *dialer) dialHost(ctx context.Context, host string, port uint16, own Own) (net.Conn, error) {
	address := net.JoinHostPort(host, strconv.Itoa(int(port)))
	ips, err := d.lookup(ctx, host)
	if err != nil {
		return nil, &dialError{address: address, tried: []attempt{{address, err}}}
	}
	addresses := make([]string, len(ips))
	for i, ip := range ips {
		addresses[i] = netip.AddrPortFrom(ip, port).String()
	}
	addresses = d.prefer.order(addresses)
	conn, winner, errs := race(ctx, len(addresses), func(ctx context.Context, i int) (net.Conn, error) {
		conn, err := d.dialResolved(ctx, host, addresses[i], own)
		if errors.As(err, new(ownAddressError)) && d.selfDialed.first(address) {
			d.opts.Logger.Warn("a broker's address is one that tiergate itself listens on: "+
				"it is not dialed, since that would lead back to tiergate without end; "+
				"correct the brokers' advertised.listeners, or upstream.bootstrap_servers", "address", address, "resolved", addresses[i])
		}
		return conn, err
	})
	if conn != nil {
		d.prefer.reached(addresses, winner)
		if broker, ok := conn.(*brokerConn); ok {
			broker.ip = netip.MustParseAddrPort(addresses[winner]).Addr()
			broker.otherIPs = len(addresses) > 1
		}
		return conn, nil
	}
	failed := &dialError{address: address}
	for i, err := range errs {
		if err != nil { // nil: ctx ended before its turn
			failed.tried = append(failed.tried, attempt{addresses[i], err})
		}
	}
	return nil, failed
}

// dialResolved opens a connection to one address that host has, or to the broker behind it
// where the address is this process's own.
func (d *dialer) dialResolved(ctx context.Context, host, address string, own Own) (net.Conn, error) {
	switch route, is := own(netip.MustParseAddrPort(address)); {
	case is && route == "":
		return nil, ownAddressError{}
	case is:
		host, port, err := splitAddress(route)
		if err != nil {
			return nil, err
		}
		return d.dialHost(ctx, host, port, own.withoutRoutes)
	}
	// Package net sets TCP_NODELAY by default.
	tcpDialer := net.Dialer{Control: d.opts.Control, Timeout: d.opts.DialTimeout, KeepAliveConfig: tcp.KeepAlive()}
	conn, err := tcpDialer.DialContext(ctx, "tcp", address)
	if socket, ok := conn.(*net.TCPConn); ok {
		return &brokerConn{TCPConn: socket, serverName: host}, nil
	}
	return conn, err
}

// lookup returns at least one and at most maxAddresses addresses, or an error.
func (d *dialer) lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	ips, err := d.opts.LookupHost(ctx, host)
	if err != nil {
		return nil, err
	}
	if len(ips) == 0 {
		return nil, &net.DNSError{Err: "no addresses", Name: host, IsNotFound: true}
	}
	found := make([]netip.Addr, 0, min(len(ips), maxAddresses))
	for _, ip := range ips[:cap(found)] {
		found = append(found, ip.Unmap())
	}
	return found, nil
}

// race runs attempts 0 to n-1 until one of them, the winner, returns a connection. It then cancels the others. The
// next attempt begins when an attempt fails, or fallbackDelay after the previous one began. If no attempt succeeds,
// errs has the error of each, or nil for an attempt that never began because ctx had ended.
func race(ctx context.Context, n int, try func(ctx context.Context, i int) (net.Conn, error)) (conn net.Conn, winner int, errs []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type outcome struct {
		i    int
		conn net.Conn
		err  error
	}
	outcomes := make(chan outcome, n) // room for all: a late attempt does not block
	began, ended := 0, 0
	begin := func() {
		i := began
		began++
		go func() {
			conn, err := try(ctx, i)
			outcomes <- outcome{i, conn, err}
		}()
	}
	begin()
	timer := time.NewTimer(fallbackDelay)
	defer timer.Stop()
	errs = make([]error, n)
	for ended < began {
		select {
		case o := <-outcomes:
			ended++
			if o.err == nil {
				go func() { // called off, yet one may have won too
					for range began - ended {
						if late := <-outcomes; late.err == nil {
							_ = late.conn.Close()
						}
					}
				}()
				return o.conn, o.i, nil
			}
			errs[o.i] = o.err
		case <-timer.C:
		}
		if began < n && ctx.Err() == nil {
			begin()
			timer.Reset(fallbackDelay)
		}
	}
	return nil, -1, errs
}
