// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package krb5 is the client side of Kerberos for SASL. It reads krb5.conf, keytabs and ticket caches, and contacts
// KDCs, in the same way as MIT Kerberos and Java.
//
// The package uses gokrb5 for messages and encryption, but not its client. That client tries KDCs one after the
// other without a context, insists on key versions, and misreads valid forms of krb5.conf.
package krb5

import (
	"context"
	"errors"
	"net"
	"strings"

	"tiergate/upstream/login/lockout"
)

// maxHosts bounds the tickets in memory. Further hosts cost a request to the KDC for each connection.
const maxHosts = 10_000

// Options say who logs in, and with which files.
type Options struct {
	// Principal may be empty with a Cache. Without a realm it has the default one.
	Principal string
	// Keytab has the principal's keys. If it is empty, the tickets in Cache are used.
	Keytab string
	// Cache is a ticket cache. Default: the file that KRB5CCNAME names, or the user's default cache.
	Cache string
	// Config is a krb5.conf. Default: the files that KRB5_CONFIG names, or /etc/krb5.conf.
	Config string
	// Realm replaces default_realm, and KDCs, hosts with colons between them, replace its KDCs.
	Realm, KDCs string
	// Service is the first part of the servers' principals.
	Service string
}

// Client keeps tickets, so that a connection needs no KDC while they last. It reads its files again
// for each login, so they can be replaced. It is safe for concurrent use.
type Client struct {
	options Options
	// turn is the lock for the fields below. It is a channel so that a context can end the wait.
	turn      chan struct{}
	transport transport
	session   *session
	tickets   map[string]*ticket // by host
}

// New reads the files, and does not contact a KDC.
func New(o Options) (_ *Client, err error) {
	c := &Client{options: o, turn: make(chan struct{}, 1), transport: transport{resolver: net.DefaultResolver}, tickets: map[string]*ticket{}}
	if c.session, err = newSession(o, &c.transport); err != nil {
		return nil, err
	}
	return c, nil
}

// Fingerprint identifies the keys or tickets that the files have now.
func (c *Client) Fingerprint() lockout.Fingerprint { return fingerprintOf(c.options) }

// Start begins an authentication at a host, and returns its first token. A silent KDC is waited for until ctx ends.
func (c *Client) Start(ctx context.Context, host string) (exchange *Exchange, token []byte, err error) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return nil, nil, errors.New("no response of the KDC")
	}
	err = guarded(func() error {
		t, err := c.ticket(ctx, strings.ToLower(strings.TrimSuffix(host, ".")))
		if err == nil {
			exchange, token, err = newExchange(t)
		}
		return err
	})
	if errors.Is(err, errDamaged) {
		err = errResponse
	}
	return exchange, token, err
}

// ticket returns a ticket for a host. It tries the current login first. If that fails, it tries a new login, and
// keeps the new one if it works.
func (c *Client) ticket(ctx context.Context, host string) (t *ticket, err error) {
	if t = c.tickets[host]; t.lasts() {
		return t, nil
	}
	if c.session.granting.lasts() {
		t, err = c.byAnyName(ctx, c.session, host)
	}
	if !c.session.granting.lasts() || err != nil && ctx.Err() == nil {
		var fresh *session
		if fresh, err = newSession(c.options, &c.transport); err == nil {
			t, err = c.byAnyName(ctx, fresh, host)
		}
		if err == nil {
			c.session = fresh
		}
	}
	if _, known := c.tickets[host]; err == nil && (known || len(c.tickets) < maxHosts) {
		c.tickets[host] = t
	}
	return t, err
}

// byAnyName gets a ticket for the host as it is dialed. If the KDC does not know that, it tries the
// full name of the host, which Java's clients use for an IP address and for a short name.
func (c *Client) byAnyName(ctx context.Context, s *session, host string) (*ticket, error) {
	t, err := s.ticketFor(ctx, c.options.Service, host)
	if isUnknownService(err) {
		if name := fullName(ctx, host); name != "" {
			return s.ticketFor(ctx, c.options.Service, name)
		}
	}
	return t, err
}

func fullName(ctx context.Context, host string) string {
	addresses, _ := net.DefaultResolver.LookupHost(ctx, host)
	if len(addresses) == 0 {
		return ""
	}
	names, _ := net.DefaultResolver.LookupAddr(ctx, addresses[0])
	if len(names) == 0 {
		return ""
	}
	name := strings.ToLower(strings.TrimSuffix(names[0], "."))
	if net.ParseIP(host) == nil && !strings.HasPrefix(name, host+".") {
		return ""
	}
	return name
}
