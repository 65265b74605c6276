// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/internal/program"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
)

const (
	// observation is how long tiergate gets to react to something harmless. Go caches /etc/hosts for 5 s of that time.
	observation = 12 * time.Second
	// inFlight delays responses so that a producer usually has a request in flight when its session is cut.
	inFlight = interval * 4 / 5
	// usualTimeout is the default request.timeout.ms of Kafka's Java client.
	usualTimeout = 30 * time.Second
)

// twins returns the events that look like a fault, although the brokers serve their clients all the time.
func twins() []event {
	return []event{
		{
			name: "rotating-name", replicas: 1, forwarded: withPlaintext, play: rotateNames,
			about: "the name of each broker leads to three working addresses in turn",
		},
		{
			name: "hosts-reload", replicas: 1, forwarded: withPlaintext, play: reloadHosts,
			about: "a reload of upstream.hosts gives each broker another working address",
		},
		{
			name: "stale-metadata", replicas: 1, forwarded: withSASL, play: staleMetadata,
			about: "one Metadata response has a broker's former address, and tiergate cannot log in",
		},
		{
			name: "slow", replicas: 1, forwarded: withPlaintext, play: arrive(50, delays{start: 2 * time.Second}),
			about: "50 clients connect while the brokers take 2 s for a new connection",
		},
		{
			name: "slow-tls", replicas: 1, forwarded: withTLS, play: arrive(50, delays{start: 8 * time.Second}),
			about: "50 clients connect while the brokers take 8 s for a TLS handshake",
		},
		{
			name: "burst", replicas: 1, forwarded: withTLS, play: arrive(200, delays{turn: 50 * time.Millisecond}),
			about: "200 clients connect at once, and queue for up to 5 s at brokers with TLS",
		},
		{
			name: "proxy-restart", replicas: 1, forwarded: withSASL, play: restartProxies, restartsProxy: true,
			about: "tiergate restarts and cannot log in, and Java's clients do not bootstrap again",
		},
		{
			name: "forwarder", replicas: 1, forwarded: withPlaintext, play: stopBehindForwarder, startsClients: true,
			about: "clients start while a broker without partitions is down, and its port still accepts",
		},
	}
}

func rotateNames(ctx context.Context, s *scene) error {
	s.delays.Store(&delays{response: inFlight})
	for choice := 1; choice < forwarderIPs; choice++ {
		for _, e := range s.entrances {
			if err := e.hosts.set(e.names(choice)); err != nil {
				return err
			}
		}
		if err := program.Sleep(ctx, observation); err != nil {
			return err
		}
	}
	return nil
}

func reloadHosts(ctx context.Context, s *scene) error {
	s.delays.Store(&delays{response: inFlight})
	err := cluster.Together(s.proxies, func(p *proxy) error {
		p.hosts = p.entrance.names(1)
		return p.reload(ctx)
	})
	if err != nil {
		return err
	}
	return program.Sleep(ctx, observation)
}

func staleMetadata(ctx context.Context, s *scene) error {
	s.delays.Store(&delays{response: inFlight})
	// Clients that have just started still request metadata, and a fresh response would hide the stale one.
	if err := program.Sleep(ctx, observation/4); err != nil {
		return err
	}

	err := cluster.Together(s.routes, func(r route) error {
		client, err := kgo.NewClient(s.franzOptions(r, staleClientID)...)
		if err != nil {
			return err
		}
		defer client.Close()
		_, err = client.SeedBrokers()[0].Request(ctx, kafka.MetadataRequest(s.produced))
		return err
	})
	if err != nil {
		return err
	}
	if s.staleResponses.Load() < int64(len(s.routes)) {
		return errors.New("the forwarders did not change a Metadata response on every route")
	}
	return program.Sleep(ctx, observation)
}

func restartProxies(ctx context.Context, s *scene) error {
	return cluster.Together(s.proxies, func(p *proxy) error {
		if err := p.gate.Stop(); err != nil {
			return err
		}
		return p.gate.Start(ctx)
	})
}

func stopBehindForwarder(ctx context.Context, s *scene) error {
	if err := s.cluster.emptyNodeTwo(ctx, s.produced, s.consumed); err != nil {
		return err
	}
	if err := s.cluster.stop(ctx, s.cluster.two); err != nil {
		return err
	}
	if err := arrive(20, delays{})(ctx, s); err != nil {
		return err
	}
	return s.warmUp(ctx)
}

// arrive returns an event in which many clients connect at once. The routes take turns, since they share queues.
func arrive(count int, d delays) func(context.Context, *scene) error {
	return func(ctx context.Context, s *scene) error {
		s.delays.Store(&d)
		defer s.delays.Store(&delays{})

		for _, r := range s.routes {
			outcomes := make([]Outcome, count)
			var group sync.WaitGroup
			for i := range outcomes {
				group.Go(func() { outcomes[i] = s.newcomer(ctx, r, i) })
			}
			group.Wait()
			s.visitors = append(s.visitors, outcomes...)
		}
		return ctx.Err()
	}
}

// newcomer tries each bootstrap server of a route once, until one responds. Its number decides which is first.
func (s *scene) newcomer(ctx context.Context, r route, number int) Outcome {
	ctx, cancel := context.WithTimeout(ctx, usualTimeout)
	defer cancel()

	began := time.Now()
	first := number % len(r.bootstrap)
	var err error
	for _, address := range slices.Concat(r.bootstrap[first:], r.bootstrap[:first]) {
		if err = s.requestVersions(ctx, r, address); err == nil {
			break
		}
	}

	outcome := Outcome{Role: Newcomer, Route: r.name, Pause: time.Since(began)}
	if err != nil {
		outcome.Stuck = true
		outcome.Error = err.Error()
	}
	return outcome
}

func (s *scene) requestVersions(ctx context.Context, r route, address string) error {
	conn, err := kafka.DialTLS(ctx, s.hosts.resolve(address), Newcomer, r.tlsConfig(address))
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer conn.Close()
	_, err = conn.Request(ctx, kmsg.NewPtrApiVersionsRequest())
	return err
}
