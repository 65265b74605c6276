// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package listeners

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"tiergate/test/kit/fixture"
)

// Every listen address of a configuration is its own, by every address that reaches it.
func TestOwn(t *testing.T) {
	c := fixture.Config(t, `
clusters:
  - name: a
    upstream: {bootstrap_servers: ["kafka-0:9092"]}
    listeners:
      - {name: everywhere, bootstrap: "0.0.0.0:9192", nodes: "[::]:9200-9202", advertised_host: a.test}
      - {name: sidecar, direct: {"10.0.0.1:9092": "kafka-0:19092"}}
  - name: b
    upstream: {bootstrap_servers: ["kafka-1:9092"]}
    listeners:
      - name: one
        bootstrap: "localhost:9300"
        node_addresses: {7: {bind: "127.0.0.2:9301", advertised: "b.test:9092"}}
admin: {address: "127.0.0.1:9400"}
`)
	o := NewSelf(c)
	o.locals.list = func() ([]net.Addr, error) {
		return []net.Addr{
			&net.IPNet{IP: net.IPv4(192, 0, 2, 5), Mask: net.CIDRMask(24, 32)}, &net.IPNet{IP: net.ParseIP("fe80::5"), Mask: net.CIDRMask(64, 128)},
		}, nil
	}
	f := func(at, want string) {
		t.Helper()
		route, own := o.Of("a")(netip.MustParseAddrPort(at))
		if got := fmt.Sprint(own, " ", route); got != want {
			t.Errorf("%s: %s, want %s", at, got, want)
		}
	}

	for _, port := range []string{"9192", "9200", "9202"} {
		for _, local := range []string{"127.0.0.1", "127.9.9.9", "[::1]", "[::ffff:127.0.0.1]", "192.0.2.5", "[::ffff:192.0.2.5]", "[fe80::5%eth0]", "0.0.0.0", "[::]"} {
			f(local+":"+port, "true ")
		}
		f("192.0.2.6:"+port, "false ") // another machine
		f("[fe80::6]:"+port, "false ")
	}
	f("127.0.0.1:9203", "false ")
	f("127.0.0.1:9300", "true ") // localhost, another cluster
	f("0.0.0.0:9300", "true ")
	f("127.0.0.2:9300", "false ")
	f("192.0.2.5:9300", "false ")
	f("127.0.0.2:9301", "true ")
	f("127.0.0.1:9301", "false ")
	f("127.0.0.1:9400", "true ")
	f("10.0.0.1:9092", "true kafka-0:19092")
	f("[::ffff:10.0.0.1]:9092", "true kafka-0:19092")
	f("10.0.0.2:9092", "false ")
	if route, own := o.Of("b")(netip.MustParseAddrPort("10.0.0.1:9092")); route != "" || !own {
		t.Errorf("a direct listener of another cluster: %q, %v, want no route, and own", route, own)
	}
}
