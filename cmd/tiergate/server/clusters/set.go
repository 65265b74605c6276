// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clusters

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/cmd/tiergate/hostacl"
	"tiergate/cmd/tiergate/server/certs"
	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/config"
	"tiergate/internal/output"
	"tiergate/proxy"
	"tiergate/upstream"
	"tiergate/upstream/remotemetadata"
)

// reachableTime bounds how long a reload or an upgrade waits for a broker list, and for __remote_log_metadata.
const reachableTime = 15 * time.Second

// Set is a configuration and what is made from it. It does not change once it is in force.
type Set struct {
	Config *config.Config
	TLS    *certs.Store
	// Clusters are in the order of the configuration.
	Clusters []*Cluster

	self     *listeners.Self
	metrics  *prometheus.Registry // of the certificates and the guards
	endWatch func()
	// loginTLS is that of Options.Login, for clusters without upstream.tls.
	loginTLS func(serverName string) *tls.Config
}

// Cluster is a cluster of the configuration, and how its brokers are reached.
type Cluster struct {
	config.NamedCluster
	*Client
	// Guard is nil if the cluster has share_address, or no listener.
	Guard *hostacl.Guard
	// dialer connects sessions to brokers. A cluster keeps the same dialer across reloads.
	dialer *dialer
}

// named adds the name of the cluster to an error, if there are several clusters.
func (c *Cluster) named(err error) error {
	if err == nil || c.Name == "" {
		return err
	}
	return fmt.Errorf("cluster %q: %w", c.Name, err)
}

// find returns the first cluster that matches, or nil.
func (s *Set) find(matches func(*Cluster) bool) *Cluster {
	if i := slices.IndexFunc(s.Clusters, matches); i >= 0 {
		return s.Clusters[i]
	}
	return nil
}

// before returns the old cluster that a cluster of a new configuration continues, or nil. If two lists of bootstrap
// servers have no server in common, they count as different clusters.
func (s *Set) before(of config.NamedCluster) *Cluster {
	common := func(a config.HostPort) bool { return slices.Contains(of.Upstream.BootstrapServers, a) }
	return s.find(func(c *Cluster) bool {
		return c.Name == of.Name && slices.ContainsFunc(c.Upstream.BootstrapServers, common)
	})
}

func (s *Set) has(client *Client) bool {
	return s.find(func(c *Cluster) bool { return c.Client == client }) != nil
}

// Start lets the clients connect, until ctx ends. Clients that have already started keep running.
func (s *Set) Start(ctx context.Context) {
	for _, c := range s.Clusters {
		c.Brokers.Start(ctx)
		c.Monitor.Start()
		c.Guard.Start()
	}
}

// closeExcept closes the guards, and the clients that other does not have.
func (s *Set) closeExcept(other *Set) {
	for _, c := range s.Clusters {
		c.Guard.Close()
		if !other.has(c.Client) {
			c.Monitor.Close()
			c.Brokers.Close()
		}
	}
}

// watchTLS reloads TLS files when they change, until endWatch is called.
func (s *Set) watchTLS() {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.TLS.Watch(ctx)
	}()
	s.endWatch = func() {
		cancel()
		select {
		case <-ended:
		case <-time.After(output.FlushTime): // a stalled disk or file server must not delay the exit
		}
	}
}

// Ready returns an error that names the clusters without a reachable broker, or nil.
func (s *Set) Ready() error {
	var errs []error
	for _, c := range s.Clusters {
		errs = append(errs, c.named(c.Brokers.Ready()))
	}
	return errors.Join(errs...)
}

// Serving returns nil if a broker of any cluster can be reached. A load balancer must not take the
// clients of all clusters away because one is down.
func (s *Set) Serving() error {
	if s.find(func(c *Cluster) bool { return c.Brokers.Ready() == nil }) != nil {
		return nil
	}
	return s.Ready()
}

// Metrics returns the metrics of the certificates and of the clients.
func (s *Set) Metrics() prometheus.Gatherers {
	all := prometheus.Gatherers{s.metrics}
	for _, c := range s.Clusters {
		all = append(all, c.metrics)
	}
	return all
}

// Endpoints returns every listen address.
func (s *Set) Endpoints(fallbacks *listeners.Fallbacks) []proxy.Endpoint {
	var all []proxy.Endpoint
	for _, c := range s.Clusters {
		all = append(all, c.guarded(listeners.Endpoints(c.NamedCluster, c.dialer, s.TLS, fallbacks))...)
	}
	for i := range all {
		if all[i].BrokerTLS == nil {
			all[i].BrokerTLS = s.loginTLS
		}
	}
	return all
}

// Map is the map of addresses of all clusters.
func (s *Set) Map() []listeners.Row {
	var rows []listeners.Row
	for _, c := range s.Clusters {
		rows = append(rows, listeners.Map(c.NamedCluster, c.Brokers.Nodes())...)
	}
	return rows
}

// reachable returns an error if a new client does less than the previous client of the same-named cluster. In that case
// a new setting is wrong, such as a password or a port.
func (s *Set) reachable(ctx context.Context, old *Set) error {
	previous := func(c *Cluster) *Cluster { return old.find(func(o *Cluster) bool { return o.Name == c.Name }) }
	errs := s.List(ctx, func(c *Cluster) bool {
		before := previous(c)
		return before != nil && before.Client != c.Client && (before.Brokers.Ready() == nil || before.Brokers.Password.IsEdited())
	})

	// A client stays ready for a while after it has lost its brokers, so only a request shows what it can do now.
	oldErrs := old.List(ctx, func(o *Cluster) bool {
		i := slices.IndexFunc(s.Clusters, func(c *Cluster) bool { return c.Name == o.Name })
		return i >= 0 && errs[i] != nil
	})
	for i, c := range s.Clusters {
		if errs[i] == nil {
			continue
		}
		oldErr := oldErrs[slices.Index(old.Clusters, previous(c))]
		// Without a valid login, reaching the brokers is all that the previous client does.
		losesBrokers := upstream.IsLoginError(oldErr) && c.Brokers.Ready() != nil
		if oldErr != nil && !losesBrokers {
			errs[i] = nil
		}
	}

	err := cmp.Or(errs...)
	if err != nil {
		return fmt.Errorf("the new settings of upstream do not work, and the previous ones do: %w", err)
	}
	return nil
}

// List requests the broker lists of the wanted clusters concurrently, so that a cluster that is down does not use up
// the time of the others. It returns one error for each cluster, which is nil on success.
func (s *Set) List(ctx context.Context, wanted func(*Cluster) bool) []error {
	ctx, cancel := context.WithTimeout(ctx, reachableTime)
	defer cancel()
	errs := make([]error, len(s.Clusters))
	var requests sync.WaitGroup
	for i, c := range s.Clusters {
		if wanted(c) {
			requests.Go(func() { errs[i] = c.named(c.Brokers.CheckSettings(ctx)) })
		}
	}
	requests.Wait()
	return errs
}

// AwaitBrokers waits a second at most for the broker lists, so that the map can show them.
func (s *Set) AwaitBrokers(ctx context.Context) {
	s.awaitNone(ctx, time.Second, func(c *Cluster) bool { return len(c.Brokers.Nodes()) == 0 })
}

// AwaitUploads waits, for at most reachableTime, until __remote_log_metadata has been read in every cluster that
// computes -6 from it. Until then, -6 returns OFFSET_NOT_AVAILABLE. known says for which clusters the previous
// configuration or process has read that topic, so that their clients feel no gap.
func (s *Set) AwaitUploads(ctx context.Context, known func(*Cluster) bool) {
	for _, c := range s.Clusters {
		if known(c) {
			c.Brokers.Tiered.Need(ctx)
		}
	}
	s.awaitNone(ctx, reachableTime, func(c *Cluster) bool {
		consumer := c.Brokers.Tiered
		return consumer.Needed() && !consumer.Known() && !remotemetadata.IsUnreadable(consumer.Ready())
	})
}

// awaitNone waits until no cluster is behind, for limit at most.
func (s *Set) awaitNone(ctx context.Context, limit time.Duration, behind func(*Cluster) bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for ctx.Err() == nil && s.find(behind) != nil {
		time.Sleep(20 * time.Millisecond) //nolint:forbidigo // A cluster does not signal these changes.
	}
}
