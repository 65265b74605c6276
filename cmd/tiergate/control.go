// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Signals of a serving process, besides those of Stop.
const (
	signalReload  = syscall.SIGHUP
	signalUpgrade = syscall.SIGUSR2
)

// control replaces the configuration and the process, one change after the other.
type control struct {
	gateway *gateway
	log     *slog.Logger
	signals <-chan os.Signal
	// posted are the requests to POST /reload. Each gets one result.
	posted chan chan error
	// drain begins what the first SIGTERM begins. More calls change nothing.
	drain context.CancelFunc
	// successor gets the id of the process that has taken over.
	successor chan int
	admin     net.Listener
	// ended is closed when run has ended.
	ended chan struct{}

	succeeded, succeededAt prometheus.Gauge

	mu     sync.Mutex
	status processStatus
}

// processStatus is what GET /process returns, in JSON.
type processStatus struct {
	PID int `json:"pid"`
	// Start tells this process from others with its id: see processStart.
	Start string `json:"start"`
	// Begun and Ended count the reloads and upgrades since the start. A successful upgrade does
	// not end here: it must not be mistaken for the result of a reload.
	Begun int `json:"begun"`
	Ended int `json:"ended"`
	// Error is why the last one failed; empty if it succeeded.
	Error string `json:"error,omitempty"`
}

// here reports whether the process runs on this machine and in this container, so that it can be
// signalled. Any program may have sent the status: kill(2) takes an id below 1 for a group, or for
// all processes. Id 1 is usual in a container.
func (s processStatus) here() bool {
	return s.PID > 0 && s.Start != "" && s.Start == processStart(s.PID)
}

// newControl returns a control that makes no change before start.
func newControl(g *gateway, admin net.Listener, signals <-chan os.Signal) *control {
	gauge := func(name, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts{Namespace: "tiergate", Name: name, Help: help})
	}
	c := &control{
		gateway: g, log: g.log, admin: admin, signals: signals, posted: make(chan chan error), successor: make(chan int, 1), ended: make(chan struct{}),
		succeeded:   gauge("config_last_reload_successful", "Whether the last reload or upgrade succeeded: 1 or 0. After a failed one the previous configuration stays in use."),
		succeededAt: gauge("config_last_reload_success_timestamp_seconds", "When the configuration in use was loaded, in Unix time."),
		status:      processStatus{PID: os.Getpid(), Start: processStart(os.Getpid())},
	}
	g.metrics.MustRegister(c.succeeded, c.succeededAt)
	c.succeeded.Set(1)
	c.succeededAt.SetToCurrentTime()
	return c
}

// start makes changes until ctx ends or another process has taken over.
func (c *control) start(ctx context.Context) {
	go func() {
		defer close(c.ended)
		c.run(ctx)
	}()
}

// stop waits until the change in progress has been given up, for flushTime at most. A process
// that has taken over at this moment is stopped too: the signal was meant for it.
func (c *control) stop() {
	select {
	case <-c.ended:
	case <-time.After(flushTime):
	}
	select {
	case pid := <-c.successor:
		_ = syscall.Kill(pid, syscall.SIGTERM)
	default:
	}
}

func (c *control) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case result := <-c.posted:
			result <- c.count(func() error { return c.reload(ctx) })
		case s := <-c.signals:
			if s == signalReload {
				_ = c.count(func() error { return c.reload(ctx) }) // logged
				continue
			}
			c.begin()
			err := c.upgrade(ctx)
			if err == nil {
				return
			}
			c.end(err)
		}
	}
}

// count counts a change, for those who wait for it.
func (c *control) count(change func() error) error {
	c.begin()
	err := change()
	c.end(err)
	return err
}

func (c *control) begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.Begun++
}

func (c *control) end(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.Ended++
	c.status.Error = ""
	if err != nil {
		c.status.Error = err.Error()
	}
}

func (c *control) reload(ctx context.Context) error {
	if err := c.gateway.reload(ctx); err != nil {
		c.succeeded.Set(0)
		c.log.Error("the configuration was not reloaded; the previous one stays in use", "error", err)
		return err
	}
	c.succeeded.Set(1)
	c.succeededAt.SetToCurrentTime()
	c.log.Info("the configuration was reloaded")
	return nil
}

func (c *control) upgrade(ctx context.Context) error {
	c.log.Info("starting a new process, which takes over the listening sockets")
	clusters := c.gateway.clusters().handover(ctx)
	pid, err := startSuccessor(ctx, c.gateway.setup.Load().cfg.Admin.Address.String(), clusters, append([]net.Listener{c.admin}, c.gateway.server.Listeners()...))
	if err != nil {
		c.succeeded.Set(0)
		c.log.Error("the upgrade failed: no new process has taken over; this one continues to serve clients", "error", err)
		return err
	}
	c.successor <- pid
	return nil
}

// lastError is why the last change failed; empty if it succeeded.
func (c *control) lastError() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.status.Error
}

// process is GET /process.
func (c *control) process(w http.ResponseWriter, _ *http.Request) {
	c.mu.Lock()
	status := c.status
	c.mu.Unlock() // writing may take as long as the client likes
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(status)
}

// postReload is POST /reload. It responds when the reload has ended.
func (c *control) postReload(w http.ResponseWriter, r *http.Request) {
	result := make(chan error, 1)
	select {
	case c.posted <- result:
	case <-c.ended:
		http.Error(w, "tiergate is stopping", http.StatusServiceUnavailable)
		return
	case <-r.Context().Done():
		return
	}
	select {
	case err := <-result:
		if err != nil {
			http.Error(w, "the previous configuration stays in use: "+err.Error(), http.StatusInternalServerError)
			return
		}
		_, _ = w.Write([]byte("reloaded\n"))
	case <-r.Context().Done():
	}
}

// postDrain is POST /drain.
func (c *control) postDrain(w http.ResponseWriter, _ *http.Request) {
	const text = "draining; tiergate exits when requests in progress have finished\n"
	// The whole response, before the process may end.
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	_, _ = w.Write([]byte(text))
	_ = http.NewResponseController(w).Flush()
	c.drain()
}

// processStart returns when a process was started, in clock ticks since the machine was: field
// 22 of /proc/PID/stat (proc_pid_stat(5)). It is empty where there is no /proc.
func processStart(pid int) string {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return ""
	}
	_, fields, _ := strings.Cut(string(text), ") ") // the name before may contain anything but this
	if list := strings.Fields(fields); len(list) > 19 {
		return list[19]
	}
	return ""
}
