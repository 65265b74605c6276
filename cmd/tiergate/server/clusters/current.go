// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package clusters holds the current configuration together with everything that is built from it: the certificates,
// and for each cluster the client that connects to its brokers.
package clusters

import (
	"context"
	"crypto/tls"
	"log/slog"
	"reflect"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/cmd/tiergate/hostacl"
	"tiergate/cmd/tiergate/server/certs"
	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/config"
	"tiergate/upstream/login"
)

// Options are what all configurations of a process share.
type Options struct {
	Log *slog.Logger
	// Software is the version that is sent to brokers.
	Software string
	// Login comes from the command line, for a configuration without upstream.tls and upstream.sasl. The zero value
	// means no such login.
	Login login.Login
	// Names are the flags that errors mention for TLS and SASL. With the zero value, errors mention the keys of the
	// configuration.
	Names login.Names
}

// brokerTLS returns the configurations of Login for handshakes with brokers, or nil if it has no TLS.
func (o Options) brokerTLS() func(serverName string) *tls.Config {
	if o.Login.TLS == nil {
		return nil
	}
	return o.Login.TLS.ConfigFor
}

// Current is the configuration in force: the one value that a reload replaces. Sessions and clients
// live longer than a configuration, so they look here for what they need.
type Current struct {
	opts Options
	set  atomic.Pointer[Set]
}

// Open puts the first configuration in force. Its clients do not connect before Set.Start. The caller closes it.
func Open(cfg *config.Config, opts Options) (*Current, error) {
	c := &Current{opts: opts}
	first, err := c.prepare(cfg, &Set{})
	if err != nil {
		return nil, err
	}
	first.watchTLS()
	c.set.Store(first)
	return c, nil
}

// Load returns the configuration in force.
func (c *Current) Load() *Set { return c.set.Load() }

// Replace puts another configuration in force, or returns an error and changes nothing. apply is the
// last step that can fail. Calls must not overlap.
func (c *Current) Replace(ctx context.Context, cfg *config.Config, apply func(*Set) error) error {
	old := c.Load()
	if err := old.checkPasswords(ctx, cfg); err != nil {
		return err
	}
	next, err := c.prepare(cfg, old)
	if err != nil {
		return err
	}
	next.InheritGuards(old.GuardStates())
	next.Start(context.WithoutCancel(ctx)) // the clients run until they are closed
	err = next.reachable(ctx, old)
	if err == nil {
		err = next.TLS.CanReplace(old.TLS)
	}
	if err == nil {
		err = next.CheckGuards(ctx)
	}
	if err == nil {
		next.AwaitUploads(ctx, func(c *Cluster) bool {
			before := old.before(c.NamedCluster)
			return before != nil && before.Brokers.Tiered.Known()
		})
		err = apply(next)
	}
	if err != nil {
		next.closeExcept(old)
		return err
	}
	next.releasePasswords()
	next.watchTLS()
	c.set.Store(next)
	old.closeExcept(next)
	old.endWatch()
	return nil
}

// Close closes the clients, and ends the comparison of TLS files.
func (c *Current) Close() {
	s := c.Load()
	s.endWatch()
	s.closeExcept(&Set{})
}

// prepare builds the Set for a configuration. If a client of old has unchanged settings, the new Set reuses that client
// with all that it has learned.
func (c *Current) prepare(cfg *config.Config, old *Set) (_ *Set, err error) {
	next := &Set{Config: cfg, self: listeners.NewSelf(cfg), metrics: prometheus.NewRegistry(), loginTLS: c.opts.brokerTLS()}
	if next.TLS, err = certs.New(cfg, c.opts.Log, next.metrics); err != nil {
		return nil, err
	}
	for _, of := range cfg.All() {
		one, before := &Cluster{NamedCluster: of}, old.before(of)
		if before != nil && reflect.DeepEqual(before.settings, settingsOf(cfg, of)) {
			one.Client = before.Client
		} else if one.Client, err = c.newClient(next, of); err != nil {
			next.closeExcept(old)
			return nil, err
		}
		one.Guard = hostacl.NewGuard(of.Cluster, one.Brokers, logOf(c.opts.Log, of), metricsOf(next.metrics, of))
		one.dialer = &dialer{current: c, first: one}
		if before != nil {
			one.dialer = before.dialer
			if one.Client != before.Client {
				one.Brokers.Inherit(before.Brokers)
				one.Monitor.Inherit(before.Monitor)
			}
		}
		next.Clusters = append(next.Clusters, one)
	}
	next.setHosts(next.TLS, cfg)
	return next, nil
}
