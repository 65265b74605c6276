// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clusters

import (
	"fmt"

	"tiergate/config"
	"tiergate/internal/input/parse"
	"tiergate/upstream/login"
)

// tokenTLS returns login.SASL.TokenTLS for a block token_endpoint_tls, which may be nil. The files are read for every
// token, so renewed ones need no reload.
func tokenTLS(of *config.TokenEndpointTLS) func() (*login.TLS, error) {
	if of == nil {
		return nil
	}
	return func() (*login.TLS, error) {
		t := &login.TLS{CipherSuites: parse.List(string(of.CipherSuites))}
		if of.CAFile != "" {
			cas, err := of.ReadAuthorities(of.CAFile, nil)
			if err != nil {
				return nil, fmt.Errorf("token_endpoint_tls.ca_file: %w", err)
			}
			t.CAs = cas
		}
		if of.CertFile != "" {
			keys, err := of.ReadKeys(config.KeyPair{CertFile: of.CertFile, KeyFile: of.KeyFile, KeyAlias: of.KeyAlias}, nil)
			if err != nil {
				return nil, fmt.Errorf("token_endpoint_tls.cert_file: %w", err)
			}
			t.Certificate = keys.First()
		}
		return t, nil
	}
}
