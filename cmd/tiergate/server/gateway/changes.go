// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/cmd/tiergate/server/handover"
	"tiergate/cmd/tiergate/server/host"
	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/config"
	"tiergate/internal/output"
)

// Signals of a serving process, besides those of Stop.
const (
	SignalReload  = syscall.SIGHUP
	SignalUpgrade = syscall.SIGUSR2
)

// Process is what GET /process returns, in JSON.
type Process struct {
	PID int `json:"pid"`
	// Start distinguishes this process from others that had the same id. See host.ProcessStart.
	Start string `json:"start"`
	// Begun and Ended count the reloads and upgrades since the start. A successful upgrade is not counted in Ended, so
	// that nobody mistakes it for the result of a reload.
	Begun int `json:"begun"`
	Ended int `json:"ended"`
	// Error says why the last reload or upgrade failed. It is empty after a success.
	Error string `json:"error,omitempty"`
}

// Here reports whether the process runs on this machine and in this container, so that it can be signalled. The id is
// checked because any program may have sent the status, and kill(2) treats an id below 1 as a process group, or as all
// processes. Id 1 is usual in a container.
func (s Process) Here() bool {
	return s.PID > 0 && s.Start != "" && s.Start == host.ProcessStart(s.PID)
}

// ErrStopping is the reason why a draining gateway is not ready and refuses reloads.
var ErrStopping = errors.New("tiergate is stopping")

// changes are the reloads and upgrades, which are made one after the other.
type changes struct {
	// requested are the calls of Reload. Each gets one result.
	requested chan chan error
	// successor gets the id of the process that has taken over.
	successor chan int
	// ended is closed when no more reloads or upgrades will be made.
	ended chan struct{}

	succeeded, succeededAt prometheus.Gauge

	mu      sync.Mutex
	process Process
}

func newChanges(metrics prometheus.Registerer) *changes {
	gauge := func(name, help string) prometheus.Gauge {
		return promauto.With(metrics).NewGauge(prometheus.GaugeOpts{Namespace: "tiergate", Name: name, Help: help})
	}
	c := &changes{
		requested: make(chan chan error), successor: make(chan int, 1), ended: make(chan struct{}),
		succeeded: gauge("config_last_reload_successful",
			"Whether the last reload or upgrade succeeded: 1 or 0. After a failure, the previous configuration stays in use."),
		succeededAt: gauge("config_last_reload_success_timestamp_seconds", "When the configuration in use was loaded, in Unix time."),
		process:     Process{PID: os.Getpid(), Start: host.ProcessStart(os.Getpid())},
	}
	c.succeeded.Set(1)
	c.succeededAt.SetToCurrentTime()
	return c
}

// stop waits, for at most output.FlushTime, until the change in progress has been abandoned. If a new process has taken
// over at just this moment, stop ends that process too, because the signal was meant for it.
func (c *changes) stop() {
	select {
	case <-c.ended:
	case <-time.After(output.FlushTime):
	}
	select {
	case pid := <-c.successor:
		_ = syscall.Kill(pid, syscall.SIGTERM)
	default:
	}
}

func (c *changes) begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.process.Begun++
}

// end records the result of a change. Call it after updating the metrics and the log, because a caller may be waiting
// for the result.
func (c *changes) end(failure string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.process.Ended++
	c.process.Error = failure
}

// Process returns the id of the process and the count of its changes.
func (g *Gateway) Process() Process {
	g.changes.mu.Lock()
	defer g.changes.mu.Unlock()
	return g.changes.process
}

// Reload lets Run read the configuration again, and waits for the result. After an error the previous
// one stays in use. If ctx ends first, a reload that has begun goes on.
func (g *Gateway) Reload(ctx context.Context) error {
	result := make(chan error, 1)
	select {
	case g.changes.requested <- result:
	case <-g.changes.ended:
		return ErrStopping
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// makeChanges makes changes until ctx ends or another process has taken over.
func (g *Gateway) makeChanges(ctx context.Context, admin net.Listener) {
	defer close(g.changes.ended)
	for {
		select {
		case <-ctx.Done():
			return
		case result := <-g.changes.requested:
			result <- g.reload(ctx)
		case s := <-g.opts.Signals:
			if s == SignalReload {
				_ = g.reload(ctx) // reload logs its error
			} else if g.upgrade(ctx, admin) == nil {
				return
			}
		}
	}
}

func (g *Gateway) reload(ctx context.Context) error {
	g.changes.begin()
	if err := g.replace(ctx); err != nil {
		return g.failed("the configuration was not reloaded; the previous one stays in use", err)
	}
	g.changes.succeeded.Set(1)
	g.changes.succeededAt.SetToCurrentTime()
	g.log.Info("the configuration was reloaded")
	g.changes.end("")
	return nil
}

func (g *Gateway) failed(message string, err error) error {
	g.changes.succeeded.Set(0)
	g.log.Error(message, "error", err)
	g.Current().KeepPasswords(g.log)
	for _, c := range g.Current().Clusters {
		c.Guard.ReadSoon() // If an ACL is the cause, the alert should say so.
	}
	g.changes.end(err.Error())
	return err
}

// replace replaces the configuration, or returns an error and changes nothing.
func (g *Gateway) replace(ctx context.Context) error {
	cfg, err := g.opts.Load()
	if err != nil {
		return err
	}
	old := g.Current().Config
	if cfg.Admin.Address != old.Admin.Address {
		if err := needsRestart(cfg.Admin.Address.String(), old.Admin.Address.String()); err != nil {
			return fmt.Errorf("admin.address: %w", err)
		}
	}
	if keys := fixedKeys(old, cfg); len(keys) > 0 {
		return fmt.Errorf("a running process cannot change %s: run \"tiergate upgrade\", which starts a new process without an outage",
			strings.Join(keys, ", "))
	}
	err = g.current.Replace(ctx, cfg, func(next *clusters.Set) error {
		awaitMonitors(ctx, next)
		held := g.server.Listeners()
		return explainListen(g.server.Reconfigure(g.options(next)), held)
	})
	if err != nil {
		return err
	}
	g.level.Set(logLevels[cfg.Log.Level])
	g.fallbacks.Keep(cfg)
	clusters.WarnInsecure(g.log, cfg)
	g.logNotes(cfg.Notes(), old.Notes())
	listeners.LogChanges(g.log, listeners.All(cfg), listeners.All(old))
	return nil
}

// fixedKeys returns the keys that differ although a running process cannot change them.
func fixedKeys(old, next *config.Config) []string {
	changed := map[string]bool{
		"admin":                    !reflect.DeepEqual(old.Admin, next.Admin),
		"log.format":               old.Log.Format != next.Log.Format,
		"limits.max_pipes":         old.Limits.MaxPipes != next.Limits.MaxPipes,
		"runtime.event_loops":      old.Runtime.EventLoops != next.Runtime.EventLoops,
		"runtime.scheduler_tuning": old.Runtime.SchedulerTuning != next.Runtime.SchedulerTuning,
		"runtime.cycle_loops":      old.Runtime.CycleLoops != next.Runtime.CycleLoops,
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(changed)), func(key string) bool { return !changed[key] })
}

func (g *Gateway) upgrade(ctx context.Context, admin net.Listener) error {
	const failure = "the upgrade failed: no new process has taken over; this one continues to serve clients"
	g.changes.begin()
	s := g.Current()
	if err := s.CheckSuccessor(ctx, g.opts.Load); err != nil {
		return g.failed(failure, err)
	}
	g.log.Info("starting a new process, which takes over the listening sockets")
	var known []handover.Cluster
	for i, err := range s.List(ctx, func(*clusters.Cluster) bool { return true }) {
		known = append(known,
			handover.Cluster{Name: string(s.Clusters[i].Name), Listed: err == nil, UploadsKnown: s.Clusters[i].Brokers.Tiered.Known()})
	}
	pid, err := handover.StartSuccessor(ctx, s.Config.Admin.Address.String(), g.opts.NodePorts, known,
		append([]net.Listener{admin}, g.server.Listeners()...), saveState(s))
	if err != nil {
		return g.failed(failure, err)
	}
	g.changes.successor <- pid
	return nil
}
