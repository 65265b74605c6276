// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import "strings"

// TokenEndpointTLS is the TLS configuration for connections to a token endpoint. The fields are those of UpstreamTLS.
type TokenEndpointTLS struct {
	// CAFile has the endpoint's CAs, in place of the system's.
	CAFile File `yaml:"ca_file"` // e.g. tls/idp-ca.pem
	// CertFile is a client certificate for the endpoint.
	CertFile File `yaml:"cert_file"` // e.g. tls/idp-client.pem
	// KeyFile is the private key, unless `cert_file` contains it.
	KeyFile File `yaml:"key_file"` // e.g. tls/idp-client.key
	// KeyAlias selects a key of a key store.
	//
	// The default is the first key.
	KeyAlias Text `yaml:"key_alias"` // e.g. tiergate
	// CipherSuites lists the offered cipher suites.
	CipherSuites cipherSuites `yaml:"cipher_suites"` // e.g. [default]
	TLSPasswords
}

// tokenEndpointTLS checks the block token_endpoint_tls of the block sasl at parent, if there is one.
func (d *decoder) tokenEndpointTLS(parent string, s *SASL) {
	t, path := s.TokenEndpointTLS, parent+".token_endpoint_tls"
	if t == nil {
		return
	}
	if d.Missing(parent+".token_endpoint") || strings.HasPrefix(strings.ToLower(string(s.TokenEndpoint)), "http:") {
		d.Fault(path, "has no effect without a token_endpoint that uses https: remove it")
		return
	}

	// upstreamTLS resolves the names of the files, and the keys that this block lacks have their defaults.
	as := UpstreamTLS{
		CAFile: t.CAFile, CertFile: t.CertFile, KeyFile: t.KeyFile, KeyAlias: t.KeyAlias, CipherSuites: t.CipherSuites,
		TLSPasswords: t.TLSPasswords,
	}
	d.upstreamTLS(path, &as)
	t.CAFile = as.CAFile
	t.CertFile = as.CertFile
	t.KeyFile = as.KeyFile
	t.TLSPasswords = as.TLSPasswords
}
