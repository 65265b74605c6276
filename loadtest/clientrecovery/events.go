// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"tiergate/internal/program"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
)

const (
	// absence is the longest time that a broker stays away after it is fenced. It returns sooner if all clients work without it.
	absence = 20 * time.Second
	// consumerPause is long enough for TCP's retransmission timer to double several times.
	consumerPause = 15 * time.Second
	// hostsCache is how long Go keeps what it has read from /etc/hosts.
	hostsCache = 5 * time.Second
	// listers is how often `kcat -L` runs on each route.
	listers = 10
)

// event is something that happens to the cluster or to the clients. After play, the scene restores the preferred leaders,
// so that every client needs each running broker again.
type event struct {
	name, about string
	play        func(context.Context, *scene) error
	// replicas is 2 if the clients must follow a new leader. It is 1 if brokers move, so that only the right broker can serve
	// a client. A follower would serve a consumer of librdkafka 2.0 too (KIP-392), and hide a connection to the wrong broker.
	replicas int
	// names is set if the brokers advertise names instead of IP addresses.
	names bool
	// startsClients is set if play starts the clients itself.
	startsClients bool
	// freezesLeader is set if a broker hangs while the clients still take it for a member of the cluster.
	freezesLeader bool
	// pausesConsumers is set if play stops the consumers for longer than their usual timeouts. No producers run then.
	pausesConsumers bool
	// forwarded is the brokers' listener that a twin reaches through forwarders. It is empty for a fault.
	forwarded string
	// restartsProxy is set if play ends all sessions on purpose.
	restartsProxy bool
}

// events returns all events in the order of a run.
func events() []event { return append(faults(), twins()...) }

// faults returns the events that interrupt direct clients too. The last one needs a restart of the brokers first.
func faults() []event {
	return []event{
		{
			name: "swap", replicas: 1, play: swap,
			about: "both brokers restart together, each at the other's address",
		},
		{
			name: "new-address", replicas: 1, play: newAddress,
			about: "a broker restarts at a new address",
		},
		{
			name: "reused-address", replicas: 1, play: reusedAddress,
			about: "a broker stops, the other one takes its address, and it returns at a new one",
		},
		{
			name: "reload", replicas: 1, play: swapAcross((*proxy).reverseServers),
			about: "the brokers swap addresses, and tiergate reloads between their starts",
		},
		{
			name: "upgrade", replicas: 1, play: swapAcross((*proxy).upgrade),
			about: "the brokers swap addresses, and tiergate is upgraded between their starts",
		},
		{
			name: "bootstrap", replicas: 2, play: bootstrap, startsClients: true,
			about: "new clients start while a broker is frozen and fenced",
		},
		{
			name: "pause", replicas: 1, play: pause, pausesConsumers: true,
			about: "consumers stop for 15 s while Fetch responses of 8 MiB are in flight",
		},
		{
			name: "rolling-restart", replicas: 2, play: rollingRestart,
			about: "the brokers restart one after the other",
		},
		{
			name: "kill", replicas: 2, play: kill,
			about: "a broker gets SIGKILL, and starts again after it is fenced",
		},
		{
			name: "freeze", replicas: 2, play: freeze, freezesLeader: true,
			about: "a broker gets SIGSTOP, and continues after it is fenced",
		},
		{
			name: "removal", replicas: 2, play: removal,
			about: "a broker loses its replicas, stops, and is unregistered",
		},
		{
			name: "name", replicas: 1, play: swap, names: true,
			about: "the brokers keep their advertised names, and swap the addresses behind them",
		},
	}
}

// harmless reports whether the event gives tiergate no reason to end a session, or to open more connections.
func (e event) harmless() bool { return e.forwarded != "" && !e.restartsProxy }

// roles returns the clients of each library. A producer runs only where its records must be in the log exactly once.
func (e event) roles() []string {
	switch {
	case e.pausesConsumers:
		return []string{Consumer}
	case e.harmless():
		return []string{Producer, AcksOne, AcksZero, Consumer}
	case e.restartsProxy:
		return []string{Producer, AcksOne, Consumer}
	default:
		return []string{Producer, Consumer}
	}
}

// requestTimeout is how long the clients wait for a response. A client that gives up on a frozen broker finds it fenced already.
func (e event) requestTimeout() time.Duration {
	if e.pausesConsumers {
		return kafka.WaitTimeout
	}
	if e.forwarded != "" {
		return usualTimeout
	}
	return sessionTimeout + time.Second
}

// fetchWait is how long a broker may delay a Fetch that finds no records.
func (e event) fetchWait() time.Duration {
	if e.pausesConsumers {
		return time.Minute
	}
	return 500 * time.Millisecond
}

// stopAndSwap stops both brokers, and gives each the other's address.
func (s *scene) stopAndSwap(ctx context.Context) error {
	c := s.cluster
	if err := c.stop(ctx, c.one, c.two); err != nil {
		return err
	}
	c.one.ip, c.two.ip = c.two.ip, c.one.ip
	return s.publishNames()
}

func swap(ctx context.Context, s *scene) error {
	if err := s.stopAndSwap(ctx); err != nil {
		return err
	}
	// No client notices a wrong broker behind a stale name. The direct ones cache no names here, but Go does.
	if s.event.names {
		if err := program.Sleep(ctx, hostsCache); err != nil {
			return err
		}
	}
	return s.cluster.start(ctx, s.cluster.one, s.cluster.two)
}

// swapAcross returns a swap in which tiergate changes while it can know the new address of only one broker.
func swapAcross(change func(*proxy, context.Context) error) func(context.Context, *scene) error {
	return func(ctx context.Context, s *scene) error {
		if err := s.stopAndSwap(ctx); err != nil {
			return err
		}
		if err := s.cluster.start(ctx, s.cluster.one); err != nil {
			return err
		}
		if err := cluster.Together(s.proxies, func(p *proxy) error { return change(p, ctx) }); err != nil {
			return err
		}
		return s.cluster.start(ctx, s.cluster.two)
	}
}

func newAddress(ctx context.Context, s *scene) error {
	c := s.cluster
	if err := c.stop(ctx, c.two); err != nil {
		return err
	}
	c.two.ip = c.newIP()
	return c.start(ctx, c.two)
}

func reusedAddress(ctx context.Context, s *scene) error {
	c := s.cluster
	if err := c.stop(ctx, c.two); err != nil {
		return err
	}
	if err := c.stop(ctx, c.one); err != nil {
		return err
	}
	c.one.ip = c.two.ip
	c.two.ip = c.newIP()
	if err := c.start(ctx, c.one); err != nil {
		return err
	}
	return c.start(ctx, c.two)
}

func rollingRestart(ctx context.Context, s *scene) error {
	for _, b := range s.cluster.brokers() {
		if err := s.cluster.stop(ctx, b); err != nil {
			return err
		}
		if err := s.cluster.start(ctx, b); err != nil {
			return err
		}
		if err := s.restoreLeaders(ctx); err != nil {
			return err
		}
	}
	return nil
}

func kill(ctx context.Context, s *scene) error {
	s.cluster.two.Kill()
	if err := cluster.AwaitFenced(ctx, s.cluster.one, 2); err != nil {
		return err
	}
	if _, err := s.awaitClients(ctx, absence); err != nil {
		return err
	}
	return s.cluster.start(ctx, s.cluster.two)
}

func freeze(ctx context.Context, s *scene) error {
	return s.whileFrozen(ctx, func() error {
		_, err := s.awaitClients(ctx, absence)
		return err
	})
}

// whileFrozen freezes node 2, calls action once the node is fenced, and lets the node continue.
func (s *scene) whileFrozen(ctx context.Context, action func() error) error {
	if err := cluster.Signal(syscall.SIGSTOP, s.cluster.two.Node); err != nil {
		return err
	}
	err := cluster.AwaitFenced(ctx, s.cluster.one, 2)
	if err == nil {
		err = action()
	}
	return errors.Join(err, cluster.Signal(syscall.SIGCONT, s.cluster.two.Node))
}

func bootstrap(ctx context.Context, s *scene) error {
	return s.whileFrozen(ctx, func() error {
		// There are no clients yet, so this waits for the feeder.
		if _, err := s.awaitClients(ctx, absence); err != nil {
			return err
		}
		if slices.Contains(s.options.Libraries, Librdkafka) {
			s.listOnEveryRoute(ctx)
		}
		if err := s.startClients(ctx); err != nil {
			return err
		}
		_, err := s.awaitClients(ctx, absence)
		return err
	})
}

func (s *scene) listOnEveryRoute(ctx context.Context) {
	routes := s.routes
	s.visitors = make([]Outcome, listers*len(routes))
	var group sync.WaitGroup
	for i := range s.visitors {
		group.Go(func() { s.visitors[i] = s.list(ctx, routes[i%len(routes)], i/len(routes)+1) })
	}
	group.Wait()
}

func removal(ctx context.Context, s *scene) error {
	if err := s.cluster.emptyNodeTwo(ctx, s.produced, s.consumed); err != nil {
		return err
	}
	if err := s.cluster.stop(ctx, s.cluster.two); err != nil {
		return err
	}
	if err := s.cluster.unregister(ctx); err != nil {
		return fmt.Errorf("unregister node 2: %w", err)
	}
	return nil
}

// pause lets every consumer wait in a Fetch, stops the consumers, and then has the brokers respond with one large record.
func pause(ctx context.Context, s *scene) error {
	release := s.schedule.hold()
	defer release()
	count := s.schedule.count()
	if err := s.awaitAll(ctx, s.clients, count, kafka.WaitTimeout); err != nil {
		return err
	}
	// Nothing shows that a consumer has sent its next Fetch. It does so right after a response.
	if err := program.Sleep(ctx, time.Second); err != nil {
		return err
	}
	s.paused.Lock()
	defer s.paused.Unlock()
	s.signalClients(syscall.SIGSTOP)
	defer s.signalClients(syscall.SIGCONT)
	s.largeNumber.Store(int64(count))
	s.schedule.add(time.Now())
	if err := s.awaitAll(ctx, []*client{s.feeder}, count+1, kafka.WaitTimeout); err != nil {
		return err
	}
	return program.Sleep(ctx, consumerPause)
}

func (s *scene) signalClients(signal syscall.Signal) {
	for _, process := range s.processes {
		if process.Running() {
			_ = syscall.Kill(process.PID(), signal) // If the program has just ended, the outcome of its clients says so.
		}
	}
}
