// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gate

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"

	"tiergate/loadtest/rig/authority"
)

// Certificate writes a self-signed certificate for 127.0.0.1 and its key (ECDSA on P-256) into one file in the
// directory folder. It returns the file's path, and a configuration for clients that trust the certificate.
func Certificate(folder string) (file string, clients *tls.Config, err error) {
	pair, err := authority.SelfSigned(authority.Leaf{Name: "127.0.0.1", Hosts: []string{"127.0.0.1"}})
	if err != nil {
		return "", nil, fmt.Errorf("make certificate: %w", err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(pair.Certificate)
	file = filepath.Join(folder, "certificate.pem")
	return file, &tls.Config{RootCAs: pool, ServerName: "127.0.0.1", MinVersion: tls.VersionTLS13}, os.WriteFile(file, pair.Keystore(), 0o600)
}
