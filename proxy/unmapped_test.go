// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"tiergate/codec"
	"tiergate/rewrite"
)

// newNaming starts a broker that responds to each request with Metadata 0 of one broker: node 9 at k9:2.
func newNaming(t *testing.T) *broker {
	t.Helper()
	return newBroker(t, func(c *net.TCPConn) {
		for {
			frame, err := readFrame(c)
			if err != nil {
				return
			}
			if _, err := c.Write(response(codec.RequestCorrelationID(frame), naming("k9", 2)...)); err != nil {
				return
			}
		}
	})
}

// naming is a Metadata response of version 0 with node 9 at an address.
func naming(host string, port int32) []byte {
	b := append([]byte{0, 0, 0, 1, 0, 0, 0, 9, 0, byte(len(host))}, host...)
	return append(binary.BigEndian.AppendUint32(b, uint32(port)), 0, 0, 0, 0)
}

// A node without an address is advertised as configured, counted each time by listener, and
// warned of once.
func TestUnmappedNode(t *testing.T) {
	const key, version = 3, 0 // Metadata
	for mode, want := range map[rewrite.Unmapped][]byte{
		rewrite.UnmappedReject:      naming("p", 10),
		rewrite.UnmappedHide:        make([]byte, 8),
		rewrite.UnmappedPassthrough: naming("k9", 2),
	} {
		b := newNaming(t)
		j := &journal{}
		table := rewrite.NewNodeTable(map[int32]rewrite.Address{1: {Host: "p", Port: 9201}})
		s := newServer(t, b.dial, rewrite.Rules{Addresses: table, Unmapped: mode}, loggingTo(j))
		c := connect(t, s)
		for id := range int32(3) {
			if _, err := c.Write(request(key, version, id)); err != nil {
				t.Fatal(err)
			}
			got, err := readFrame(c)
			if err != nil || !bytes.Equal(got, response(id, want...)) {
				t.Fatalf("%s: got %x, %v; want %x", mode, got, err, response(id, want...))
			}
		}
		if got := j.with("WARN", "no address on this listener", "listener=test", "nodes=9", "unmapped_nodes="+mode.String()); len(got) != 1 {
			t.Errorf("%s: warnings %q, want one", mode, got)
		}
		await(t, "the count", func() bool { return testutil.ToFloat64(s.metrics.unmapped.WithLabelValues("test")) == 3 })
	}
}

// When a reload has extended the range, the node counts no more, also for clients that stay.
func TestUnmappedNodeAfterReload(t *testing.T) {
	b := newNaming(t)
	upTo := func(count int32) *rewrite.Rules {
		return &rewrite.Rules{Addresses: rewrite.PortRange{Host: "p", FirstPort: 9200, Count: count}}
	}
	s := newServer(t, b.dial, *upTo(9))
	c := connect(t, s)
	for id, count := range []int32{9, 10} {
		next := endpointAt(s.Addr(0).String(), "broker", b.dial)
		next.Rules, next.RemoteStorage = upTo(count), s.endpoints[0].RemoteStorage
		if err := s.Reconfigure(Options{Endpoints: []Endpoint{next}}); err != nil {
			t.Fatal(err)
		}
		mustWrite(t, c, request(3, 0, int32(id)))
		mustRead(t, c)
		if got := testutil.ToFloat64(s.metrics.unmapped.WithLabelValues("test")); got != 1 {
			t.Errorf("%v are counted with %d nodes, want 1", got, count)
		}
	}
}

// A response that names a thousand nodes without an address brings one line, and nodes that
// come later one line together, when the interval is over.
func TestManyUnmappedNodes(t *testing.T) {
	j := &journal{}
	s := newServerWithoutTicks(t, refuse, rewrite.Rules{}, loggingTo(j))
	e, now := s.endpoints[0], time.Unix(1000, 0)
	name := func(from, to int32) {
		var nodes []int32
		for id := from; id < to; id++ {
			nodes = append(nodes, id)
		}
		e.unmapped.add(nodes)
		e.warnUnmapped(now)
	}
	want := func(when string, nodes ...string) {
		t.Helper()
		lines := j.with("WARN brokers have no address on this listener")
		if len(lines) != len(nodes) {
			t.Fatalf("%s: %d lines, want %d: %q", when, len(lines), len(nodes), lines)
		}
		for i, list := range nodes {
			if !strings.Contains(lines[i], " nodes="+list+" unmapped_nodes=") {
				t.Errorf("%s: %q, want nodes %s", when, lines[i], list)
			}
		}
	}
	first, second := "0,1,2,3,4,5,6,7,8,9 and 690 more", "700,701,702,703,704,705,706,707,708,709 and 290 more"
	name(0, 700)
	want("at first", first)
	for id := int32(650); id < 2000; id++ {
		name(id, id+1)
	}
	want("soon after", first)
	s.warnUnmapped(now.Add(logWindow))
	want("at the next tick", first, second)
	now = now.Add(time.Hour)
	name(5000, 9000)
	s.warnUnmapped(now.Add(time.Hour))
	want("when a thousand are known", first, second)
}

// A client that has not read metadata since its coordinator got an address must connect again, once. Other clients stay connected.
func TestCoordinatorGetsAnAddress(t *testing.T) {
	const metadata, findCoordinator = 3, 10
	// coordinator is a FindCoordinator response of version 0 with node 9 at an address.
	coordinator := func(host string, port int32) []byte {
		node := naming(host, port)
		return append([]byte{0, 0}, node[4:len(node)-4]...)
	}
	b := newBroker(t, func(c *net.TCPConn) {
		for {
			frame, err := readFrame(c)
			if err != nil {
				return
			}
			body := naming("k9", 2)
			if codec.RequestKey(frame) == findCoordinator {
				body = coordinator("k9", 2)
			}
			if _, err := c.Write(response(codec.RequestCorrelationID(frame), body...)); err != nil {
				return
			}
		}
	})
	upTo := func(count int32) *rewrite.Rules {
		return &rewrite.Rules{Addresses: rewrite.PortRange{Host: "p", FirstPort: 9200, Count: count}}
	}
	want := func(c *net.TCPConn, key int16, body []byte) {
		t.Helper()
		mustWrite(t, c, request(key, 0, 1))
		if got := mustRead(t, c); !bytes.Equal(got, response(1, body...)) {
			t.Fatalf("got %x, want %x", got, response(1, body...))
		}
	}
	j := &journal{}
	s := newServer(t, b.dial, *upTo(9), loggingTo(j))
	outdated, refreshed := connect(t, s), connect(t, s)
	want(refreshed, metadata, naming("p", 10))
	for _, c := range []*net.TCPConn{refreshed, outdated} {
		want(c, findCoordinator, []byte{0, 15, 0xff, 0xff, 0xff, 0xff, 0, 0, 0xff, 0xff, 0xff, 0xff})
	}

	next := endpointAt(s.Addr(0).String(), "broker", b.dial)
	next.Rules, next.RemoteStorage = upTo(10), s.endpoints[0].RemoteStorage
	if err := s.Reconfigure(Options{Endpoints: []Endpoint{next}}); err != nil {
		t.Fatal(err)
	}
	mustWrite(t, outdated, request(findCoordinator, 0, 1))
	if got, err := readFrame(outdated); !errors.Is(err, io.EOF) {
		t.Fatalf("got %x, %v; want the end of the connection", got, err)
	}
	_ = outdated.Close()
	await(t, "the count", func() bool { return testutil.ToFloat64(s.metrics.ended.WithLabelValues("broker_moved")) == 1 })
	if got := j.with("WARN", "session closed"); len(got) > 0 {
		t.Errorf("warnings: %q", got)
	}
	want(refreshed, metadata, naming("p", 9209))
	want(refreshed, findCoordinator, coordinator("p", 9209))
	want(connect(t, s), findCoordinator, coordinator("p", 9209))
}
