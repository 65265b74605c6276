// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/cmd/tiergate/certs"
	"tiergate/cmd/tiergate/output"
	"tiergate/config"
	"tiergate/proxy"
	"tiergate/rewrite"
)

// gateway is a tiergate that serves: what stays when the configuration is replaced, and the
// setup of the configuration in force.
type gateway struct {
	// load reads the configuration.
	load      func() (*config.Config, error)
	level     *slog.LevelVar
	log       *slog.Logger
	recent    *recentLines
	lines     *output.Queue // of the log
	metrics   *prometheus.Registry
	fallbacks *sniFallbacks
	trace     *proxy.Trace
	server    *proxy.Server
	setup     atomic.Pointer[setup]
}

// setup is what belongs to one configuration.
type setup struct {
	cfg *config.Config
	surroundings
	to clusters
	// metrics are those of the certificates.
	metrics *prometheus.Registry
	// endWatch ends the comparison of TLS files.
	endWatch func()
}

// newGateway returns a gateway that does not listen yet, except on inherited sockets. The caller
// closes it.
func newGateway(cfg *config.Config, load func() (*config.Config, error), inherited []net.Listener, streams *Streams) (*gateway, error) {
	g := &gateway{load: load, level: &slog.LevelVar{}, recent: &recentLines{}, lines: streams.Err, metrics: newRegistry(), trace: streams.Trace}
	g.level.Set(logLevel(cfg.Log.Level))
	g.log = keepRecent(newQueuedLogger(cfg.Log.Format, g.level, streams.Err), g.recent)
	g.fallbacks = newSNIFallbacks(g.log)
	g.metrics.MustRegister(droppedLines(streams.Err), g.fallbacks.count)
	first, err := g.prepare(cfg, nil)
	if err != nil {
		return nil, err
	}
	opts := g.options(first)
	opts.Inherited = inherited
	if g.server, err = proxy.New(opts); err != nil {
		first.to.close()
		return nil, err
	}
	g.use(first)
	return g, nil
}

// prepare returns the setup of a configuration. The clients of previous that stay the same are
// in it too. Nothing uses it yet.
func (g *gateway) prepare(cfg *config.Config, previous clusters) (*setup, error) {
	next := &setup{cfg: cfg, metrics: prometheus.NewRegistry(), surroundings: surroundings{own: newOwn(cfg)}}
	var err error
	if next.tls, err = certs.New(cfg, g.log, next.metrics); err != nil {
		return nil, err
	}
	next.to, err = previous.next(cfg, &next.surroundings, g.log)
	return next, err
}

// options are those of the proxy for a setup.
func (g *gateway) options(s *setup) proxy.Options {
	opts := proxyOptions(s.cfg, g.log, g.metrics)
	opts.Trace = g.trace
	opts.Endpoints = allEndpoints(s.cfg, s.to, s.tls, g.fallbacks)
	return opts
}

// use puts a setup in force.
func (g *gateway) use(next *setup) {
	g.level.Set(logLevel(next.cfg.Log.Level))
	next.endWatch = keepCurrent(next.tls)
	previous := g.setup.Swap(next)
	if previous != nil {
		next.to.use(previous.to, &next.surroundings)
		previous.endWatch() // which may take a while
	}
	g.fallbacks.keep(next.cfg)
	warnInsecure(g.log, next.cfg)
}

// close ends everything.
func (g *gateway) close() {
	_ = g.server.Close()
	s := g.setup.Load()
	s.endWatch()
	s.to.close()
}

func (g *gateway) clusters() clusters { return g.setup.Load().to }

// gatherers returns all metrics.
func (g *gateway) gatherers() prometheus.Gatherers {
	s := g.setup.Load()
	all := prometheus.Gatherers{g.metrics, s.metrics}
	for _, one := range s.to {
		all = append(all, one.metrics)
	}
	return all
}

// serving returns why no client can be served, or nil.
func (g *gateway) serving() error { return errors.Join(g.server.Ready(), g.clusters().serving()) }

// ready returns why some clients cannot be served, or nil.
func (g *gateway) ready() error { return errors.Join(g.server.Ready(), g.clusters().ready()) }

// reload replaces the configuration, or returns an error and changes nothing.
func (g *gateway) reload(ctx context.Context) error {
	cfg, err := g.load()
	if err != nil {
		return err
	}
	old := g.setup.Load()
	if keys := fixedKeys(old.cfg, cfg); len(keys) > 0 {
		return fmt.Errorf("a running process cannot change %s: run \"tiergate upgrade\", which starts a new process without an outage", strings.Join(keys, ", "))
	}
	next, err := g.prepare(cfg, old.to)
	if err != nil {
		return err
	}
	next.to.start(context.WithoutCancel(ctx)) // until they are closed
	if err = next.to.reachable(ctx, old.to); err == nil {
		next.to.awaitUploads(ctx)
		err = explainListen(g.server.Reconfigure(g.options(next)))
	}
	if err != nil {
		next.to.abandon(old.to)
		return err
	}
	g.use(next)
	logListeners(g.log, cfg, old.cfg)
	return nil
}

// fixedKeys returns the keys that differ although a running process cannot change them.
func fixedKeys(old, next *config.Config) []string {
	var keys []string
	for _, key := range []struct {
		name      string
		old, next any
	}{
		{"admin", old.Admin, next.Admin},
		{"log.format", old.Log.Format, next.Log.Format},
		{"limits.max_pipes", old.Limits.MaxPipes, next.Limits.MaxPipes},
	} {
		if !reflect.DeepEqual(key.old, key.next) {
			keys = append(keys, key.name)
		}
	}
	return keys
}

// reachableTime bounds how long a reload or an upgrade waits for a broker list.
const reachableTime = 15 * time.Second

// reachable returns an error if a new client cannot read the broker list while the previous one of the
// cluster with this name can reach a broker: then a new setting is wrong, such as a password or a port.
func (all clusters) reachable(ctx context.Context, before clusters) error {
	ctx, cancel := context.WithTimeout(ctx, reachableTime)
	defer cancel()
	for _, one := range all {
		i := slices.IndexFunc(before, func(old *cluster) bool { return old.Name == one.Name })
		if i < 0 || before[i].brokers == one.brokers || before[i].brokers.Ready() != nil {
			continue
		}
		if err := one.brokers.BrokerList(ctx); err != nil {
			return fmt.Errorf("the new settings of upstream do not work, and the previous ones do: %w", one.named(err))
		}
	}
	return nil
}

// list requests the broker lists of the clusters that are wanted, all at once: one that is down must
// not take the time of the others. It returns an error for each cluster, nil if there is none.
func (all clusters) list(ctx context.Context, wanted func(*cluster) bool) []error {
	ctx, cancel := context.WithTimeout(ctx, reachableTime)
	defer cancel()
	faults := make([]error, len(all))
	var requests sync.WaitGroup
	for i, one := range all {
		if wanted(one) {
			requests.Go(func() { faults[i] = one.named(one.brokers.BrokerList(ctx)) })
		}
	}
	requests.Wait()
	return faults
}

// handover returns the fields of handoverEnv about clusters.
func (all clusters) handover(ctx context.Context) []string {
	var fields []string
	faults := all.list(ctx, func(*cluster) bool { return true })
	for i, one := range all {
		if faults[i] == nil {
			fields = append(fields, handoverList+string(one.Name))
		}
		if one.latest.TieredOffsetsKnown() {
			fields = append(fields, handoverUploads+string(one.Name))
		}
	}
	return append(fields, strconv.FormatBool(errors.Join(faults...) == nil))
}

// uploadsTime bounds how long a reload or an upgrade waits for __remote_log_metadata. Tests shorten it.
var uploadsTime = reachableTime

// awaitUploads waits, for uploadsTime at most, until __remote_log_metadata is read where -6 is
// made from it: connections that are opened before it was read once never get -6.
func (all clusters) awaitUploads(ctx context.Context) {
	poll(ctx, uploadsTime, func() bool {
		return !slices.ContainsFunc(all, func(one *cluster) bool {
			return one.EarliestPendingUpload == rewrite.PendingUploadMetadataTopic && !one.brokers.TieredOffsetsKnown()
		})
	})
}
