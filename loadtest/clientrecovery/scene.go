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

	"tiergate/internal/program"
	"tiergate/loadtest/rig/kafka"
)

// grace is how long other clients get after the judged ones have caught up. The comparison is decided by then.
const grace = 5 * time.Second

// scene is one round of an event, with its own topics, tiergate and clients.
type scene struct {
	*lab
	event event
	// dir has the configurations and logs.
	dir string
	// produced is the topic of the producers, and consumed that of the consumers.
	produced, consumed string

	schedule  *schedule
	routes    []route
	proxies   []*proxy
	feeder    *client
	clients   []*client
	processes []*kafka.Process
	// visitors are the outcomes of listers and newcomers.
	visitors []Outcome
	// entrances begin with that of the direct clients. Only twins have any.
	entrances []*entrance
	delays    atomic.Pointer[delays]
	// staleResponses counts the responses that forwarders have changed.
	staleResponses atomic.Int64
	// largeNumber is the record that the feeder makes large, or -1.
	largeNumber atomic.Int64
	// paused is locked while the clients of this process must not read.
	paused sync.RWMutex
	// group has all goroutines of the scene.
	group sync.WaitGroup
}

// play runs one more round of an event, and adds it to the result.
func (l *lab) play(ctx context.Context, e event, result *Result) error {
	name := fmt.Sprintf("%s-%d", e.name, result.Rounds+1)
	s := &scene{
		lab:      l,
		event:    e,
		dir:      filepath.Join(l.options.Dir, name),
		produced: name + "-produced",
		consumed: name + "-consumed",
		schedule: newSchedule(),
	}
	s.largeNumber.Store(-1)
	s.delays.Store(&delays{})
	s.feeder = &client{id: "feeder", schedule: s.schedule}
	if err := os.Mkdir(s.dir, 0o750); err != nil {
		return err
	}
	if err := s.prepareCluster(ctx); err != nil {
		return err
	}
	if err := s.measure(ctx, result); err != nil {
		return err
	}
	if _, err := s.cluster.Admin().DeleteTopics(ctx, s.produced, s.consumed); err != nil {
		return fmt.Errorf("delete the topics: %w", err)
	}
	return nil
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
func (s *scene) measure(ctx context.Context, result *Result) error {
	defer s.killProxies()
	defer s.group.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	if err := s.openRoutes(ctx); err != nil {
		return err
	}
	s.group.Go(func() { s.schedule.run(ctx) })
	if err := s.startFeeder(ctx); err != nil {
		return err
	}
	if !s.event.startsClients {
		if err := s.warmUp(ctx); err != nil {
			return err
		}
	}
	if err := s.event.play(ctx, s); err != nil {
		return err
	}
	if err := s.restoreLeaders(ctx); err != nil {
		return err
	}
	count, err := s.awaitClients(ctx, s.options.Patience)
	if err != nil {
		return err
	}

	outcomes, err := s.outcomes(ctx, count)
	if err != nil {
		return err
	}
	result.Rounds++
	result.Outcomes = append(result.Outcomes, outcomes...)
	if !s.event.harmless() {
		return nil
	}
	return s.addCosts(ctx, result)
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
	roles := s.event.roles()
	if s.options.ConsumersOnly {
		roles = []string{Consumer}
	}
	libraries := s.options.Libraries
	if s.event.restartsProxy && slices.Contains(libraries, Java) {
		libraries = []string{Java} // The others bootstrap again, and so would show tiergate the brokers.
	}

	for _, library := range libraries {
		for _, role := range roles {
			for number := range s.options.Copies {
				for _, r := range s.routes {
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
	return kafka.PollFor(ctx, limit, "the clients", func(context.Context) error {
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
	proxied := slices.DeleteFunc(slices.Clone(s.clients), func(c *client) bool { return !judged(c.route.name) })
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

	// Records with acks=0 may still be on their way, so a loss counts only if it lasts.
	for {
		last := time.Since(now) > grace
		log, err := s.cluster.readBack(ctx, s.produced)
		if err != nil {
			return nil, err
		}
		verified := slices.Clone(outcomes)
		for i, c := range s.clients {
			if c.role != Consumer {
				verified[i].verify(c.id, acknowledged[i], log)
			}
		}
		if last || !slices.ContainsFunc(verified, func(o Outcome) bool { return o.Role == AcksZero && o.Lost > 0 }) {
			return append(verified, s.visitors...), nil
		}
		if err := program.Sleep(ctx, interval); err != nil {
			return nil, err
		}
	}
}
