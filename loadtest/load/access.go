// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"

	"tiergate/loadtest/kafka"
	"tiergate/upstream/login"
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

// secretEnv is the environment variable for the password of a started tiergate.
const secretEnv = "TIERGATE_LOADTEST_SECRET"

// upstreamLogin returns the keys of the upstream block, and the environment variables, that make tiergate log in as l
// does. It writes certificates into the directory folder.
func upstreamLogin(l login.Login, folder string) (yaml string, env []string, err error) {
	var b strings.Builder
	if l.TLS != nil {
		if err := writeTLS(&b, l.TLS, folder); err != nil {
			return "", nil, err
		}
	}
	s := l.SASL
	if s == nil {
		return b.String(), nil, nil
	}
	fmt.Fprintf(&b, "  sasl:\n    mechanism: %s\n", s.Mechanism)
	if k := s.Kerberos; k != nil {
		fmt.Fprintf(&b, "    username: %q\n    service_name: %q\n", s.Username, cmp.Or(k.Service, "kafka"))
		for _, file := range [][2]string{{"keytab_file", k.Keytab}, {"krb5_conf_file", k.Config}} {
			if path, err := filepath.Abs(file[1]); file[1] != "" && err == nil {
				fmt.Fprintf(&b, "    %s: %q\n", file[0], path)
			}
		}
	} else if s.Username != "" {
		secret, err := s.Password()
		if err != nil {
			return "", nil, err
		}
		env = []string{secretEnv + "=" + secret}
		fmt.Fprintf(&b, "    username: %q\n    password_env: %s\n", s.Username, secretEnv)
	}
	if s.TokenFile != "" { // The file is not copied, because another program may renew the token.
		path, err := filepath.Abs(s.TokenFile)
		if err != nil {
			return "", nil, err
		}
		fmt.Fprintf(&b, "    token_file: %q\n", path)
	}
	if s.TokenEndpoint != "" {
		fmt.Fprintf(&b, "    token_endpoint: %q\n    scopes: [%s]\n", s.TokenEndpoint, quoted(s.Scopes))
	}
	return b.String(), env, nil
}

func writeTLS(b *strings.Builder, t *login.TLS, folder string) error {
	b.WriteString("  tls:\n    min_version: \"1.2\"\n")
	write := func(key, file, kind string, blocks ...[]byte) error {
		var text []byte
		for _, block := range blocks {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: block})...)
		}
		path := filepath.Join(folder, file)
		fmt.Fprintf(b, "    %s: %q\n", key, path)
		return os.WriteFile(path, text, 0o600)
	}
	if t.Certificate != nil {
		key, err := x509.MarshalPKCS8PrivateKey(t.Certificate.PrivateKey)
		if err == nil {
			err = write("key_file", "client.key", "PRIVATE KEY", key)
		}
		if err == nil {
			err = write("cert_file", "client.pem", "CERTIFICATE", t.Certificate.Certificate...)
		}
		if err != nil {
			return err
		}
	}
	if t.AnyHost {
		b.WriteString("    insecure_skip_verify: true\n")
		return nil
	}
	if len(t.CAs) == 0 {
		return nil
	}
	var cas [][]byte
	for _, ca := range t.CAs {
		cas = append(cas, ca.Raw)
	}
	return write("ca_file", "ca.pem", "CERTIFICATE", cas...)
}
