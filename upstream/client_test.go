// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// balancer is a bootstrap server that leads to a broker of the test's choice.
const balancer = "127.0.0.1:1"

func leadsTo(broker *atomic.Pointer[string]) Own {
	return func(at netip.AddrPort) (string, bool) { return *broker.Load(), at.String() == balancer }
}

// After all brokers have moved, the second request for a broker list finds them. A kgo.Client
// would try all 60 former addresses first.
func TestAllBrokersMove(t *testing.T) {
	inBubble(t, func(t *testing.T, n *network) {
		from, to := n.kafka(kfake.NumBrokers(60)), n.kafka()
		to.tiered("orders")
		was, is := from.ListenAddrs()[0], to.ListenAddrs()[0]
		var broker atomic.Pointer[string]
		broker.Store(&was)
		clock := newClock()
		c := newTestCluster(t, n.options(Options{BootstrapServers: []string{balancer}, Own: leadsTo(&broker)}), clock.now)
		if err := c.BrokerList(testContext(t)); err != nil {
			t.Fatal(err)
		}
		from.Close()
		broker.Store(&is)
		clock.pass(minRefresh)
		// The first request usually fails, but one of its retries may reach the bootstrap server.
		err := c.BrokerList(testContext(t))
		if err == nil && !slices.ContainsFunc(c.Nodes(), func(node codec.Node) bool { return node.Address() == is }) {
			t.Errorf("a broker list from brokers that are down: %v", c.Nodes())
		}
		clock.pass(minRefresh)
		if err := c.BrokerList(testContext(t)); err != nil {
			t.Fatal(err)
		}
		if got := c.Storage.ResolveRemoteStorage(testContext(t), []string{"orders"}); got["orders"] != codec.RemoteStorageEnabled {
			t.Errorf("statuses %v, want orders tiered", got)
		}
	})
}

// A request in progress is sent again when its client is replaced.
func TestClientIsReplacedDuringARequest(t *testing.T) {
	k := newKafka(t, kfake.NumBrokers(1))
	k.tiered("orders")
	k.hold = make(chan struct{})
	c, err := newTestCluster(t, Options{BootstrapServers: k.ListenAddrs()}, time.Now).NewClient()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var requesting sync.WaitGroup
	requesting.Go(func() {
		got, err := lookup.Configs(testContext(t), c, kmsg.ConfigResourceTypeTopic, []string{"orders"}, remoteStorageEnable)
		if err != nil || errors.Is(got["orders"].Err, lookup.ErrOmitted) {
			t.Errorf("response %v, %v; want the configs of one topic", got, err)
		}
	})
	<-k.arrived
	c.fresh.Store(true)
	if _, err := kmsg.NewPtrMetadataRequest().RequestWith(testContext(t), c); err != nil {
		t.Error(err)
	}
	<-k.arrived
	close(k.hold)
	requesting.Wait()
}

// The only broker advertises an address at which a broker of another cluster listens. That broker is too old
// to refuse the client by itself (KIP-1242).
func TestBrokerListIsNotThatOfAnotherCluster(t *testing.T) {
	theirs := newKafka(t, kfake.NumBrokers(1), kfake.ClusterID("theirs"), kfake.MaxVersions(kversion.V4_1_0()))
	advertised := nodeAt(t, 7, theirs.ListenAddrs()[0])
	ours := newKafka(t, kfake.NumBrokers(1))
	ours.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		ours.KeepControl()
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		resp.ClusterID = new("ours")
		resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: advertised.NodeID, Host: advertised.Host, Port: advertised.Port}}
		return resp, nil, true
	})

	clock := newClock()
	c := newTestCluster(t, Options{BootstrapServers: ours.ListenAddrs()}, clock.now)
	for range 4 {
		clock.pass(minRefresh)
		if err := c.BrokerList(testContext(t)); err != nil {
			t.Fatal(err)
		}
		if got := c.Nodes(); len(got) != 1 || got[0] != advertised {
			t.Fatalf("the nodes are %v, want only %v", got, advertised)
		}
	}
	if theirs.metadataRequests() == 0 {
		t.Error("the other cluster got no request, so nothing was tested")
	}
}

// kgo refuses to write such a name. The service client is shared, and must go on.
func TestLongNameFailsOnlyItsLookup(t *testing.T) {
	k := newKafka(t)
	k.set("false", "local")
	c := newTestCluster(t, Options{BootstrapServers: k.ListenAddrs()}, newClock().now)
	long := strings.Repeat("t", 1<<15)
	if got := c.Storage.ResolveRemoteStorage(testContext(t), []string{long})[long]; got != unavailable {
		t.Errorf("the status is %v, want %v", got, unavailable)
	}
	wantStatuses(t, c.Storage.ResolveRemoteStorage(testContext(t), []string{"local"}), statuses{"local": disabled})
}
