// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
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
	// maxDeferrals is how often the next attempt waits for another fallbackDelay because the route is only busy. A load
	// balancer with a dead backend looks busy too: it accepts most connections, and drops the others.
	maxDeferrals = 2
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
	dials      *prometheus.CounterVec
	health     *healthTable
	selfDialed noted // addresses that Options.Own refused
	// contacts grows with each response or TLS alert to tiergate's own clients.
	contacts atomic.Uint64
}

// dial opens a connection to an address, counts it and remembers a failure.
func (d *dialer) dial(ctx context.Context, address string, target dialTarget) (net.Conn, error) {
	if _, _, err := splitAddress(address); err != nil {
		return nil, fmt.Errorf("dial %w", err)
	}
	conn, result, err := d.health.guard(ctx, address, func() (net.Conn, error) {
		return d.dialHost(ctx, address, d.opts.Own)
	})
	d.dials.WithLabelValues(string(target), string(result)).Inc()
	return conn, err
}

// dialHost resolves an address and tries the results.
func (d *dialer) dialHost(ctx context.Context, address string, own Own) (net.Conn, error) {
	resolved, err := d.resolve(ctx, address)
	if err != nil {
		return nil, failedAt(address, err)
	}
	ways := make([]route, len(resolved))
	for i, at := range resolved {
		ways[i] = route{address: address, at: at}
	}
	ways = d.health.order(ways)
	conn, winner, errs := race(ctx, ways, d.health.accepting, func(ctx context.Context, i int) (net.Conn, error) {
		conn, err := d.dialResolved(ctx, ways[i], own)
		if errors.As(err, new(ownAddressError)) && d.selfDialed.first(address) {
			d.opts.Logger.Warn("a broker's address is one that tiergate itself listens on: "+
				"it is not dialed, since that would lead back to tiergate without end; "+
				"correct the brokers' advertised.listeners, or upstream.bootstrap_servers", "address", address, "resolved", ways[i].at.String())
		}
		return conn, err
	})
	if conn != nil {
		d.health.tryLast(ways[:winner]...)
		return conn, nil
	}
	failed := &dialError{address: address}
	for i, err := range errs {
		if err != nil { // nil: ctx ended before its turn
			failed.tried = append(failed.tried, attempt{ways[i].at.String(), err})
		}
	}
	return nil, failed
}

// dialResolved opens a connection to one resolved address, or to the broker behind it
// where the address is this process's own.
func (d *dialer) dialResolved(ctx context.Context, way route, own Own) (net.Conn, error) {
	switch behind, is := own(way.at); {
	case is && behind == "":
		return nil, ownAddressError{}
	case is:
		conn, err := d.dialHost(ctx, behind, own.withoutRoutes)
		if err == nil {
			conn.(*brokerConn).route = way
		}
		return conn, err
	}
	conn, err := d.opts.dial(ctx, way.at)
	if err != nil {
		return nil, err
	}
	d.health.update(way, func(h *health, now time.Time) { h.accepted = now })
	host, _, _ := net.SplitHostPort(way.address) // It has been resolved.
	return &brokerConn{socket: conn, serverName: host, route: way}, nil
}

// dialTCP is the default of Options.dial.
func (o Options) dialTCP(ctx context.Context, at netip.AddrPort) (socket, error) {
	// Package net sets TCP_NODELAY by default.
	dialer := net.Dialer{Control: o.Control, Timeout: o.DialTimeout, KeepAliveConfig: tcp.KeepAlive()}
	conn, err := dialer.DialTCP(ctx, "tcp", netip.AddrPort{}, at)
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// resolve returns where an address leads, by Options.ConnectTo and Options.LookupHost.
func (d *dialer) resolve(ctx context.Context, address string) ([]netip.AddrPort, error) {
	host, port, err := splitAddress(d.opts.ConnectTo(address))
	if err != nil {
		return nil, err
	}
	ips, err := d.lookup(ctx, host)
	resolved := make([]netip.AddrPort, len(ips))
	for i, ip := range ips {
		resolved[i] = netip.AddrPortFrom(ip, port)
	}
	return resolved, err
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

// race tries the routes in order until one of them, the winner, returns a connection. It then cancels the others. The
// next attempt begins when an attempt fails, or fallbackDelay after the previous one began. If that route is only
// busy, the next attempt is deferred up to maxDeferrals times. If no attempt succeeds, errs has the error of each, or
// nil for an attempt that never began because ctx had ended.
func race(
	ctx context.Context, ways []route, busy func(route) bool, try func(ctx context.Context, i int) (net.Conn, error),
) (conn net.Conn, winner int, errs []error) {
	n := len(ways)
	if n == 1 { // A further goroutine and a timer would cost each new session a twentieth more.
		conn, err := try(ctx, 0)
		if err != nil {
			return nil, -1, []error{err}
		}
		return conn, 0, []error{nil}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type outcome struct {
		i    int
		conn net.Conn
		err  error
	}
	outcomes := make(chan outcome, n) // room for all: a late attempt does not block
	var began, ended, deferrals int
	begin := func() {
		i := began
		began++
		deferrals = 0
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
						if late := <-outcomes; late.conn != nil {
							_ = late.conn.Close()
						}
					}
				}()
				return o.conn, o.i, nil
			}
			errs[o.i] = o.err
		case <-timer.C:
			if began < n && deferrals < maxDeferrals && busy(ways[began-1]) {
				deferrals++
				timer.Reset(fallbackDelay)
				continue
			}
		}
		if began < n && ctx.Err() == nil {
			begin()
			timer.Reset(fallbackDelay)
		}
	}
	return nil, -1, errs
}
