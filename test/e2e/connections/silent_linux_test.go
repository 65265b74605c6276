// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package connections

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"tiergate/loadtest/rig/machine"
	"tiergate/test/kit/stand"
)

// silence is what silent connections have cost.
type silence struct {
	atBroker, served int
	bytesEach        int64
}

// Sarama's admin client connects long before its first request, and begins its TLS handshake only then.
func TestSilentConnections(t *testing.T) {
	stand.Tier(t, stand.Release)
	all, secured := binaries(t), withECDSA(t)
	f := func(name string, secured security, handshake bool, clients int, mostBytes int64) {
		t.Run(name, func(t *testing.T) {
			for i, binary := range all {
				got := keepSilent(t, newRig(t, binary, secured), clients, handshake)
				t.Logf("%s: %d clients: %+v", binary, clients, got)
				if i == 0 && (got.atBroker > 0 || got.served != clients || got.bytesEach > mostBytes) {
					t.Errorf("want no connection at the broker, all clients served, and at most %d bytes for each", mostBytes)
				}
			}
		})
	}
	f("plaintext", security{}, false, 10_000, 10<<10)
	f("before TLS", secured, false, 10_000, 15<<10)
	f("after TLS", secured, true, 2_000, 40<<10)
}

// keepSilent opens connections and measures their cost. Then it sends a request on each.
func keepSilent(t *testing.T, r *rig, clients int, handshake bool) (got silence) {
	defer r.Kill()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	atBroker := func() int {
		n, err := machine.Descriptors(r.broker.PID())
		must(t, err)
		return n
	}
	// tiergate's own client can open a further connection at any time.
	ownDials := func() int {
		n, err := r.Metric(ctx, "tiergate_upstream_dials_total", `target="service"`)
		must(t, err)
		return int(n)
	}
	own := ownDials()
	connections, memory := atBroker(), r.usage(t).RSSAnon

	var silent []net.Conn
	for range clients {
		c, err := r.connect(ctx)
		must(t, err)
		defer c.Close()
		if handshake {
			must(t, c.(*tls.Conn).HandshakeContext(ctx))
		}
		silent = append(silent, c)
	}
	stand.Await(t, ctx, "all connections are accepted", func(ctx context.Context) error {
		if n := r.accepted(ctx); n < clients {
			return fmt.Errorf("%d are", n)
		}
		return nil
	})
	opened := atBroker() - connections
	own = ownDials() - own
	t.Logf("the broker has %d more connections, and tiergate's own client has dialed %d", opened, own)
	got.atBroker = max(0, opened-own)
	got.bytesEach = (r.usage(t).RSSAnon - memory) / int64(clients)

	// If all spoke at once, their sessions could need more descriptors than the machine allows.
	var served atomic.Int32
	var speaking errgroup.Group
	speaking.SetLimit(200)
	for _, c := range silent {
		speaking.Go(func() error {
			defer c.Close()
			err := exchange(c, time.Now().Add(patience))
			if err == nil {
				served.Add(1)
			}
			return err
		})
	}
	if err := speaking.Wait(); err != nil {
		t.Log("the first client that was not served:", err)
	}
	got.served = int(served.Load())
	return got
}

// accepted returns how many connections tiergate has or had, in any state. A metric that cannot be read adds nothing, so the
// caller keeps waiting.
func (r *rig) accepted(ctx context.Context) (n int) {
	for _, name := range []string{"tiergate_pending_connections", "tiergate_sessions_opened_total", "tiergate_connections_refused_total"} {
		value, _ := r.Metric(ctx, name)
		n += int(value)
	}
	return n
}
