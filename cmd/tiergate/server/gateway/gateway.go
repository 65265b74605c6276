// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package gateway manages the life cycle of a serving tiergate: it starts, reloads its configuration, hands over to a
// new process, and drains.
package gateway

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/cmd/tiergate/server/handover"
	"tiergate/cmd/tiergate/server/host"
	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/config"
	"tiergate/internal/output"
	"tiergate/proxy"
	"tiergate/proxy/replica"
	"tiergate/upstream/login"
)

// Options are what a gateway needs besides its first configuration.
type Options struct {
	// Load reads the configuration again.
	Load  func() (*config.Config, error)
	Build host.Build
	// Out gets the map of addresses, Err the log.
	Out io.Writer
	Err *output.Queue
	// Trace is the client whose requests and responses are printed, or nil.
	Trace *proxy.Trace
	// Signals has SignalReload and SignalUpgrade; nil: there are none.
	Signals <-chan os.Signal
	// From is the process that this one takes over from.
	From *handover.Predecessor
	// NodePorts are for the next process, if the configuration comes from flags.
	NodePorts handover.NodePorts
	// Login and Names are those of clusters.Options.
	Login login.Login
	Names login.Names
}

// Gateway is a serving tiergate. All its fields outlive a reload of the configuration.
type Gateway struct {
	opts      Options
	level     slog.LevelVar
	log       *slog.Logger
	warnings  warnings
	metrics   *prometheus.Registry
	fallbacks *listeners.Fallbacks
	current   *clusters.Current
	server    *proxy.Server
	changes   *changes
	scheduler host.Scheduler
	// drain starts draining, as the first SIGTERM does.
	drain    context.CancelFunc
	stopping atomic.Bool
}

// New returns a gateway that does not listen yet, except on inherited sockets. The caller closes it.
func New(cfg *config.Config, opts Options) (_ *Gateway, err error) {
	opts.From = cmp.Or(opts.From, &handover.Predecessor{})
	g := &Gateway{opts: opts, metrics: newRegistry(opts.Build, opts.Err)}
	g.scheduler = host.SetScheduler(host.Runtime{EventLoops: cfg.Runtime.EventLoops, SchedulerTuning: cfg.Runtime.SchedulerTuning})
	g.level.Set(logLevels[cfg.Log.Level])
	g.log = g.warnings.keep(newQueuedLogger(cfg.Log.Format, &g.level, opts.Err))
	g.fallbacks = listeners.NewFallbacks(g.log)
	g.changes = newChanges(g.metrics)
	g.metrics.MustRegister(g.fallbacks.Count)
	g.current, err = clusters.Open(cfg, clusters.Options{
		Log: g.log, Software: opts.Build.Software(), Login: opts.Login, Names: opts.Names,
	})
	if err != nil {
		return nil, err
	}
	first := g.options(g.Current())
	first.Inherited = opts.From.Listeners
	first.Loops = cfg.Runtime.EventLoops
	first.NoYield = g.scheduler.NoYield
	first.SetProcessors = g.scheduler.SetProcessors
	first.CycleLoops = cfg.Runtime.CycleLoops
	if g.server, err = proxy.New(first); err != nil {
		g.current.Close()
		return nil, err
	}
	clusters.WarnInsecure(g.log, cfg)
	g.logNotes(cfg.Notes(), nil)
	return g, nil
}

// logNotes logs the remarks on a configuration, such as old spellings, that the previous one did not have.
func (g *Gateway) logNotes(notes, previous []string) {
	for _, note := range notes {
		if !slices.Contains(previous, note) {
			g.log.Warn("the configuration should be changed", "note", note)
		}
	}
}

// Close ends everything.
func (g *Gateway) Close() {
	_ = g.server.Close()
	g.current.Close()
}

// Current returns the configuration in force.
func (g *Gateway) Current() *clusters.Set { return g.current.Load() }

// Drain makes Run drain, as the first SIGTERM does. Further calls change nothing.
func (g *Gateway) Drain() { g.drain() }

// Alive returns an error unless every event loop responds before ctx ends.
func (g *Gateway) Alive(ctx context.Context) error { return g.server.Alive(ctx) }

// Ready returns nil if clients can be served, or else the reason why not.
func (g *Gateway) Ready() error { return g.readiness(g.Current().Serving()) }

func (g *Gateway) readiness(ofClusters error) error {
	if g.stopping.Load() {
		return ErrStopping
	}
	return errors.Join(g.server.Ready(), ofClusters)
}

// Sessions returns the result of proxy.Server.Sessions.
func (g *Gateway) Sessions(ctx context.Context, limit int, compare func(a, b proxy.SessionState) int) ([]proxy.SessionState, int, error) {
	return g.server.Sessions(ctx, limit, compare)
}

// Snapshot is the state of a gateway at one moment.
type Snapshot struct {
	*clusters.Set
	Version string
	// NotReady is why some clients cannot be served, or nil.
	NotReady error
	Totals   proxy.Totals
	// Replicas are those that are held back or being moved.
	Replicas []replica.Status
	// Warnings are the latest warnings of the log, the newest first.
	Warnings []Warning
	// LogGap counts the lines that the log has dropped and not yet reported. LogErr is the cause, if a write has
	// failed.
	LogGap output.Gap
	LogErr error
}

// Snapshot returns the state.
func (g *Gateway) Snapshot() Snapshot {
	s := Snapshot{Set: g.Current(), Version: g.opts.Build.Version, Totals: g.server.Totals(), Warnings: g.warnings.newestFirst()}
	s.Replicas = g.server.Replicas()
	s.NotReady = g.readiness(s.Ready())
	s.LogGap, s.LogErr = g.opts.Err.Unreported()
	return s
}

// newRegistry returns a registry with the metrics of the build, the log, the Go runtime and the
// process. Prometheus's global registry is not used.
func newRegistry(b host.Build, log *output.Queue) *prometheus.Registry {
	info := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "tiergate", Name: "build_info", Help: "Always 1. The labels show the version.",
		ConstLabels: prometheus.Labels{"version": b.Version, "revision": b.Revision, "goversion": b.Go},
	}, func() float64 { return 1 })
	dropped := prometheus.NewCounterFunc(prometheus.CounterOpts{
		Namespace: "tiergate", Name: "log_lines_dropped_total",
		Help: "Log lines that were dropped because the reader of standard error was too slow, or writing failed.",
	}, func() float64 { return float64(log.Dropped()) })
	r := prometheus.NewRegistry()
	r.MustRegister(info, dropped, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r
}

// options are those of the proxy for a configuration.
func (g *Gateway) options(s *clusters.Set) proxy.Options {
	opts := proxyOptions(s.Config, g.log, g.metrics)
	opts.Trace = g.opts.Trace
	opts.Endpoints = s.Endpoints(g.fallbacks)
	return opts
}

// proxyOptions returns all options except the endpoints.
func proxyOptions(c *config.Config, log *slog.Logger, metrics prometheus.Registerer) proxy.Options {
	pipes := c.Limits.MaxPipes
	if pipes == 0 {
		pipes = -1 // none; 0 means the default
	}
	return proxy.Options{
		MaxRequestBytes:         int32(c.Limits.MaxRequestBytes),  //nolint:gosec // config bounds it by MaxInt32
		MaxResponseBytes:        int32(c.Limits.MaxResponseBytes), //nolint:gosec // config bounds it by MaxInt32
		MaxHeldBytes:            int(c.Limits.MaxHeldBytes),
		MaxUnauthenticatedBytes: int(c.Limits.MaxUnauthenticatedBytes),
		MaxBufferedBytes:        int64(c.Limits.MaxBufferedBytes),
		MaxSessions:             c.Limits.MaxSessions,
		MaxDescriptors:          host.DescriptorLimit(),
		MaxSessionsPerClient:    c.Limits.MaxSessionsPerClient,
		AcceptRate:              c.Limits.AcceptRate,
		IdleTimeout:             time.Duration(c.Limits.IdleTimeout),
		MaxInflight:             c.Limits.MaxInflight,
		MaxPipes:                pipes,
		MaxSocketBufferBytes:    cmp.Or(int(c.Limits.MaxSocketBufferBytes), -1),
		DialTimeout:             time.Duration(c.Limits.DialTimeout),
		HandshakeTimeout:        time.Duration(c.Limits.HandshakeTimeout),
		ClientHandshakeTimeout:  time.Duration(c.Limits.ClientHandshakeTimeout),
		MaxHandshakes:           c.Limits.MaxHandshakes,
		MaxPendingConnections:   c.Limits.MaxPendingConnections,
		RemoteStorageTimeout:    time.Duration(c.Limits.RemoteStorageTimeout),
		FirstRequestTimeout:     time.Duration(c.Limits.FirstRequestTimeout),
		ProgressTimeout:         time.Duration(c.Limits.ProgressTimeout),
		LookupTimeout:           time.Duration(c.Limits.LookupTimeout),
		LingerTimeout:           time.Duration(c.Limits.LingerTimeout),
		DrainTimeout:            time.Duration(c.Limits.DrainTimeout),
		Logger:                  log,
		Registerer:              metrics,
	}
}
