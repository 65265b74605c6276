// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"tiergate/codec"
)

// hanging is a listener whose connections take requests and send nothing while hung is set.
type hanging struct {
	net.Listener
	hung *atomic.Bool
}

func (l hanging) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return hangingConn{conn, l.hung}, nil
}

type hangingConn struct {
	net.Conn
	hung *atomic.Bool
}

func (c hangingConn) Write(b []byte) (int, error) {
	if c.hung.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// After the first timeout no request goes to a silent broker, until it responds again.
func TestSilentBrokerIsAvoided(t *testing.T) {
	inBubble(t, func(t *testing.T, n *network) {
		var hung atomic.Bool
		var first sync.Once
		k := n.kafka(kfake.NumBrokers(2), kfake.ListenFn(func(protocol, address string) (net.Listener, error) {
			l, err := n.listen(protocol, address)
			first.Do(func() { l = hanging{l, &hung} })
			return l, err
		}))
		k.system("true", "true")
		log := &logged{}
		c := newTestCluster(t, n.options(Options{BootstrapServers: k.ListenAddrs(), RequestTimeout: 2 * time.Second, Logger: log.logger()}), time.Now)
		other, err := c.NewClient() // as that of the upload monitor
		if err != nil {
			t.Fatal(err)
		}
		defer other.Close()
		topics := 0
		status := func(ctx context.Context) codec.RemoteStorage {
			topics++
			topic := strconv.Itoa(topics)
			k.tiered(topic)
			return c.Storage.ResolveRemoteStorage(ctx, []string{topic})[topic]
		}
		own := func(ctx context.Context, node int32) error {
			_, _, err := brokerRemoteStorage(ctx, other.Broker(int(node)), node)
			return err
		}
		for range 6 { // connections to both brokers
			status(testContext(t))
		}
		if err := own(testContext(t), 0); err != nil {
			t.Fatal(err)
		}

		hung.Store(true)
		if err := own(testContext(t), 0); err == nil {
			t.Fatal("a response of the silent broker")
		}
		for i := range 6 {
			ctx, cancel := context.WithTimeout(t.Context(), c.opts.RequestTimeout) // as a session waits
			if got := status(ctx); got != codec.RemoteStorageEnabled {
				t.Errorf("lookup %d: %v, want enabled", i, got)
			}
			cancel()
		}
		if lines := log.lines("does not respond"); len(lines) != 1 || !strings.Contains(lines[0], k.ListenAddrs()[0]) {
			t.Errorf("logged %q, want one line with the silent broker", lines)
		}

		hung.Store(false)
		eventually(t, "a response of the broker", func() bool { return own(testContext(t), 0) == nil })
	})
}
