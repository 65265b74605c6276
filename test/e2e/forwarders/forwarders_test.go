// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package forwarders

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

const (
	clients = 20
	topics  = 10
)

func TestBehindHAProxy(t *testing.T) {
	stand.Tier(t, stand.Release)
	r, ctx := newRig(t), t.Context()
	tiered := map[string]string{"remote.storage.enable": "true"}
	stand.Must(t, r.CreateTopic(ctx, "both", 1, 2, tiered))
	proxies := map[string]proxy{routed: r.serve(t, routed), ended: r.serve(t, ended)}
	for _, p := range proxies {
		stand.AwaitTrue(t, t.Context(), "node 2 is served", func() bool { return p.served(ctx, 2) })
	}

	t.Run("two addresses lead to one broker", r.testWrongBroker)

	// The metadata topic begins with only the first broker in sync, and would have no leader if that is node 2.
	lab := stand.NewLab(t)
	lab.AwaitFullISRs(r.Brokers())
	stand.Must(t, r.Node(2).Stop(ctx))
	var names []string
	for i := range topics {
		names = append(names, fmt.Sprint("only-", i))
	}
	stand.Must(t, r.CreateTopics(ctx, names, 1, 1, tiered))
	for listener, p := range proxies {
		t.Run("a broker is down/"+listener, func(t *testing.T) {
			p.testAlert(t)
			// Nothing is uploaded, so tiergate's own client must read each topic's config from some broker.
			for _, topic := range names {
				wantCommand(t, 0, topic, "offsets", "-t", topic, "-b", kafka.Loopback(p.ports[0]))
			}
		})
	}
	t.Run("a command passes over the empty forwarder", func(t *testing.T) {
		servers := r.advertised[ended][1] + "," + r.advertised[ended][0]
		wantCommand(t, 0, "intact", "replicas", "-t", "only-*", "-b", servers, "--tls-ca", r.file("ca.pem"))
	})

	r.Node(1).Kill()
	for listener, p := range proxies {
		t.Run("all brokers are down/"+listener, func(t *testing.T) {
			stand.AwaitTrue(t, t.Context(), "/readyz returns 503", func() bool {
				_, err := p.Get(ctx, "/readyz")
				return err != nil && strings.HasPrefix(err.Error(), "503")
			})
		})
	}
}

func (r *rig) testWrongBroker(t *testing.T) {
	args := []string{"replicas", "-t", "both", "-b", r.Node(1).Address()}
	wantCommand(t, 0, "2 intact", args...)
	for _, to := range [][2]int32{{2, 1}, {1, 2}} {
		forward := fmt.Sprintf("--connect-to=%s=%s", r.Node(to[0]).Address(), r.Node(to[1]).Address())
		wantCommand(t, 2, "leads to another node", append(args, forward)...)
	}
}

// testAlert has a client work with node 1 meanwhile, which behind the router has the IP address and port of node 2.
func (p proxy) testAlert(t *testing.T) {
	ctx := t.Context()
	go func() {
		for ctx.Err() == nil {
			p.served(ctx, 1)
			time.Sleep(200 * time.Millisecond) //nolint:forbidigo // It paces the client.
		}
	}()
	metric := func(name string, labels ...string) float64 {
		value, err := p.Metric(ctx, "tiergate_upstream_"+name, labels...)
		stand.Must(t, err)
		return value
	}
	failures := func() float64 { return metric("node_dial_failures_total", `node="2"`) }
	stand.AwaitTrue(t, t.Context(), "node 2 is missing", func() bool { return metric("missing_nodes") == 1 })

	before := failures()
	for range clients {
		if check, err := net.Dial("tcp", kafka.Loopback(p.ports[2])); err == nil {
			check.Close()
		}
	}
	for range clients {
		if p.served(ctx, 2) {
			t.Fatal("a response from a broker that is down")
		}
	}
	if got := failures() - before; got != clients {
		t.Errorf("%v failed dials, want one for each of %d clients, and none for health checks", got, clients)
	}
}

func (p proxy) served(ctx context.Context, node int) bool {
	ctx, cancel := context.WithTimeout(ctx, kafka.WaitTimeout)
	defer cancel()
	conn, err := kafka.Dial(ctx, kafka.Loopback(p.ports[node]), "client")
	if err != nil {
		return false
	}
	defer conn.Close()
	_, err = conn.Request(ctx, kmsg.NewPtrApiVersionsRequest())
	return err == nil
}

func wantCommand(t *testing.T, code int, text string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), stand.Binary(), args...)
	output, _ := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != code || !strings.Contains(strings.Join(strings.Fields(string(output)), " "), text) {
		t.Errorf("tiergate %s: exit code %d, want %d and %q\n%s", strings.Join(args, " "), got, code, text, output)
	}
	if args[0] == "offsets" && strings.Contains(string(output), "computed") {
		t.Errorf("the proxy does not serve -6:\n%s", output)
	}
}
