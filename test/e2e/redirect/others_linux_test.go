// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package redirect_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"testing"
	"time"

	"tiergate/cmd/tiergate/broker/redirect"
	"tiergate/test/kit/stand"
)

// foreign adds a table of another program, for the time of the test.
func foreign(t *testing.T, chain string) {
	cmd := exec.Command("nft", "-f", "-")
	cmd.Stdin = strings.NewReader("table inet foreign { chain c { " + chain + "; }; }\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() { exec.Command("nft", "delete table inet foreign").Run() })
}

// routed returns a table that leads a destination to a listener.
func routed(t *testing.T, name string, to netip.AddrPort, p *redirect.Process) (*redirect.Table, *redirect.Listener) {
	table, err := redirect.Open(name)
	must(t, err)
	t.Cleanup(table.Close)
	l, err := redirect.Listen(to, func() *redirect.Process { return p })
	must(t, err)
	serve(t, l, "listener")
	must(t, table.Route([]*redirect.Listener{l}))
	return table, l
}

func server(t *testing.T, host string) netip.AddrPort {
	l, err := net.Listen("tcp", host+":0")
	must(t, err)
	serve(t, l, "server")
	return netip.MustParseAddrPort(l.Addr().String())
}

func TestProbe(t *testing.T) {
	stand.Tier(t, stand.CI)
	for name, c := range map[string]struct {
		chain string
		want  error
	}{
		"no other rule":       {"type filter hook output priority 0", nil},
		"a later translation": {"type nat hook output priority -150; ip daddr 192.0.2.1 dnat ip to 192.0.2.1", nil},
		"dropped":             {"type filter hook output priority 0; ip daddr 127.0.0.1 drop", redirect.ErrBlocked},
		"rejected":            {"type filter hook input priority 0; ip daddr 127.0.0.1 tcp flags syn reject with tcp reset", redirect.ErrBlocked},
		"not tracked":         {"type filter hook output priority -300; notrack", redirect.ErrDiverted},
	} {
		t.Run(name, func(t *testing.T) {
			foreign(t, c.chain)
			table, l := routed(t, "test", server(t, "192.0.2.1"), nil)
			wait := patience
			if c.want != nil {
				wait = time.Second
			}
			ctx, cancel := context.WithTimeout(t.Context(), wait)
			defer cancel()
			if err := table.Probe(ctx, l); !errors.Is(err, c.want) || l.Admitted() != 0 {
				t.Errorf("got %v and %d connections, want %v and none", err, l.Admitted(), c.want)
			}
		})
	}
}

// Two brokers of one machine and user each have a table.
func TestAProbeIsForItsOwnTable(t *testing.T) {
	stand.Tier(t, stand.CI)
	to := server(t, "[2001:db8::1]")
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	first, one := routed(t, "first", to, nil)
	second, two := routed(t, "second", to, nil)
	must(t, errors.Join(first.Renew(0, time.Hour), second.Renew(0, time.Hour)))
	must(t, errors.Join(first.Probe(ctx, one), second.Probe(ctx, two)))
}

// The destination is a service address, as with kube-proxy.
func TestATranslatedDestination(t *testing.T) {
	stand.Tier(t, stand.CI)
	for family, host := range map[string]string{"ip": "192.0.2.1", "ip6": "[2001:db8::1]"} {
		t.Run(family, func(t *testing.T) {
			behind := server(t, host)
			to := netip.AddrPortFrom(behind.Addr(), 9)
			foreign(t, fmt.Sprintf("type nat hook output priority -100; %s daddr %s tcp dport 9 dnat %[1]s to %[3]s", family, to.Addr(), behind))
			broker, sameUser := start(t), start(t)
			for _, p := range []*process{broker, sameUser} {
				p.expect("become", "<nil>")
				p.expect("dial "+to.String(), "server")
			}
			process := find(t, broker.pid)
			table, l := routed(t, "test", to, process)
			must(t, table.Renew(process.UID, time.Hour))
			for _, want := range []string{"reset", "listener"} { // the second time, the connection is a redirected one
				sockets, err := redirect.SocketsTo(to.Port())
				must(t, err)
				owned, err := process.Owned(sockets...)
				must(t, errors.Join(err, table.Reset(owned)))
				broker.expect("send", want)
				broker.expect("dial "+to.String(), "listener")
			}
			sameUser.expect("send", "server")
			if l.Admitted() != 2 {
				t.Errorf("%d connections were admitted, want 2", l.Admitted())
			}
		})
	}
}
