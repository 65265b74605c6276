// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"crypto/tls"

	"github.com/twmb/franz-go/pkg/sasl"

	"tiergate/loadtest/kafka"
)

// access has what a client needs to connect: the bootstrap addresses, TLS and SASL.
type access struct {
	bootstrap []string
	tls       *tls.Config    // nil: plaintext
	sasl      sasl.Mechanism // nil: none
}

// access returns the settings for direct connections to the brokers.
func (c *cluster) access() access { return access{c.bootstrap, c.tls, c.sasl} }

// access returns the settings for connections through the target. A tiergate that the run starts has plaintext
// listeners, and passes SASL through.
func (t *target) access() access {
	a := access{t.bootstrap, t.cluster.tls, t.cluster.sasl}
	if t.spec.Kind == TargetTiergate {
		a.tls = nil
	}
	return a
}

// dial opens a raw connection.
func (a access) dial(ctx context.Context, address string) (*kafka.Conn, error) {
	conn, err := kafka.DialTLS(ctx, address, clientID, a.tls)
	if err != nil || a.sasl == nil {
		return conn, err
	}
	if _, err = conn.Authenticate(ctx, kafka.SASLHandshakeV1, a.sasl); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}
