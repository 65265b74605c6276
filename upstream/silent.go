// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// silentAfter is how long a broker may send nothing before a failure counts as silence. It is below the default
// DialTimeout and RequestTimeout, because callers may give up before those.
const silentAfter = 2 * time.Second

var errSilent = errors.New("the broker does not respond")

// silence keeps tiergate's own clients away from brokers that have let one of their requests time out.
//
// kgo sends requests that any broker can serve to each broker in turn. So a broker that accepts connections but
// never responds would cost a timeout again and again. Instead, dials and writes to such a broker fail at once, and
// kgo continues with the next broker. A probe finds out when the broker is back. Sessions are not affected.
type silence struct {
	cluster *Cluster
	// forCommand is set for a CommandClient. It sends requests that may be slow, and needs each broker as soon as it is back.
	forCommand bool

	// starting keeps a probe from starting while close waits.
	starting sync.Mutex
	probes   sync.WaitGroup
}

// threshold is the wait after which a failure counts as silence.
func (s *silence) threshold() time.Duration {
	return min(silentAfter, s.cluster.opts.RequestTimeout) * 9 / 10
}

func (s *silence) of(address string) *health { return s.cluster.health.of(route{address: address}) }

// OnBrokerRead implements kgo.HookBrokerRead. A broker may delay the response to a Fetch.
func (s *silence) OnBrokerRead(broker kgo.BrokerMetadata, key int16, bytes int, _, waited time.Duration, err error) {
	mayBeSlow := key == kmsg.Fetch.Int16() || s.forCommand && key != kmsg.Metadata.Int16() && key != kmsg.DescribeConfigs.Int16()
	if err != nil && bytes == 0 && !mayBeSlow {
		s.failed(codec.Node{Host: broker.Host, Port: broker.Port}.Address(), waited)
	}
}

// failed takes a request or dial that has failed after some time.
func (s *silence) failed(address string, waited time.Duration) {
	if waited < s.threshold() || !s.hasOther(address) || s.cluster.running.Err() != nil {
		return
	}
	h := s.of(address)
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.silent {
		h.silent = true
		s.cluster.opts.Logger.Warn("a broker does not respond; tiergate sends its own requests to the others until it does", "address", address)
		s.startProbe(h, address)
	}
}

// hasOther reports whether a broker at another address is not silent. The last one is always tried.
func (s *silence) hasOther(address string) bool {
	responds := func(other string) bool { return other != address && s.refusal(other) == nil }
	if nodes := s.cluster.nodes.Snapshot(); len(nodes) > 0 {
		return slices.ContainsFunc(nodes, func(n codec.Node) bool { return responds(n.Address()) })
	}
	return slices.ContainsFunc(s.cluster.opts.BootstrapServers, responds)
}

// refusal returns an error if address is silent. It starts a probe unless one is in progress.
func (s *silence) refusal(address string) error {
	h := s.of(address)
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.silent {
		return nil
	}
	s.startProbe(h, address)
	return fmt.Errorf("%s: %w", address, errSilent)
}

// startProbe needs h.mu.
func (s *silence) startProbe(h *health, address string) {
	s.starting.Lock()
	defer s.starting.Unlock()
	if h.probing || s.cluster.running.Err() != nil {
		return
	}
	h.probing = true
	s.probes.Go(func() {
		began := time.Now()
		err := s.probe(address)
		h.mu.Lock()
		defer h.mu.Unlock()
		h.probing = false
		// A broker that fails at once delays nobody.
		h.silent = err != nil && time.Since(began) >= s.threshold()
		if h.silent && s.forCommand {
			s.startProbe(h, address)
		}
		if err == nil {
			s.cluster.opts.Logger.Info("the broker responds again", "address", address)
		}
	})
}

func (s *silence) probe(address string) error {
	client, err := s.cluster.newClientWith([]string{address}, kgo.Dialer(s.cluster.dialer.dialService))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(s.cluster.running, s.cluster.opts.DialTimeout+s.cluster.opts.RequestTimeout)
	defer cancel()
	_, err = lookup.BrokersRequest().RequestWith(ctx, client.SeedBrokers()[0])
	return err
}

// close waits for the probes. Cluster.running has ended, so that none starts after the lock.
func (s *silence) close() {
	s.starting.Lock()
	s.starting.Unlock() //nolint:staticcheck // SA2001: it waits for a probe that is being started
	s.probes.Wait()
}

// dial is dialService for brokers that are neither silent nor passed over because of a paused login.
func (s *silence) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if err := s.refusal(address); err != nil {
		return nil, brokerDialError{&net.OpError{Op: "dial", Net: network, Err: err}}
	}
	if err := s.cluster.opts.logins.passOver(address); err != nil {
		return nil, err
	}
	began := time.Now()
	conn, err := s.cluster.dialer.dialService(ctx, network, address)
	if err != nil {
		s.failed(address, time.Since(began))
		return nil, err
	}
	return guardedConn{lookup.WatchFetches(ctx, conn), s, address}, nil
}

// guardedConn fails writes to a silent broker at once, so that a client need not wait for the timeout that another
// client has already had.
type guardedConn struct {
	net.Conn
	silence *silence
	address string
}

func (c guardedConn) Write(b []byte) (int, error) {
	if err := c.silence.refusal(c.address); err != nil {
		return 0, &net.OpError{Op: "write", Net: "tcp", Err: err}
	}
	return c.Conn.Write(b)
}
