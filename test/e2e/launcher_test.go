// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
)

// The tests of this file are about the launcher, package loadtest/rig/kafka. They start no tiergate.

func TestThreeNodesOneKilled(t *testing.T) {
	stand.Tier(t, stand.Suite)
	t.Parallel()
	ctx := realBrokers(t)
	c, err := kafka.Launch(ctx, kafka.Options{Version: kafka.Kafka43, Logger: progress(), Nodes: []kafka.NodeOptions{
		{NodeID: 0},
		{NodeID: 1, Listeners: []kafka.Listener{{Name: "CLIENTS", Advertised: "kafka.example:9092"}}},
		{NodeID: 2},
	}})
	must(t, err)
	defer c.Close()
	must(t, c.CreateTopic(ctx, "t", 1, 3, nil))
	if got := advertisedOfNode1(t, ctx, c.Node(1).ListenerAddress("CLIENTS")); got != "kafka.example:9092" {
		t.Errorf("node 1 advertises %s to CLIENTS, want kafka.example:9092", got)
	}
	before, leader, err := c.LeaderEpoch(ctx, "t")
	must(t, err)
	addr := c.Node(leader).Address()
	c.Node(leader).Kill()
	if c.Node(leader).Running() {
		t.Fatalf("node %d runs on after Kill", leader)
	}
	err = kafka.Poll(ctx, "another leader", func(ctx context.Context) error {
		epoch, now, err := c.LeaderEpoch(ctx, "t")
		if err == nil && (now == leader || epoch <= before) {
			err = errors.New("not yet")
		}
		return err
	})
	must(t, err)
	must(t, c.Node(leader).Start(ctx))
	if got := c.Node(leader).Address(); got != addr || !slices.Contains(c.BootstrapServers(), addr) {
		t.Errorf("after the restart node %d is at %s, before it was at %s", leader, got, addr)
	}
	pid := c.Node(0).PID()
	c.Close()
	if err := syscall.Kill(-pid, 0); err == nil {
		t.Errorf("process group %d of node 0 lives after Close", pid)
	}
	if _, err := os.Stat(filepath.Dir(c.RemoteDir())); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("folder of the cluster after Close: %v", err)
	}
}

// advertisedOfNode1 returns the address of node 1 in the Metadata response of a listener.
func advertisedOfNode1(t *testing.T, ctx context.Context, addr string) string {
	t.Helper()
	conn, err := kafka.Dial(ctx, addr, "raw")
	must(t, err)
	defer conn.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.Topics = 9, []kmsg.MetadataRequestTopic{}
	resp, err := conn.Request(ctx, req)
	must(t, err)
	for _, b := range resp.(*kmsg.MetadataResponse).Brokers {
		if b.NodeID == 1 {
			return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		}
	}
	t.Fatalf("node 1 is not in %+v", resp)
	return ""
}

func TestABrokerThatDoesNotStartShowsItsLog(t *testing.T) {
	stand.Tier(t, stand.Release)
	t.Parallel()
	ctx := realBrokers(t)
	taken, err := net.Listen("tcp4", reserved.Address(t))
	must(t, err)
	defer taken.Close()
	port := taken.Addr().(*net.TCPAddr).Port
	_, err = kafka.Launch(ctx, kafka.Options{Version: kafka.Kafka43, Nodes: []kafka.NodeOptions{{NodeID: 5, Listeners: []kafka.Listener{{Name: "CLIENTS", Port: port}}}}})
	if err == nil {
		t.Fatalf("a broker started on port %d, which is taken", port)
	}
	for _, want := range []string{"node 5 of Kafka 4.3.0", "the broker ended", "Address already in use"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not say %q: %v", want, err)
		}
	}
}

func TestFetchOfACachedVersionNeedsNoMaven(t *testing.T) {
	stand.Tier(t, stand.Release)
	ctx := realBrokers(t)
	want, err := kafka.Fetch(ctx, kafka.Kafka41, progress())
	must(t, err)
	t.Setenv(kafka.CacheEnv, filepath.Dir(want.Dir))
	t.Setenv("PATH", t.TempDir())
	if got, err := kafka.Fetch(ctx, kafka.Kafka41, progress()); err != nil || got != want {
		t.Errorf("got %v, %v; want %v from the cache", got, err, want)
	}
}
