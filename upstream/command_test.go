// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/test/kit/bounded"
	"tiergate/test/kit/reserved"
	"tiergate/upstream/lookup"
)

func newCommandClient(t *testing.T, opts Options, timeout time.Duration) *CommandClient {
	t.Helper()
	c, err := NewCommandClient(opts, timeout)
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, c.Close)
	return c
}

// markSilent has the effect of a timeout whose probe does not end.
func markSilent(c *CommandClient, address string) {
	h := c.cluster.silent.of(address)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.silent = true
	h.probing = true
}

func isSilent(c *CommandClient, address string) bool {
	h := c.cluster.silent.of(address)
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.silent
}

// A broker that has timed out is passed over where another one will do, but its own partitions need it.
func TestLeaderIsDialedAfterATimeout(t *testing.T) {
	servers := newKafka(t, kfake.NumBrokers(2)).ListenAddrs()
	c := newCommandClient(t, Options{BootstrapServers: servers}, time.Hour)
	markSilent(c, servers[0])
	if _, err := lookup.Metadata(t.Context(), c, nil); err != nil {
		t.Fatal(err)
	}
	// kgo chooses a random broker for Metadata, so this request names the one that has timed out.
	_, err := c.Broker(0).Request(t.Context(), lookup.BrokersRequest())
	if err == nil || !strings.Contains(err.Error(), "the broker does not respond") {
		t.Errorf("a request that is not patient has the error %v, want its dial refused", err)
	}
	if _, err := c.Versions(Patient(t.Context()), 0); err != nil {
		t.Errorf("the request for node 0 has failed: %v", err)
	}
}

func TestCommandWithOneServerPassesOverNoBroker(t *testing.T) {
	servers := newKafka(t, kfake.NumBrokers(2)).ListenAddrs()
	c := newCommandClient(t, Options{BootstrapServers: servers[1:]}, time.Hour)
	markSilent(c, servers[0])
	if _, err := c.Broker(0).Request(t.Context(), lookup.BrokersRequest()); err != nil {
		t.Error(err)
	}
}

// A broker with many partitions may take long for ListOffsets, and still serve the command's next request.
func TestSlowRequestOfACommandIsNoSilence(t *testing.T) {
	servers := newKafka(t, kfake.NumBrokers(2)).ListenAddrs()
	c := newCommandClient(t, Options{BootstrapServers: servers}, time.Hour)
	c.cluster.silent.of(servers[0]).probing = true // No probe ends the silence.
	node := nodeAt(t, 0, servers[0])
	for _, key := range []kmsg.Key{kmsg.ListOffsets, kmsg.DescribeLogDirs, kmsg.Metadata} {
		c.cluster.silent.OnBrokerRead(kgo.BrokerMetadata{Host: node.Host, Port: node.Port}, key.Int16(), 0, 0, time.Minute, os.ErrDeadlineExceeded)
		if got, want := isSilent(c, servers[0]), key == kmsg.Metadata; got != want {
			t.Errorf("silent after a timeout of %s: %t, want %t", key.Name(), got, want)
		}
	}
}

// The next round of --watch must not be refused for a timeout that is long past.
func TestCommandNoticesThatABrokerIsBack(t *testing.T) {
	inBubble(t, func(t *testing.T, n *network) {
		var hung atomic.Bool
		var accepted atomic.Int32
		var first sync.Once
		hung.Store(true)
		servers := n.kafka(kfake.NumBrokers(2), kfake.ListenFn(func(protocol, address string) (net.Listener, error) {
			l, err := n.listen(protocol, address)
			first.Do(func() { l = counting{hanging{l, &hung}, &accepted} })
			return l, err
		})).ListenAddrs()
		c := newCommandClient(t, n.options(Options{BootstrapServers: servers}), 4*time.Second)
		if _, err := c.SeedBrokers()[0].Request(testContext(t), lookup.BrokersRequest()); err == nil || !isSilent(c, servers[0]) {
			t.Fatalf("the error is %v, want a timeout that counts as silence", err)
		}
		before := accepted.Load()
		eventually(t, "a second probe", func() bool { return accepted.Load() >= before+2 })
		hung.Store(false)
		eventually(t, "the end of the silence", func() bool { return !isSilent(c, servers[0]) })
	})
}

// counting is a listener that counts its connections.
type counting struct {
	net.Listener
	accepted *atomic.Int32
}

func (l counting) Accept() (net.Conn, error) {
	defer l.accepted.Add(1)
	return l.Listener.Accept()
}

// Another cluster id is accepted only if the bootstrap servers that respond agree on it.
func TestServersOfTwoClusters(t *testing.T) {
	inBubble(t, func(t *testing.T, n *network) {
		one := n.kafka(kfake.NumBrokers(1), kfake.ClusterID("one")).ListenAddrs()[0]
		two := n.kafka(kfake.NumBrokers(1), kfake.ClusterID("two")).ListenAddrs()[0]
		down := reserved.Address(t)
		for _, test := range []struct {
			servers []string
			want    bool
		}{{[]string{two}, true}, {[]string{one}, false}, {[]string{two, one}, false}, {[]string{down, two}, true}, {[]string{down}, false}} {
			c := newCommandClient(t, n.options(Options{BootstrapServers: test.servers}), time.Hour)
			if got := c.serversBelongTo(t.Context(), "two"); got != test.want {
				t.Errorf("servers %v: got %t, want %t", test.servers, got, test.want)
			}
		}
	})
}

// kgo needs a failed dial without its cause, and the command needs the cause.
func TestCommandGetsTheCauseOfAFailedDial(t *testing.T) {
	const server = "kafka.invalid:9092"
	c := newCommandClient(t, Options{BootstrapServers: []string{server}, LookupHost: func(_ context.Context, host string) ([]netip.Addr, error) {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}}, time.Minute)
	c.Advice = func(address string) string { return "; forward " + address }
	_, err := c.Request(t.Context(), lookup.BrokersRequest())
	for _, err := range []error{err, c.Failure(server)} {
		if !errors.As(err, new(*net.DNSError)) || !IsUnreachable(err) {
			t.Errorf("the error is %v, want an unreachable address with a DNSError", err)
		}
	}
	_, err = c.SeedBrokers()[0].Request(t.Context(), lookup.BrokersRequest())
	if err == nil || !strings.HasSuffix(err.Error(), "; forward "+server) {
		t.Errorf("the error is %v, want the advice at its end", err)
	}
}
