// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package login defines how tiergate's own Kafka clients connect and authenticate: with or without TLS, and with
// one of the SASL mechanisms. The service client, `tiergate check`, `tiergate offsets` and the load test use it.
// The package reads the properties files of Kafka's Java clients, and explains why a broker refused a client.
//
// The clients that connect through the proxy do not use this package. Their authentication passes through to the
// broker.
package login

import (
	"github.com/twmb/franz-go/pkg/kgo"
)

// Login is how a client connects. The zero value is plaintext without SASL.
type Login struct {
	TLS  *TLS  // nil: plaintext
	SASL *SASL // nil: none
}

// Options returns the options of a client. SASL is checked here: an error names what is
// missing.
func (l Login) Options() ([]kgo.Opt, error) {
	var opts []kgo.Opt
	if l.TLS != nil {
		opts = append(opts, kgo.DialTLSConfig(l.TLS.Config()))
	}
	if l.SASL != nil {
		mechanism, err := l.SASL.Authenticator()
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.SASL(mechanism))
	}
	return opts, nil
}
