// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"tiergate/internal/testkit/fixture"
)

// serve and check warn if clients get the rights of tiergate's certificate, unless the file allows it.
func TestSharedIdentity(t *testing.T) {
	ca := newAuthority(t, "ca")
	shown, own := issue(t, ca, loopback("kafka")), issue(t, ca, loopback("tiergate"))
	cluster := startSecured(t, &shown)
	cluster.write(t, map[string][]byte{"ca.pem": ca.PEM(), "tls.crt": own.CertPEM, "tls.key": own.KeyPEM})
	const (
		certificate = "  tls: {ca_file: ca.pem, cert_file: tls.crt, key_file: tls.key"
		mutual      = "    tls: {cert_file: tls.crt, key_file: tls.key, client_ca_file: ca.pem"
		shared      = "INSECURE: upstream.tls.cert_file is set without upstream.sasl, so brokers that identify users by certificate give every client tiergate's permissions"
		open        = ", even a client without any credential (listener clients)"
		remedy      = "; set upstream.tls.client_identity, use a broker port with SASL, or set upstream.tls.share_identity: true if this is intended"
	)
	for _, c := range []struct{ upstream, listener, want string }{
		{certificate + "}\n", "", shared + open + remedy},
		{certificate + "}\n", mutual + ", client_auth: request}\n", shared + open + remedy},
		{certificate + "}\n", mutual + "}\n", shared + remedy},
		{"  tls: {ca_file: ca.pem}\n", "", ""},
		{certificate + ", share_identity: true}\n", "", ""},
	} {
		g := cluster.serve(t, c.upstream, c.listener)
		fixture.Await(t, "the log", func() bool { return strings.Contains(g.log.String(), "tiergate is starting") })
		if log := g.log.String(); strings.Contains(log, "INSECURE") != (c.want != "") || !strings.Contains(log, c.want) {
			t.Errorf("%s%sserve logs\n%swant %q", c.upstream, c.listener, log, c.want)
		}

		cluster.write(t, map[string][]byte{"check.yaml": fmt.Appendf(nil, "upstream:\n  bootstrap_servers: [%q]\n%slisteners:\n"+
			"  - name: clients\n    bootstrap: 127.0.0.1:9192\n    nodes: 127.0.0.1:9200-9209\n    advertised_host: 127.0.0.1\n%s", cluster.Addresses()[0], c.upstream, c.listener)})
		var out bytes.Buffer
		err := (&CheckCmd{Config: filepath.Join(cluster.dir, "check.yaml")}).Run(within(t), &Streams{Out: &out, Err: queued(t, io.Discard)})
		got := out.String()
		warned := strings.Contains(got, "\n"+c.want+"\n") && strings.HasSuffix(got, "\nOK, but INSECURE: see above.\n")
		if err != nil || c.want != "" && !warned || c.want == "" && strings.Contains(got, "INSECURE") {
			t.Errorf("%s%scheck: %v\n%swant %q", c.upstream, c.listener, err, got, c.want)
		}
	}
}
