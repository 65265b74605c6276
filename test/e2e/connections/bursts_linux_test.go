// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package connections

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"tiergate/codec"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
)

// way is a way to a broker.
type way struct {
	name string
	// binary is tiergate, or empty for a direct connection. Only the results of this commit's binary are judged.
	binary string
	judged bool
}

func ways(tb testing.TB) []way {
	tb.Helper()
	all := []way{{name: "directly"}}
	for i, binary := range binaries(tb) {
		name := "through tiergate"
		if i > 0 {
			name = fmt.Sprint("through baseline ", i)
		}
		all = append(all, way{name: name, binary: binary, judged: i == 0})
	}
	return all
}

// to returns the address at which clients reach a broker. upstream and listener are further keys of those blocks.
func (w way) to(tb testing.TB, broker, upstream, listener string) string {
	tb.Helper()
	if w.binary == "" {
		return broker
	}
	address := kafka.Loopback(freePorts(tb, 1)[0])
	w.start(tb, fmt.Sprintf("upstream: {bootstrap_servers: [%q], %s}\nlisteners: [{name: clients, direct: {%q: %[1]q}, %[4]s}]\n",
		broker, upstream, address, listener))
	return address
}

// toCluster starts tiergate with a port for the nodes 1 and 2. It returns the bootstrap address, and that of node 2.
func (w way) toCluster(tb testing.TB, servers []string, upstream, listener string) (bootstrap, node string) {
	tb.Helper()
	ports := freePorts(tb, 3)
	bootstrap = kafka.Loopback(ports[0])
	w.start(tb, fmt.Sprintf(`upstream: {bootstrap_servers: [%s], %s}
listeners: [{name: clients, bootstrap: %q, nodes: "127.0.0.1:%d-%d", first_node_id: 1, advertised_host: 127.0.0.1, %s}]
`, strings.Join(servers, ", "), upstream, bootstrap, ports[1], ports[2], listener))
	return bootstrap, kafka.Loopback(ports[2])
}

func (w way) start(tb testing.TB, config string) {
	tb.Helper()
	g, err := gate.Start(tb.Context(), gate.Options{Binary: w.binary, Folder: tb.TempDir(), Config: config})
	must(tb, err)
	tb.Cleanup(g.Kill)
}

func freePorts(tb testing.TB, n int) []int {
	tb.Helper()
	ports, err := kafka.FreePorts(n)
	must(tb, err)
	return ports
}

// together runs all clients at once. It returns how many have failed, and how long the last one took.
func together(clients int, run func(i int) error) (failed int32, took time.Duration) {
	var failures atomic.Int32
	var all sync.WaitGroup
	began := time.Now()
	for i := range clients {
		all.Go(func() {
			if run(i) != nil {
				failures.Add(1)
			}
		})
	}
	all.Wait()
	return failures.Load(), time.Since(began).Round(time.Millisecond)
}

// slowBroker is a simulated broker with Kafka's default accept queue.
type slowBroker struct {
	// acceptEvery is the time between two accepts, and latency is the time from a request to its response.
	acceptEvery, latency time.Duration
	accepted             atomic.Int32
	listener             net.Listener
}

// listenWithBacklog opens a port with an accept queue of that length.
func listenWithBacklog(t *testing.T, backlog int) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp4", reserved.Address(t))
	must(t, err)
	socket, err := listener.(syscall.Conn).SyscallConn()
	must(t, err)
	must(t, socket.Control(func(fd uintptr) { must(t, unix.Listen(int(fd), backlog)) }))
	t.Cleanup(func() { listener.Close() })
	return listener
}

func (b *slowBroker) start(t *testing.T) (address string) {
	t.Helper()
	b.listener = listenWithBacklog(t, 50)
	go func() {
		for next := time.Now(); ; next = next.Add(b.acceptEvery) {
			time.Sleep(time.Until(next)) //nolint:forbidigo // The broker accepts at a fixed rate.
			c, err := b.listener.Accept()
			if err != nil {
				return
			}
			if time.Since(next) > 10*b.acceptEvery {
				next = time.Now() // An idle broker saves nothing up.
			}
			b.accepted.Add(1)
			go b.respond(c)
		}
	}()
	return b.listener.Addr().String()
}

// respond serves one ApiVersions request.
func (b *slowBroker) respond(c net.Conn) {
	defer c.Close()
	request := make([]byte, len(apiVersions))
	if _, err := io.ReadFull(c, request); err != nil {
		return
	}
	time.Sleep(b.latency) //nolint:forbidigo // The broker is far away.
	response := []byte{0, 0, 0, 10, 13: 0}
	codec.PutResponseCorrelationID(response, codec.RequestCorrelationID(request))
	c.Write(response)
	io.Copy(io.Discard, c)
}

// Clients connect at once, give up after a timeout, and try again.
func TestStormAtASlowBroker(t *testing.T) {
	stand.Tier(t, stand.Suite)
	all := ways(t)
	for name, tc := range map[string]struct {
		clients                       int
		timeout, acceptEvery, latency time.Duration
	}{
		"500 accepts a second":      {clients: 3000, timeout: 10 * time.Second, acceptEvery: 2 * time.Millisecond},
		"and impatient clients":     {clients: 3000, timeout: 2 * time.Second, acceptEvery: 2 * time.Millisecond},
		"responses that take 200ms": {clients: 1000, timeout: 10 * time.Second, latency: 200 * time.Millisecond},
	} {
		for _, w := range all {
			t.Run(name+"/"+w.name, func(t *testing.T) {
				broker := &slowBroker{acceptEvery: tc.acceptEvery, latency: tc.latency}
				client := &rig{address: w.to(t, broker.start(t), "", "")}
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				failed, took := together(tc.clients, func(int) error {
					for ctx.Err() == nil {
						if client.visit(ctx, tc.timeout) == nil {
							return nil
						}
						client.failed.Add(1)
						time.Sleep(100 * time.Millisecond) //nolint:forbidigo // A client pauses before it tries again.
					}
					return ctx.Err()
				})
				t.Logf("%d of %d clients were served in %v, with %d retries; the broker accepted %d connections",
					int32(tc.clients)-failed, tc.clients, took, client.failed.Load(), broker.accepted.Load())
				if w.judged && failed > 0 {
					t.Error("want all clients served")
				}
			})
		}
	}
}

// Direct clients have their broker connections long before they speak. tiergate dials for all of them at that moment.
func TestSilentConnectionsSpeakToASlowBroker(t *testing.T) {
	stand.Tier(t, stand.Suite)
	const clients, acceptEvery = 1800, 5 * time.Millisecond
	secured := withECDSA(t)
	for _, w := range ways(t) {
		t.Run(w.name, func(t *testing.T) {
			broker := &slowBroker{acceptEvery: acceptEvery}
			client := &rig{address: w.to(t, broker.start(t), "", secured.keys)}
			if w.binary != "" {
				client.security = secured // The simulated broker has no TLS.
			}
			conns := make([]net.Conn, clients)
			for i := range conns {
				conn, err := client.connect(t.Context())
				must(t, err)
				defer conn.Close()
				if withTLS, ok := conn.(*tls.Conn); ok {
					must(t, withTLS.HandshakeContext(t.Context()))
				}
				conns[i] = conn
				time.Sleep(acceptEvery) //nolint:forbidigo // The clients connect as fast as the broker accepts.
			}
			failed, took := together(clients, func(i int) error { return exchange(conns[i], time.Now().Add(patience)) })
			report(t, w, clients, failed, took)
		})
	}
}

// A dead bootstrap server must not keep a burst from the other one.
func TestBurstAtADeadBootstrapServer(t *testing.T) {
	stand.Tier(t, stand.Suite)
	const clients = 300
	refusing := func(t *testing.T) string { return kafka.Loopback(freePorts(t, 1)[0]) }
	withBacklog := func(n int) func(*testing.T) string {
		return func(t *testing.T) string { return listenWithBacklog(t, n).Addr().String() }
	}
	all := ways(t)[1:]
	for name, tc := range map[string]struct {
		dead func(*testing.T) string
		// otherStops makes the second server refuse connections too, once tiergate is ready.
		otherStops bool
		failed     int32
	}{
		"it refuses":       {dead: refusing},
		"it drops packets": {dead: withBacklog(0)},
		"it is frozen":     {dead: withBacklog(clients)},
		"all refuse":       {dead: refusing, otherStops: true, failed: clients},
	} {
		for _, w := range all {
			t.Run(name+"/"+w.name, func(t *testing.T) {
				other := new(slowBroker)
				bootstrap, _ := w.toCluster(t, []string{tc.dead(t), other.start(t)}, "", "")
				if tc.otherStops {
					must(t, other.listener.Close())
				}
				client := &rig{address: bootstrap}
				failed, took := together(clients, func(int) error { return client.visit(t.Context(), patience) })
				t.Logf("%d of %d clients failed, and the last one took %v", failed, clients, took)
				if w.judged && failed != tc.failed {
					t.Errorf("want %d failures", tc.failed)
				}
			})
		}
	}
}
