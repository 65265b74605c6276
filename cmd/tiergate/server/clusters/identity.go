// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clusters

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/proxy/identity"
	"tiergate/upstream"
)

// identitiesAtOnce bounds the concurrent connections of CheckIdentities.
const identitiesAtOnce = 8

// IdentityCheck is whether a broker accepts the certificate that sessions of a subject get.
type IdentityCheck struct {
	Subject string
	Broker  upstream.Capability
	Err     error
}

// CheckIdentities connects to brokers as sessions do: with each supplied certificate, and with an issued certificate
// for each pattern. The first certificate of each CA is tried on all brokers, and the others only on the first broker.
// Only ApiVersions is sent. Without client_identity, the result is empty.
func (s *Set) CheckIdentities(ctx context.Context, c *Cluster, brokers []upstream.Capability) []IdentityCheck {
	forwarder := s.TLS.Identities(c.Name)
	if forwarder == nil || len(brokers) == 0 {
		return nil
	}
	var checks []IdentityCheck
	var pairs []*tls.Certificate
	var authorities []string
	for _, subject := range forwarder.Examples() {
		pair, err := forwarder.Certificate(subject)
		at := brokers[:1]
		if err == nil && !slices.Contains(authorities, string(pair.Leaf.RawIssuer)) {
			authorities = append(authorities, string(pair.Leaf.RawIssuer))
			at = brokers
		}
		for _, broker := range at {
			checks = append(checks, IdentityCheck{subject.Label(), broker, err})
			pairs = append(pairs, pair)
		}
	}
	var connections errgroup.Group
	connections.SetLimit(identitiesAtOnce)
	for i := range checks {
		if checks[i].Err == nil {
			connections.Go(func() error {
				checks[i].Err = s.connectAs(ctx, c, checks[i].Broker.Address(), pairs[i])
				return nil
			})
		}
	}
	_ = connections.Wait() // none of the goroutines returns an error
	return checks
}

// connectAs returns nil if a broker responds on a connection with this certificate.
func (s *Set) connectAs(ctx context.Context, c *Cluster, address string, pair *tls.Certificate) error {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(s.Config.Limits.DialTimeout+s.Config.Limits.HandshakeTimeout))
	defer cancel()
	conn, err := c.Brokers.DialAddress(ctx, address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	if _, err := conn.Write(localHeader(c.Upstream.SendProxyProtocol)); err != nil {
		return err
	}
	config, presented := identity.Present(s.TLS.Broker(c.Name)(conn.(upstream.Conn).ServerName()), pair)
	var trusted [][]byte
	present := config.GetClientCertificate
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		trusted = request.AcceptableCAs
		return present(request)
	}
	secured := tls.Client(conn, config)
	if err = secured.HandshakeContext(ctx); err == nil {
		// In TLS 1.3 only a read shows that the broker refuses the certificate. A failed write would hide its alert.
		formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("tiergate"))
		_, _ = secured.Write(formatter.AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1))
		_, err = io.ReadFull(secured, make([]byte, 1))
	}
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("no response: %w", ctx.Err())
	}
	if err != nil && presented() != nil { // before the certificate was sent
		return fmt.Errorf("TLS handshake: %w", ExplainTLS(err))
	}
	if err != nil {
		return fmt.Errorf("the broker refuses the certificate from '%s' (%w): %s",
			pair.Leaf.Issuer, err, identity.WhyRefused(pair, trusted))
	}
	return presented()
}
