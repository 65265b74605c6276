// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/binary"
	"io"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"tiergate/internal/program"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
)

const largeHello = "; if a router in between cannot read a large TLS hello, try upstream.tls.groups: [X25519,P-256,P-384]"

// firstSegmentRouter is a router in front of a broker. It gives a connection to refuse unless the whole TLS hello is in
// the first segment of Ethernet.
func firstSegmentRouter(t *testing.T, broker string, refuse func(net.Conn)) (address string) {
	t.Helper()
	const segment, recordHeader = 1448, 5
	listener, err := net.Listen("tcp", reserved.Address(t))
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, func() { listener.Close() })
	route := func(client net.Conn) {
		defer client.Close()
		first := make([]byte, segment)
		n, err := io.ReadAtLeast(client, first, recordHeader)
		if err != nil || first[0] != 0x16 {
			return
		}
		if size := recordHeader + int(binary.BigEndian.Uint16(first[3:])); size > segment {
			_, _ = io.CopyN(io.Discard, client, int64(size-n)) // Unread bytes would turn the close into a reset.
			refuse(client)
			return
		}
		server, err := net.Dial("tcp", broker)
		if err != nil {
			return
		}
		go func() {
			defer server.Close()
			_, _ = server.Write(first[:n])
			_, _ = io.Copy(server, client)
		}()
		_, _ = io.Copy(client, server)
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go route(client)
		}
	}()
	return listener.Addr().String()
}

// Each error names a setting, and that setting then works.
func TestRouterThatReadsOneSegment(t *testing.T) {
	stand.Tier(t, stand.CI)
	const unrecognizedName = "\x15\x03\x03\x00\x02\x02\x70"
	ca := newAuthority(t, "ca")
	cluster := startSecured(t, new(issue(t, ca, loopback("kafka"))))
	cluster.write(t, map[string][]byte{"ca.pem": ca.PEM()})
	caFile, broker := filepath.Join(cluster.dir, "ca.pem"), cluster.Addresses()[0]
	advice := func(t *testing.T, pattern, text string) string {
		t.Helper()
		found := regexp.MustCompile("large TLS hello, try " + pattern).FindStringSubmatch(text)
		if found == nil {
			t.Fatalf("no advice like %s in:\n%s", pattern, text)
		}
		return found[1]
	}

	for name, refuse := range map[string]func(net.Conn){
		"closes": func(net.Conn) {},
		"alerts": func(c net.Conn) { _, _ = io.WriteString(c, unrecognizedName) },
	} {
		t.Run(name, func(t *testing.T) {
			router := firstSegmentRouter(t, broker, refuse)
			forward := "  connect_to: {\"" + broker + "\": \"" + router + "\"}\n"
			g := cluster.serve(t, forward+"  tls: {ca_file: ca.pem}\n", "")
			wantRefused(t, g.bootstrap, nil)
			fixture.Await(t, "the warnings of the service client and of a session", func() bool { return len(g.warnings()) >= 2 })
			var key string
			for _, warning := range g.warnings() {
				key = advice(t, `upstream.tls.(groups: \[.*?\])`, warning)
			}
			g = cluster.serve(t, forward+"  tls: {ca_file: ca.pem, "+key+"}\n", "")
			if _, err := request(t, g.bootstrap, nil); err != nil {
				t.Error(err)
			}
			g.wantWarnings(t)

			check := func(code int, flags ...string) string {
				t.Helper()
				return wantCommand(t, code, "", append([]string{"check", "-b", broker, "--connect-to", broker + "=" + router}, flags...)...)
			}
			flag := advice(t, `(--tls-groups [\w,-]+)`, check(program.ExitIncomplete, "--tls-ca", caFile))
			check(program.ExitOK, append(strings.Fields(flag), "--tls-ca", caFile)...)

			file, properties := filepath.Join(t.TempDir(), "client.properties"), "security.protocol=SSL\nssl.truststore.location="+caFile+"\n"
			saveAs(t, file, properties)
			saveAs(t, file, properties+advice(t, `(ssl.curves.list=\S+) in `, check(program.ExitIncomplete, "--command-config", file)))
			check(program.ExitOK, "--command-config", file)
			t.Chdir(t.TempDir())
			if cfg, _ := initFile(t, "-b", broker, "--command-config", file); cfg.Upstream.TLS.Groups != "X25519, P-256, P-384" {
				t.Errorf("the file of init has the groups %q, want those of the properties", cfg.Upstream.TLS.Groups)
			}
		})
	}
}
