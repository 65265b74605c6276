// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tiergate/loadtest/kafka"
)

// grace is how long the direct clients get after all others have caught up. The comparison is decided by then.
const grace = 5 * time.Second

// scene is one round of an event, with its own topics, tiergate and clients.
type scene struct {
	options Options
	cluster *cluster
	hosts   *hosts
	event   event
	// dir has the configurations and logs.
	dir string
	// produced is the topic of the producers, and consumed that of the consumers.
	produced, consumed string

	schedule  *schedule
	proxy     *proxy
	feeder    *client
	clients   []*client
	processes []*kafka.Process
	// listers are the outcomes of `kcat -L`.
	listers []Outcome
	// largeNumber is the record that the feeder makes large, or -1.
	largeNumber atomic.Int64
	// paused is locked while the clients of this process must not read.
	paused sync.RWMutex
	// group has all goroutines of the scene.
	group sync.WaitGroup
}

// play runs one round of an event, and returns how each client fared.
func (l *lab) play(ctx context.Context, e event, round int) ([]Outcome, error) {
	name := fmt.Sprintf("%s-%d", e.name, round)
	s := &scene{
		options:  l.options,
		cluster:  l.cluster,
		hosts:    l.hosts,
		event:    e,
		dir:      filepath.Join(l.options.Dir, name),
		produced: name + "-produced",
		consumed: name + "-consumed",
		schedule: newSchedule(),
	}
	s.largeNumber.Store(-1)
	s.feeder = &client{id: "feeder", schedule: s.schedule}
	if err := os.Mkdir(s.dir, 0o750); err != nil {
		return nil, err
	}
	if err := s.prepareCluster(ctx); err != nil {
		return nil, err
	}
	outcomes, err := s.measure(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := s.cluster.Admin().DeleteTopics(ctx, s.produced, s.consumed); err != nil {
		return nil, fmt.Errorf("delete the topics: %w", err)
	}
	return outcomes, nil
}

// prepareCluster undoes what an earlier event has left, and creates the topics.
func (s *scene) prepareCluster(ctx context.Context) error {
	var down []*broker
	for _, b := range s.cluster.brokers() {
		name := ""
		if s.event.names {
			name = fmt.Sprintf("broker-%d.kafka.test", b.NodeID())
		}
		if b.name != name || !b.Running() {
			b.name = name
			down = append(down, b)
		}
	}
	if err := s.publishNames(); err != nil {
		return err
	}
	if err := s.cluster.stop(ctx, down...); err != nil {
		return err
	}
	if err := s.cluster.start(ctx, down...); err != nil {
		return err
	}
	return s.cluster.createTopics(ctx, s.event.replicas, s.produced, s.consumed)
}

// publishNames makes the names of the brokers resolve to the addresses that they have now.
func (s *scene) publishNames() error {
	if !s.event.names {
		return nil
	}
	return s.hosts.set(map[string]string{s.cluster.one.name: s.cluster.one.ip, s.cluster.two.name: s.cluster.two.ip})
}

// measure starts tiergate and the clients, plays the event, and stops them again.
func (s *scene) measure(ctx context.Context) ([]Outcome, error) {
	var err error
	s.proxy, err = s.startProxy(ctx)
	if err != nil {
		return nil, err
	}
	defer s.proxy.kill()
	defer s.group.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	s.group.Go(func() { s.schedule.run(ctx) })
	if err := s.startFeeder(ctx); err != nil {
		return nil, err
	}
	if !s.event.startsClients {
		if err := s.warmUp(ctx); err != nil {
			return nil, err
		}
	}
	if err := s.event.play(ctx, s); err != nil {
		return nil, err
	}
	if err := s.restoreLeaders(ctx); err != nil {
		return nil, err
	}
	count, err := s.awaitClients(ctx, s.options.Patience)
	if err != nil {
		return nil, err
	}
	return s.outcomes(ctx, count)
}

// warmUp starts the clients, and begins the measurement once all of them work.
func (s *scene) warmUp(ctx context.Context) error {
	if err := s.startClients(ctx); err != nil {
		return err
	}
	// The second wait ends when the records that were due during the first one have passed.
	for range 2 {
		if err := s.awaitAll(ctx, s.clients, s.schedule.count()+1, kafka.WaitTimeout); err != nil {
			return fmt.Errorf("before the event: %w; the logs are in %s", err, s.dir)
		}
	}
	for _, c := range s.clients {
		c.begin(time.Now())
	}
	return nil
}

// startClients starts the same clients on every route. Their measurement begins now.
func (s *scene) startClients(ctx context.Context) error {
	roles := []string{Producer, Consumer}
	if s.options.ConsumersOnly || s.event.pausesConsumers {
		roles = []string{Consumer}
	}
	for _, library := range s.options.Libraries {
		for _, role := range roles {
			for number := range s.options.Copies {
				for _, r := range s.proxy.routes {
					id := fmt.Sprintf("%s-%s-%s-%d", library, role, r.name, number+1)
					s.clients = append(s.clients, &client{id: id, library: library, role: role, route: r, schedule: s.schedule})
				}
			}
		}
	}
	var errs []error
	var java []*client
	for _, c := range s.clients {
		c.begin(time.Now())
		switch c.library {
		case Java:
			java = append(java, c)
		case Librdkafka:
			errs = append(errs, s.startKcat(ctx, c))
		case FranzGo:
			errs = append(errs, s.startFranz(ctx, c))
		}
	}
	if len(java) > 0 {
		errs = append(errs, s.startJava(ctx, java))
	}
	return errors.Join(errs...)
}

func (s *scene) restoreLeaders(ctx context.Context) error {
	return s.cluster.restoreLeaders(ctx, s.produced, s.consumed)
}

// awaitAll waits until the clients have passed count records in every partition. The error names a client that has not.
func (s *scene) awaitAll(ctx context.Context, clients []*client, count int, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return kafka.Poll(ctx, "the clients", func(context.Context) error {
		for _, c := range clients {
			if !c.reached(count) {
				return fmt.Errorf("%s is behind", c.id)
			}
		}
		return nil
	})
}

// awaitClients gives the clients a limited time to pass records that become due from now on, and returns the count that they
// should have reached. A client that stays behind is no error: its outcome shows that.
func (s *scene) awaitClients(ctx context.Context, limit time.Duration) (int, error) {
	count := s.schedule.count() + 2
	if err := s.awaitAll(ctx, []*client{s.feeder}, count, kafka.WaitTimeout); err != nil {
		return 0, fmt.Errorf("the cluster takes no records: %w", err)
	}
	proxied := slices.DeleteFunc(slices.Clone(s.clients), func(c *client) bool { return c.route.name == Direct })
	_ = s.awaitAll(ctx, proxied, count, limit)
	_ = s.awaitAll(ctx, s.clients, count, grace)
	return count, ctx.Err()
}

// outcomes ends the measurement, and checks that the log has every acknowledged record.
func (s *scene) outcomes(ctx context.Context, count int) ([]Outcome, error) {
	now := time.Now()
	outcomes := make([]Outcome, len(s.clients))
	acknowledged := make([][partitions]int, len(s.clients))
	for i, c := range s.clients {
		outcomes[i], acknowledged[i] = c.finish(count, now)
	}
	log, err := s.cluster.readBack(ctx, s.produced)
	if err != nil {
		return nil, err
	}
	for i, c := range s.clients {
		if c.role == Producer {
			outcomes[i].verify(c.id, acknowledged[i], log)
		}
	}
	return append(outcomes, s.listers...), nil
}
