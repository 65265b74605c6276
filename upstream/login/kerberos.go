// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/sasl"

	"tiergate/upstream/login/internal/krb5"
)

// Kerberos is where GSSAPI gets its tickets.
type Kerberos struct {
	// Keytab has the keys of SASL.Username. It is read for every login, so it can be replaced. If it is empty, the
	// tickets in Cache are used, which kinit renews.
	Keytab string
	// Cache is a file with tickets. Default: the file that KRB5CCNAME names, or the user's default cache.
	Cache string
	// Service is the first part of the brokers' principals. Default: kafka.
	Service string
	// Config is a krb5.conf. Default: the files that KRB5_CONFIG names, or /etc/krb5.conf.
	Config string
	// Realm and KDCs are Java's java.security.krb5.realm and java.security.krb5.kdc. If they are set, they replace
	// the default realm of Config and its KDCs.
	Realm, KDCs string
}

// gssapi is a sasl.Mechanism.
type gssapi struct {
	client  *krb5.Client
	service string
}

// noPassword is SASL.Password with GSSAPI.
func noPassword() (string, error) { return "", errors.New("GSSAPI has a keytab, and no password") }

// newGSSAPI reads the files, and does not contact the KDC.
func newGSSAPI(principal string, k *Kerberos) (sasl.Mechanism, error) {
	k = cmp.Or(k, &Kerberos{})
	service := cmp.Or(k.Service, "kafka")
	client, err := krb5.New(krb5.Options{
		Principal: principal, Keytab: k.Keytab, Cache: k.Cache, Config: k.Config, Realm: k.Realm, KDCs: k.KDCs, Service: service,
	})
	if err != nil {
		return nil, err
	}
	return gssapi{client, service}, nil
}

func (gssapi) Name() string { return string(GSSAPI) }

// Authenticate returns when ctx ends, or after tokenTimeout.
func (g gssapi) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	exchange, token, err := g.client.Start(ctx, host)
	if err != nil {
		return nil, nil, fmt.Errorf("no Kerberos ticket for %s at %s: %w", g.service, address, err)
	}
	return exchange, token, nil
}
