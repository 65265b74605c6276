// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"tiergate/cmd/tiergate/broker/brokerfile"
	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/internal/program"
	"tiergate/proxy"
	"tiergate/upstream/login"
)

// expiryMargin is how long before a certificate expires tiergate stops using it.
const expiryMargin = 10 * time.Second

// keys are one reading of the TLS files.
type keys struct {
	// own is the broker's, and client that of tiergate's own client; nil: plaintext.
	own, client *login.TLS
	leaders     certificates
	// names are for errors.
	names login.Names
}

// keyring has the latest keys. A broker can reload a key store that is renewed in place, so tiergate does too.
type keyring struct {
	atomic.Pointer[keys]
	options *Options
	broker  *brokerfile.Broker
	// stamp is that of the files at the last reading.
	stamp string
}

func newKeyring(o *Options, b *brokerfile.Broker, leaders certificates) *keyring {
	r := &keyring{options: o, broker: b}
	r.Store(&keys{own: b.TLS, client: b.Client.TLS, leaders: leaders, names: b.Names})
	r.stamp = r.stampNow()
	return r
}

// stampNow changes when a file is written or replaced.
func (r *keyring) stampNow() string {
	o, k := r.options, r.Load()
	files := slices.Concat([]string{o.File, o.IssuerCert, o.IssuerKey, o.TLSCA, o.TLSCert, o.TLSKey}, o.LeaderCert, o.LeaderKey)
	for _, t := range []*login.TLS{k.own, k.client} {
		if t != nil {
			files = append(files, t.CAFile, t.CertFile, t.KeyFile)
		}
	}
	var stamp strings.Builder
	for _, file := range files {
		if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
			fmt.Fprintln(&stamp, file, info.Size(), info.ModTime().UnixNano())
		}
	}
	return stamp.String()
}

// renew reads the files again if one has changed, and reports whether it has. What cannot be read stays as it is.
// One goroutine at a time may call it.
func (r *keyring) renew(ctx context.Context) (bool, error) {
	o, next, stamp := r.options, *r.Load(), r.stampNow()
	if next.own == nil || stamp == r.stamp {
		return false, nil
	}
	r.stamp = stamp
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var leadersErr error
	if o.Broker.BrokerPID == 0 { // else the files of the flags are out of reach by now
		var leaders certificates
		if leaders, leadersErr = o.readLeaders(ctx); leadersErr == nil {
			next.leaders = leaders
		}
	}
	b, err := program.Read(ctx, r.broker.Again)
	if err == nil && b.TLS != nil {
		next.own, next.client = b.TLS, cmp.Or(b.Client.TLS, next.client)
	}
	r.Store(&next)
	return true, errors.Join(leadersErr, err)
}

// secure gives an endpoint its TLS, and returns when the first of its certificates expires. A handshake over conn
// shows whether the leader wants the broker's key. If so, a session gets it only after a handshake with that same
// subject; if not, none does.
func (k *keys) secure(ctx context.Context, e *proxy.Endpoint, conn net.Conn, host string) (expires time.Time, err error) {
	own := k.own
	anonymous := func(name string) *tls.Config {
		c := own.ConfigFor(name)
		c.Certificates, c.GetClientCertificate = nil, nil
		return c
	}
	var key *tls.Certificate
	probe := anonymous(host)
	probe.GetClientCertificate = func(request *tls.CertificateRequestInfo) (chosen *tls.Certificate, err error) {
		if choose := own.Config().GetClientCertificate; choose != nil {
			chosen, err = choose(request)
		} else if own.Certificate != nil && request.SupportsCertificate(own.Certificate) == nil {
			chosen = own.Certificate
		}
		if chosen == nil || len(chosen.Certificate) == 0 {
			return &tls.Certificate{}, err
		}
		key = chosen
		return key, nil
	}
	if err := tls.Client(conn, probe).HandshakeContext(ctx); err != nil {
		return expires, fmt.Errorf("TLS handshake: %w", clusters.ExplainTLSAs(k.names)(err))
	}
	shown, err := k.leaders.forHost(own, host)
	if err != nil {
		return expires, err
	}
	front := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{*shown}, SessionTicketsDisabled: true}
	expires = shown.Leaf.NotAfter
	if key != nil {
		front.ClientAuth, front.ClientCAs = tls.RequireAndVerifyClientCert, probe.RootCAs
		e.Identities, err = onlyFor(key, probe.RootCAs)
		if key.Leaf.NotAfter.Before(expires) {
			expires = key.Leaf.NotAfter
		}
	}
	e.TLS, e.BrokerTLS = func() *tls.Config { return front }, anonymous
	return expires, cmp.Or(err, checkExpiry(expires))
}

// checkExpiry returns an error for a certificate that is about to expire. The zero time never does.
func checkExpiry(expires time.Time) error {
	if expires.IsZero() || time.Until(expires) > expiryMargin {
		return nil
	}
	return fmt.Errorf("a certificate that tiergate uses in the broker's or a leader's place expires at %s, and its file has no newer one",
		expires.UTC().Format(time.RFC3339))
}
